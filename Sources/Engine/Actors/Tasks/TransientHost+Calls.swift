internal import FluentSyntax

/// The builtins that make a clause or a task wait for an ``ExternalCall``.
extension TransientHost {
    /// The maximum number of maps that one event stream may watch.
    private static var watchLimit: Int { 16 }

    /// The time at which a wait times out, or `Int64.max` if it has no timeout.
    var deadline: Int64 { min(self.task?.deadline ?? .max, self.caller.deadline) }

    /// Evaluates a service builtin, or a builtin that the environment implements.
    mutating func performCall(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        if let outcome = self.takeCallOutcome() { return try self.caller.value(of: outcome, at: range, in: &arena) }
        guard self.transaction.depth == 0 || !builtin.isRefusedInTransactions, let environment = self.environment else {
            let place = self.transaction.depth > 0 ? "in a transaction" : "in a simulation"
            throw EvaluationError(.host(message: "\(builtin.name) cannot be used \(place)"), at: range)
        }
        // A receive clause on a thread that must not block may be restarted on another thread, so it must not cause
        // side effects here.
        guard !self.world.isBrief || self.task != nil else { throw EvaluationError(.cancelled, at: range) }
        guard builtin.handler == .services else {
            let list = try Self.locate(at: range) { () throws(EvaluationError.Code) in try arena.list(arguments) }
            throw self.suspension(
                on: .builtin(builtin, arguments: try list.encoded(for: builtin, "the arguments", at: range)),
                at: range
            )
        }
        if builtin.isMiddleware, self.task?.isHTTP == true {
            do { return try self.performMiddleware(builtin, arguments, at: range, in: &arena) } catch {
                throw EvaluationError(error, at: range)
            }
        }
        if builtin == .sendEvent, self.task?.stream != nil, self.transaction.depth == 0 {
            throw try self.sendEvent(arguments, at: range)
        }
        switch try self.caller.perform(builtin, arguments, on: environment, at: range, in: &arena) {
        case .value(let value): return value
        case .wait(let request): throw self.suspension(on: request, at: range)
        }
    }

    /// Reads a strongly consistent map outside a transaction, without blocking the thread or adding an entry to the
    /// log.
    mutating func performRead(
        _ builtin: Builtin,
        _ arguments: [Value],
        on map: DataReference,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard let outcome = self.takeCallOutcome() else {
            let request = try self.readRequest(builtin, arguments, on: map, at: range)
            guard let collection = map.eventual else { throw self.suspension(on: request, at: range) }
            try self.watch(collection, function: Int(arguments[2].integer), at: range)
            return .nil
        }
        switch (builtin, outcome) {
        case (.contains, .value(let bytes)): return Value(bytes != nil)
        case (.get, .value(nil)): return arguments.count > 2 ? arguments[2] : .nil
        case (.watchMap, .changes(_, let version)):
            guard var stream = self.task?.stream else { return .nil }
            stream.watches.append(
                TaskContext.Watch(map: map.name, function: Int(arguments[2].integer), range: range, since: version)
            )
            stream.seen = min(stream.seen, version)
            self.task?.stream = stream
            return .nil
        default: return try self.caller.value(of: outcome, at: range, in: &arena)
        }
    }

    /// Starts `watch-map` on an eventually consistent map.
    ///
    /// Other reads of such a map are handled elsewhere.
    private mutating func watch(
        _ map: EventualCollection,
        function: Int,
        at range: SourceRange
    ) throws(EvaluationError) {
        guard !self.world.isBrief else { throw EvaluationError(.cancelled, at: range) }
        let handle = try ActorHost.open(map, in: self.source, at: range)
        let cursor = try Self.locate(at: range) { () throws(EvaluationError.Code) in try EventualCursor(handle) }
        self.task?.stream?.watches.append(
            TaskContext.Watch(map: map.name, function: function, range: range, cursor: cursor)
        )
    }

    private func readRequest(
        _ builtin: Builtin,
        _ arguments: [Value],
        on map: DataReference,
        at range: SourceRange
    ) throws(EvaluationError) -> ExternalCall.Request {
        switch builtin {
        case .keys: return .rows(map, prefix: [], hasValues: false)
        case .scanMap:
            let prefix = arguments.dropFirst().first
            if let prefix, !prefix.isText {
                throw EvaluationError(builtin.mismatch(TypeName.string, prefix), at: range)
            }
            return .rows(map, prefix: prefix.map { ValueCodec.encoding(ofText: $0.text.string) } ?? [], hasValues: true)
        case .watchMap:
            guard let watches = self.task?.stream?.watches, watches.count < Self.watchLimit else {
                let reason =
                    "this function can be used only inside (events …), and can watch at most \(Self.watchLimit) maps"
                throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
            }
            return .changes(maps: [], after: .max, eventual: [])
        default:
            let key = try arguments[1].encodedKey(for: builtin, at: range)
            return .entry(.entry(map: map.name, key: key), timeoutMilliseconds: map.timeoutMilliseconds)
        }
    }

    private mutating func sendEvent(
        _ arguments: [Value],
        at range: SourceRange
    ) throws(EvaluationError) -> EvaluationError {
        var scratch = ByteBuffer()
        let data = try Self.locate(at: range) { () throws(EvaluationError.Code) in
            try ResponseValue.bytes(of: arguments[0], scratch: &scratch)
        }
        let name = arguments.dropFirst().first.map { $0.isText ? $0.text.string : "\n" }
        guard name?.utf8.contains(where: { $0 < 0x20 }) != true,
            let request = self.task?.write(event: TaskContext.event(data, called: name))
        else {
            let reason = "the name of an event must be a string without line breaks"
            throw EvaluationError(.invalidArgument(operation: Builtin.sendEvent.name, reason: reason), at: range)
        }
        return self.suspension(on: request, at: range)
    }

    private mutating func suspension(on request: ExternalCall.Request, at range: SourceRange) -> EvaluationError {
        self.suspension(for: .external(ExternalCall(request, deadline: self.deadline)), at: range)
    }

    mutating func takeCallOutcome() -> CallOutcome? {
        switch self.event.take() {
        case .outcome(let outcome): outcome
        case .failure(let reason): .failure(.host(message: reason))
        case .reply, .committed, .conflict, nil: nil
        }
    }

    private static func locate<Result>(
        at range: SourceRange,
        _ body: () throws(EvaluationError.Code) -> Result
    ) throws(EvaluationError) -> Result {
        do throws(EvaluationError.Code) { return try body() } catch { throw EvaluationError(error, at: range) }
    }
}
