import Columns
import ConnectorKit
import CoreTypes
import Platform

/// The address and the password of a model database.
struct DatabaseClient: Sendable {
    /// The pause between attempts, and the time within which a session must answer a keepalive.
    static let pauseMilliseconds: Int64 = 1_000
    private static let outageLimit = Duration.seconds(15 * 60)

    let server: ModelServer<Database>
    let password: String?

    /// Performs a request on a new connection.
    func call<Value: Sendable>(
        _ request: @escaping @Sendable (inout Database) throws(ConnectorError) -> Value
    ) throws(ConnectorError) -> Value {
        try self.server.call { (database: inout Database) throws(ConnectorError) -> Value in
            guard database.password == nil || database.password == self.password else {
                throw Database.failure("password authentication failed")
            }
            return try request(&database)
        }
    }

    func read() throws(ConnectorError) -> Database { try self.call { (database: inout Database) in database } }

    /// Reads the database, and waits for the end of an outage if the caller is a job.
    func readWaiting() throws(ConnectorError) -> Database {
        let end = SystemMonotonicClock().now + (ConnectorCaller.current?.outageLimit ?? Self.outageLimit)
        var hasWarned = false
        while true {
            do { return try self.read() } catch {
                guard error.retry != .never, let caller = ConnectorCaller.current, !caller.isCancelled(),
                    SystemMonotonicClock().now < end
                else { throw error }
                let warning = "waiting for the model database: \(error)"
                if !exchange(&hasWarned, with: true) { caller.warn?(warning) }
                RetryBoard.current.report(warning, adding: 1)
                Wakeup().wait(milliseconds: Self.pauseMilliseconds)
                RetryBoard.current.report(nil, adding: -1)
            }
        }
    }

    /// Changes the database unless one of the selected slots is in use.
    ///
    /// The model cannot see that a process has died, so it ends the sessions that do not answer a keepalive.
    func withUnusedSlots(
        where isSelected: @escaping @Sendable (String) -> Bool,
        _ change: @escaping @Sendable (inout Database) -> Void
    ) throws(ConnectorError) {
        let isDone = try self.call { (database: inout Database) -> Bool in
            let used = database.sessions.keys.filter(isSelected)
            for name in used { database.sessions[name]?.owesReply = true }
            if used.isEmpty { change(&database) }
            return used.isEmpty
        }
        guard !isDone else { return }
        Wakeup().wait(milliseconds: Self.pauseMilliseconds)
        try self.call { (database: inout Database) throws(ConnectorError) in
            database.sessions = database.sessions.filter { !isSelected($0.key) || !$0.value.owesReply }
            if let name = database.sessions.keys.filter(isSelected).min() {
                throw Database.transientFailure("the replication slot \(name) is in use")
            }
            change(&database)
        }
    }
}

extension Database {
    static func failure(_ problem: String) -> ConnectorError {
        ConnectorError(.user, retry: .never, "cannot use the model database: \(problem)")
    }

    static func snapshotFailure(_ problem: String) -> ConnectorError {
        self.failure("\(problem); \(SnapshotAdvice.text)").with(.needsSnapshot)
    }

    static func transientFailure(_ problem: String) -> ConnectorError {
        ConnectorError(.external, retry: .after(.seconds(1)), problem)
    }

    func fields(of table: String) throws(ConnectorError) -> [Field] {
        guard let relation = self.tables[table] else { throw Self.failure("the table \(table) does not exist") }
        return relation.names.indices.map {
            Field(relation.names[$0], relation.types[$0] == .bigint ? .bigint : .text, isNullable: $0 > 0)
        }
    }

    /// Returns the position of each field in a table, except for the fields that a capture adds.
    func positions(of fields: [Field], in table: String) throws(ConnectorError) -> [Int] {
        let columns = try self.fields(of: table)
        var positions: [Int] = []
        for field in fields where !CellErrors.describes(field) {
            guard let position = columns.firstIndex(where: { $0.name == field.name && $0.type == field.type }) else {
                throw Self.failure("\(table) has no column \"\(field.name)\" of the type \(field.type)")
            }
            positions.append(position)
        }
        return positions
    }
}
