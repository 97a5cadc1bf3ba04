internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Environment
internal import Platform
internal import Synchronization

/// The thread that reads a snapshot and then a slot, and reconnects after an outage.
///
/// It passes on only complete transactions, so a lost connection never leaves the job in the middle of one.
final class ChangeReceiver {
    /// The size from which the pages of a batch are written to a scratch file.
    private static let memoryBytesLimit = 1 << 20

    /// The delays between attempts to connect, which continue until the job is stopped.
    private static let retryMilliseconds: ClosedRange<Int64> = 100...2_000

    /// All tables of the slot, and those that the present connection reads.
    let all: SlotCapture
    private(set) var capture: SlotCapture
    let channel: ChangeChannel
    let scratchDirectory: String
    let wake: @Sendable () -> Void
    private(set) var batch = ChangeChannel.Queue.Batch()
    private var fileBytes: Int64 = 0

    /// The tables to which the publication was last reduced.
    var publishedTables: Set<UInt32>?

    /// The position at which this run created the lasting slot, if it did.
    var createdAt: Int64?

    /// The tables that can be read again, as the published rows and as those of the current batch reflect them.
    private(set) var fingerprints: [UInt32: CatalogFingerprint] = [:]
    var batchFingerprints: [UInt32: CatalogFingerprint] = [:]

    /// The silence in milliseconds after which the connection is replaced, which grows while that does not help.
    var silenceLimit = ChangeStream.silenceLimits.lowerBound

    init(
        _ capture: SlotCapture,
        _ channel: ChangeChannel,
        scratchDirectory: String,
        wake: @escaping @Sendable () -> Void
    ) {
        (self.all, self.capture) = (capture, capture)
        self.channel = channel
        self.scratchDirectory = scratchDirectory
        self.wake = wake
    }

    var position: Int64 { self.channel.state.withLock { $0.queue.received } }

    func run() {
        var (failure, delay): (PostgresError?, Int64) = (nil, Self.retryMilliseconds.lowerBound)
        while failure == nil, !self.channel.isClosed {
            let start = self.position
            self.capture = self.all.selecting(self.members.followed)
            do { try self.receive() } catch {
                if self.capture.isJoining {
                    failure = error
                } else if !error.isTransient, let member = error.member, self.giveUp(member, after: error) {
                    self.awaitDeparture()
                } else if !error.isTransient {
                    failure = self.protectingWrites(after: error)
                } else if self.capture.slot.isTemporary, self.position != LogPosition.beforeSnapshot {
                    failure = PostgresError(
                        "the temporary replication slot was lost with the connection (\(error.message))",
                        help: "run the job with --state DIR, so that its slot outlasts an outage"
                    )
                } else {
                    self.warn("is unavailable, and the job is waiting for it: \(error.message)")
                    delay =
                        self.position > start
                        ? Self.retryMilliseconds.lowerBound : min(2 * delay, Self.retryMilliseconds.upperBound)
                    self.channel.wakeup.wait(milliseconds: delay)
                }
            }
            (self.batch, self.fileBytes, self.batchFingerprints) = (.init(), 0, [:])
        }
        self.channel.state.withLock { $0.failure = failure }
        self.channel.state.withLock { $0.join }?.stop()
        self.wake()
        while !self.channel.isClosed { self.channel.wakeup.wait() }
        // If the server is unavailable, `weir postgres slots` removes what is left.
        try? self.removeUnneededSlot()
    }

    /// Stops publishing if a migration has made the publication block the application, and returns the error to report.
    private func protectingWrites(after error: PostgresError) -> PostgresError {
        guard !self.channel.isClosed else { return error }
        guard self.capture.namedPublication == nil else { return self.explaining(error, of: self.all.tables) }
        guard
            let table = try? self.connect().disableIfBlocking(
                publication: self.capture.ownPublication,
                of: self.all.tables
            )
        else {
            return error
        }
        let action = "Weir has disabled its publication, so that the application can still write to \(table)"
        return error.fault == .needsSnapshot
            ? error.adding(action) : PostgresError(needingSnapshot: "\(error); \(action)")
    }

    /// Adds the advice for a table that a named publication blocks, which only the publication's owner may change.
    func explaining(_ error: PostgresError, of tables: [UInt32]) -> PostgresError {
        guard let name = self.capture.namedPublication,
            let table = try? self.connect().blockedTable(among: tables, inPublication: name)
        else { return error }
        return error.adding(
            "the server refuses the application's updates of \(table) while the publication \(name) has it",
            help: "give the table a key again, unpublish it, or run ALTER TABLE \(table) REPLICA IDENTITY FULL"
        )
    }

