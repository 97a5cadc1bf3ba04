internal import Columns
internal import ConnectorKit
internal import Glibc
internal import Platform
internal import Synchronization

/// One connection's reading of a slot.
///
/// Times are milliseconds of a monotonic clock.
struct ChangeStream {
    static let silenceLimits: ClosedRange<Int64> = 20_000...640_000

    /// The interval at which the end of the log and the definitions of the tables are read.
    private static let probeInterval: Int64 = 1_000

    /// The interval at which small transactions are passed on together.
    private static let batchInterval: Int64 = 10

    /// The number of messages after which the timers are checked.
    private static let burstLimit = 1_024

    /// The pause that lets messages accumulate, because the server sends each one in its own packet.
    private static let pauseMicroseconds: UInt32 = 200

    /// The minimum time between two advances of a slot that is not confirmed through its connection.
    private static let advanceInterval: Int64 = 10_000

    /// The number of times, 20 ms apart, that an advance checks whether the server has released the slot.
    private static let departureLimit = 150

    /// The time without progress after which the server is asked whether it is waiting for a standby.
    private static let stallInterval: Int64 = 2_000

    private let receiver: ChangeReceiver
    private let capture: SlotCapture
    private let connection: PostgresConnection

    /// A second connection, because the first accepts no queries during replication.
    private let catalog: PostgresConnection
    private var assembler: ChangeAssembler
    private var feedback = SlotFeedback(confirmed: 0)
    private var tables: [CapturedTable] = []

    /// Values that change with the definitions of the tables, and with their entries in the publication.
    private var versions: (tables: String, entries: Set<Substring>)?
    private var published: (position: Int64, time: Int64)
    private var progress: (position: Int64, time: Int64) = (0, ChangeChannel.now)
    private var probedAt: Int64 = 0
    private var isReplicating = false
    private var receivedAt = ChangeChannel.now
    private let startedAt = ChangeChannel.now

    /// The members that need a new snapshot before anything is published.
    private var outdated: [Int] = []

    /// The position of the last such snapshot, which the other tables must reach in the same batch.
    private var snapshotPosition: Int64 = LogPosition.beforeSnapshot

    /// The time from which the slot may be advanced, which is nil until the history has been checked.
    private var advanceAt: Int64?

    init(_ receiver: ChangeReceiver, _ connection: PostgresConnection) throws(PostgresError) {
        self.receiver = receiver
        self.capture = receiver.capture
        self.connection = connection
        self.catalog = try receiver.connect()
        self.published = (receiver.position, 0)
        self.assembler = ChangeAssembler(tables: [], position: receiver.position)
    }

    /// Reads changes until the connection fails or must be replaced, or until the job stops.
    mutating func run() throws(PostgresError) {
        try self.start()
        while true {
            let now = ChangeChannel.now
            let (isClosed, isFull, released) = self.receiver.channel.state.withLock {
                ($0.isClosed, $0.queue.isFull, $0.released)
            }
            // No run can resume from a temporary slot, so it does not need to retain anything.
            var confirmed = self.capture.confirmsAtOnce ? self.published.position : released
            // A confirmation would discard the evidence that the server has another history.
            if self.assembler.history != nil { confirmed = LogPosition.beforeSnapshot }
            if let status = self.feedback.tick(now: now, received: self.assembler.received, released: confirmed) {
                try self.send(status)
            }
            guard !isClosed, try !self.admitsTables() else { return }
            if self.advanceAt == nil, self.assembler.history == nil {
                // Each connection decodes the retained log again, which should take at most a tenth of the time.
                self.advanceAt = now + max(Self.advanceInterval, 10 * (now - self.startedAt))
            }
            if self.feedback.needsAdvance(to: confirmed), now >= self.advanceAt ?? .max,
                !self.assembler.isInTransaction, self.receiver.batch.pages.isEmpty,
                self.published.position == self.assembler.position
            {
                return try self.advanceSlot(to: confirmed)
            }
            let isRequested = self.capture.members[0].source.probe.isPending.exchange(false, ordering: .relaxed)
            if isRequested || now - self.probedAt >= Self.probeInterval { try self.probe() }
            if self.needsSnapshot {
                try self.takeSnapshot()
            } else if isFull {
                self.receiver.channel.wakeup.wait(milliseconds: 100)
                self.receivedAt = ChangeChannel.now
            } else if try !self.read(now: now) {
                try self.wait()
            }
        }
    }

