package import ConnectorKit
internal import FluentSyntax
internal import JobPlan
internal import WireFormat

/// The compiled operation that a stage applies to each record.
enum ProcessOperation: Sendable {
    case pass
    case deduplicate(within: Int64, kept: Int64)
    case process(onEvent: FunctionIndex, onTimer: FunctionIndex?, timeToLive: Int64?)
    case join(JoinOperation)
    case pattern(CompiledPattern)
}

/// The key, metadata and time settings of a keyed stage, which are independent of the stage's operation.
struct ProcessSettings: Sendable {
    /// Whether emitted records carry their key.
    let keepsKeys: Bool

    /// Whether emitted records carry the ``MessageMetadata`` of the input record that produced them.
    let carriesMetadata: Bool
    let nilKeys: NilKeyPolicy

    /// The out-of-orderness bound for records, in milliseconds.
    let disorder: Int64
    let keyCheck: JoinKeyCheck?

    /// The memory for the state of one subtask.
    var stateBytes: Int = 64 << 20

    /// The destination for clock timers that do not fit in memory.
    var clockSpill: KeyedSpill?

    /// Whether records wait for the watermark, and are processed in the order of their event times.
    var isOrdered: Bool = false
    /// Whether the stored input is merged by ``MergePosition``.
    var merges: Bool = false
    var range = SourceRange(start: 0, end: 0)
}

