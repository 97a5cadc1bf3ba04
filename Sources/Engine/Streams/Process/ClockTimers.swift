internal import FluentSyntax
internal import WireFormat

/// The timers on the wall clock of one subtask.
///
/// They have a store of their own, which is spilled, checkpointed and rescaled like the store of the states. A key's
/// value in it consists of its ``NamedTimers`` and nil, whose write time is the latest event time at which the key's
/// clock timers changed.
///
/// Timers fire in rounds. A round has a limited number of timers, so that timers that set further timers cannot delay
/// the input or a checkpoint indefinitely.
final class ClockTimers {
    /// A timer that has been removed from the store, whose bytes are valid until the next one is removed.
    struct Due {
        let key: StateKey
        let name: Bytes?
        let time: Int64
        let eventTime: Int64
    }

    /// The bytes `WKCT` as a little-endian integer, which precede each chunk of a ``ProcessSnapshot`` of the store.
    static let magic: UInt32 = 0x5443_4B57
    private static let pieceName: String = "clock-timers"

    var store: TieredStateStore
    var pieces = KeyedPieces()
    private var named = NamedTimers()
    private var key = ByteBuffer()
    private var name = ByteBuffer()
    private var nothing = ByteBuffer()

    /// The time up to which timers are being fired, or nil between rounds.
    private var roundEnd: Int64?
    private var firedCount: Int = 0

    /// The maximum number of timers in a round, except in the last, whose timers cannot set further ones.
    private static var roundLimit: Int { 4_096 }

    /// The earliest event time that is not late for the next stage.
    private var earliestEventTime: Int64 = .min

    init(spill: KeyedSpill?) {
        self.store = TieredStateStore(expires: false, spill: spill)
        self.nothing.append(ValueCodec.Mark.nil)
    }

    // MARK: Firing

    func beginRound(upTo time: Int64, watermark: Int64) {
        (self.roundEnd, self.firedCount) = (time, 0)
        guard watermark != WatermarkTracker.none, watermark != WatermarkTracker.end else { return }
        self.earliestEventTime = min(watermark + 1, SliceGrid.timeLimit)
    }

    /// Removes the next timer of the round, or returns nil if the round has ended.
    func removeNext() throws(EngineError) -> Due? {
        guard let end = self.roundEnd else { return nil }
        guard self.firedCount < Self.roundLimit || end == .max, let timer = try self.first(upTo: end) else {
            self.roundEnd = nil
            return nil
        }
        self.firedCount += 1
        // The store frees the key together with its last timer.
        self.key.removeAll()
        timer.key.append(to: &self.key)
        var reader = StateReader(self.key.bytes)
        guard let key = try? StateKey(&reader) else { preconditionFailure("the key has just been encoded") }
        let changedAt: Int64 = try self.load(key) ?? -SliceGrid.timeLimit
        self.name.removeAll()
        if let name = self.named.take(at: timer.time) { self.name.append(name) } else { self.store.removeTimer(timer) }
        try self.save(key, changedAt: changedAt)
        return Due(
            key: key,
            name: self.name.count > 0 ? self.name.bytes : nil,
            time: timer.time,
            eventTime: max(changedAt, self.earliestEventTime)
        )
    }

    func first(upTo time: Int64) throws(EngineError) -> KeyedTimer? {
        do { return try self.store.nextTimer(upTo: time) } catch { throw .spill(error) }
    }

    // MARK: Changes

    /// Applies the changes of a call, or returns an error and changes nothing if they exceed the key's limits.
    func apply(
        _ times: [Int64],
        _ changes: borrowing NamedTimerChanges,
        of key: StateKey,
        at eventTime: Int64,
        setsTimers: Bool
    ) throws(EngineError) -> EvaluationError? {
        let changedAt: Int64 = max(try self.load(key) ?? eventTime, eventTime)
        let count: Int = self.store.timerCount(of: key) + times.count
        guard count <= ProcessLimits.timers else { return ProcessLimits.tooManyTimers(at: changes.range) }
        do { try self.named.checkLimit(changes, store: count) } catch { return error }
        _ = self.named.apply(times, changes, setsTimers: setsTimers, of: key, in: &self.store)
        try self.save(key, changedAt: changedAt)
        return nil
    }

    /// Loads the names of a key's timers, and returns the event time of their last change.
    private func load(_ key: StateKey) throws(EngineError) -> Int64? {
        do { try self.store.fetch(key) } catch { throw .spill(error) }
        do {
            return try self.named.load(self.store.state(of: key))?.writtenAt
        } catch {
            throw .corrupt("cannot decode the clock timers of a key: \(error)")
        }
    }