    private var needsSnapshot: Bool {
        !self.outdated.isEmpty && !self.assembler.isInTransaction && self.assembler.history == nil
    }

    /// Replaces the rows of the outdated members, while this connection waits.
    private mutating func takeSnapshot() throws(PostgresError) {
        for page in self.assembler.takeCommitted() ?? [] { try self.receiver.store(page) }
        let (waiting, status) = (self, self.feedback.reply(received: self.assembler.received))
        var sentAt: Int64 = 0
        self.snapshotPosition = try self.receiver.readAgain(self.outdated) { () throws(PostgresError) in
            guard ChangeChannel.now - sentAt >= SlotFeedback.intervalMilliseconds else { return }
            sentAt = ChangeChannel.now
            try waiting.send(status)
        }
        for member in self.outdated { self.assembler.skip(member, before: self.snapshotPosition) }
        (self.outdated, self.receivedAt) = ([], ChangeChannel.now)
        // The tables may have changed again since the snapshot started.
        self.versions?.tables = ""
        try self.probe()
    }

    /// Attends to the tables that join or leave, and returns true after closing the connection for new ones.
    ///
    /// A new connection has no cached decision that those tables are not published.
    private func admitsTables() throws(PostgresError) -> Bool {
        guard self.capture.isSeparable else { return false }
        try self.receiver.checkMembers()
        let isBetween: Bool =
            !self.assembler.isInTransaction && self.assembler.history == nil
            && self.published.position == self.assembler.position
        guard self.receiver.superviseJoin(at: isBetween ? self.published.position : nil) else { return false }
        self.connection.close()
        self.receiver.awaitDeparture()
        return true
    }

    private mutating func start() throws(PostgresError) {
        let slot = try self.checkSlot()
        try self.probe()
        if !self.capture.slot.isTemporary { try self.connection.enableFailover(of: slot) }
        // The timeout frees the slot of a node that has failed without closing its connection.
        let timeout = self.capture.slot.isTemporary ? Self.silenceLimits.upperBound : self.receiver.silenceLimit
        try self.connection.execute("SET wal_sender_timeout = \(timeout)")
        // Replication commands have no escape strings, and treat backslashes literally.
        let publication = Quoted.name(self.capture.publication).escaping("'")
        try self.connection.execute(
            "START_REPLICATION SLOT \(Quoted.name(self.capture.slot.name)) LOGICAL \(LogPosition.text(self.assembler.received)) "
                + "(proto_version '1', publication_names '\(publication)')"
        )
        // Another client could move the slot until this connection acquired it.
        _ = try self.checkSlot()
        self.isReplicating = true
        self.receiver.warn(nil)
        try self.unpublishOthers()
    }

    /// Changes the publication only while the connection has the slot, which excludes an earlier run of the job.
    private func unpublishOthers() throws(PostgresError) {
        if self.capture.isSeparable, !self.capture.isJoining { try self.receiver.unpublishOthers(self.catalog) }
    }

    private mutating func checkSlot() throws(PostgresError) -> SlotState {
        let name = self.capture.slot.name
        let (found, position) = (try self.catalog.slot(named: name), self.assembler.position)
        let end = try self.catalog.value("SELECT pg_current_wal_lsn()").flatMap(LogPosition.parse) ?? 0
        let slot = try SlotState.check(found, named: name, resumingAt: position, endOfLog: end)
        let mark = self.receiver.channel.state.withLock { $0.queue.receivedMark }
        let history = HistoryCheck(mark, confirmed: slot.confirmed, end: position)
        let (members, all) = (self.receiver.members, self.receiver.all.members)
        self.assembler = ChangeAssembler(
            tables: all.map { members.start(of: $0.index) == nil ? 0 : $0.bookmark.oid },
            starts: all.map { members.start(of: $0.index) ?? 0 },
            position: position,
            history: history
        )
        self.feedback.confirmed = slot.confirmed
        return slot
    }

