import ConnectorKit
import Locks
import Platform

/// The thread that reads a snapshot and then a slot, and reconnects after an outage.
final class DatabaseReceiver: Sendable {
    struct Member: Sendable {
        let source: DatabaseSource
        let bookmark: DatabaseBookmark
    }

    struct State: Sendable {
        var queue: DatabaseQueue
        var members: LogMembers

        /// Whether a checkpoint may need the slot.
        var isNeeded: Bool
        var released: Int64 = 0

        /// The position at which this run created the slot, if it did.
        var createdAt: Int64?
        var warning: String?
        var failure: ConnectorError?
        var isClosed = false
    }

    private static let probeMilliseconds: Int64 = 1_000

    /// The time for which a joining table has only a part of its rows.
    private static let joiningMilliseconds: Int64 = 1_500
    private static let closingMilliseconds: Int64 = 5_000

    let state: Mutex<State>
    private let members: [Member]
    private let wake: @Sendable () -> Void
    private let session = SystemEntropy().next()

    /// The signal of a change, which does not shorten the pause after a failure.
    private let changed = Wakeup()
    private let closed = Wakeup()
    private let ended = Wakeup()

    init(_ members: [Member], positions: [Int64], wake: @escaping @Sendable () -> Void) {
        // The positions of other tables can differ only by a part of the log that has none of their changes.
        let position: Int64 = positions.max() ?? 0
        let standings = LogMembers(
            positions: members[0].source.separateTable == nil ? positions.map { _ in position } : positions,
            failed: Set(members.indices.filter { members[$0].source.separateTable?.failure != nil })
        )
        self.state = Mutex(State(queue: DatabaseQueue(position: position), members: standings, isNeeded: position > 0))
        self.members = members
        self.wake = wake
    }

    var current: State { self.state.withLock { $0 } }
    private var client: DatabaseClient { self.members[0].source.client }
    private var slot: String { self.members[0].bookmark.slot }
    private var isTemporary: Bool { self.slot.hasPrefix(DatabaseBookmark.temporaryPrefix) }

    func run() {
        self.members[0].source.probe.withLock { $0 = self.changed }
        let watch = self.client.server.watch { self.changed.signal() }
        defer { extendLifetime(watch) }
        while !self.current.isClosed, self.current.failure == nil {
            do { try self.receive() } catch { self.handle(error) }
        }
        while !self.current.isClosed { self.closed.wait() }
        self.disconnect()
        self.ended.signal()
    }

    func close() {
        guard self.state.withLock({ !exchange(&$0.isClosed, with: true) }) else { return }
        self.changed.signal()
        self.closed.signal()
        self.ended.wait(milliseconds: Self.closingMilliseconds)
    }

    private func handle(_ error: ConnectorError) {
        if error.retry == .never || self.isTemporary && self.current.queue.received > 0 {
            let failure =
                error.retry == .never
                ? error : Database.failure("the temporary replication slot was lost with the connection")
            self.state.withLock { $0.failure = failure }
            self.wake()
        } else {
            self.state.withLock {
                $0.warning = "the model database is unavailable, and the job is waiting for it: \(error)"
            }
            self.closed.wait(milliseconds: DatabaseClient.pauseMilliseconds)
        }
    }

    /// Reads changes until the connection fails or the job stops.
    private func receive() throws(ConnectorError) {
        try self.client.withUnusedSlots(
            where: { $0 == self.slot },
            { $0.sessions[self.slot] = Database.Session(id: self.session) }
        )
        if self.current.queue.received == 0 { try self.readSnapshot() }
        var joinsAt: Int64?
        while !self.current.isClosed {
            guard self.client.server.isReachable else { throw ModelServer<Database>.outage }
            let time = SystemMonotonicClock().milliseconds
            let database = self.client.server.current
            try self.readLog(of: database, at: time)
            if !self.current.members.joining.isEmpty, time >= joinsAt ?? .min {
                try self.join(database, isComplete: joinsAt != nil)
                joinsAt = time + Self.joiningMilliseconds
            }
            let released = self.current.released
            if database.sessions[self.slot]?.owesReply == true || released > database.slots[self.slot] ?? .max {
                try self.send { $0.slots[self.slot] = $0.slots[self.slot].map { max($0, released) } }
            }
            self.changed.wait(milliseconds: Self.probeMilliseconds)
        }
    }

    private func readSnapshot() throws(ConnectorError) {
        let database = try self.send { _ in }
        let entries = self.snapshot(of: database, try self.layouts(of: self.current.members.followed, in: database))
        // An existing slot is kept, because its transactions before the snapshot are skipped.
        if !self.isTemporary, database.slots[self.slot] == nil {
            self.state.withLock { $0.createdAt = database.endOfLog }
            try self.send { $0.slots[self.slot] = $0.slots[self.slot] ?? database.endOfLog }
        }
        self.state.withLock { $0.queue.add(entries, through: database.endOfLog) }
        self.wake()
    }

