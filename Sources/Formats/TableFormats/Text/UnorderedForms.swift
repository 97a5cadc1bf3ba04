internal import Columns

/// The sampled cells that are read as text, although the order of their text is not that of their values.
struct UnorderedForms {
    /// The maximum length of such a cell.
    private static let bytesLimit: Int = 40

    /// The maximum length of a number with a plus sign, above which digits alone are taken for a telephone number.
    private static let signedBytesLimit: Int = 7

    private static let units: [[UInt8]] = ["%", "$", "€", "£", "¥"].map { (unit: String) in Array(unit.utf8) }

    private var counts: (zoned: Int, local: Int, clock: Int, amount: Int) = (0, 0, 0, 0)
    private var examples: (nanoseconds: String?, shortHour: String?, amount: String?, signed: String?)
    private var numberCount: Int = 0

    var hasAny: Bool { self.counts != (0, 0, 0, 0) || self.examples.signed != nil }

    /// Examines a cell, which is not empty.
    mutating func add(_ text: Columns.Bytes) {
        guard text.count <= Self.bytesLimit else { return }
        let colon = UInt8(ascii: ":")
        if text.startsWithDate {
            guard text.count >= 16, text[13] == colon, Self.hasDigits(text, in: 11..<text.count, or: ":.+-Z") else {
                return
            }
            let isZoned: Bool = !Self.hasDigits(text, in: 11..<text.count, or: ":.")
            if isZoned { self.counts.zoned += 1 } else { self.counts.local += 1 }
            if self.examples.nanoseconds == nil, text.count > 26, Self.hasDigits(text, in: 20..<27, or: "") {
                self.examples.nanoseconds = text.excerpt
            }
        } else if (4...5).contains(text.count), text[text.count - 3] == colon,
            Self.hasDigits(text, in: 0..<text.count, or: ":")
        {
            self.counts.clock += 1
            if self.examples.shortHour == nil, text.count == 4 { self.examples.shortHour = text.excerpt }
        } else if text.isDigit(at: 0), text.isDigit(at: text.count - 1) {
            self.numberCount += 1
        } else if Self.units.contains(where: { Self.isAmount(text, of: $0) }) {
            self.counts.amount += 1
            if self.examples.amount == nil { self.examples.amount = text.excerpt }
        } else if text.isDigit(at: text.count - 1), Self.hasDigits(text, in: 0..<text.count, or: "+-.,eE") {
            self.numberCount += 1
            guard self.examples.signed == nil, text[0] == UInt8(ascii: "+") else { return }
            let markCount: Int = (0..<text.count).count { ".,".utf8.contains(text[$0]) }
            if text.count <= Self.signedBytesLimit || (1...2).contains(markCount) {
                self.examples.signed = text.excerpt
            }
        }
    }

    /// Returns the reason with its remedy if most of a column's values have one of the forms.
    func cause(amongCount count: Int, column name: String) -> String? {
        let hasTimestamps: Bool = 2 * (self.counts.zoned + self.counts.local) > count
        let type: String = self.counts.zoned > 0 ? "TIMESTAMPTZ" : "TIMESTAMP"
        if hasTimestamps, let cell = self.examples.nanoseconds {
            return "'\(cell)' has nanoseconds; to round them, set types => {'\(name)': '\(type)'}"
        }
        if hasTimestamps, self.counts.zoned > 0, self.counts.local > 0 {
            return "only some of its times have a zone; to read the others in the session's zone, set "
                + "types => {'\(name)': '\(type)'}"
        }
        if 2 * self.counts.clock > count, let cell = self.examples.shortHour {
            return "'\(cell)' could be a time of day or a duration; cast it, as in \(name)::TIME"
        }
        if 2 * self.numberCount > count, let cell = self.examples.signed {
            return "'\(cell)' has a plus sign; to read numbers, set types => {'\(name)': 'DOUBLE'}"
        }
        guard 2 * self.counts.amount > count, let cell = self.examples.amount else { return nil }
        return "'\(cell)' has a unit; remove that with replace, and cast the rest to a number"
    }

    private static func isAmount(_ text: Columns.Bytes, of unit: [UInt8]) -> Bool {
        let text: Columns.Bytes = "+-".utf8.contains(text[0]) ? text[1..<text.count] : text
        let length: Int = text.count - unit.count
        guard length > 0 else { return false }
        for (start, number) in [(0, unit.count..<text.count), (length, 0..<length)]
        where unit.indices.allSatisfy({ text[start + $0] == unit[$0] }) {
            return number.contains { text.isDigit(at: $0) } && Self.hasDigits(text, in: number, or: " ,.+-")
        }
        return false
    }

    private static func hasDigits(_ text: Columns.Bytes, in range: Range<Int>, or others: String) -> Bool {
        range.allSatisfy { text.isDigit(at: $0) || others.utf8.contains(text[$0]) }
    }
}
