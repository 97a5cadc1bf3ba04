internal import Columns
internal import Synchronization

/// The warnings about the values of one table that change when they are read, of which each column has at most one.
final class ValueLosses: Sendable {
    /// The number of significant digits that a float always preserves.
    private static let floatDigitLimit = 15

    let isForRecords: Bool
    private let table: String
    private let columns = Mutex<Set<String>>([])

    init(of table: String, isForRecords: Bool) {
        self.table = table
        self.isForRecords = isForRecords
    }

    func hasWarned(of column: PostgresColumn) -> Bool { self.columns.withLock { $0.contains(column.name) } }

    func warn(of column: PostgresColumn, _ problem: String) {
        guard self.columns.withLock({ $0.insert(column.name).inserted }) else { return }
        Outage.warn("in the column \(Quoted.name(column.name)) of \(self.table), \(problem)")
    }

    /// The way to keep all digits of a `numeric`.
    var advice: String {
        "to keep all digits, \(self.isForRecords ? "set :decimals 'text" : "declare the column as TEXT")"
    }

    /// Warns if a record cannot hold one of the JSON values.
    func check(json text: Column, of column: PostgresColumn) {
        guard self.isForRecords, !self.hasWarned(of: column) else { return }
        let texts = text.texts
        let advice = column.type.builtin == .numeric ? self.advice : "to copy such values exactly, use SQL"
        defer { withExtendedLifetime(text) {} }
        for row in 0..<text.count {
            let value = texts.bytes(at: row)
            var cursor = TextCursor(trimming: value)
            if cursor.take("n") { return self.warn(of: column, "JSON's null becomes nil, as NULL does; \(advice)") }
            if let number = Self.roundedNumber(in: value) {
                return self.warn(of: column, "the number \(number.quoted) is rounded to a float; \(advice)")
            }
        }
    }

    private static func roundedNumber(in json: Bytes) -> Bytes? {
        var (offset, isQuoted) = (0, false)
        while offset < json.count {
            let start = offset
            var hasPoint = false
            while !isQuoted, offset < json.count, json[offset] &- 48 < 10 || json[offset] == UInt8(ascii: ".") {
                if json[offset] == UInt8(ascii: ".") { hasPoint = true }
                offset &+= 1
            }
            if hasPoint, offset &- start > Self.floatDigitLimit + 1, case let number = json[start..<offset].string,
                Self.digits(of: number) != Self.digits(of: Double(number)?.description ?? "")
            {
                return json[start..<offset]
            }
            guard offset == start else { continue }
            if json[offset] == UInt8(ascii: "\"") { isQuoted.toggle() }
            offset &+= json[offset] == UInt8(ascii: "\\") ? 2 : 1
        }
        return nil
    }

    private static func digits(of number: String) -> ArraySlice<UInt8> {
        let all: [UInt8] = number.utf8.prefix { $0 != UInt8(ascii: "e") }.filter { $0 != UInt8(ascii: ".") }
        var digits = all.drop { $0 == UInt8(ascii: "0") }
        while digits.last == UInt8(ascii: "0") { digits.removeLast() }
        return digits
    }
}
