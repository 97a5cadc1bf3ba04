import Engine

/// A table that assigns numeric IDs to JSON values in order of first appearance.
///
/// Two values have the same ID if and only if they have the same text.
struct ValueNumbers {
    /// The JSON text of each value.
    private(set) var texts: [String]
    private var integers: [Int64: Int] = [:]

    /// The IDs of non-integer values, keyed by JSON text.
    ///
    /// The key of a string is a quote followed by its bytes.
    private var others: [[UInt8]: Int]

    /// Creates a table that initially contains the given JSON texts, which must be neither integers nor strings.
    init(_ words: [String] = []) {
        self.texts = words
        self.others = Dictionary(words.enumerated().map { (Array($0.element.utf8), $0.offset) }) { first, _ in first }
    }

    /// Returns the ID of the given value, assigning the next free ID if the value is new.
    mutating func number(of value: Value, _ line: HistoryLine) throws(HistoryFileError) -> Int {
        if value.has(.integer) {
            if let known = self.integers[value.integer] { return known }
            self.integers[value.integer] = self.texts.count
            self.texts.append(String(value.integer))
        } else {
            let isString = value.has(.string)
            let bytes = isString ? [UInt8(ascii: "\"")] + value.text.array : Array(try line.text(of: value).utf8)
            if let known = self.others[bytes] { return known }
            let text = try line.text(of: value)
            self.others[bytes] = self.texts.count
            self.texts.append(text)
        }
        return self.texts.count - 1
    }
}

/// An encoding of JSON values as integers.
///
/// Most integers are encoded as themselves, and all other values are assigned codes below that range.
struct ValueCodes {
    private static let firstInteger = Int64.min + (1 << 32)

    private var others = ValueNumbers()

    mutating func code(of value: Value, _ line: HistoryLine) throws(HistoryFileError) -> Int64 {
        if value.has(.integer), value.integer >= Self.firstInteger { return value.integer }
        return Int64.min + Int64(try self.others.number(of: value, line))
    }

    /// Returns the JSON text of the value with the given code.
    func text(of code: Int64) -> String {
        code >= Self.firstInteger ? String(code) : self.others.texts[Int(code - Int64.min)]
    }
}
