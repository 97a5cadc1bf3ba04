internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan
internal import WireFormat

/// The calling convention of the reduce function.
enum ReduceCall {
    /// The reduce function is just `(emit key AGGREGATE)`, so it does not need to be called.
    case passThrough(AggregateCall)
    /// The function is called with the key and the results of the aggregates.
    case aggregates([AggregateCall], FunctionIndex)
    /// The function is called with the key and the sequence of its values.
    case general(FunctionIndex)
}

/// An executor that calls the reduce function for each key in turn and writes the pairs that it emits.
struct ReduceEmitter: ~Copyable {
    private let call: ReduceCall
    private var machine: Machine<ReduceHost>
    private let policy: RecordPolicy
    private(set) var keyCount = 0
    private(set) var rejectedCount = 0

    private static let shownKeyBytes = 256
    private var examples = RejectedExamples()
    private let deadLetters: DeadLetterWriter?

    /// Whether aggregate states include the number of values.
    ///
    /// They omit it if no aggregate needs it.
    private let knowsValueCounts: Bool

    init(
        call: ReduceCall,
        machine: consuming Machine<ReduceHost>,
        policy: RecordPolicy,
        deadLetters: DeadLetterWriter?,
        knowsValueCounts: Bool
    ) {
        self.call = call
        self.machine = machine
        self.policy = policy
        self.deadLetters = deadLetters
        self.knowsValueCounts = knowsValueCounts
        let credit: StepCredit = self.machine.host.stepCredit
        self.machine.workspace.stepCredit = credit
    }

    mutating func stop(when isCancelled: @escaping @Sendable () -> Bool) { self.machine.stop(when: isCancelled) }

    /// The first groups that the error policy skipped, as examples for the summary.
    var rejectedExamples: [RejectedRecord] { self.examples.records }

    var deadLetterParts: [SinkPart] { self.deadLetters?.parts ?? [] }

    var pairCount: Int { self.machine.host.output.pairCount }

    var spilled: (bytes: Int64, runCount: Int) { self.machine.host.spilled }

    mutating func takeCounters() -> JobCounters { self.machine.host.counters.take() }

    mutating func move(to partition: Int) throws(EngineError) {
        try self.machine.host.output.move(to: partition)
    }

    mutating func finish() throws(EngineError) -> [SinkPart] {
        try self.machine.host.output.finish()
        try self.deadLetters?.finish()
        return self.machine.host.output.parts
    }

    mutating func discard() {
        self.machine.host.output.discard()
        self.deadLetters?.discard()
    }

    // MARK: Groups in memory

    /// Reduces a group by writing the value of its aggregate column directly.
    ///
    /// Returns false and does nothing if the reduce function must run or a full aggregate state is needed.
    mutating func reduce(_ row: KeyedRow, columns: borrowing IntegerAggregation) throws(EngineError) -> Bool {
        guard case .passThrough(let call) = self.call else { return false }
        let payload = unsafe row.payload.assumingMemoryBound(to: UInt64.self)
        guard let value = unsafe columns.result(of: call.kind, in: payload) else { return false }
        self.keyCount &+= 1
        self.machine.beginRecord()
        try self.machine.host.output.write(key: try self.key(of: row), value: Value(value))
        return true
    }

    mutating func reduce(_ row: KeyedRow, state: AggregateState) throws(EngineError) {
        self.machine.beginRecord()
        try self.apply(to: try self.key(of: row), state: state)
    }

    mutating func reduceGroup(_ row: KeyedRow, values: ValueChain) throws(EngineError) {
        self.machine.beginRecord()
        self.machine.host.begin(values)
        try self.applyGeneral(to: try self.key(of: row))
    }

    // MARK: Merged runs

    mutating func setMerger(_ merger: consuming RunMerger) { self.machine.host.setMerger(merger) }

    /// The merger's current row, or nil at the end.
    var cursor: RunCursor? { self.machine.host.merger.current }

    /// Reduces the merger's current group and advances past it.
    mutating func reduceMergedGroup() throws(EngineError) {
        guard let cursor = self.cursor else { return }
        let key = OwnedKey(cursor.keyed)
        self.machine.beginRecord()
        self.machine.host.beginMerged(key)
        try self.applyGeneral(to: try self.value(of: key))
        do {
            try self.machine.host.endMerged(key)
        } catch {
            throw .spill(error)
        }
    }

    /// Merges the states of the merger's current key and reduces the result.
    mutating func reduceMergedState(columns: borrowing Aggregation) throws(EngineError) {
        guard let first = self.cursor else { return }
        let key = OwnedKey(first.keyed)
        var state = AggregateState()
        self.machine.beginRecord()
        do {
            while let cursor = self.cursor, key.isEqual(to: cursor.keyed) {
                state.merge(try self.state(of: cursor, columns: columns))
                try self.machine.host.advanceMerger()
            }
        } catch let error as SpillError {
            throw .spill(error)
        } catch {
            throw .corrupt("cannot decode a spilled state: \(error)")
        }
        try self.apply(to: try self.value(of: key), state: state)
        // A long key's text is stored in `key`.
        withExtendedLifetime(key) {}
    }

