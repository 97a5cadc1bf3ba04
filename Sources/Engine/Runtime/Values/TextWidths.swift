package import FluentSyntax

/// The lengths of the integer parts of the strings that spell numbers, among the values of a `min`, `max` or `top`.
///
/// Such strings are ordered like their numbers if they all have one length and no sign, as years and postal codes do.
package struct TextWidths: BitwiseCopyable, Sendable {
    /// One bit for each length.
    package var bits: UInt32 = 0

    /// The bits of a number with a sign, a space or an exponent, which conflicts with every other number.
    private static let irregular: UInt32 = 3 << 30
    private static let widthLimit = 29
    private static let shownBytes = 40

    package init(bits: UInt32 = 0) { self.bits = bits }

    /// Creates the set for one string, which is empty unless the string spells a number.
    package init(_ text: Bytes) {
        var index = 0
        func take(_ first: Unicode.Scalar, _ second: Unicode.Scalar) -> Bool {
            guard index < text.count, text[index] == UInt8(ascii: first) || text[index] == UInt8(ascii: second) else {
                return false
            }
            index += 1
            return true
        }
        func takeDigits() -> Int {
            let start = index
            while index < text.count, text[index] &- UInt8(ascii: "0") < 10 { index += 1 }
            return index - start
        }
        while take(" ", "\t") {}
        _ = take("-", "+")
        var isRegular = index == 0
        let width = takeDigits()
        guard width + (take(".", ".") ? takeDigits() : 0) > 0 else { return }
        if take("e", "E") {
            _ = take("-", "+")
            guard takeDigits() > 0 else { return }
            isRegular = false
        }
        while take(" ", "\t") {}
        guard index == text.count else { return }
        self.bits = isRegular ? 1 << min(width, Self.widthLimit) : Self.irregular
    }

    /// Creates the set for the strings among some values.
    package init(among values: some Sequence<Value>) {
        self.bits = values.reduce(0) { $1.has(.string) ? $0 | TextWidths($1.text).bits : $0 }
    }

    package var areMixed: Bool { self.bits.nonzeroBitCount > 1 }

    /// Throws if the extreme of several strings spells a number, and another could be the extreme of their numbers.
    @inline(never)
    package func check(_ extreme: Value, of operation: String) throws(EvaluationError.Code) {
        guard self.areMixed, extreme.has(.string), TextWidths(extreme.text).bits != 0 else { return }
        let shown = extreme.text.slice(0, min(extreme.text.count, Self.shownBytes)).string
        throw .mistake(Self.problem(of: operation, example: ", such as \"\(shown)\""))
    }

    /// Throws if two strings spell numbers that are in the opposite order.
    static func check(_ left: Bytes, _ right: Bytes, order: Int, of operation: String) throws(EvaluationError.Code) {
        let (first, second): (UInt32, UInt32) = (TextWidths(left).bits, TextWidths(right).bits)
        guard first != 0, second != 0, TextWidths(bits: first | second).areMixed,
            let one = Double(left.string.filter { !$0.isWhitespace }),
            let other = Double(right.string.filter { !$0.isWhitespace }), one != other, (one < other) != (order < 0)
        else { return }
        throw .mistake(Self.problem(of: operation))
    }

    package static func problem(of operation: String, example: String = "") -> String {
        "\(operation) compares strings that spell numbers of different lengths\(example); as strings, "
            + "\"9\" is greater than \"10\"; convert them with parse-float or parse-int first"
    }
}
