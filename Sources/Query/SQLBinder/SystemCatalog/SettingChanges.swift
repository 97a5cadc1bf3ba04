internal import Columns
internal import Expressions
internal import Synchronization

/// The calls of `set_config` that a query has evaluated, which its connection applies afterwards.
package final class SettingChanges: Sendable {
    package typealias Change = (name: String, value: String, isLocal: Bool)

    /// The maximum number of calls, and of rows in the result of their query.
    package static let limit = 1_000
    private static let textBytesLimit = 2_048

    private let changes = Mutex<[Change]>([])

    package var all: [Change] { self.changes.withLock { $0 } }

    var function: ExternalFunction {
        ExternalFunction("set_config", isVolatile: true) {
            { batch throws(QueryError) in
                for row in 0..<batch.count { try self.add(batch.columns.map { $0[row] }) }
                return batch.columns[1]
            }
        }
    }

    private func add(_ values: [Scalar]) throws(QueryError) {
        let change: Change = (values[0].asText, values[1].asText, values[2] == .boolean(true))
        try self.changes.withLock { changes throws(QueryError) in
            guard changes.count < Self.limit, change.name.utf8.count + change.value.utf8.count <= Self.textBytesLimit
            else {
                let limits = "\(Self.limit) times, with \(Self.textBytesLimit) bytes each"
                throw QueryError("limit-exceeded", "a query can call set_config at most \(limits)")
            }
            changes.append(change)
        }
    }
}