/// One subtask of a keyed stage, which processes one record at a time and fires timers as event time advances.
///
/// ## Call sequence
/// Call `receive`, `advance` and `pollClock` in any order. After `receive` and `advance`, call `step` until it returns
/// false. Drain ``emitted`` and ``alerts`` between steps.
package struct ProcessStage<Store: KeyedStateStore & ~Copyable>: ~Copyable {
    let operation: ProcessOperation
    private let policy: RecordPolicy
    let settings: ProcessSettings
    var machine: Machine<ProcessHost>
    var store: Store
    var decoded: DecodedStates
    var pieces = KeyedPieces()

    /// The buffered records if the operation is a join, in which case `store` stays empty.
    let joinStore: (any JoinStore)?
    let routing: Routing
    let subtask: Int
    var watermark: Int64 {
        get { self.machine.host.watermark }
        set { self.machine.host.watermark = newValue }
    }

    /// The timers on the wall clock, or nil until the first one is set or restored.
    var clockTimers: ClockTimers?

    /// The batch that is being processed.
    ///
    /// `offset` is the start of its next row.
    var batch: RecordBatch?
    var offset = 0
    var waiting: WaitingInput
    /// The records and timers that have been processed, or nil if late records are dropped or change nothing.
    let history: LateHistory?
    /// The records that an ordered stage has dropped, as lines for the `:late` sink.
    package let late = OutputBlock()
    var matches = PartialMatches()
    var keyEncoding = ByteBuffer()
    var times = ByteBuffer()

    /// The arena for decoding the key of a rejected or sampled record.
    var keyArena = Arena(limitBytes: 2 << 20)
    private var examples = RejectedExamples()

    /// The pending lines for the dead-letter sink, or nil if there is no such sink.
    package let deadLetters: OutputBlock?

    /// The progress made in joining the record at ``offset``.
    var joining = JoinProgress()

    /// The number of records that were dropped as late, or whose matches or duplicates may have expired.
    package internal(set) var lateCount = 0

    /// The number of records that were dropped as duplicates.
    package internal(set) var duplicateCount = 0
    package private(set) var rejectedCount = 0

    /// The number of records that were dropped for a nil key, and of pairs for which a join function returned nil.
    package internal(set) var filteredCount = 0

    /// The number of keys that were removed because their state had expired.
    package private(set) var expiredCount = 0
    package var unmatchedCount: Int { self.joinStore?.unmatchedCount ?? 0 }

    /// The number of timers that have fired.
    package internal(set) var firingCount = 0

    /// The number of records processed.
    package var takenCount = 0

    /// The named timers of the key that is being processed.
    var named = NamedTimers()

    /// The number of overdue timers that have been fired ahead of the record at ``offset``.
    var overdueCount = 0

    /// Whether a timer was set for a time that the watermark has passed.
    ///
    /// It fires before the next record, so that the result does not depend on the boundaries of batches.
    var hasDueTimer = false

    /// The maximum number of rows or timers processed per step, which keeps the stage from delaying other work.
    static var callsPerStep: Int { 256 }

    /// The limit on the bytes emitted per step.
    ///
    /// A step ends once its output exceeds this size.
    static var emittedBytesPerStep: Int { 1 << 20 }

    init(
        _ operation: ProcessOperation,
        policy: RecordPolicy,
        settings: ProcessSettings,
        machine: consuming Machine<ProcessHost>,
        store: consuming Store,
        joinStore: (any JoinStore)?,
        sorter: RecordSorter?,
        history: LateHistory?,
        routing: Routing,
        subtask: Int,
        deadLetters: OutputBlock?
    ) {
        self.deadLetters = deadLetters
        self.operation = operation
        self.policy = policy
        self.settings = settings
        self.machine = machine
        self.store = store
        self.decoded = DecodedStates(stateBytes: settings.stateBytes)
        self.joinStore = joinStore
        self.waiting = WaitingInput(sorter: sorter, frontier: settings.merges ? .first : .last)
        self.history = history
        self.routing = routing
        self.subtask = subtask
    }

    /// The pending output records.
    package var emitted: EmittedRecords { self.machine.host.emitted }

    /// The pending alerts that the stage's functions have raised.
    package var alerts: OutputBlock { self.machine.host.alerts }

    package var rejectedExamples: [RejectedRecord] { self.examples.records }

    package var storeMetrics: StoreMetrics {
        let own: StoreMetrics =
            self.joinStore?.metrics
            ?? StoreMetrics(
                keyCount: self.store.keyCount,
                memoryBytes: self.store.bytes + self.decoded.byteCount + (self.clockTimers?.store.bytes ?? 0),
                diskBytes: self.store.diskBytes + (self.clockTimers?.store.diskBytes ?? 0),
                spills: self.store.spills
            )
        return StoreMetrics(
            keyCount: own.keyCount,
            memoryBytes: own.memoryBytes + (self.waiting.sorter?.memoryBytes ?? 0),
            diskBytes: own.diskBytes + (self.waiting.sorter?.diskBytes ?? 0) + (self.history?.metrics.diskBytes ?? 0),
            spills: own.spills
        )
    }

    package var currentWatermark: Int64 { self.watermark }

    // MARK: Input

    /// Returns the received but unprocessed records as a channel state chunk, or nil if there are none.
    package func waitingRecords(asOfChannel channel: Int) -> [UInt8]? {
        guard let batch = self.batch, self.offset < batch.count else { return nil }
        return ChannelSnapshot.chunk(ofRecords: batch, from: self.offset, channel: channel)
    }

    /// Restores the watermark from a checkpoint.
    ///
    /// If this is called several times, the minimum is used.
    mutating func restore(watermark: Int64) {
        self.joining.earliest = SIMD2(repeating: .min)
        self.watermark = self.watermark == WatermarkTracker.none ? watermark : min(self.watermark, watermark)
    }

    /// Performs a bounded amount of work.
    ///
    /// - Returns: False if there is nothing left to do.
    @_specialize(where Store == TieredStateStore)
    package mutating func step() throws(EngineError) -> Bool {
        if self.decoded.byteCount > 0 { self.decoded.resize(storeBytes: self.store.bytes) }
        if self.decoded.isStale { try self.storeDecoded() }
        if self.clockTimers != nil, try self.fireSomeOnClock() { return true }
        if self.hasDueTimer, try self.fireSome() { return true }
        self.hasDueTimer = false
        if let batch = self.batch {
            try self.takeRows(of: batch)
            return true
        }
        if try self.releaseSome() { return true }
        if self.watermark == WatermarkTracker.none { return false }
        if try self.fireSome() { return true }
        return try self.dropSome()
    }

    private mutating func takeRows(of batch: RecordBatch) throws(EngineError) {
        self.joining.pairsLeft = Self.callsPerStep
        for _ in 0..<Self.callsPerStep {
            guard self.offset < batch.count else {
                self.batch = nil
                return
            }
            if self.offset >= self.joining.prefetchedOffset { self.prefetchKeys(of: batch, from: self.offset) }
            let row = unsafe RecordRow(batch.base + self.offset)
            let (time, record, trailer): (Int64, Bytes, Bytes)
            do {
                let timed = try TimedRow(row)
                (time, record, trailer) = (timed.time, try timed.onlyValue, timed.record)
                self.emitted.position = timed.position
            } catch {
                throw .corrupt("cannot decode a record of a keyed stage: \(error)")
            }
            if self.settings.isOrdered, try self.reach(time) { return }
            let longKey = unsafe row.keyBytes > 0 ? row.key : nil
            let key = unsafe StateKey(KeyWords(a: row.a, b: row.b), longKey: longKey)
            try self.spilling { store throws(SpillError) in try store.fetch(key) }
            let metadata = self.settings.carriesMetadata && trailer.count > 0 ? trailer : nil
            guard try self.take(record, metadata, at: time, of: key) else { return }
            self.takenCount += 1
            self.offset += row.size
            try self.spilling { store throws(SpillError) in try store.relieve() }
            if self.hasDueTimer || self.emitted.byteCount > Self.emittedBytesPerStep { return }
        }
    }

    mutating func spilling<Result>(
        _ body: (inout Store) throws(SpillError) -> Result
    ) throws(EngineError) -> Result {
        do throws(SpillError) {
            return try body(&self.store)
        } catch {
            throw .spill(error)
        }
    }

    /// Processes a record.
    ///
    /// Returns false if processing must continue in the next step.
    private mutating func take(
        _ record: Bytes,
        _ metadata: Bytes?,
        at time: Int64,
        of key: StateKey
    ) throws(EngineError) -> Bool {
        if let metadata, MessageMetadata(metadata)?.isTombstone == true {
            self.pass(record, metadata, at: time, of: key)
            return true
        }
        if self.settings.nilKeys != .match, try self.takeNilKey(record, metadata, at: time, of: key) { return true }
        if self.settings.isOrdered, try !self.admit(record, at: time, of: key) { return true }
        switch self.operation {
        case .pass: self.pass(record, metadata, at: time, of: key)
        case .deduplicate(let within, let kept):
            guard try self.isFirst(record, at: time, of: key, within: within, kept: kept) else { return true }
            self.pass(record, metadata, at: time, of: key)
        case .pattern(let pattern): try self.match(record, metadata, at: time, of: key, pattern)
        case .join(let operation): return try self.join(record, at: time, of: key, operation)
        case .process(let onEvent, _, _): return try self.process(record, metadata, at: time, of: key, onEvent)
        }
        return true
    }

    @inline(__always)
    mutating func pass(_ record: Bytes, _ metadata: Bytes?, at time: Int64, of key: StateKey) {
        self.emitted.append(record, time: time, key: self.encoding(of: key))
        if let metadata { self.emitted.appendMetadata(metadata) }
    }

    mutating func encoding(of key: StateKey) -> Bytes? {
        guard self.settings.keepsKeys else { return nil }
        self.keyEncoding.removeAll(capacityLimit: ProcessLimits.stateBytes)
        key.appendEncoding(to: &self.keyEncoding)
        return self.keyEncoding.bytes
    }

    // MARK: Errors

    mutating func reject(
        _ key: StateKey,
        _ error: EvaluationError,
        _ mark: (emitted: Int, alerts: Int),
        at time: Int64,
        _ records: [Bytes]
    ) throws(EngineError) {
        self.keyArena.reset()
        let shownKey = (try? key.value(in: &self.keyArena)) ?? .nil
        let place = ReduceEmitter.place(shownKey)
        guard self.policy.passes(over: error) else { throw .evaluation(error, place) }
        self.emitted.truncate(to: mark.emitted)
        self.machine.notes?.rollBack()
        self.alerts.truncate(to: mark.alerts)
        self.rejectedCount += 1
        self.examples.add(RejectedRecord(place: place, bytes: [], reason: error.code.message, range: error.range))
        guard let deadLetters = self.deadLetters else { return }
        StageDeadLetter(key: shownKey, time: time, records: records, reason: error.code.message)
            .append(to: deadLetters)
    }

    /// Rejects a late record for which the stage cannot deliver the right result.
    mutating func refuse(_ record: Bytes, at time: Int64, of key: StateKey, _ refusal: LateRefusal) throws(EngineError)
    {
        self.machine.beginRecord()
        let error: EvaluationError = refusal.error(time: time, watermark: self.watermark, at: self.settings.range)
        try self.reject(key, error, (self.emitted.count, self.alerts.count), at: time, [record])
    }

    // MARK: Time

    private mutating func fireSome() throws(EngineError) -> Bool {
        guard self.operation.hasKeyedFunctions else { return false }
        for count in 0..<Self.callsPerStep {
            let watermark = self.watermark
            let next = try self.spilling { store throws(SpillError) in try store.nextTimer(upTo: watermark) }
            guard let timer = next else { return count > 0 }
            if self.settings.isOrdered {
                self.emitted.position = MergePosition(time: timer.time, rank: MergePosition.rankLimit)
                // A record with the timer's own time would have had to precede it.
                try self.history?.append(timer.key, time: timer.time + 1)
            }
            if case .pattern(let pattern) = self.operation {
                try self.expire(timer.key, at: timer.time, pattern)
                self.store.removeTimer(at: timer.time, of: timer.key)
            } else {
                try self.fire(timer)
            }
            try self.spilling { store throws(SpillError) in try store.relieve() }
            if self.emitted.byteCount > Self.emittedBytesPerStep { return true }
        }
        return true
    }

    /// Removes a bounded amount of expired state, which records and timers can no longer access.
    mutating func dropSome() throws(EngineError) -> Bool {
        guard self.watermark != WatermarkTracker.end else {
            do { return try self.joinStore?.finishSome() ?? false } catch { throw .spill(error) }
        }
        let time: Int64
        switch self.operation {
        case .pass, .process(_, _, nil): return false
        case .join(let operation):
            do { return try self.joinStore?.dropSome(upTo: self.watermark - operation.lateness) ?? false } catch {
                throw .spill(error)
            }
        case .process(_, _, .some(let ttl)), .deduplicate(_, let ttl): time = self.watermark - ttl + 1
        case .pattern(let pattern):
            guard !pattern.endsWithAbsence else { return false }
            time = self.watermark - pattern.within
        }
        let keyCount = self.store.keyCount
        defer { self.expiredCount += max(0, keyCount - self.store.keyCount) }
        return try self.spilling { store throws(SpillError) in try store.dropSome(writtenUpTo: time) }
    }
}

extension TimedRow {
    /// The row's single raw value.
    ///
    /// The row's layout must collect raw values rather than aggregate them.
    var onlyValue: Bytes {
        get throws(ValueDecodingError) {
            var reader = StateReader(self.states)
            guard try reader.number(UInt32.self) == 1 else { throw .impossible(offset: 0) }
            let value = try reader.bytes()
            if reader.remainingCount != MergePosition.byteCount { try reader.end() }
            return value
        }
    }
}
