internal import ConnectorKit
internal import FluentSyntax
internal import WireFormat

/// A compiled interval join of two sources.
///
/// Times are in milliseconds.
struct JoinOperation: Sendable {
    /// The lower bound on the right record's time minus the left record's time.
    ///
    /// `to` is the upper bound.
    let from: Int64
    let to: Int64

    /// The allowed lateness of records relative to the watermark.
    let lateness: Int64

    /// The function that combines a left and a right record.
    ///
    /// If it returns nil, nothing is emitted.
    let function: FunctionIndex

    /// The source location of the join clause.
    let range: SourceRange

    /// Returns the event times that a matching record from the other side can have.
    fileprivate func times(matching record: JoinRecord) -> ClosedRange<Int64> {
        record.isRight
            ? (record.time - self.to)...(record.time - self.from) : (record.time + self.from)...(record.time + self.to)
    }

    /// Returns the latest event time that a matching record from the other side can have.
    fileprivate func lastMatch(of record: JoinRecord) -> Int64 {
        // Clamp the result to the range of valid event times.
        min(max(self.times(matching: record).upperBound, -SliceGrid.timeLimit), SliceGrid.timeLimit)
    }

    /// Returns whether the watermark has passed the given time by at least the allowed lateness.
    fileprivate func isOver(_ time: Int64, at watermark: Int64) -> Bool {
        watermark != WatermarkTracker.none && time + self.lateness <= watermark
    }
}

extension JoinRecord {
    /// The size of the list header and the boolean's tag.
    private static let prefixBytes = 6

    /// The maximum size of a buffered record or key, which leaves room for the store's own fields.
    fileprivate static let bytesLimit = ProcessLimits.stateBytes - 18

    /// Reads the output of the preceding map stage.
    ///
    /// The output is a list of two elements: a boolean, which is true for the right side, and the record.
    fileprivate init(pair: Bytes, at time: Int64) throws(EngineError) {
        guard pair.count > Self.prefixBytes, pair[0] == ValueCodec.Mark.list,
            pair.littleEndian(UInt32.self, at: 1) == 2,
            case let side = pair[Self.prefixBytes - 1], side == ValueCodec.Mark.true || side == ValueCodec.Mark.false
        else { throw .corrupt("cannot decode a record of a join") }
        self.init(isRight: side == ValueCodec.Mark.true, time: time, encoding: pair.slice(Self.prefixBytes, pair.count))
    }
}

/// The progress of joining one record, which may take several steps.
struct JoinProgress {
    /// Whether a record has been only partially joined.
    fileprivate(set) var isOpen = false

    /// Whether the record's matches in the history, and those in the store, remain to be read.
    fileprivate var searches = (history: false, store: false)

    /// Lower bounds on the event times of all left records and of all right records.
    var earliest = SIMD2<Int64>(repeating: .max)

    /// The remaining number of joined pairs that the current step may produce.
    var pairsLeft = 0

    /// The offset in the batch of the first row whose key has not been prefetched.
    var prefetchedOffset = 0
    fileprivate var hashes: [UInt64] = []

    /// The number of keys on each side whose types remain to be checked.
    fileprivate var checksLeft = (left: 1_000, right: 1_000)
}

extension ProcessStage where Store: ~Copyable {
    /// Prefetches the buffered records or the states of the keys in the next rows.
    mutating func prefetchKeys(of batch: RecordBatch, from start: Int) {
        guard let store = self.joinStore else { return self.prefetchStates(of: batch, from: start) }
        self.joining.hashes.removeAll(keepingCapacity: true)
        var offset = start
        while offset < batch.count, self.joining.hashes.count < 32 {
            let row = unsafe RecordRow(batch.base + offset)
            self.joining.hashes.append(KeyWords(a: row.a, b: row.b).hash)
            offset += row.size
        }
        self.joining.prefetchedOffset = offset
        store.prefetch(self.joining.hashes)
    }