    private func snapshot(of database: Database, _ layouts: [Int: [Int]]) -> [DatabaseQueue.Entry] {
        let rows = Set(self.members.map(\.source.table)).sorted().flatMap { table -> [Database.Change] in
            (database.tables[table]?.rows ?? []).map { Database.Change.upsert(table: table, row: $0) }
        }
        let truncations = layouts.sorted { $0.key < $1.key }.filter { self.members[$0.key].source.separateTable != nil }
            .map { DatabaseQueue.Entry(member: $0, message: .init(row: $1.map { _ in .null }, weight: .min)) }
        return truncations + self.entries(of: rows, layouts)
    }

    /// Delivers the rows of the joining tables, of which checkpoints first see a part that no reader may show.
    private func join(_ database: Database, isComplete: Bool) throws(ConnectorError) {
        let entries = self.snapshot(of: database, try self.layouts(of: self.current.members.joining, in: database))
        self.state.withLock { state in
            state.queue.add(
                isComplete ? entries : entries.dropLast(entries.count > 1 ? 1 : 0),
                through: database.endOfLog
            )
            if isComplete { state.members.admit(from: database.endOfLog) }
        }
        self.wake()
    }

    /// Gives the admitted tables their positions once their rows have been delivered.
    func completeJoin() {
        let reached: [Int] = self.state.withLock { state in
            let admitted: [Int] = state.members.followed.filter { state.members.standings[$0] != .following }
            guard admitted.allSatisfy({ state.queue.pendingCount(of: $0) == 0 }) else { return [] }
            return state.members.advance(to: state.queue.position)
        }
        for member in reached { self.members[member].source.separateTable?.noteChange() }
    }

    private func readLog(of database: Database, at time: Int64) throws(ConnectorError) {
        try self.checkSession(in: database)
        let start = self.current.queue.received
        guard let confirmed = self.isTemporary ? start : database.slots[self.slot] else {
            throw Database.snapshotFailure("the replication slot \(self.slot) no longer exists, so changes are missing")
        }
        guard confirmed <= start, start <= database.endOfLog else {
            throw Database.snapshotFailure(
                "the replication slot \(self.slot) is at \(confirmed), and cannot resume at \(start)"
            )
        }
        let layouts = try self.layouts(of: self.current.members.followed, in: database)
        let transactions = database.log.dropFirst(Int(start) - 1).map { self.entries(of: $0, layouts) }
        self.state.withLock { state in
            for (index, entries) in transactions.enumerated() {
                state.queue.add(entries, through: start + Int64(index + 1))
            }
            state.queue.noteEndOfLog(at: time)
            state.warning = nil
        }
        if transactions.contains(where: { !$0.isEmpty }) { self.wake() }
    }

    /// Returns the positions of some members' columns, and gives up the members that can fail alone.
    private func layouts(of indexes: [Int], in database: Database) throws(ConnectorError) -> [Int: [Int]] {
        var layouts: [Int: [Int]] = [:]
        for (index, member) in self.members.enumerated() where indexes.contains(index) {
            do { layouts[index] = try member.source.positions(in: database, since: member.bookmark) } catch {
                guard let table = member.source.separateTable, self.state.withLock({ $0.members.lose(index) }) else {
                    throw error
                }
                table.fail(because: error.message)
            }
        }
        return layouts
    }

    private func entries(of changes: [Database.Change], _ layouts: [Int: [Int]]) -> [DatabaseQueue.Entry] {
        var entries: [DatabaseQueue.Entry] = []
        for change in changes {
            for (index, member) in self.members.enumerated() {
                guard let layout = layouts[index] else { continue }
                let message: DatabaseFormat.Message
                switch change {
                case .upsert(let table, let row) where table == member.source.table:
                    message = .init(row: layout.map { row[$0] }, weight: 1)
                case .delete(let table, let key) where table == member.source.table:
                    message = .init(row: layout.map { $0 == 0 ? key : .null }, weight: -1)
                default: continue
                }
                entries.append(DatabaseQueue.Entry(member: index, message: message))
            }
        }
        return entries
    }

    private func checkSession(in database: Database) throws(ConnectorError) {
        guard database.sessions[self.slot]?.id == self.session else {
            throw Database.transientFailure("the server has ended the replication")
        }
    }

    /// Performs a request within the session, and returns the resulting state.
    @discardableResult
    private func send(_ change: @escaping @Sendable (inout Database) -> Void) throws(ConnectorError) -> Database {
        try self.client.server.call { (database: inout Database) throws(ConnectorError) -> Database in
            try self.checkSession(in: database)
            database.sessions[self.slot]?.owesReply = false
            change(&database)
            return database
        }
    }

    /// Ends the session, and drops a slot that this run has created unless a checkpoint may need it.
    private func disconnect() {
        let state = self.current
        _ = try? self.send { database in
            database.sessions[self.slot] = nil
            guard let confirmed = database.slots[self.slot] else { return }
            database.slots[self.slot] =
                !state.isNeeded && confirmed == state.createdAt ? nil : max(confirmed, state.released)
        }
    }
}
