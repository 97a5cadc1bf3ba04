import ConnectorKit
import Environment
import Storage
import Testing

@Suite struct DividedRecordFileTests {
    private static let recordCount = 30_000

    /// Writes a file in which record `i` belongs to writer `i % 3`, although there are four writers.
    private func write(on disk: CrashingDisk) throws -> DividedFileName {
        let block = OutputBlock()
        for number in 0..<Self.recordCount {
            unsafe Array("\(number % 3)".utf8).withUnsafeBytes {
                unsafe block.append(key: nil, value: $0, timestamp: Int64(number))
            }
        }
        let writer = try DividedRecordWriter(path: "s/draft", on: disk, writerCount: 4)
        try writer.append(block, from: 0) { $0 % 3 }
        var name = DividedFileName(stem: "1-0", tag: "t", worker: 0, partitionCount: 8, writerCount: 4)
        try writer.finish(&name)
        try disk.rename("s/draft", to: "s/\(name.text)")
        return name
    }

    private func times(of writer: Int, _ name: DividedFileName, from disks: [CrashingDisk]) throws -> [Int64] {
        let (scratch, block) = (CrashingDisk(["t"]), OutputBlock())
        try name.extract(
            writer: writer,
            from: disks.map { ShareDirectory(on: $0, path: "s") },
            to: "t/part",
            on: scratch
        )
        var reader = RecordFileReader(paths: ["t/part"], on: scratch)
        var times: [Int64] = []
        repeat {
            try reader.read(into: block)
            times += (0..<block.count).map { block.storedTime($0) }
        } while block.count > 0
        return times
    }

    @Test(arguments: 0..<3) func `a writer gets exactly its own records, in their order`(writer: Int) throws {
        let disk = CrashingDisk(["s"])

        let times = try self.times(of: writer, try self.write(on: disk), from: [disk])

        #expect(times == stride(from: Int64(writer), to: Int64(Self.recordCount), by: 3).map { $0 })
    }

    @Test func `the name of a file lists the writers that have records`() throws {
        #expect(DividedFileName(try self.write(on: CrashingDisk(["s"])).text)?.writers == [0, 1, 2])
    }

    @Test func `a damaged copy is an error, unless another copy is intact`() throws {
        let (damaged, intact) = (CrashingDisk(["s"]), CrashingDisk(["s"]))
        let name = try self.write(on: intact)
        var bytes = try #require(intact.content("s/\(name.text)"))
        bytes[40] ^= 1
        try damaged.createFile("s/\(name.text)").append(bytes)

        #expect(throws: CheckpointError.self) { try self.times(of: 0, name, from: [damaged]) }
        #expect(try self.times(of: 0, name, from: [damaged, intact]).count == Self.recordCount / 3)
    }
}