    /// Joins a record with the buffered records of the other side, and buffers it for as long as matches may still
    /// arrive.
    ///
    /// - Returns: False if the record needs another step. The key's state is unchanged until the record is finished.
    mutating func join(
        _ pair: Bytes,
        at time: Int64,
        of key: StateKey,
        _ operation: JoinOperation
    ) throws(EngineError) -> Bool {
        guard let store = self.joinStore else { preconditionFailure("a join stage must have a join store") }
        let record = try JoinRecord(pair: pair, at: time)
        let lastMatch = operation.lastMatch(of: record)
        let isNeeded = !operation.isOver(lastMatch, at: self.watermark)
        // A record behind the watermark is joined with those that have not expired, and is late only if any have.
        let (times, isBehind) = (operation.times(matching: record), operation.isOver(time, at: self.watermark))
        let delay = isBehind ? min(self.watermark - operation.lateness, SliceGrid.timeLimit) - time + 1 : 0
        let firstRetained = times.lowerBound + delay
        let isLate = isBehind && self.joining.earliest[record.isRight ? 0 : 1] < firstRetained
        if !self.joining.isOpen {
            try self.checkType(of: key, isRight: record.isRight, at: operation.range)
            let byteCount = max(self.select(key, in: store), record.encoding.count)
            guard !isNeeded || byteCount <= JoinRecord.bytesLimit else {
                try self.refuse(record, of: key, byteCount: byteCount, operation)
                return true
            }
            self.joining.earliest[record.isRight ? 1 : 0] = min(self.joining.earliest[record.isRight ? 1 : 0], time)
            let hasRetained: Bool = firstRetained <= times.upperBound
            self.joining.searches = (isBehind && self.history != nil, hasRetained)
            if let history = self.history {
                let expired = times.lowerBound...max(min(firstRetained - 1, times.upperBound), times.lowerBound)
                if isBehind, history.hasForgotten(expired) {
                    try self.refuse(record.encoding, at: time, of: key, .forgotten)
                    return true
                }
                if isBehind { history.find(key, times: expired) }
            } else if isLate || !hasRetained {
                self.lateCount += 1
            }
            do {
                if hasRetained {
                    try store.findMatches(isRight: !record.isRight, times: firstRetained...times.upperBound)
                }
            } catch {
                throw .spill(error)
            }
            self.joining.isOpen = true
        }
        guard try self.makePairs(with: record, of: key, in: store, operation.function) else { return false }
        self.joining.isOpen = false
        try self.history?.append(key, time: time) { $0.append(pair) }
        do throws(SpillError) {
            if isNeeded { try store.add(record, expiry: lastMatch) }
            if !isLate, self.joining.searches.store { try store.countIfUnmatched(record, isBuffered: isNeeded) }
        } catch {
            throw .spill(error)
        }
        return true
    }

    /// Returns the next match of a record, starting with those that have expired.
    private mutating func nextMatch(of record: JoinRecord, in store: any JoinStore) throws(EngineError) -> JoinRecord? {
        while self.joining.searches.history, let row = try self.history?.next() {
            let match = try JoinRecord(pair: row.payload, at: row.time)
            if match.isRight != record.isRight { return match }
        }
        self.joining.searches.history = false
        do { return self.joining.searches.store ? try store.nextMatch() : nil } catch { throw .spill(error) }
    }

    private mutating func checkType(of key: StateKey, isRight: Bool, at range: SourceRange) throws(EngineError) {
        guard (isRight ? self.joining.checksLeft.right : self.joining.checksLeft.left) > 0 else { return }
        if isRight { self.joining.checksLeft.right -= 1 } else { self.joining.checksLeft.left -= 1 }
        self.keyArena.reset()
        guard let check = self.settings.keyCheck, let value = try? key.value(in: &self.keyArena) else { return }
        do throws(EvaluationError) {
            guard value.has(.list) else { return try check.observe(value, element: 0, isRight: isRight, at: range) }
            for index in 0..<value.count {
                try check.observe(value.elements[index], element: index, isRight: isRight, at: range)
            }
        } catch {
            throw .evaluation(error, ReduceEmitter.place(value))
        }
    }

    /// Selects a key in the store, and returns the key's size.
    @discardableResult
    private mutating func select(_ key: StateKey, in store: any JoinStore) -> Int {
        self.keyEncoding.removeAll(capacityLimit: ProcessLimits.stateBytes)
        key.append(to: &self.keyEncoding)
        store.select(self.keyEncoding.bytes, hash: key.words.hash)
        return self.keyEncoding.count
    }