    private func save(_ key: StateKey, changedAt: Int64) throws(EngineError) {
        self.named.settle()
        for time in self.named.releasedTimes { self.store.removeTimer(at: time, of: key) }
        let state = StoredState(value: self.nothing.bytes, writtenAt: changedAt)
        if self.store.timerCount(of: key) > 0, let encoded = self.named.encode(with: state) {
            self.store.setState(of: key, to: encoded.value, writtenAt: encoded.writtenAt)
        } else {
            self.store.removeState(of: key)
        }
        do { try self.store.relieve() } catch { throw .spill(error) }
    }

    // MARK: Checkpoints

    func freeze(_ checkpoint: Int64, firstIndex: Int) throws(SpillError) -> [StatePiece] {
        try self.pieces.freeze(&self.store, checkpoint, firstIndex: firstIndex, name: Self.pieceName).map { piece in
            StatePiece(
                name: piece.name,
                id: piece.id,
                keyCount: piece.keyCount,
                content: piece.content.map { FrozenClockTimers(keys: $0) },
                absorbed: piece.absorbed
            )
        }
    }

    /// Restores the subtask's keys from a chunk that starts with ``magic``.
    func restore(_ chunk: Bytes, subtask: Int, of routing: Routing) throws {
        var reader = try ProcessSnapshotReader(chunk.slice(MemoryLayout<UInt32>.size, chunk.count))
        while let entry = try reader.next() {
            guard routing.subtask(ofPartition: routing.partition(hash: entry.key.words.hash)) == subtask else {
                continue
            }
            try self.store.restore(entry, replacing: reader.replaces)
        }
        self.pieces.restoredBytes += chunk.count
    }

    func finishRestoring(keeping pieces: [StatePiece]) throws(SpillError) {
        for piece in pieces where piece.name == Self.pieceName {
            try self.pieces.noteStored(piece.id, keyCount: piece.keyCount, in: &self.store)
        }
    }
}

private struct FrozenClockTimers: FrozenState {
    let keys: any FrozenState

    func encode(_ write: ([UInt8]) throws -> Void) throws {
        let magic: [UInt8] = (0..<4).map { UInt8(truncatingIfNeeded: ClockTimers.magic >> (8 * $0)) }
        try self.keys.encode { try write(magic + $0) }
    }
}

extension ProcessStage where Store: ~Copyable {
    /// Makes the next steps fire the clock timers that are due, and returns whether there are any.
    ///
    /// Call this only after `step` has returned false.
    package mutating func pollClock() throws(EngineError) -> Bool {
        guard let timers = self.clockTimers else { return false }
        // The clock must have passed a timer, so that `(clock-time)` in `on-timer` is always a valid next time.
        let end: Int64 = self.watermark == WatermarkTracker.end ? .max : self.machine.host.readClock() - 1
        guard try timers.first(upTo: end) != nil else { return false }
        timers.beginRound(upTo: end, watermark: self.watermark)
        return true
    }

    /// Fires a bounded number of the round's timers, and returns false if none was left.
    mutating func fireSomeOnClock() throws(EngineError) -> Bool {
        for count in 0..<Self.callsPerStep {
            guard let due = try self.clockTimers?.removeNext() else { return count > 0 }
            try self.spilling { store throws(SpillError) in try store.fetch(due.key) }
            let stored: StoredState? = try self.load(due.key)
            try self.callTimer(named: due.name, .clockTimer(due.time), at: due.eventTime, of: due.key, stored)
            try self.spilling { store throws(SpillError) in try store.relieve() }
            if self.emitted.byteCount > Self.emittedBytesPerStep { break }
        }
        return true
    }

    /// Applies a call's changes to the clock timers, or returns the error for which the call must be rejected.
    mutating func commitClockTimers(of key: StateKey, at time: Int64) throws(EngineError) -> EvaluationError? {
        if self.machine.host.clockTimers.isEmpty, self.machine.host.clockChanges.isEmpty { return nil }
        let timers: ClockTimers = self.openClockTimers()
        return try timers.apply(
            self.machine.host.clockTimers,
            self.machine.host.clockChanges,
            of: key,
            at: time,
            setsTimers: !self.machine.host.discardsTimers
        )
    }

    mutating func openClockTimers() -> ClockTimers {
        let timers: ClockTimers = self.clockTimers ?? ClockTimers(spill: self.settings.clockSpill)
        self.clockTimers = timers
        self.machine.host.usesClockTimers = true
        return timers
    }
}
