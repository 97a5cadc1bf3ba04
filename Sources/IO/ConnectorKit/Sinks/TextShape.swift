/// What a reader must know to restore the pairs of a result that was written as lines of `key TAB value`.
package struct TextShape: OptionSet, Hashable, Sendable {
    /// The kinds of values that occur among the keys, or among the values.
    package struct Kinds: OptionSet, Hashable, Sendable {
        package let rawValue: UInt16

        package init(rawValue: UInt16) { self.rawValue = rawValue }

        package static var null: Kinds { Kinds(rawValue: 1) }
        package static var boolean: Kinds { Kinds(rawValue: 2) }
        package static var number: Kinds { Kinds(rawValue: 4) }
        package static var collection: Kinds { Kinds(rawValue: 8) }
        package static var string: Kinds { Kinds(rawValue: 256) }
        package static var keyword: Kinds { Kinds(rawValue: 512) }
        package static var symbol: Kinds { Kinds(rawValue: 1_024) }

        /// The kinds of text that is spelled like a value of these kinds, which must not be text themselves.
        package var asText: Kinds { Kinds(rawValue: self.rawValue << 4) }
    }

    package let rawValue: UInt32

    package init(rawValue: UInt32) { self.rawValue = rawValue }

    package init(key: Kinds, value: Kinds) {
        self.rawValue = Self.pairs.rawValue | UInt32(key.rawValue) << 2 | UInt32(value.rawValue) << 13
    }

    /// The lines are pairs; without this, nothing is known about them.
    package static var pairs: TextShape { TextShape(rawValue: 1) }

    /// Some text contains an escaped tab, line ending or backslash.
    package static var escapes: TextShape { TextShape(rawValue: 2) }

    package var key: Kinds { Kinds(rawValue: UInt16(self.rawValue >> 2 & 0x7FF)) }
    package var value: Kinds { Kinds(rawValue: UInt16(self.rawValue >> 13 & 0x7FF)) }

    /// The word for each bit, which is stored in `_SUCCESS`.
    private static let words: [String] =
        ["pairs", "escapes"]
        + ["key", "value"].flatMap { (field: String) -> [String] in
            let kinds = ["nil", "boolean", "number", "collection"]
            return (kinds + kinds.map { "text-like-\($0)" } + ["string", "keyword", "symbol"]).map { "\(field):\($0)" }
        }

    /// The words of the shape, separated by spaces.
    package var text: String {
        Self.words.indices.filter { self.rawValue >> UInt32($0) & 1 == 1 }.map { Self.words[$0] }.joined(separator: " ")
    }

    package init(text: String) {
        let bits: [Int] = text.split(separator: " ").compactMap { Self.words.firstIndex(of: String($0)) }
        self.rawValue = bits.reduce(UInt32(0)) { $0 | 1 << UInt32($1) }
    }

    /// Creates the shape of a whole result, which is empty unless that of every part is known.
    package init(of parts: [SinkPart]) {
        let isKnown = parts.allSatisfy { $0.shape.contains(.pairs) }
        self.rawValue = isKnown ? parts.reduce(UInt32(0)) { $0 | $1.shape.rawValue } : 0
    }
}
