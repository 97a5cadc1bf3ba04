internal import ConnectorKit
internal import FluentSyntax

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

    fileprivate func joins(left: Int64, right: Int64) -> Bool { (self.from...self.to).contains(right - left) }

    /// Returns the latest event time that a matching record from the other side can have.
    fileprivate func lastMatch(of entry: JoinEntry) -> Int64 {
        let time = entry.isRight ? entry.time - self.from : entry.time + self.to
        // No record has a time outside this range.
        return min(max(time, -SliceGrid.timeLimit), SliceGrid.timeLimit)
    }

    /// Returns whether the watermark has passed the given time by at least the allowed lateness.
    fileprivate func isOver(_ time: Int64, at watermark: Int64) -> Bool {
        watermark != WatermarkTracker.none && time + self.lateness <= watermark
    }
}

/// A record from one side of a join, as received from the preceding map stage and as stored in keyed state.
///
/// The state is a sequence of entries, each with an i64 event time, a u32 length and an encoded two-element list. The
/// list contains a boolean that is true for the right side, and the record.
private struct JoinEntry {
    let time: Int64
    let encoding: Bytes
    let isRight: Bool

    /// The size of the list header and the boolean's tag.
    private static let prefixBytes = 6

    init(_ encoding: Bytes, at time: Int64) throws(ValueDecodingError) {
        guard encoding.count > Self.prefixBytes, encoding[0] == ValueCodec.Mark.list,
            encoding.littleEndian(UInt32.self, at: 1) == 2
        else { throw .impossible(offset: 0) }
        switch encoding[Self.prefixBytes - 1] {
        case ValueCodec.Mark.false: self.isRight = false
        case ValueCodec.Mark.true: self.isRight = true
        default: throw .impossible(offset: Self.prefixBytes - 1)
        }
        self.time = time
        self.encoding = encoding
    }

    init(_ reader: inout StateReader) throws(ValueDecodingError) {
        let time = try reader.number(Int64.self)
        guard (-SliceGrid.timeLimit...SliceGrid.timeLimit).contains(time) else {
            throw .impossible(offset: reader.offset)
        }
        try self.init(try reader.bytes(), at: time)
    }

    /// The encoded record without the prefix.
    var record: Bytes { self.encoding.slice(Self.prefixBytes, self.encoding.count) }

    /// The size of the entry in the state.
    var byteCount: Int { self.encoding.count + 12 }

    func append(to buffer: inout ByteBuffer) {
        buffer.append(littleEndian: self.time)
        buffer.append(littleEndian: UInt32(self.encoding.count))
        buffer.append(self.encoding)
    }

    /// Decodes the record.
    ///
    /// Its text points into the encoding.
    func value(in arena: inout Arena) throws(ValueDecodingError) -> Value {
        let pair = try ValueCodec.decode(self.encoding, in: &arena, text: .borrowed)
        guard pair.has(.list), pair.count == 2 else { throw .impossible(offset: 0) }
        return pair.elements[1]
    }
}

/// The progress of joining one record, which may take several steps.
struct JoinProgress: ~Copyable {
    /// The size in bytes of the key's unexpired state, including the current record if it will be buffered.
    fileprivate var neededBytes = 0
    fileprivate var neededUntil = WatermarkTracker.none

    /// A buffer for the bytes to be written to the state.
    fileprivate var buffer = ByteBuffer()

    /// The offset in the key's state of the next record to examine, or nil if no join is in progress.
    fileprivate var offset: Int?

    /// Whether a record has been only partially joined.
    var isOpen: Bool { self.offset != nil }

    /// The remaining number of joined pairs that the current step may produce.
    var pairsLeft = 0
}

extension ProcessStage where Store: ~Copyable {
    /// Joins a record with the buffered records of the other side, and buffers it for as long as matches may still
    /// arrive.
    ///
    /// - Returns: False if the record needs another step. The key's state is unchanged until the record is finished.
    mutating func join(
        _ record: Bytes,
        at time: Int64,
        of key: StateKey,
        _ operation: JoinOperation
    ) throws(EngineError) -> Bool {
        // The records that it would match may already have expired.
        guard !operation.isOver(time, at: self.watermark) else {
            self.lateCount += 1
            return true
        }
        do {
            let entry = try JoinEntry(record, at: time)
            let state = self.store.state(of: key)
            if self.joining.offset == nil {
                try self.measure(entry, state: state?.value, operation)
                guard self.joining.neededBytes <= ProcessLimits.stateBytes else {
                    try self.refuse(entry, of: key, operation)
                    return true
                }
                self.joining.offset = 0
            }
            if let state, try !self.makePairs(with: entry, of: key, state.value, operation) { return false }
            self.joining.offset = nil
            try self.keep(entry, of: key, state: state?.value, operation)
            return true
        } catch let error as ValueDecodingError {
            throw .corrupt("cannot decode the state of a join: \(error)")
        } catch let error as EngineError {
            throw error
        } catch {
            throw .corrupt("\(error)")
        }
    }

    /// Computes the size and expiry time that the key's state will have after this record is added.
    private mutating func measure(
        _ entry: JoinEntry,
        state: Bytes?,
        _ operation: JoinOperation
    ) throws(ValueDecodingError) {
        self.joining.neededBytes = 0
        self.joining.neededUntil = WatermarkTracker.none
        if let state {
            var reader = StateReader(state)
            while reader.offset < state.count { self.need(try JoinEntry(&reader), operation) }
        }
        self.need(entry, operation)
    }

