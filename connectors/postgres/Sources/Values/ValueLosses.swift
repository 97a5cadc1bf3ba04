internal import Columns
internal import Synchronization
internal import TableKit

/// The warnings about the values of one table that change when they are read, of which each column has at most one.
final class ValueLosses: Sendable {
    let isForRecords: Bool

    /// Whether the records bypass the shared conversion of rows, which reports rounded numbers itself.
    private let checksNumbers: Bool
    private let table: String
    private let columns = Mutex<Set<String>>([])

    init(of table: String, isForRecords: Bool, checksNumbers: Bool = false) {
        self.checksNumbers = checksNumbers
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
            if self.checksNumbers, let number = FloatDigits.firstInexactNumber(in: value) {
                return self.warn(of: column, "the number \(value[number].quoted) is rounded to a float; \(advice)")
            }
        }
    }
}
