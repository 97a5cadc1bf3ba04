internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The virtual machine host for the functions of a `process` stage.
///
/// It collects their output and alerts, and provides keyed state. A call's changes are buffered here until the call
/// completes without an error.
struct ProcessHost: ~Copyable, MachineHost {
    /// The change that a call made to the state of its key.
    enum Change: Equatable {
        case none
        /// The state was set to the value in ``written``.
        case set
        case removed
    }

    /// The reason for a call.
    enum Cause: Equatable {
        case record
        case eventTimer
        /// A timer for the given time on the wall clock.
        case clockTimer(Int64)
    }

    let emitted = EmittedRecords()
    let alerts = OutputBlock()
    private let jobName: String

    /// Whether emitted records carry their key.
    private let keepsKeys: Bool
    private let hasTimers: Bool
    private let recordBytesLimit: Int

    /// The per-record context, such as lookup tables, that user functions can access.
    private let context: RecordContext

    /// The key that the current call is processing.
    private var key: StateKey?
    private var keyBytes = ByteBuffer()
    private var time: Int64 = 0
    private var cause = Cause.record
    var watermark: Int64 = WatermarkTracker.none

    /// The injected wall clock, and its latest reading.
    private let clock: () -> Int64
    private var clockTime: Int64 = .min

    /// The ``MessageMetadata`` that emitted records inherit.
    var metadata: Bytes?

    /// The key's stored state.
    ///
    /// Its address is stable for the duration of a call.
    private var kept: Bytes?

    /// Whether the call has decoded the stored state.
    private(set) var hasDecodedKept: Bool = false
    private(set) var change = Change.none
    var written = ByteBuffer()

    /// The key's state if it is kept decoded.
    var decoded: DecodedState?

    /// The new state if it was added to ``decoded`` instead of being encoded.
    private(set) var decodedValue: Value?

    /// The buffer in which a new state is encoded, so that a failure leaves ``written`` unchanged.
    private var encoding = ByteBuffer()
    private(set) var timers: [Int64] = []
    private(set) var namedChanges = NamedTimerChanges()
    private(set) var clockTimers: [Int64] = []
    private(set) var clockChanges = NamedTimerChanges()

    /// Whether the subtask has ever set or restored a clock timer.
    var usesClockTimers: Bool = false
    private var timersLeft = 0
    private var emittedAtStart = 0

    init(
        jobName: String,
        keepsKeys: Bool,
        hasTimers: Bool,
        recordBytesLimit: Int,
        context: RecordContext,
        clock: @escaping () -> Int64
    ) {
        self.clock = clock
        self.context = context
        self.hasTimers = hasTimers
        self.jobName = jobName
        self.keepsKeys = keepsKeys
        self.recordBytesLimit = recordBytesLimit
    }

    /// Prepares for a call on the given key.
    mutating func begin(
        _ key: StateKey,
        keyEncoding: Bytes?,
        at time: Int64,
        cause: Cause,
        state: Bytes?,
        timersLeft: Int
    ) {
        self.key = key
        self.keyBytes.removeAll()
        if let keyEncoding { self.keyBytes.append(keyEncoding) }
        (self.time, self.context.time) = (time, time)
        self.cause = cause
        (self.kept, self.hasDecodedKept) = (state, false)
        self.discardChanges()
        self.timersLeft = timersLeft
        self.emittedAtStart = self.emitted.byteCount
    }

    mutating func discardChanges() {
        self.change = .none
        self.timers.removeAll(keepingCapacity: true)
        self.namedChanges.removeAll()
        guard self.usesClockTimers else { return }
        self.clockTimers.removeAll(keepingCapacity: true)
        self.clockChanges.removeAll()
    }

    /// Turns a call that has changed nothing into one that stores the same bytes again.
    mutating func rewriteKept() {
        self.written.removeAll()
        if let kept = self.kept { self.written.append(kept) }
        self.change = .set
    }

    /// Returns the time on the wall clock, which never decreases.
    mutating func readClock() -> Int64 {
        self.clockTime = max(self.clockTime, self.clock())
        return self.clockTime
    }