    private func receive() throws(PostgresError) {
        let connection = try self.connect(isForReplication: true)
        let system = try connection.row("IDENTIFY_SYSTEM", width: 4)
        guard system[0] == self.capture.slot.system else {
            throw PostgresError(
                needingSnapshot:
                    "the server is not the one that has the job's replication slot \(self.capture.slot.name)",
                help: "correct the URL, or "
            )
        }
        try self.checkAddresses(connection)
        // The name shows other runs that the publication is in use.
        try connection.execute(
            "SET application_name = \(Quoted.literal(self.capture.ownPublication)); SET lock_timeout = 0"
        )
        try connection.publishGeneratedColumns(in: self.capture.ownPublication)
        if self.position == LogPosition.beforeSnapshot { try self.readSnapshot(connection) }
        var stream = try ChangeStream(self, connection)
        try stream.run()
    }

    /// Throws if the address of a table leads to another database than the one that has the slot.
    private func checkAddresses(_ connection: PostgresConnection) throws(PostgresError) {
        var checked: Set = [self.capture.server.description]
        for source in self.capture.members.map(\.source) where checked.insert(source.server.description).inserted {
            let other = try PostgresConnection(source.server, whileWaiting: self.waiting())
            guard try other.databaseIdentity() != connection.databaseIdentity() else { continue }
            throw PostgresError(
                needingSnapshot:
                    "the table \(source.table) is now in the database \(source.server), which does not have the job's replication slot",
                help: "correct the URL, or "
            )
        }
    }

    func connect(isForReplication: Bool = false) throws(PostgresError) -> PostgresConnection {
        try PostgresConnection(self.capture.server, isForReplication: isForReplication, whileWaiting: self.waiting())
    }

    /// Returns a check that explains a long wait.
    ///
    /// Only a wait without a known reason has a timeout.
    func waiting(for reason: String? = nil) -> PostgresConnection.WaitCheck {
        { [unowned self] waited throws(PostgresError) in
            if self.channel.isClosed { throw .interrupted }
            if let reason {
                if waited > .seconds(1) { self.warn("is waiting for \(reason)") }
            } else if waited > PostgresConnection.answerTimeout {
                throw .disconnected("the server does not respond")
            }
        }
    }

    /// Sets or clears the problem that `weir why` shows.
    func warn(_ predicate: String?) {
        let warning = predicate.map { "the PostgreSQL database \(self.capture.server) \($0)" }
        self.channel.state.withLock { $0.warning = warning }
    }

    /// Adds a page to the current batch.
    func store(_ page: ChangePage) throws(PostgresError) {
        guard case .memory(let buffer) = page.content else { return }
        var page = page
        if self.batch.memoryBytes < Self.memoryBytesLimit {
            self.batch.memoryBytes += buffer.byteCount
        } else {
            do throws(EnvironmentError) {
                if self.batch.file == nil {
                    try LocalDisk().createDirectory(self.scratchDirectory)
                    self.batch.file = try LocalDisk().createUnnamedFile(in: self.scratchDirectory)
                    self.channel.state.withLock { $0.isReceiving = true }
                }
                try unsafe self.batch.file?.write(
                    .init(start: buffer.base, count: buffer.byteCount),
                    at: self.fileBytes
                )
            } catch {
                throw PostgresError("a snapshot or a large transaction cannot be buffered: \(error)")
            }
            page.content = .file(self.fileBytes..<self.fileBytes + Int64(buffer.byteCount))
            self.fileBytes += Int64(buffer.byteCount)
        }
        self.batch.pages.append(page)
    }

    /// Returns the members whose tables have changed in a way that the server does not send.
    func outdatedMembers(_ catalog: PostgresConnection) throws(PostgresError) -> [Int] {
        var outdated: Set<UInt32> = []
        for (table, now) in try self.capture.fingerprints(catalog) {
            let known: CatalogFingerprint? = self.batchFingerprints[table] ?? self.fingerprints[table]
            let resumed: UInt32? = self.capture.members.first { $0.bookmark.oid == table }?.bookmark.catalogDigest
            let isForRecords: Bool = self.capture.columns(of: table) == nil
            let isCurrent: Bool =
                known.map { now.changes(since: $0, of: "", isForRecords: isForRecords).isEmpty }
                ?? (resumed == nil || resumed == now.digest)
            if !isCurrent {
                outdated.insert(table)
            } else if self.batchFingerprints[table] != nil {
                self.batchFingerprints[table] = now
            } else {
                self.fingerprints[table] = now
            }
        }
        return self.capture.members.filter { outdated.contains($0.bookmark.oid) }.map(\.index)
    }

    /// Passes the current batch to the readers.
    func publish(through end: Int64, mark: CommitMark?) {
        var batch = exchange(&self.batch, with: .init())
        (batch.end, batch.mark, self.fileBytes) = (end, mark, 0)
        self.fingerprints.merge(exchange(&self.batchFingerprints, with: [:])) { $1 }
        self.channel.state.withLock { state in
            // The job's own slot continues from the position at which a joining channel was closed.
            if !state.isClosed { state.queue.add(batch) }
            state.isReceiving = false
        }
        self.channel.completeJoin()
        if !batch.pages.isEmpty { self.wake() }
    }
}
