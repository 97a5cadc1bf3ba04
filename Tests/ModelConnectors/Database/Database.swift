/// A model of a PostgreSQL database with logical replication.
///
/// The first column of each table is its primary key.
package struct Database: ModelState {
    package enum ColumnType: String, Codable, Sendable {
        case bigint
        case text
    }

    package enum Value: Codable, Hashable, Comparable, Sendable {
        case null
        case integer(Int64)
        case text(String)
    }

    package enum Change: Codable, Sendable {
        /// Inserts or replaces a row, whose omitted last columns are NULL.
        case upsert(table: String, row: [Value])
        case delete(table: String, key: Value)
    }

    struct Relation: Codable, Sendable {
        var names: [String]
        var types: [ColumnType]
        var rows: [[Value]] = []

        /// The number of times that the table has been rewritten, after which a reader needs a new snapshot.
        var rewriteCount = 0
    }

    /// The connection that is reading a slot, or is about to create it.
    struct Session: Codable, Sendable {
        let id: UInt64

        /// Whether the client has yet to answer a keepalive.
        var owesReply = false
    }

    package static var system: ModelSystem { .database }

    /// The password that new connections need, if any.
    package var password: String?

    /// The confirmed position of each slot, whose name ends with its owner.
    package internal(set) var slots: [String: Int64] = [:]

    /// The sessions by the names of their slots.
    var sessions: [String: Session] = [:]
    private(set) var tables: [String: Relation] = [:]
    private(set) var log: [[Change]] = []

    package init() {}

    /// The position after the last transaction, which starts at 1 because 0 means that the snapshot is unread.
    package var endOfLog: Int64 { Int64(self.log.count) + 1 }

    package mutating func createTable(_ name: String, columns: KeyValuePairs<String, ColumnType>) {
        precondition(self.tables[name] == nil && !columns.isEmpty, "a table needs a new name and a key")
        self.tables[name] = Relation(names: columns.map { $0.key }, types: columns.map { $0.value })
    }

    package mutating func commit(_ changes: [Change]) {
        var logged: [Change] = []
        for change in changes {
            switch change {
            case .upsert(let table, let values):
                let row = values + [Value](repeating: .null, count: self[table].names.count - values.count)
                self[table].rows.removeAll { $0[0] == row[0] }
                self[table].rows.append(row)
                logged.append(.upsert(table: table, row: row))
            case .delete(let table, let key):
                guard let index = self[table].rows.firstIndex(where: { $0[0] == key }) else { continue }
                self[table].rows.remove(at: index)
                logged.append(change)
            }
        }
        self.log.append(logged)
    }

    /// Returns the rows in the order of their keys.
    package func rows(of table: String) -> [[Value]] { self[table].rows.sorted { $0[0] < $1[0] } }

    package mutating func addColumn(_ name: String, _ type: ColumnType, to table: String) {
        let old = self[table]
        self[table] = Relation(
            names: old.names + [name],
            types: old.types + [type],
            rows: old.rows.map { $0 + [Value.null] },
            rewriteCount: old.rewriteCount
        )
    }

    package mutating func rewrite(_ table: String) { self[table].rewriteCount += 1 }

    /// Exchanges the names of two columns, whose values keep their positions.
    package mutating func exchangeColumns(_ first: String, _ second: String, of table: String) {
        self[table].names = self[table].names.map { $0 == first ? second : $0 == second ? first : $0 }
    }

    /// Terminates the session of a slot, and drops the slot.
    package mutating func dropSlot(_ name: String) {
        self.sessions[name] = nil
        self.slots[name] = nil
    }

    private subscript(table: String) -> Relation {
        get {
            guard let relation = self.tables[table] else { preconditionFailure("the table \(table) does not exist") }
            return relation
        }
        set { self.tables[table] = newValue }
    }
}
