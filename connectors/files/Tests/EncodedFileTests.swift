import ConnectorKit
import CoreTypes
import Foundation
import Testing

@testable import FilesConnector

@Suite struct EncodedFileTests {
    private let directory = TemporaryDirectory()
    private let framing = Framing.lines(lengthLimit: 1 << 20)

    /// Each row has the name of an encoding, a text, and the bytes that Python's codecs produce for it.
    @Test(arguments: [
        ("windows-1252", "€ é\n", [0x80, 0x20, 0xE9, 0x0A]), ("latin1", "é\n", [0xE9, 0x0A]),
        ("ISO-8859-15", "€\n", [0xA4, 0x0A]), ("cp437", "é\n", [0x82, 0x0A]), ("cp850", "é\n", [0x82, 0x0A]),
        ("koi8-r", "Да\n", [0xE4, 0xC1, 0x0A]), ("windows-1251", "Да\n", [0xC4, 0xE0, 0x0A]),
        ("shift_jis", "日本\n", [0x93, 0xFA, 0x96, 0x7B, 0x0A]), ("gb18030", "中\n", [0xD6, 0xD0, 0x0A]),
        ("gbk", "中\n", [0xD6, 0xD0, 0x0A]), ("big5", "中\n", [0xA4, 0xA4, 0x0A]), ("euc-kr", "한\n", [0xC7, 0xD1, 0x0A]),
        ("utf-16le", "é😀\n", [0xE9, 0, 0x3D, 0xD8, 0, 0xDE, 0x0A, 0]), ("utf-16be", "é\n", [0, 0xE9, 0, 0x0A]),
        ("utf-32", "é\n", [0xE9, 0, 0, 0, 0x0A, 0, 0, 0]), ("utf-8", "é\n", [0xC3, 0xA9, 0x0A]),
    ])
    func `a file is read in the encoding that the program names`(name: String, text: String, bytes: [UInt8]) throws {
        let path = try self.directory.write(bytes, to: "text")
        let encoding = try #require(TextEncoding(name: name))

        let source = FilesSource(patterns: [path], isRecursive: nil, encoding: encoding)

        #expect(try source.lines() == text)
        #expect(try source.lines(targetBytes: 1) == text)
    }

    @Test(arguments: [
        [0xFF, 0xFE, 0xE9, 0, 0x0A, 0], [0xFE, 0xFF, 0, 0xE9, 0, 0x0A],
        [0xFF, 0xFE, 0, 0, 0xE9, 0, 0, 0, 0x0A, 0, 0, 0],
        [0, 0, 0xFE, 0xFF, 0, 0, 0, 0xE9, 0, 0, 0, 0x0A],
    ])
    func `a byte order mark overrides the encoding that the program names`(bytes: [UInt8]) throws {
        let path = try self.directory.write(bytes, to: "text")

        #expect(try FilesSource(patterns: [path], isRecursive: nil).lines() == "é\n")
        #expect(try FilesSource(patterns: [path], isRecursive: nil, encoding: .library("CP1252")).lines() == "é\n")
    }

    @Test func `lines may end in carriage returns alone, as on old Macs`() throws {
        let text = (0..<20_000).map { "line \($0)\r" }.joined()
        let path = try self.directory.write(text, to: "text")
        let source = FilesSource(patterns: [path], isRecursive: nil)

        let lines = text.replacingOccurrences(of: "\r", with: "\n")
        #expect(try source.lines() == lines)
        #expect(try source.lines(targetBytes: 1_000) == lines)
    }

    @Test(arguments: ["10 %\r50 %\rdone\nnext\n", "a\r\nb\r\n", "a b\n"])
    func `a lone carriage return is an ordinary character in a file with newlines`(text: String) throws {
        let path = try self.directory.write(text, to: "text")

        #expect(try FilesSource(patterns: [path], isRecursive: nil).lines() == text)
    }

    @Test func `a large UTF-16 file is one split, with positions in the decoded text`() throws {
        let text = (0..<20_000).map { "line \($0) é\n" }.joined()
        let path = try self.directory.write(
            [0xFF, 0xFE] + Array(text.utf16.flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }),
            to: "text"
        )
        let source = FilesSource(patterns: [path], isRecursive: nil)

        let splits = try source.enumerateSplits(framing: self.framing, targetBytes: 1_000)
        let split = try #require(splits.first)
        let blocks = try source.blocks(of: split, framing: self.framing, capacity: 50_000)
        let second = try #require(blocks.dropFirst().first)
        let rest = Split(id: split.id, resource: path, start: second.position, end: nil, weightBytes: split.weightBytes)

        #expect(splits.count == 1)
        #expect(blocks.flatMap(\.bytes) == Array(text.utf8))
        #expect(
            try source.blocks(of: rest, framing: self.framing).flatMap(\.bytes) == blocks.dropFirst().flatMap(\.bytes)
        )
    }

    @Test(arguments: [[0xFF, 0xFE, 0x00, 0xDC, 0x41, 0], [0xFF, 0xFE, 0x41, 0, 0x3D], [0x41, 0, 0x42, 0, 0x0A, 0]])
    func `bytes that are invalid in the encoding are an error that names the option`(bytes: [UInt8]) throws {
        let source = FilesSource(patterns: [try self.directory.write(bytes, to: "text")], isRecursive: nil)

        let error = #expect(throws: ConnectorError.self) { try source.lines() }

        #expect(error?.message.contains("the option encoding") == true)
    }

    @Test(arguments: [
        ("PK\u{3}\u{4}", "app.log.zip", "unzip"), ("PK\u{3}\u{4}", "a.xlsx", "xlsx2csv"),
        ("PAR1\u{15}\0", "a", ":format 'parquet"),
        ("Obj\u{1}", "a", ":format 'avro"), ("SQLite format 3\0", "a.db", "sqlite3"), ("%PDF-1.7", "a", "pdftotext"),
        ("ORC\u{8}\u{3}", "a.orc", "orc-contents"),
    ])
    func `a binary format is reported, with a tool that converts it to text`(
        content: String,
        name: String,
        tool: String
    ) throws {
        let path = try self.directory.write(content + "\n\n", to: name)
        let source = FilesSource(patterns: [path], isRecursive: nil)

        let error = #expect(throws: ConnectorError.self) { try source.lines() }

        #expect(error?.message.contains("cannot read '\(path)' as text") == true)
        #expect(error?.message.contains("`\(tool)") == true, "\(error?.message ?? "")")
        #expect(try FilesSourceTests.read(path, framing: .whole(lengthLimit: 100)).flatMap(\.bytes).isEmpty == false)
    }

    @Test(arguments: ["PARIS\n", "ORCHID,3\n", "PK\n", "SEQ 6\n", "BZh9\n"])
    func `a text that starts like a binary format is still read as text`(text: String) throws {
        let path = try self.directory.write(text, to: "text")

        #expect(try FilesSource(patterns: [path], isRecursive: nil).lines() == text)
    }
}
