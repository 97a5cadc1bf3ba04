import ConnectorKit
import CoreTypes
import Foundation
import Testing

@testable import FilesConnector

/// Tests of files that were compressed by each format's own tool.
@Suite struct CompressedFileTests {
    private static let tools = ["gzip", "zstd", "xz", "bzip2", "lz4"]

    private let directory = TemporaryDirectory()

    @Test(arguments: Self.tools)
    func `a compressed file is recognised by its content and read as one split`(tool: String) throws {
        let text = Self.makeText(lineCount: 20_000)
        // The file name does not reveal the format.
        let path = try self.directory.write(try Self.compressed(text, tool), to: "plain.txt")
        let source = FilesSource(patterns: [path], isRecursive: nil)
        let framing = Framing.lines(lengthLimit: 1_000)

        let splits = try source.enumerateSplits(framing: framing, targetBytes: 1_000)
        let blocks = try splits.flatMap { try source.blocks(of: $0, framing: framing, capacity: 50_000) }

        #expect(splits.map(\.end) == [nil])
        #expect(blocks.flatMap(\.bytes) == text)
        #expect(blocks.count > 10)
        #expect(blocks.allSatisfy { $0.bytes.last == UInt8(ascii: "\n") })
        #expect(blocks.reduce(0) { $0 + $1.consumedBytes } == splits.first?.weightBytes)
        #expect(blocks.allSatisfy { Array(text[Int($0.position)...].prefix($0.bytes.count)) == $0.bytes })
    }

    @Test(arguments: Self.tools)
    func `reading resumes after a line in the middle of a compressed file`(tool: String) throws {
        let text = Self.makeText(lineCount: 20_000)
        let path = try self.directory.write(try Self.compressed(text, tool), to: "small")
        let source = FilesSource(patterns: [path], isRecursive: nil)
        let framing = Framing.lines(lengthLimit: 1_000)
        let whole = try #require(try source.enumerateSplits(framing: framing, targetBytes: 1 << 30).first)
        let first = try #require(try source.blocks(of: whole, framing: framing, capacity: 100_000).first)
        let position = Int64(first.bytes.count)

        let rest = Split(id: whole.id, resource: path, start: position, end: whole.end, weightBytes: whole.weightBytes)
        let blocks = try source.blocks(of: rest, framing: framing, capacity: 50_000)

        #expect(position < text.count)
        #expect(blocks.first?.position == position)
        #expect(first.bytes + blocks.flatMap(\.bytes) == text)
    }

    @Test(arguments: Self.tools)
    func `a compressed file that has shrunk below the read position is an error`(tool: String) throws {
        let path = try self.directory.write(try Self.compressed(Self.makeText(lineCount: 10), tool), to: "small")
        let source = FilesSource(patterns: [path], isRecursive: nil)
        let split = Split(id: SplitID(rawValue: 0), resource: path, start: 1 << 20, end: nil, weightBytes: 0)

        let error = #expect(throws: ConnectorError.self) {
            try source.makeReader(for: split, framing: .lines(lengthLimit: 1_000))
        }

        #expect(error?.message.contains("decompressed bytes") == true, "\(String(describing: error))")
    }

    @Test(arguments: Self.tools)
    func `concatenated members are read as one file`(tool: String) throws {
        let first = Self.makeText(lineCount: 500)
        let second = Array("no line end here".utf8)
        let bytes = try Self.compressed(first, tool) + Self.compressed(second, tool)
        let path = try self.directory.write(bytes, to: "file")

        let source = FilesSource(patterns: [path], isRecursive: nil)

        #expect(try source.lines() == String(decoding: first + second, as: UTF8.self))
    }

    @Test(arguments: Self.tools)
    func `a truncated file is an error that includes its name and the offset`(tool: String) throws {
        let bytes = try Self.compressed(Self.makeText(lineCount: 5_000), tool)
        let path = try self.directory.write(Array(bytes.prefix(bytes.count / 2)), to: "file")

        let error = #expect(throws: ConnectorError.self) {
            try FilesSource(patterns: [path], isRecursive: nil).lines()
        }

        #expect(error?.message.contains("cannot decompress '\(path)' (\(tool))") == true)
        #expect(error?.message.contains("is truncated at byte \(bytes.count / 2)") == true)
        #expect(error?.message.contains("\(tool) --test") == true)
    }

    @Test(arguments: Self.tools)
    func `a damaged file is an error, never a crash`(tool: String) throws {
        let text = Self.makeText(lineCount: 2_000)
        let original = try Self.compressed(text, tool)
        var random = SplitMix64(seed: 11)

        for _ in 0..<40 {
            var bytes = original
            let position = random.next(in: 4..<bytes.count)
            bytes[position] ^= UInt8(1 << random.next(in: 0..<8))
            let path = try self.directory.write(bytes, to: "file")
            let read = try? FilesSource(patterns: [path], isRecursive: nil).lines()
            #expect(read == nil || read == String(decoding: text, as: UTF8.self), "byte \(position)")
        }
    }

    @Test(arguments: Self.tools)
    func `length limits apply to the decompressed content`(tool: String) throws {
        let bomb = [UInt8](repeating: 65, count: 5_000_000)
        let path = try self.directory.write(try Self.compressed(bomb, tool), to: "file")
        let source = FilesSource(patterns: [path], isRecursive: nil)

        #expect(throws: ConnectorError.self) { try source.lines(limit: 1_000_000) }
        #expect(throws: ConnectorError.self) {
            try FilesSourceTests.read(path, framing: .whole(lengthLimit: 1_000_000))
        }
    }

    @Test func `the format of the decompressed content is detected too`() throws {
        let tar = [UInt8](repeating: 0, count: 257) + Array("ustar\0".utf8) + [UInt8](repeating: 0, count: 249)
        let utf16: [UInt8] = [0xFF, 0xFE] + "é\n".utf16.flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }
        let archive = try self.directory.write(try Self.compressed(tar, "gzip"), to: "app.tar.gz")
        let text = try self.directory.write(try Self.compressed(utf16, "xz"), to: "powershell.log.xz")

        let error = #expect(throws: ConnectorError.self) {
            try FilesSource(patterns: [archive], isRecursive: nil).lines()
        }

        #expect(error?.message.contains("a tar archive (within gzip); unpack it with `tar xf '\(archive)'`") == true)
        #expect(try FilesSource(patterns: [text], isRecursive: nil).lines() == "é\n")
    }

    static func makeText(lineCount: Int) -> [UInt8] {
        var random = SplitMix64(seed: 5)
        return (0..<lineCount).flatMap { "line \($0) \(random.next())\n".utf8 }
    }

    static func compressed(_ bytes: [UInt8], _ tool: String) throws -> [UInt8] {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = [tool, "-c", "-q"]
        let input = FileManager.default.temporaryDirectory.appendingPathComponent("weir-in-\(UUID().uuidString)")
        defer { try? FileManager.default.removeItem(at: input) }
        try Data(bytes).write(to: input)
        process.standardInput = try FileHandle(forReadingFrom: input)
        let output = Pipe()
        process.standardOutput = output
        try process.run()
        let result = output.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        try #require(process.terminationStatus == 0)
        return [UInt8](result)
    }
}
