internal import Columns
internal import FluentSyntax

/// The text of one value in an aligned table, in which control characters are escaped.
struct TableCell {
    private(set) var bytes: [UInt8]

    /// The number of terminal columns that the text occupies.
    private(set) var width: Int

    static let null = TableCell("NULL")
    static let ellipsis = TableCell("…")

    init(_ text: String) {
        (self.bytes, self.width) = ([], 0)
        for character in text { self.append(character) }
    }

    init(_ text: Bytes) {
        let bytes = text.array
        guard bytes.allSatisfy({ $0 >= 0x20 && $0 < 0x7F }) else {
            self = TableCell(String(decoding: bytes, as: UTF8.self))
            return
        }
        self.init(ascii: bytes)
    }

    private init(ascii bytes: [UInt8]) { (self.bytes, self.width) = (bytes, bytes.count) }

    /// Returns the cell shortened to at most `limit` columns, with an ellipsis if text was removed.
    func truncated(to limit: Int) -> TableCell {
        guard self.width > limit else { return self }
        var cell = TableCell("")
        for character in String(decoding: self.bytes, as: UTF8.self) {
            guard cell.width + Self.width(of: character) < limit else { break }
            cell.append(character)
        }
        cell.append("…")
        return cell
    }

    private mutating func append(_ character: Character) {
        guard character.unicodeScalars.contains(where: \.isUnsafeInTerminal) else {
            self.bytes += character.utf8
            self.width += Self.width(of: character)
            return
        }
        for scalar in character.unicodeScalars {
            let escape =
                switch scalar {
                case "\n": "\\n"
                case "\r": "\\r"
                case "\t": "\\t"
                default: "\\u{\(String(scalar.value, radix: 16))}"
                }
            self.bytes += escape.utf8
            self.width += escape.utf8.count
        }
    }

    private static func width(of character: Character) -> Int {
        let scalars = character.unicodeScalars
        // An emoji is drawn as one wide glyph, however many scalars it has.
        if scalars.contains(where: { $0.properties.isEmojiPresentation || $0 == "\u{FE0F}" }) { return 2 }
        return scalars.reduce(0) { $0 + $1.columnCount }
    }
}
