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
    private var isTimer = false

    /// The ``MessageMetadata`` that emitted records inherit.
    var metadata: Bytes?

    /// The key's stored state.
    ///
    /// Its address is stable for the duration of a call.
    private var kept: Bytes?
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
    private var timersLeft = 0
    private var emittedAtStart = 0

    init(
        jobName: String,
        keepsKeys: Bool,
        hasTimers: Bool,
        recordBytesLimit: Int,
        context: RecordContext
    ) {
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
        isTimer: Bool,
        state: Bytes?,
        timersLeft: Int
    ) {
        self.key = key
        self.keyBytes.removeAll()
        if let keyEncoding { self.keyBytes.append(keyEncoding) }
        self.time = time
        self.isTimer = isTimer
        self.kept = state
        self.discardChanges()
        self.timersLeft = timersLeft
        self.emittedAtStart = self.emitted.byteCount
    }

    mutating func discardChanges() {
        self.change = .none
        self.timers.removeAll(keepingCapacity: true)
        self.namedChanges.removeAll()
    }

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
        case .setTimer:
            try unsafe self.setTimer(arguments[0], name: arguments.count > 1 ? arguments[1] : nil, at: range)
        case .clearTimer: try self.namedChanges.append(unsafe arguments[0], time: nil, by: builtin, at: range)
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

    private func state(at range: SourceRange, in arena: inout Arena) throws(EvaluationError) -> Value {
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

    private mutating func setTimer(_ value: Value, name: Value?, at range: SourceRange) throws(EvaluationError) {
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
        guard (-SliceGrid.timeLimit...SliceGrid.timeLimit).contains(value.integer) else {
            let reason = "invalid time \(value.integer): expected milliseconds since 1970"
            throw EvaluationError(.invalidArgument(operation: "set-timer", reason: reason), at: range)
        }
        // A timer that is set in `on-timer` must be later than the firing timer, or it could fire forever.
        guard !self.isTimer || value.integer > self.time else {
            let reason = "a timer set in on-timer must be later than the timer that is firing (\(self.time))"
            throw EvaluationError(.invalidArgument(operation: "set-timer", reason: reason), at: range)
        }
        if let name { return try self.namedChanges.append(name, time: value.integer, by: .setTimer, at: range) }
        guard self.timers.count < self.timersLeft else {
            let reason =
                "a key cannot have more than \(ProcessLimits.timers) pending timers; to move a timer, give it a name: "
                + "(set-timer time :name)"
            throw EvaluationError(.invalidArgument(operation: "set-timer", reason: reason), at: range)
        }
        self.timers.append(value.integer)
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
}