    private mutating func need(_ entry: JoinEntry, _ operation: JoinOperation) {
        let lastMatch = operation.lastMatch(of: entry)
        guard !operation.isOver(lastMatch, at: self.watermark) else { return }
        self.joining.neededBytes += entry.byteCount
        self.joining.neededUntil = max(self.joining.neededUntil, lastMatch)
    }

    /// Adds the record to the key's state if it can still be matched, and compacts the state if much of it has expired.
    private mutating func keep(
        _ entry: JoinEntry,
        of key: StateKey,
        state: Bytes?,
        _ operation: JoinOperation
    ) throws(ValueDecodingError) {
        guard self.joining.neededBytes > 0 else {
            if state != nil { self.store.removeState(of: key) }
            return
        }
        let isNeeded = !operation.isOver(operation.lastMatch(of: entry), at: self.watermark)
        let byteCount = (state?.count ?? 0) + (isNeeded ? entry.byteCount : 0)
        self.joining.buffer.removeAll(capacityLimit: ProcessLimits.stateBytes)
        if byteCount <= min(2 * self.joining.neededBytes, ProcessLimits.stateBytes) {
            guard isNeeded else { return }
            entry.append(to: &self.joining.buffer)
            let bytes = self.joining.buffer.bytes
            return self.store.appendState(of: key, bytes, writtenAt: self.joining.neededUntil)
        }
        if let state {
            var reader = StateReader(state)
            while reader.offset < state.count {
                let other = try JoinEntry(&reader)
                guard !operation.isOver(operation.lastMatch(of: other), at: self.watermark) else { continue }
                other.append(to: &self.joining.buffer)
            }
        }
        if isNeeded { entry.append(to: &self.joining.buffer) }
        self.store.setState(of: key, to: self.joining.buffer.bytes, writtenAt: self.joining.neededUntil)
    }

    /// Rejects a record because it would make the key's state too large.
    private mutating func refuse(
        _ entry: JoinEntry,
        of key: StateKey,
        _ operation: JoinOperation
    ) throws(EngineError) {
        let reason =
            "the records buffered for one key would take \(self.joining.neededBytes) bytes, but the limit is "
            + "\(ProcessLimits.stateBytes): shorten the interval, drop fields before the join, or split the key"
        let code = EvaluationError.Code.invalidArgument(operation: "join", reason: reason)
        let error = EvaluationError(code, at: operation.range)
        let mark = (emitted: self.emitted.count, alerts: self.alerts.count)
        try self.reject(key, error, mark, at: entry.time, [entry.record])
    }

    /// Calls the join function for the given record and each matching record from the other side, and emits the
    /// results.
    ///
    /// - Returns: False if the step ended before all records were examined.
    private mutating func makePairs(
        with entry: JoinEntry,
        of key: StateKey,
        _ state: Bytes,
        _ operation: JoinOperation
    ) throws -> Bool {
        let start = self.joining.offset ?? 0
        var reader = StateReader(state.slice(start, state.count))
        while start + reader.offset < state.count {
            guard self.joining.pairsLeft > 0, self.emitted.byteCount <= Self.emittedBytesPerStep else {
                self.joining.offset = start + reader.offset
                return false
            }
            let other = try JoinEntry(&reader)
            guard other.isRight != entry.isRight else { continue }
            let (left, right) = entry.isRight ? (other, entry) : (entry, other)
            guard operation.joins(left: left.time, right: right.time) else { continue }
            self.joining.pairsLeft -= 1
            try self.makePair(left, right, at: max(left.time, right.time), of: key, operation.function)
        }
        return true
    }

    /// Calls the join function for an unmatched record, passing nil for the other side.
    mutating func passUnmatched(
        _ record: Bytes,
        at time: Int64,
        of key: StateKey,
        _ operation: JoinOperation
    ) throws(EngineError) {
        let entry: JoinEntry
        do { entry = try JoinEntry(record, at: time) } catch {
            throw .corrupt("cannot decode a join record: \(error)")
        }
        try self.makePair(
            entry.isRight ? nil : entry,
            entry.isRight ? entry : nil,
            at: time,
            of: key,
            operation.function
        )
    }

    private mutating func makePair(
        _ left: JoinEntry?,
        _ right: JoinEntry?,
        at time: Int64,
        of key: StateKey,
        _ function: FunctionIndex
    ) throws(EngineError) {
        self.machine.beginRecord()
        self.machine.host.begin(
            key,
            keyEncoding: self.encoding(of: key),
            at: time,
            isTimer: false,
            state: nil,
            timersLeft: 0
        )
        let mark = (emitted: self.emitted.count, alerts: self.alerts.count)
        do throws(EvaluationError) {
            let (first, second) = (try self.value(of: left), try self.value(of: right))
            let value = try self.machine.call(function, first, second)
            if !value.has(.nil) { try self.machine.host.emit(key: .nil, value: value) }
        } catch {
            try self.reject(key, error, mark, at: time, [left, right].compactMap { $0?.record })
        }
    }

    private mutating func value(of entry: JoinEntry?) throws(EvaluationError) -> Value {
        guard let entry else { return .nil }
        do {
            return try entry.value(in: &self.machine.workspace.arena)
        } catch {
            let code: EvaluationError.Code =
                error == .outOfMemory
                ? .memoryLimit(bytes: Int64(self.machine.workspace.arena.limitBytes))
                : .host(message: "cannot decode a record: \(error)")
            throw EvaluationError(code, at: SourceRange(start: 0, end: 0))
        }
    }
}
