import ConnectorKit
import CoreTypes
import Foundation
import Testing

@testable import FilesConnector

@Suite struct PipeReaderTests {
    private static let split = [StreamSplit(name: "standard input", position: 0)]

    private static func records(_ reader: PipeReader, _ block: MessageBlock) throws -> [String] {
        try reader.poll(into: block)
        return (0..<block.count).map { index in
            guard let value = unsafe block[index].value else { return "" }
            return unsafe String(decoding: value, as: UTF8.self)
        }
    }

    /// Returns a reader for the pipe, which closes its own descriptor.
    private static func reader(_ pipe: Pipe, _ ends: RecordEnds = .lines) throws -> PipeReader {
        let descriptor = dup(pipe.fileHandleForReading.fileDescriptor)
        let reader = PipeReader(ends: ends) { descriptor }
        try reader.add(self.split)
        return reader
    }

    @Test func `records are delivered as soon as they are complete, and the rest at the end of input`() throws {
        let pipe = Pipe()
        let reader = try Self.reader(pipe)
        let block = MessageBlock(capacity: 10)

        try pipe.fileHandleForWriting.write(contentsOf: Data("one\ntwo\nthr".utf8))
        #expect(try Self.records(reader, block) == ["one", "two"])
        #expect(try Self.records(reader, block) == [])
        #expect(reader.advance(of: 0) == .caughtUp)
        #expect(!reader.hasEnded)
        try pipe.fileHandleForWriting.write(contentsOf: Data("ee\nfour".utf8))
        try pipe.fileHandleForWriting.close()
        #expect(try Self.records(reader, block) == ["three"])
        #expect(try Self.records(reader, block) == ["four"])
        #expect(try Self.records(reader, block) == [])
        #expect(reader.hasEnded)
    }

    @Test func `compressed input is refused, with a pipeline that decompresses it`() throws {
        let pipe = Pipe()
        let reader = try Self.reader(pipe)

        try pipe.fileHandleForWriting.write(contentsOf: Data([0x1F, 0x8B, 8, 0, 0, 0]))
        let error = #expect(throws: ConnectorError.self) { try reader.poll(into: MessageBlock(capacity: 1)) }

        #expect(error?.message.contains("| gzip -dc | weir run job.fl") == true)
    }

    @Test func `invalid UTF-8 is accepted`() throws {
        let pipe = Pipe()
        let reader = try Self.reader(pipe)
        let block = MessageBlock(capacity: 10)

        try pipe.fileHandleForWriting.write(contentsOf: Data("caf\u{E9}\n".utf8))
        #expect(try Self.records(reader, block) == ["café"])
        try pipe.fileHandleForWriting.write(contentsOf: Data("caf".utf8) + Data([0xE9, 0x0A]))
        #expect(try Self.records(reader, block).count == 1)
    }

    @Test func `a subtask without the pipe has nothing to read`() throws {
        let reader = PipeReader(ends: .lines) { 0 }

        #expect(reader.hasEnded)
    }
}
