internal import Columns
internal import Locks
internal import SQLBinder

/// The calls of `set_config` that a query has evaluated, which its connection applies afterwards.
final class SettingChanges: Sendable {
    /// The maximum number of calls, and of rows in the result of their query.
    static let limit = 1_000
    private static let textBytesLimit = 2_048

    private let changes = Mutex<[SettingChange]>([])

    var all: [SettingChange] { self.changes.withLock { $0 } }

    func add(_ change: SettingChange) throws(QueryError) {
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