    /// Ends the replication, because the server can advance only a slot that is not in use.
    private func advanceSlot(to position: Int64) throws(PostgresError) {
        let name = self.capture.slot.name
        self.connection.close()
        for _ in 0..<Self.departureLimit {
            guard try self.catalog.slot(named: name)?.process != nil else { break }
            self.receiver.channel.wakeup.wait(milliseconds: 20)
        }
        self.catalog.whileWaiting = self.receiver.waiting(for: "the replication slot to advance")
        try self.catalog.execute(
            "SELECT pg_replication_slot_advance(\(Quoted.literal(name)), '\(LogPosition.text(position))')"
        )
    }

    private func send(_ status: SlotFeedback.Status) throws(PostgresError) {
        try self.connection.writeCopy(status.message(wallMilliseconds: SystemWallClock().millisecondsSince1970))
    }

    private var canPublish: Bool {
        self.outdated.isEmpty && !self.assembler.isInTransaction && self.assembler.position > self.published.position
            && self.assembler.position >= self.snapshotPosition
    }

    /// Processes some messages, and returns false if no more have arrived.
    private mutating func read(now: Int64) throws(PostgresError) -> Bool {
        let isDue = now - self.published.time >= Self.batchInterval || !self.receiver.batch.pages.isEmpty
        for _ in 0..<Self.burstLimit {
            if self.needsSnapshot { return true }
            if isDue, self.canPublish {
                if ChangeChannel.now - self.probedAt >= UnsettledChange.probeAgeLimit { try self.probe() }
                guard self.outdated.isEmpty else { return true }
                for page in self.assembler.takeCommitted() ?? [] { try self.receiver.store(page) }
                self.receiver.publish(through: self.assembler.position, mark: self.assembler.mark)
                (self.published, self.receiver.silenceLimit) = (
                    (self.assembler.position, now), Self.silenceLimits.lowerBound
                )
                return true
            }
            switch try self.connection.readCopy() {
            case .pending: return false
            case .end: throw .disconnected("the server has ended the replication")
            case .data(let message):
                self.receivedAt = now
                switch try self.assembler.step(message) {
                case .define(let relation): try self.define(relation)
                case .reply: try self.send(self.feedback.reply(received: self.assembler.received))
                case nil: break
                }
            }
            guard self.assembler.hasFullPages else { continue }
            for page in self.assembler.takeFullPages() { try self.receiver.store(page) }
            break
        }
        return true
    }

    private mutating func wait() throws(PostgresError) {
        usleep(Self.pauseMicroseconds)  // tidy:allow waking for each packet costs more than decoding it
        let hasBatch = self.assembler.position > self.published.position
        guard !self.connection.waitForInput(milliseconds: hasBatch ? Int32(Self.batchInterval) : 100) else {
            return self.receivedAt = ChangeChannel.now
        }
        let limit = self.capture.slot.isTemporary ? Self.silenceLimits.upperBound : self.receiver.silenceLimit
        guard ChangeChannel.now - self.receivedAt > limit else { return }
        self.receiver.silenceLimit = min(2 * limit, Self.silenceLimits.upperBound)
        throw .disconnected("the server has sent nothing for \(limit / 1_000) s")
    }

    private mutating func define(_ relation: LogRelation) throws(PostgresError) {
        try self.probe()
        let types = try self.catalog.types(relation.types)
        guard types.count == relation.types.count else { throw MessageCursor.malformed }
        for (index, member) in self.capture.members.enumerated() where member.bookmark.oid == relation.oid {
            do {
                let (table, schema) = (self.tables[index], member.source.schema)
                let layout = try table.layout(for: schema, after: relation, types: types, since: member.bookmark)
                self.assembler.define(member.index, as: layout)
            } catch {
                // The definition may apply only to a transaction that the job has already read.
                self.assembler.refuse(member.index, with: error)
            }
        }
    }

