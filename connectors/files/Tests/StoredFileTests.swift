import ConnectorKit
import Foundation
import Testing

@testable import FilesConnector

@Suite struct StoredFileTests {
    private func text(of file: StoredFile, at offset: Int64, count: Int) throws -> String {
        var bytes = [UInt8](repeating: 0, count: count)
        try unsafe bytes.withUnsafeMutableBytes { try unsafe file.read(at: offset, into: $0) }
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test func `a range is read only if it exists and the file is unchanged`() throws {
        let directory = TemporaryDirectory()
        let file = try StoredFile(directory.write("abcdef", to: "file"))

        #expect(try self.text(of: file, at: 2, count: 3) == "cde")
        #expect(throws: ConnectorError.self) { try self.text(of: file, at: 4, count: 3) }
        _ = try directory.write("another text", to: "file")
        #expect(throws: ConnectorError.self) { try self.text(of: file, at: 2, count: 3) }
    }

    @Test func `a file that is replaced by a rename keeps its contents`() throws {
        let directory = TemporaryDirectory()
        let file = try StoredFile(directory.write("abcdef", to: "file"))

        try #require(unsafe rename(directory.write("another text", to: "new"), directory.file("file")) == 0)

        #expect(try self.text(of: file, at: 2, count: 3) == "cde")
    }
}
