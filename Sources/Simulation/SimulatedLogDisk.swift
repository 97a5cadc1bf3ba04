package import CoreTypes
package import RaftCore
import RaftStorage

/// The disk of one replica.
///
/// It runs the production log store on a simulated disk and tracks which data must be durable.
///
/// A write is durable when its sync completes. A crash keeps or loses the writes in progress sector by sector.
package struct SimulatedLogDisk {
    package struct StoredSnapshot: Sendable {
        package var metadata: SnapshotMetadata
        package var bytes: [UInt8]

        package init(metadata: SnapshotMetadata, bytes: [UInt8]) {
            self.metadata = metadata
            self.bytes = bytes
        }
    }

    package private(set) var hardState = HardState()

    /// The index before the first stored entry.
    private var baseIndex = LogIndex.zero
    private var entries: [LogEntry] = []
    package private(set) var snapshot: StoredSnapshot?

    private let disk = SimulatedDisk()
    private let configuration: RaftLogStore.Configuration

    /// The log store, or nil while no process is running.
    private var store: RaftLogStore?

    /// Whether a fault has corrupted the disk since the last recovery.
    private var isTouched = false
    private static let directory = "raft"
    private static let damageAttempts = 32

    /// The writes that are not durable yet.
    private var pending: [LogWrite] = []
    private var syncEnd: Int64 = 0
    private var nextSyncEnd: Int64 = 0

    /// The time until which disk syncs are stalled, as if the disk were full or hung.
    package var stalledUntil: Int64 = 0

    /// Whether the next sync fails.
    package var isFailing = false

    /// Whether reads are failing or about to fail.
    package private(set) var isUnreadable = false

    /// The number of crashes in which some of the in-progress writes survived.
    package private(set) var partialCount = 0

    package private(set) var failedSyncCount = 0

    /// Creates the disk of a replica.
    ///
    /// `membership` is set if the replica bootstraps a new group.
    package init(
        founding membership: Membership?,
        segmentBytes: Int,
        preparedBytes: Int = 0,
        plantedBugs: PlantedBugs = []
    ) {
        var configuration = RaftLogStore.Configuration()
        configuration.plantedBugs = plantedBugs
        configuration.segmentBytes = segmentBytes
        configuration.preparedBytes = preparedBytes
        self.configuration = configuration
        let state = membership.map { RecoveredState.founding($0) } ?? RecoveredState()
        self.hardState = state.hardState
        self.entries = state.entries
        let disk = self.disk
        Self.perform {
            try RaftLogStore.create(state, disk: disk, directory: Self.directory, configuration: configuration)
        }
    }

    /// Runs a storage operation that must succeed, because the simulated disk does not fail while it has power.
    @discardableResult
    private static func perform<Result>(_ body: () throws -> Result) -> Result {
        do {
            return try body()
        } catch {
            preconditionFailure("unexpected storage failure: \(error)")
        }
    }

    /// Runs a storage operation that reads from the disk.
    ///
    /// If a read fails, this method returns nil and discards the log store, because its state is then unknown.
    private mutating func performReading<Result>(_ body: () throws -> Result) -> Result? {
        do {
            return try body()
        } catch {
            precondition(self.isUnreadable, "unexpected storage failure: \(error)")
            self.store = nil
            return nil
        }
    }

    // MARK: Writing

    /// Submits a write and returns the time at which it becomes durable.
    ///
    /// Writes that arrive during a sync share the next one (group commit).
    package mutating func submit(_ write: LogWrite, now: Int64, syncTime: Int64) -> Int64 {
        self.pending.append(write)
        if now >= self.syncEnd {
            self.syncEnd = max(now >= self.nextSyncEnd ? now : self.nextSyncEnd, self.stalledUntil) + syncTime
            return self.syncEnd
        }
        if self.nextSyncEnd <= self.syncEnd { self.nextSyncEnd = max(self.syncEnd, self.stalledUntil) + syncTime }
        return self.nextSyncEnd
    }

    /// Completes a sync, which makes all writes up to and including `write` durable.
    package mutating func complete(through write: WriteID) {
        let count = self.pending.prefix { $0.id <= write }.count
        if let store = self.store, count > 0 {
            let batch = Array(self.pending.prefix(count))
            Self.perform {
                try store.write(batch)
                try store.synchronize()
            }
        }
        for done in self.pending.prefix(count) {
            if let hardState = done.hardState { self.hardState = hardState }
            self.storeEntries(of: done, count: done.entries.count)
        }
        self.pending.removeFirst(count)
    }

    private mutating func storeEntries(of write: LogWrite, count: Int) {
        if let reset = write.reset {
            self.entries = []
            self.baseIndex = reset.index
        }
        // A snapshot may have replaced entries whose write was still in progress.
        let entries = write.entries.prefix(count).drop { $0.index <= self.baseIndex }
        guard let first = entries.first else { return }
        self.truncate(from: first.index)
        self.entries += entries
    }

    private mutating func truncate(from index: LogIndex) {
        let kept = self.baseIndex.distance(to: index) - 1
        precondition(kept >= 0 && kept <= self.entries.count, "a log must not have gaps")
        self.entries.removeSubrange(kept...)
    }

    package mutating func discardLog(through index: LogIndex) {
        let count = min(max(0, self.baseIndex.distance(to: index)), self.entries.count)
        self.entries.removeFirst(count)
        self.baseIndex = max(self.baseIndex, index)
        if let store = self.store { Self.perform { try store.discard(through: index) } }
    }

    /// Stores a snapshot.
    ///
    /// Returns false if it cannot be read back, in which case the process must terminate.
    package mutating func store(_ snapshot: StoredSnapshot) -> Bool {
        guard let store = self.store else { return false }
        let stored: Void? = self.performReading {
            var writer = try store.makeSnapshot()
            try writer.append(snapshot.bytes)
            try store.install(
                writer,
                position: snapshot.metadata.position,
                membership: snapshot.metadata.membership
            )
        }
        if stored != nil { self.snapshot = snapshot }
        return stored != nil
    }

    // MARK: Faults

    /// Simulates a machine crash.
    ///
    /// `random` determines which of the unsynced writes survive.
    package mutating func crash(_ random: inout SplitMix64) {
        let count = self.pending.isEmpty ? 0 : random.next(in: 0..<(self.pending.count + 1))
        if let store = self.store, count > 0 {
            self.partialCount += 1
            if random.chance(percent: 50) { self.disk.failPower(afterCalls: random.next(in: 0..<12)) }
            try? store.write(Array(self.pending.prefix(count)))
        }
        self.end()
        self.disk.losePower(&random)
    }

    /// Fails the sync in progress, which terminates the process but not the machine.
    ///
    /// The next process can read the written data, but a power loss may destroy it.
    package mutating func failSync(_ random: inout SplitMix64) {
        if let store = self.store, !self.pending.isEmpty {
            // Fail the sync of either the hard state or the log.
            self.disk.failSync(after: random.next(in: 0..<2))
            do {
                try store.write(self.pending)
                try store.synchronize()
            } catch {
                self.failedSyncCount += 1
            }
            self.disk.failSync(after: nil)
        }
        self.end()
    }

    /// Terminates the process, discarding its pending writes.
    package mutating func end() {
        self.store = nil
        self.pending = []
        self.syncEnd = 0
        self.nextSyncEnd = 0
        self.isFailing = false
    }

    /// Makes all reads by any process fail after `count` more reads.
    ///
    /// Passing nil makes reads succeed again.
    package mutating func failReads(after count: Int?) {
        self.isUnreadable = count != nil
        self.disk.failReads(after: count)
    }

    /// Flips a bit in the log.
    ///
    /// The corruption is not detected until the log is read.
    ///
    /// Returns false if there was no data to corrupt.
    package mutating func damageLog(_ random: inout SplitMix64) -> Bool {
        // Corruption of the newest batch can be distinguished from a torn write only if the batch is marked as
        // complete.
        guard let store = self.store else { return false }
        Self.perform { try store.noteEnd() }
        return self.flipBit(of: "log-", &random)
    }

    package mutating func damageSnapshot(_ random: inout SplitMix64) -> Bool { self.flipBit(of: "snapshot-", &random) }

    private mutating func flipBit(of prefix: String, _ random: inout SplitMix64) -> Bool {
        let paths = self.disk.paths.filter { $0.hasPrefix("\(Self.directory)/\(prefix)") }
        guard !paths.isEmpty else { return false }
        let path = paths[random.next(in: 0..<paths.count)]
        let content = self.disk.content(path) ?? []
        guard let last = content.lastIndex(where: { $0 != 0 }) else { return false }
        // Most of the file is block padding, where corruption has no effect.
        let places = (0..<Self.damageAttempts).map { _ in random.next(in: 0..<(last + 1)) }
        let place = places.first { content[$0] != 0 } ?? places[0]
        let bit = UInt8(1) << UInt8(random.next(in: 0..<8))
        self.disk.change(path) { $0[place] ^= bit }
        self.isTouched = true
        return true
    }

    /// Deletes the log and snapshot of a replica that was removed from its group.
    ///
    /// Its vote and last log position are kept, because candidates that are unaware of the removal may still request
    /// its vote.
    package mutating func eraseLog() {
        guard self.recover() != nil else { return }
        if let store = self.store { Self.perform { try store.erase() } }
        self.store = nil
        self.hardState.repairFloor = max(self.lastPosition, self.hardState.repairFloor ?? .zero)
        self.entries = []
        self.baseIndex = .zero
        self.snapshot = nil
        self.pending = []
    }

    // MARK: Reading

    /// Recovers the state that a process reads at startup, or returns nil if the disk is unreadable.
    ///
    /// All recovered data is treated as durable from then on.
    package mutating func recover() -> RecoveredState? {
        let (disk, configuration) = (self.disk, self.configuration)
        let found = self.performReading {
            let (store, state) = try RaftLogStore.open(
                disk: disk,
                directory: Self.directory,
                configuration: configuration
            )
            let snapshot = try store.snapshot.map { file in
                StoredSnapshot(metadata: file.metadata, bytes: try file.read(at: 0, count: file.metadata.byteCount))
            }
            return (store, state, snapshot)
        }
        guard let (store, state, snapshot) = found else { return nil }
        self.store = store
        self.isTouched = false
        self.hardState = state.hardState
        self.entries = state.entries
        self.snapshot = snapshot
        self.baseIndex = state.entries.first?.index.previous() ?? state.snapshot?.position.index ?? .zero
        if let end = state.damagedEnd, end > self.lastPosition {
            // Treat this position as durable, because the replica records it before it sends any message.
            self.hardState.repairFloor = max(end, self.hardState.repairFloor ?? .zero)
        }
        return state
    }

    /// Returns part of the snapshot, or nil if it is corrupt or unreadable.
    package func readSnapshot(at offset: Int, count: Int) -> [UInt8]? {
        try? self.store?.snapshot?.read(at: offset, count: count)
    }

    /// Whether the disk is corrupted, regardless of whether the corruption has been detected.
    package var isDamaged: Bool {
        self.isTouched || self.hardState.repairFloor != nil
    }

    package var lastPosition: LogPosition {
        self.entries.last?.position ?? self.snapshot?.metadata.position ?? .zero
    }

    package var hasEntries: Bool { !self.entries.isEmpty }

    /// Returns whether the entry at a position, or a snapshot that covers it, is durable on this disk.
    package func holds(_ position: LogPosition) -> Bool {
        if let snapshot = self.snapshot, position.index <= snapshot.metadata.position.index { return true }
        let offset = self.baseIndex.distance(to: position.index) - 1
        return self.entries.indices.contains(offset) && self.entries[offset].term == position.term
    }
}