    private mutating func state(
        of cursor: RunCursor,
        columns: borrowing Aggregation
    ) throws(ValueDecodingError) -> AggregateState {
        if cursor.form == .integers { return columns.state(of: cursor.keyed, form: .integers) }
        // Copy the bytes, because the state's strings point into them and the block is reused while the state is still
        // needed.
        let bytes = cursor.valueBytes
        guard let copy = unsafe self.machine.workspace.arena.allocate(bytes.count) else { throw .outOfMemory }
        unsafe copy.copyMemory(from: bytes.start, byteCount: bytes.count)
        let kept = unsafe Bytes(start: UnsafePointer(copy.assumingMemoryBound(to: UInt8.self)), count: bytes.count)
        return try AggregateState(decoding: kept, in: &self.machine.workspace.arena)
    }

    // MARK: Calls

    private mutating func apply(to key: Value, state: AggregateState) throws(EngineError) {
        self.keyCount &+= 1
        do {
            switch self.call {
            case .passThrough(let call):
                let value = try self.value(of: call, state)
                try self.machine.host.output.write(key: key, value: value)
                return
            case .aggregates(let calls, let function):
                var arguments = [key]
                for call in calls { arguments.append(try self.value(of: call, state)) }
                _ = try self.machine.call(function, arguments)
            case .general:
                preconditionFailure("a general reduce function takes values, not aggregate states")
            }
        } catch let error as EngineError {
            throw error
        } catch let error as EvaluationError {
            return try self.reject(key, error, valueCount: self.knowsValueCounts ? state.count : nil)
        } catch {
            throw .corrupt("\(error)")
        }
        try self.accept(key)
    }

    private mutating func applyGeneral(to key: Value) throws(EngineError) {
        self.keyCount &+= 1
        guard case .general(let function) = self.call else {
            preconditionFailure("only a general reduce function takes individual values")
        }
        do throws(EvaluationError) {
            if self.machine.host.sortsValues {
                let (limitBytes, isCancelled) = (
                    self.machine.workspace.limits.memoryBytes, self.machine.workspace.isCancelled
                )
                try self.machine.host.sortValues(limitBytes: limitBytes, isCancelled: isCancelled)
            }
            _ = try self.machine.call(function, key, Value(.stream, bits: 0))
        } catch {
            if let failure = self.machine.host.failure { throw failure }
            if error.code == .cancelled { throw .cancelled }
            // The value count is only needed for a dead letter, and computing it may require reading all remaining
            // values.
            let count = self.deadLetters == nil ? 0 : try self.machine.host.countValues()
            return try self.reject(key, error, valueCount: count)
        }
        try self.accept(key)
    }

    /// Applies the increments and writes the pairs of a key that has succeeded.
    private mutating func accept(_ key: Value) throws(EngineError) {
        if self.machine.host.counters.hasPending {
            do { try self.machine.host.counters.commit() } catch { throw .evaluation(error, Self.place(key)) }
        }
        try self.endGroup(isKept: true)
    }

    private mutating func endGroup(isKept: Bool) throws(EngineError) {
        try self.machine.host.endGroup(isKept: isKept, in: &self.machine.workspace.arena)
    }

    private mutating func reject(
        _ key: Value,
        _ error: EvaluationError,
        valueCount: Int64?
    ) throws(EngineError) {
        if let failure = self.machine.host.failure { throw failure }
        if error.code == .cancelled { throw .cancelled }
        let place = Self.place(key)
        guard self.policy.passes(over: error) else { throw .evaluation(error, place) }
        self.machine.host.counters.rollBack()
        self.rejectedCount += 1
        let reason = error.code.message(evaluating: "one key")
        self.examples.add(RejectedRecord(place: place, bytes: [], reason: reason, range: error.range))
        try self.deadLetters?.write(key: key, valueCount: valueCount, error)
        try self.endGroup(isKept: false)
    }

    private mutating func value(of call: AggregateCall, _ state: AggregateState) throws(EvaluationError) -> Value {
        let name = call.kind.rawValue
        switch state.result(of: call.kind) {
        case .value(let value):
            if value.has(.string), self.machine.workspace.limits.isJob {
                try state.checkOrder(of: value, call.kind, at: call.range)
            }
            return value
        case .long(let sum):
            if let value = WideInteger(sum).value(in: &self.machine.workspace.arena) { return value }
            throw EvaluationError(.memoryLimit(bytes: Int64(self.machine.workspace.limits.memoryBytes)), at: call.range)
        case .overflow:
            throw EvaluationError(.integerOverflow(operation: name), at: call.range)
        case .wrongType(let expected, let found):
            let code = EvaluationError.Code.typeMismatch(operation: name, expected: expected, found: found.typeName)
            throw EvaluationError(code, at: call.range)
        }
    }

    private mutating func key(of row: KeyedRow) throws(EngineError) -> Value {
        do {
            return try row.value(in: &self.machine.workspace.arena)
        } catch {
            throw .corrupt("cannot decode a key: \(error)")
        }
    }

    private mutating func value(of key: OwnedKey) throws(EngineError) -> Value {
        do {
            return try key.value(in: &self.machine.workspace.arena)
        } catch {
            throw .corrupt("cannot decode a key: \(error)")
        }
    }

    static func place(_ key: Value) -> RecordPlace {
        var buffer = ByteBuffer()
        // Truncate a long key, because it is used only in messages.
        if key.isText, key.text.count > Self.shownKeyBytes {
            buffer.append(key.text.slice(0, Self.shownKeyBytes))
            buffer.append("…")
        } else {
            var text = ValueText(byteLimit: Self.shownKeyBytes)
            try? text.append(key, to: &buffer)
        }
        return RecordPlace(ofKey: buffer.bytes.string)
    }
}
