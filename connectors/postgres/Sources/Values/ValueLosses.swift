internal import Columns
internal import ConnectorKit
internal import Synchronization
internal import TableKit

/// The checks of the values of one table that would change when they are read.
final class ValueLosses: Sendable {
    let isForRecords: Bool

    /// Whether the records bypass the shared conversion of rows, which reports rounded numbers itself.
    private let checksNumbers: Bool

    /// Whether `:json 'parsed` accepts the JSON values that a record cannot hold.
    private let acceptsJSON: Bool
    private let table: String
    private let columns = Mutex<Set<String>>([])

    static let option = OptionDeclaration("json", .word(["parsed"]))
    static let errorCode: String = "inexact-value"

    init(of table: String, isForRecords: Bool, checksNumbers: Bool = false, acceptsJSON: Bool = false) {
        (self.checksNumbers, self.acceptsJSON) = (checksNumbers, acceptsJSON)
        self.table = table
        self.isForRecords = isForRecords
    }

    /// Warns once for each column.
    func warn(of column: PostgresColumn, _ problem: String) {
        guard self.columns.withLock({ $0.insert(column.name).inserted }) else { return }
        Outage.warn("in the column \(Quoted.name(column.name)) of \(self.table), \(problem)")
    }

    /// The way to keep all digits of a `numeric`.
    var advice: String {
        "to keep all digits, \(self.isForRecords ? "set :decimals 'text" : "declare the column as TEXT")"
    }

    /// Throws if a record cannot hold one of the JSON values.
    func check(json text: Column, of column: PostgresColumn) throws(QueryError) {
        guard self.isForRecords, !self.acceptsJSON else { return }
        func refusal(_ problem: String) -> QueryError {
            QueryError(
                Self.errorCode,
                "in the column \(Quoted.name(column.name)) of \(self.table), \(problem)",
                help: "set :json 'parsed to accept that, or copy such values exactly with SQL"
            )
        }
        let texts = text.texts
        defer { withExtendedLifetime(text) {} }
        for row in 0..<text.count {
            let value = texts.bytes(at: row)
            var cursor = TextCursor(trimming: value)
            if cursor.take("n") { throw refusal("JSON's null would become nil, as NULL does") }
            if self.checksNumbers, let number = FloatDigits.firstInexactNumber(in: value) {
                throw refusal("the number \(value[number].quoted) would be rounded to a float")
            }
        }
    }
}
