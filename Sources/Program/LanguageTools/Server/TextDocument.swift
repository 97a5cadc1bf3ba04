internal import Encodings
internal import FluentSyntax
internal import RecordCodecs
internal import WireFormat

/// The text of an open file, which converts between byte offsets and positions in lines and UTF-16 code units.
struct TextDocument {
    let language: ProgramLanguage
    let bytes: [UInt8]

    /// The local path, or the URI of a document that is not a file.
    let path: String
    private var lineStarts = [0]

    init(uri: String, language: ProgramLanguage, bytes: [UInt8]) {
        let prefix: String? = ["file://localhost/", "file:///", "file:/"].first(where: uri.hasPrefix)
        let path = prefix.flatMap { PercentEncoding.decoded(uri.utf8.dropFirst($0.count - 1), plusIsSpace: false) }
        self.language = language
        self.bytes = bytes
        self.path = path.map { String(decoding: $0, as: UTF8.self) } ?? uri
        for (index, byte) in bytes.enumerated() where byte == 0x0A || byte == 0x0D {
            let isHalf = byte == 0x0D && index + 1 < bytes.count && bytes[index + 1] == 0x0A
            if !isHalf { self.lineStarts.append(index + 1) }
        }
    }

    var source: SourceFile { SourceFile(name: self.path, bytes: self.bytes) }

    /// Returns the offset of a position, which is clamped to its line as the protocol requires.
    func offset(of position: JSONValue?) throws(ProtocolError) -> Int {
        guard let line = position?[member: "line"]?.integerValue, line >= 0,
            var units = position?[member: "character"]?.integerValue, units >= 0
        else { throw ProtocolError(.invalidParameters, "a position needs a line and a character of at least 0") }
        guard line < self.lineStarts.count else { return self.bytes.count }
        let end = self.bytes[self.lineStarts[line]...].firstIndex { byte in
            units -= Self.unitCount(byte)
            return units < 0 || byte == 0x0A || byte == 0x0D
        }
        return end ?? self.bytes.count
    }

    /// Returns the offset of a location in a diagnostic, whose lines end only with line feeds.
    func offset(of location: SourceLocation) -> Int {
        var (line, column) = (1, 0)
        let offset = self.bytes.firstIndex { byte in
            if line == location.line, Self.unitCount(byte) > 0 { column += 1 }
            if byte == 0x0A { line += 1 }
            return column >= location.column || line > location.line
        }
        return offset ?? self.bytes.count
    }

    func range(_ start: Int, _ end: Int) -> JSONValue {
        JSONValue(["start": self.position(of: start), "end": self.position(of: max(start, end))])
    }

    private func position(of offset: Int) -> JSONValue {
        let offset = min(max(offset, 0), self.bytes.count)
        let line = self.lineStarts.lastIndex { $0 <= offset } ?? 0
        let units = self.bytes[self.lineStarts[line]..<offset].reduce(0) { $0 + Self.unitCount($1) }
        return JSONValue(["line": .count(line), "character": .count(units)])
    }

    /// Returns the number of UTF-16 code units of the character that a byte starts, or 0 for a continuation byte.
    private static func unitCount(_ byte: UInt8) -> Int { byte & 0xC0 == 0x80 ? 0 : byte >= 0xF0 ? 2 : 1 }

    /// Returns the range of the name that touches an offset, which is empty if there is none.
    func word(at offset: Int) -> Range<Int> {
        let start = self.bytes[..<offset].lastIndex { !self.isInName($0) }.map { $0 + 1 } ?? 0
        return start..<(self.bytes[offset...].firstIndex { !self.isInName($0) } ?? self.bytes.count)
    }

    /// The names and keywords in the text, which are found even if it has syntax errors.
    var words: [String] {
        self.bytes.split { !self.isInName($0) }.map { String(decoding: $0, as: UTF8.self) }
            .filter { $0.first?.isNumber == false }
    }

    func text(_ range: Range<Int>) -> String { String(decoding: self.bytes[range], as: UTF8.self) }

    private func isInName(_ byte: UInt8) -> Bool {
        if (byte | 0x20) &- 0x61 < 26 || byte &- 0x30 < 10 || byte == UInt8(ascii: "_") { return true }
        return self.language == .sql ? byte >= 0x80 : "+*/=<>!?%&|.:-".utf8.contains(byte)
    }
}