    /// Whether the call's timers are discarded, because timers after the final watermark could keep firing forever.
    var discardsTimers: Bool { self.watermark == WatermarkTracker.end && self.cause != .record }

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        do {
            try self.emitted.append(value, time: self.time, key: self.keepsKeys ? self.keyBytes.bytes : nil)
            if let metadata = self.metadata { self.emitted.appendMetadata(metadata) }
        } catch {
            let code = error.code(operation: "emit", expected: "a value that can be stored")
            throw EvaluationError(code, at: SourceRange(start: 0, end: 0))
        }
        if self.emitted.byteCount - self.emittedAtStart > self.recordBytesLimit {
            throw EvaluationError(
                .memoryLimit(bytes: Int64(self.recordBytesLimit)),
                at: SourceRange(start: 0, end: 0)
            )
        }
    }

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        switch builtin {
        case .state: return try self.state(at: range, in: &arena)
        case .groupKey: return try self.keyValue(at: range, in: &arena)
        case .setState: try self.setState(unsafe arguments[0], at: range)
        case .setTimer: try unsafe self.setTimer(arguments, at: range)
        case .clearTimer: try self.move(unsafe arguments[0], to: nil, isOnClock: false, by: builtin, at: range)
        case .eventTime: return Value(self.time)
        case .clockTime: return Value(self.readClock())
        // The final watermark is limited, so that arithmetic on it does not overflow.
        case .watermark:
            return self.watermark == WatermarkTracker.none ? .nil : Value(min(self.watermark, SliceGrid.timeLimit))
        case .alert: try self.alert(unsafe Array(arguments), at: range, in: &arena)
        default: return try unsafe self.context.perform(builtin, arguments, at: range, in: &arena)
        }
        return .nil
    }

    private func keyValue(at range: SourceRange, in arena: inout Arena) throws(EvaluationError) -> Value {
        guard let key = self.key else { return .nil }
        return try Self.decoded(at: range, arena.limitBytes) { () throws(ValueDecodingError) in
            try key.value(in: &arena)
        }
    }

    // MARK: State

    private mutating func state(at range: SourceRange, in arena: inout Arena) throws(EvaluationError) -> Value {
        if self.change == .none, let decoded = self.decoded { return decoded.value }
        if self.change == .set, let value = self.decodedValue { return value }
        // Copy a value that was set in this call, since it may be overwritten while in use. The stored state does not
        // change and can be borrowed.
        let (bytes, text): (Bytes?, ValueCodec.TextStorage) =
            switch self.change {
            case .none: (self.kept, .borrowed)
            case .set: (self.written.bytes, .copied)
            case .removed: (nil, .borrowed)
            }
        guard let bytes else { return .nil }
        if self.change == .none { self.hasDecodedKept = true }
        return try Self.decoded(at: range, arena.limitBytes) { () throws(ValueDecodingError) in
            try ValueCodec.decode(bytes, in: &arena, text: text)
        }
    }

    private static func decoded(
        at range: SourceRange,
        _ limit: Int,
        _ body: () throws(ValueDecodingError) -> Value
    ) throws(EvaluationError) -> Value {
        do throws(ValueDecodingError) {
            return try body()
        } catch {
            let code: EvaluationError.Code =
                error == .outOfMemory
                ? .memoryLimit(bytes: Int64(limit)) : .host(message: "cannot decode the stored data of a key: \(error)")
            throw EvaluationError(code, at: range)
        }
    }

    private mutating func setState(_ value: Value, at range: SourceRange) throws(EvaluationError) {
        guard !value.has(.nil) else {
            self.change = .removed
            return
        }
        if let added = self.decoded?.add(value) { return (self.change, self.decodedValue) = (.set, added) }
        self.encoding.removeAll(capacityLimit: ProcessLimits.stateBytes)
        do {
            try ValueCodec.encode(value, into: &self.encoding)
        } catch {
            throw EvaluationError(
                error.code(operation: "set-state", expected: "a value that can be stored"),
                at: range
            )
        }
        guard self.encoding.count <= ProcessLimits.stateBytes else {
            let reason = "the state of one key would take \(self.encoding.count) bytes, but the limit is "
            let limit = "\(ProcessLimits.stateBytes): store less per key, or split the key"
            throw EvaluationError(.invalidArgument(operation: "set-state", reason: reason + limit), at: range)
        }
        swap(&self.encoding, &self.written)
        (self.change, self.decodedValue) = (.set, nil)
    }

    // MARK: Timers

    /// Performs `(set-timer time [name] [:clock flag])`.
    private mutating func setTimer(
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange
    ) throws(EvaluationError) {
        let count: Int = arguments.count
        var isOnClock: Bool = false
        if count > 2 { isOnClock = try unsafe Self.clockOption(arguments[count - 2], arguments[count - 1], at: range) }
        guard let time = try self.timerTime(unsafe arguments[0], isOnClock: isOnClock, at: range) else { return }
        if isOnClock { self.usesClockTimers = true }
        if count.isMultiple(of: 2) {
            return try self.move(unsafe arguments[1], to: time, isOnClock: isOnClock, by: .setTimer, at: range)
        }
        guard isOnClock ? self.clockTimers.count < ProcessLimits.timers : self.timers.count < self.timersLeft else {
            throw ProcessLimits.tooManyTimers(at: range)
        }
        guard isOnClock else { return self.timers.append(time) }
        self.clockTimers.append(time)
        self.clockChanges.range = range
    }

    private static func clockOption(
        _ name: Value,
        _ value: Value,
        at range: SourceRange
    ) throws(EvaluationError) -> Bool {
        guard name.has(.keyword), unsafe name.text.buffer.elementsEqual("clock".utf8) else {
            let reason = "the only option is :clock; write \(Builtin.setTimer.usage)"
            throw EvaluationError(.invalidArgument(operation: "set-timer", reason: reason), at: range)
        }
        guard value.has(.boolean) else {
            let found = value.tag.typeName
            throw EvaluationError(
                .typeMismatch(operation: "set-timer", expected: "true or false for :clock", found: found),
                at: range
            )
        }
        return value.bits != 0
    }

    /// Checks the time of a new timer, and returns nil if it is relative to the end of the input.
    private func timerTime(_ value: Value, isOnClock: Bool, at range: SourceRange) throws(EvaluationError) -> Int64? {
        guard value.has(.integer) else {
            let found = value.tag.typeName
            throw EvaluationError(
                .typeMismatch(operation: "set-timer", expected: "milliseconds since 1970", found: found),
                at: range
            )
        }
        guard self.hasTimers else {
            let reason = "this process stage has no on-timer function"
            throw EvaluationError(.invalidArgument(operation: "set-timer", reason: reason), at: range)
        }
        if self.discardsTimers, value.integer > SliceGrid.timeLimit { return nil }
        guard (-SliceGrid.timeLimit...SliceGrid.timeLimit).contains(value.integer) else {
            let reason = "invalid time \(value.integer): expected milliseconds since 1970"
            throw EvaluationError(.invalidArgument(operation: "set-timer", reason: reason), at: range)
        }
        // A timer that is set in `on-timer` must be later than the firing timer, or it could fire forever. At the end
        // of the input, clock timers fire before their time, so a time that is derived from the clock may be earlier.
        let firing: Int64? =
            switch self.cause {
            case .eventTimer where !isOnClock: self.time
            case .clockTimer(let time) where isOnClock && !self.discardsTimers: time
            default: nil
            }
        if let firing, value.integer <= firing {
            let reason = "a timer set in on-timer must be later than the timer that is firing (\(firing))"
            throw EvaluationError(.invalidArgument(operation: "set-timer", reason: reason), at: range)
        }
        return value.integer
    }

    /// Sets or clears a named timer, and clears any timer of the other kind that has the same name.
    private mutating func move(
        _ name: Value,
        to time: Int64?,
        isOnClock: Bool,
        by builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) {
        try self.namedChanges.append(name, time: isOnClock ? nil : time, by: builtin, at: range)
        guard self.usesClockTimers else { return }
        try self.clockChanges.append(name, time: isOnClock ? time : nil, by: builtin, at: range)
    }

    // MARK: Alerts

    /// Writes an alert as one JSON line with the fields `time`, `job`, `key` and `arguments`.
    private mutating func alert(
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) {
        let key = try self.keyValue(at: range, in: &arena)
        try AlertLine.append(
            arguments,
            time: self.time,
            job: self.jobName,
            timestamp: self.time,
            at: range,
            to: self.alerts
        ) { line throws(ValueWalkError) in
            line.append(",\"key\":")
            var json = ValueJSON()
            try json.append(key, to: &line)
        }
    }
}

/// The resource limits for each key.
enum ProcessLimits {
    /// The maximum size of the encoded state in bytes.
    static let stateBytes = DecodedState.encodedBytesLimit

    /// The maximum number of timers with distinct firing times per key.
    static let timers = 10_000

    /// The maximum number of named timers, which are searched linearly.
    static let namedTimers = 1_000
    static let timerNameBytes = 256

    static func tooManyTimers(at range: SourceRange) -> EvaluationError {
        let reason =
            "a key cannot have more than \(self.timers) pending timers; to move a timer, give it a name: "
            + "(set-timer time :name)"
        return EvaluationError(.invalidArgument(operation: "set-timer", reason: reason), at: range)
    }
}
