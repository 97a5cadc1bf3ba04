import CoreTypes
import Engine
import EngineTestKit
import Environment
import Platform
import Storage
import Testing
import WireFormat

@Suite struct ShuffleFileTests {
    private let scratch: any ScratchDirectory
    private let disk = LocalDisk()

    init() throws {
        self.scratch = try LocalScratchSpace().makeDirectory(in: "/tmp")
    }

    private var path: String { "\(self.scratch.path)/file" }

    @Test(arguments: [1, 1 << 12, 1 << 30], [false, true])
    func `every channel gets its batches back in order`(bufferBytes: Int, compresses: Bool) throws {
        let batches = try self.write(seed: 1, bufferBytes: bufferBytes, compresses: compresses)

        let file = try ShuffleFile(disk: self.disk, path: self.path)

        #expect(file.label == [1, 2, 3])
        for channel in 0..<5 {
            let expected = batches.filter { $0.channel == channel }.map(\.content)
            #expect(try self.read(channel, of: file) == expected)
        }
        #expect(try self.read(5, of: file) == [])
        #expect(try self.disk.list(self.scratch.path) == ["file"])
    }

    @Test func `a writer waits while the disk is full, and then writes everything`() throws {
        let disk = FaultyDisk(self.disk, fault: .writing(call: 1))
        var waitCount = 0
        let writer = try ShuffleFileWriter(
            disk: disk,
            path: "\(self.path).part",
            bufferBytes: 1,
            compresses: false,
            waitsForSpace: {
                waitCount += 1
                return true
            }
        )
        let batch = Self.makeBatch(1, rowCount: 3)
        let content = Self.content(of: batch)
        try writer.append(batch, to: 0)
        try writer.finish(label: [], as: self.path)

        let file = try ShuffleFile(disk: self.disk, path: self.path)

        #expect(waitCount == 1)
        #expect(try self.read(0, of: file) == [content])
    }

    @Test func `an abandoned writer leaves no file`() throws {
        let writer = try ShuffleFileWriter(disk: self.disk, path: self.path, bufferBytes: 1, compresses: true)
        try writer.append(Self.makeBatch(1, rowCount: 3), to: 0)
        _ = consume writer

        #expect(try self.disk.list(self.scratch.path) == [])
    }

    @Test(arguments: 0..<UInt64(8))
    func `a damaged or truncated file is rejected or still returns what was written`(seed: UInt64) throws {
        let batches = try self.write(seed: seed, bufferBytes: 1 << 12, compresses: seed % 2 == 0)
        let whole = try self.bytes()
        var random = SplitMix64(seed: seed)

        for _ in 0..<60 {
            var bytes = whole
            if random.chance(percent: 30) {
                bytes.removeLast(random.next(in: 1..<bytes.count))
            } else {
                bytes[random.next(in: 0..<bytes.count)] ^= UInt8(1 << random.next(in: 0..<8))
            }
            try self.replace(with: bytes)
            guard let file = try? ShuffleFile(disk: self.disk, path: self.path) else { continue }
            for channel in 0..<5 {
                guard let found = try? self.read(channel, of: file) else { continue }
                #expect(found == batches.filter { $0.channel == channel }.map(\.content), "replay with seed \(seed)")
            }
        }
    }

    private struct Written {
        let channel: Int
        let content: [UInt8]
    }

    private func write(seed: UInt64, bufferBytes: Int, compresses: Bool) throws -> [Written] {
        var random = SplitMix64(seed: seed)
        let writer = try ShuffleFileWriter(
            disk: self.disk,
            path: "\(self.path).part",
            bufferBytes: bufferBytes,
            compresses: compresses
        )
        var written: [Written] = []
        for number in 0..<40 {
            let batch = Self.makeBatch(UInt64(number), rowCount: random.next(in: 1..<50))
            let channel = random.next(in: 0..<5)
            written.append(Written(channel: channel, content: Self.content(of: batch)))
            try writer.append(batch, to: channel)
        }
        try writer.finish(label: [1, 2, 3], as: self.path)
        return written
    }

    private func read(_ channel: Int, of file: ShuffleFile) throws -> [[UInt8]] {
        let (reader, open) = (try ShuffleFileReader(), try file.open())
        return try file.blocks(of: channel).map { Self.content(of: try reader.read($0, of: open)) }
    }

    private static func makeBatch(_ key: UInt64, rowCount: Int) -> RecordBatch {
        let batch = RecordBatch(form: .integers, capacity: 4_096)
        for row in 0..<UInt64(rowCount) {
            let payload = unsafe batch.append(key, row, key: nil, keyBytes: 0, payloadBytes: 8)
            unsafe payload.storeBytes(of: row, as: UInt64.self)
        }
        return batch
    }

    private static func content(of batch: RecordBatch) -> [UInt8] {
        unsafe Array(UnsafeRawBufferPointer(start: batch.base, count: batch.count))
    }

    private func bytes() throws -> [UInt8] {
        let file = try self.disk.openFile(self.path)
        var bytes = [UInt8](repeating: 0, count: Int(try file.size))
        _ = try unsafe bytes.withUnsafeMutableBytes { try unsafe file.read(at: 0, into: $0) }
        return bytes
    }

    private func replace(with bytes: [UInt8]) throws {
        try self.disk.remove(self.path)
        let file = try self.disk.createFile(self.path)
        try unsafe bytes.withUnsafeBytes { try unsafe file.append($0) }
    }
}