    /// Restores a key from a checkpoint of an earlier release, which kept all records of a key in one state.
    ///
    /// The state lists the records in order of arrival, each with an i64 event time, a u32 length and the output of the
    /// map stage. It replaces the key's state in earlier chunks.
    mutating func migrate(_ entry: ProcessSnapshotReader.Entry, _ operation: JoinOperation) throws {
        guard let store = self.joinStore else { preconditionFailure("a join stage must have a join store") }
        self.select(entry.key, in: store)
        try store.removeAll()
        guard let state = entry.state else { return }
        var reader = StateReader(state.value)
        while reader.remainingCount > 0 {
            let time = try reader.number(Int64.self)
            guard (-SliceGrid.timeLimit...SliceGrid.timeLimit).contains(time) else {
                throw ValueDecodingError.impossible(offset: reader.offset)
            }
            let record = try JoinRecord(pair: try reader.bytes(), at: time)
            try store.add(record, expiry: operation.lastMatch(of: record))
        }
    }

    /// Rejects a record that is too large to be buffered.
    private mutating func refuse(
        _ record: JoinRecord,
        of key: StateKey,
        byteCount: Int,
        _ operation: JoinOperation
    ) throws(EngineError) {
        let reason =
            "a buffered record or its key would take \(byteCount) bytes, but the limit is \(JoinRecord.bytesLimit): "
            + "drop fields before the join"
        let code = EvaluationError.Code.invalidArgument(operation: "join", reason: reason)
        let error = EvaluationError(code, at: operation.range)
        self.machine.beginRecord()
        let mark = (emitted: self.emitted.count, alerts: self.alerts.count)
        try self.reject(key, error, mark, at: record.time, [record.encoding])
    }

    /// Calls the join function for the given record and each of its matches, and emits the results.
    ///
    /// - Returns: False if the step ended before the last match.
    private mutating func makePairs(
        with record: JoinRecord,
        of key: StateKey,
        in store: any JoinStore,
        _ function: FunctionIndex
    ) throws(EngineError) -> Bool {
        while self.joining.pairsLeft > 0, self.emitted.byteCount <= Self.emittedBytesPerStep {
            guard let match = try self.nextMatch(of: record, in: store) else { return true }
            let (left, right) = record.isRight ? (match, record) : (record, match)
            self.joining.pairsLeft -= 1
            try self.makePair(left, right, at: max(left.time, right.time), of: key, function)
        }
        return false
    }

    /// Calls the join function for an unmatched record, passing nil for the other side.
    mutating func passUnmatched(
        _ record: Bytes,
        at time: Int64,
        of key: StateKey,
        _ operation: JoinOperation
    ) throws(EngineError) {
        let entry = try JoinRecord(pair: record, at: time)
        try self.makePair(
            entry.isRight ? nil : entry,
            entry.isRight ? entry : nil,
            at: time,
            of: key,
            operation.function
        )
    }

    private mutating func makePair(
        _ left: JoinRecord?,
        _ right: JoinRecord?,
        at time: Int64,
        of key: StateKey,
        _ function: FunctionIndex
    ) throws(EngineError) {
        self.machine.beginRecord()
        self.machine.host.begin(
            key,
            keyEncoding: self.encoding(of: key),
            at: time,
            cause: .record,
            state: nil,
            timersLeft: 0
        )
        let mark = (emitted: self.emitted.count, alerts: self.alerts.count)
        do throws(EvaluationError) {
            let (first, second) = (try self.value(of: left), try self.value(of: right))
            let value = try self.machine.call(function, first, second)
            if value.has(.nil) { self.filteredCount += 1 }
            if !value.has(.nil) { try self.machine.host.emit(key: .nil, value: value) }
        } catch {
            try self.reject(key, error, mark, at: time, [left, right].compactMap { $0?.encoding })
        }
    }

    private mutating func value(of entry: JoinRecord?) throws(EvaluationError) -> Value {
        guard let entry else { return .nil }
        do {
            return try ValueCodec.decode(entry.encoding, in: &self.machine.workspace.arena, text: .borrowed)
        } catch {
            let code: EvaluationError.Code =
                error == .outOfMemory
                ? .memoryLimit(bytes: Int64(self.machine.workspace.arena.limitBytes))
                : .host(message: "cannot decode a record: \(error)")
            throw EvaluationError(code, at: SourceRange(start: 0, end: 0))
        }
    }
}