    /// Reads the end of the log, and checks the tables if they have been altered, for which the server sends no message.
    private mutating func probe() throws(PostgresError) {
        let (tables, publication) = (
            "ANY (ARRAY\(self.capture.tables)::oid[])", Quoted.literal(self.capture.publication)
        )
        let query = """
            SET LOCAL jit = off;
            SELECT pg_current_wal_flush_lsn(),
              (SELECT sum(xmin::text::bigint) FROM (
                SELECT xmin FROM pg_class WHERE oid = ANY (ARRAY(\(CapturedTable.tree(of: self.capture.tables))))
                UNION ALL SELECT xmin FROM pg_attribute WHERE attrelid = \(tables)
                UNION ALL SELECT xmin FROM pg_index WHERE indrelid = \(tables)
                UNION ALL SELECT xmin FROM pg_inherits WHERE inhparent = \(tables)
                UNION ALL SELECT xmin FROM pg_publication_namespace UNION ALL SELECT xmin FROM pg_enum
                UNION ALL SELECT xmin FROM pg_publication WHERE pubname = \(publication)) versions),
              (SELECT string_agg(prrelid || ':' || r.oid, ',') FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid
                WHERE pubname = \(publication) AND prrelid = \(tables)),
              current_setting('synchronous_standby_names'), current_setting('synchronized_standby_slots', true)
            """
        self.probedAt = ChangeChannel.now
        let row = try self.catalog.row(query, width: 5)
        try self.feedback.noteStandbyNames(row[3], isTemporary: self.capture.confirmsAtOnce)
        let entries = Set(row[2].split(separator: ","))
        if row[1] != self.versions?.tables || entries != self.versions?.entries {
            try self.checkTables(changedEntries: entries.symmetricDifference(self.versions?.entries ?? entries))
            self.versions = (row[1], entries)
        }
        self.receiver.channel.state.withLock {
            $0.queue.noteEndOfLog(LogPosition.parse(row[0]) ?? 0, at: self.probedAt)
        }
        // Before replication has started, the warning may be that of an outage.
        guard self.isReplicating else { return }
        try self.unpublishOthers()
        try self.reportStandbys(mayWait: !row[4].isEmpty && self.assembler.received < LogPosition.parse(row[0]) ?? 0)
    }

    private mutating func checkTables(changedEntries: Set<Substring>) throws(PostgresError) {
        self.tables = try self.capture.open(self.catalog)
        do { try self.capture.checkPublication(for: self.tables, self.catalog) } catch {
            var gap = PostgresError(needingSnapshot: error.message)
            gap.member = error.member
            throw error.code.isEmpty ? gap : error
        }
        for member in self.capture.members
        where changedEntries.contains(where: { $0.hasPrefix("\(member.bookmark.oid):") }) {
            throw PostgresError(
                needingSnapshot:
                    "a table was removed from the publication \(self.capture.publication) and added again, so changes may be missing"
            ).concerning(member.index)
        }
        self.outdated = try self.receiver.outdatedMembers(self.catalog)
    }

    /// Warns while the server withholds changes because a standby has not received them.
    private mutating func reportStandbys(mayWait: Bool) throws(PostgresError) {
        guard mayWait, self.assembler.received == self.progress.position else {
            self.progress = (self.assembler.received, self.probedAt)
            return self.receiver.warn(nil)
        }
        guard self.probedAt - self.progress.time >= Self.stallInterval,
            case let slots = try self.catalog.awaitedStandbys(ofSlot: self.capture.slot.name), !slots.isEmpty
        else { return }
        self.receiver.warn(
            "sends no changes until the standby of the slot \(slots.joined(separator: ", ")) has received them "
                + "(WaitForStandbyConfirmation); start that standby, or remove its slot from synchronized_standby_slots"
        )
    }
}
