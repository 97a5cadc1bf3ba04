internal import ConnectorKit
internal import JobsCore
internal import Engine
internal import Environment
internal import FluentSyntax
internal import JobPlan
internal import JobExecution
internal import Platform

/// What a handle of a running program stands for.
enum ProgramHandle {
    case definition(ProgramDefinition)
    case connector(ConnectorCall)
    case job(RunningJob)
    /// By its place in ``ClusterForms/raftNodes``.
    case raftNode(Int)
    case data(DataReference, ConnectorCall)
}

/// The world of a top-level program: prints, makes sources and sinks, and runs jobs.
struct ProgramHost: ~Copyable, MachineHost {
    let context: ProgramContext

    /// Whether the program is only looked at: then it prints, starts and changes nothing.
    let isPlanning: Bool

    /// Whether something was left out for that.
    private(set) var hasLeftOut = false
    var forms = ClusterForms()

    /// In the order of their definitions.
    var definedActors: [DefinedActor] = []
    var definedInvariants: [DefinedActor] = []

    /// What waiting for a job that failed has thrown last.
    private(set) var jobFailure: EvaluationError?
    private var handles: [ProgramHandle] = []

    /// Those of exact data: programs may name the same again and again.
    private var dataHandles: [DataReference: Value] = [:]

    var replay = ProgramReplay()
    var watches: [MapWatch] = []
    var questions = AskedQuestions()

    /// The last one knows all types; values of the program point at the texts of the others.
    var localActors: [LocalActors] = []

    /// Messages that have carried the trace of the program.
    var tracedCount = 0

    /// In the order in which they were taken.
    var locks: [HeldLock] = []

    /// What is to be committed as a whole.
    var transaction: ProgramTransaction?
    private var results: [ResultReader] = []

    init(context: ProgramContext, isPlanning: Bool) {
        self.context = context
        self.isPlanning = isPlanning
    }

    /// A value for a handle.
    mutating func add(_ handle: ProgramHandle) -> Value {
        self.handles.append(handle)
        return Value(.handle, bits: UInt64(self.handles.count - 1))
    }

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        throw EvaluationError(.host(message: "emit works in a job's functions only"), at: SourceRange(start: 0, end: 0))
    }

    // MARK: Sources and sinks

    mutating func makeConnector(
        _ call: ConnectorEvaluation,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        var arguments: [Constant] = []
        for value in call.arguments { arguments.append(try self.constant(of: value, in: call.name, at: range)) }
        var options: [ConnectorOption] = []
        for option in call.options {
            options.append(
                ConnectorOption(name: option.name, value: try self.constant(of: option.value, in: call.name, at: range))
            )
        }
        let constructed = ConnectorCall(name: call.name, arguments: arguments, options: options, range: range)
        guard let form = DataForm(rawValue: call.name) else { return self.add(.connector(constructed)) }
        let reference = try DataReference(form, constructed)
        if let known = self.dataHandles[reference] { return known }
        let handle = Value(form, handle: Int(self.add(.data(reference, constructed)).bits))
        self.dataHandles[reference] = handle
        return handle
    }

    /// Nil where the value is something else.
    func dataReference(_ value: Value) -> DataReference? {
        guard value.dataForm != nil, case .data(let reference, _) = self.handles[Int(value.bits)] else { return nil }
        return reference
    }

    private func constant(of value: Value, in name: String, at range: SourceRange) throws(EvaluationError) -> Constant {
        switch value.tag {
        case .nil: return .nil
        case .boolean: return .boolean(value.bits != 0)
        case .integer: return .integer(value.integer)
        case .longInteger: return .longInteger(value.text.string)
        case .float: return .float(value.float)
        case .string: return .string(value.text.array)
        case .symbol: return .symbol(value.text.string)
        case .keyword: return .keyword(value.text.string)
        case .list:
            var elements: [Constant] = []
            for index in 0..<value.count {
                elements.append(try self.constant(of: value.elements[index], in: name, at: range))
            }
            return .list(elements)
        case .map:
            var entries: [ConstantEntry] = []
            for index in 0..<value.count {
                let key = try self.constant(of: value.pairs[2 * index], in: name, at: range)
                let element = try self.constant(of: value.pairs[2 * index + 1], in: name, at: range)
                entries.append(ConstantEntry(key, element))
            }
            return .map(entries)
        case .handle:
            if let constant = self.constant(ofHandle: Int(value.bits)) { return constant }
        case .set, .function, .regex, .builtin, .stream: break
        }
        throw EvaluationError(
            .typeMismatch(operation: name, expected: "text, numbers, lists or maps", found: value.tag.typeName),
            at: range
        )
    }

    func constant(ofHandle handle: Int) -> Constant? {
        guard self.handles.indices.contains(handle) else { return nil }
        switch self.handles[handle] {
        case .connector(let call), .data(_, let call): return .connector(call)
        default: return nil
        }
    }

    // MARK: Results

    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? {
        guard self.results.indices.contains(stream) else { return nil }
        return try self.results[stream].next(in: &arena)
    }

    mutating func rewind(_ stream: Int) throws(EvaluationError) {
        guard self.results.indices.contains(stream) else { return }
        try self.results[stream].rewind()
    }

    // MARK: Builtins

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        if let value = try unsafe self.performLocally(builtin, arguments, at: range, in: &arena) { return value }
        let arguments = unsafe Array(arguments)
        if self.isPlanning, builtin.isOutput { return .nil }
        try self.checkMayPerform(builtin, at: range)
        guard self.replay.isOn, builtin.isNoted else {
            return try self.carryOut(builtin, arguments, at: range, in: &arena)
        }
        return try self.performOnce(arguments, at: range, in: &arena) { host, arena throws(EvaluationError) in
            try host.carryOut(builtin, arguments, at: range, in: &arena)
        }
    }

    private mutating func carryOut(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        switch builtin {
        case .println:
            self.context.observer.printLine(try self.line(arguments, at: range))
            return .nil
        case .logInfo, .logWarn, .logError, .alert:
            let text = String(decoding: try self.line(arguments, at: range), as: UTF8.self)
            self.context.observer.log(builtin.logLevel, text)
            return .nil
        case .now: return Value(self.context.options.clock.millisecondsSince1970)
        case .uuid: return try self.text(self.context.uuid(), in: &arena, at: range)
        case .param: return try self.parameter(arguments, at: range, in: &arena)
        case .submitJob: return self.add(.job(try self.submit(arguments[0], at: range)))
        case .jobWaitCompletion:
            _ = try self.job(arguments[0], builtin, at: range)
            return arguments[0]
        case .await:
            if let question = ActorQuestion(arguments[0]) {
                return try self.answer(to: question, at: range, in: &arena)
            }
            return try self.await(arguments[0], at: range)
        case .jobStatus:
            let state = try self.job(arguments[0], builtin, at: range).state
            return try self.text(state.rawValue, tag: .keyword, in: &arena, at: range)
        case .jobID:
            return try self.text(try self.job(arguments[0], builtin, at: range).id, in: &arena, at: range)
        case .jobCancel:
            try self.job(arguments[0], builtin, at: range).cancel()
            return .nil
        case .jobGetResults: return try self.openResults(of: arguments[0], at: range)
        case .clusterJoin, .clusterNodes, .clusterSelf, .clusterLeader, .clusterNodeCount, .clusterOnNodeJoin,
            .clusterOnNodeLeave, .raftNode, .raftPropose, .raftRead, .writeToDisk, .readFromDisk:
            return try self.performOnCluster(builtin, arguments, at: range, in: &arena)
        case .distributedActor, .spawnActor, .actorAddress, .send, .ask, .sendAfter, .discoverActors, .rebalanceActors,
            .migrateActorsFrom, .distributeState, .invariant, .stateOf:
            return try self.performOnActors(builtin, arguments, at: range, in: &arena)
        case .get, .contains, .keys, .putEntry, .removeEntry, .exchangeEntry, .updateEntry, .enqueue, .dequeue,
            .leaseItem,
            .finishItem, .withLock, .scanMap, .watchMap:
            return try self.performOnData(builtin, arguments, at: range, in: &arena)
        default:
            throw EvaluationError(.host(message: "\(builtin.name) can't be used at the top level"), at: range)
        }
    }

    private mutating func checkMayPerform(_ builtin: Builtin, at range: SourceRange) throws(EvaluationError) {
        guard !self.isPlanning || builtin.isHarmless else { throw self.leavingOut(builtin, at: range) }
        guard self.transaction == nil || !builtin.isRefusedInTransactions else {
            throw EvaluationError(
                .host(message: "\(builtin.name) can't be used in a transaction: \(builtin.adviceInTransaction)"),
                at: range
            )
        }
        guard !self.context.isSimulated || !builtin.reachesOutside else {
            let advice = "leave it out where (param \"sim\" nil) is set, and run 'weir sim FILE -D sim=1'"
            throw EvaluationError(.host(message: "\(builtin.name) isn't simulated: \(advice)"), at: range)
        }
    }

    mutating func leavingOut(_ builtin: Builtin, at range: SourceRange) -> EvaluationError {
        self.hasLeftOut = true
        return EvaluationError(.host(message: "\(builtin.name) says something only when the program runs"), at: range)
    }

    /// Prints the value of a form; what is nothing, or can't be written, isn't shown.
    func show(_ value: Value) {
        if value.tag == .handle, case .job(let job) = self.handles[Int(value.bits)] {
            return self.context.observer.printLine(Array(job.id.utf8))
        }
        let nowhere = SourceRange(start: 0, end: 0)
        guard value.tag != .nil, let line = try? self.line([value], at: nowhere) else { return }
        self.context.observer.printLine(line)
    }

    private func line(_ values: [Value], at range: SourceRange) throws(EvaluationError) -> [UInt8] {
        var buffer = ByteBuffer()
        var text = ValueText(byteLimit: 64 << 20)
        for (index, value) in values.enumerated() {
            if index > 0 { buffer.append(UInt8(ascii: " ")) }
            do {
                if value.tag == .nil { buffer.append("nil") } else { try text.append(value, to: &buffer) }
            } catch {
                throw EvaluationError(
                    .invalidArgument(operation: "println", reason: "the value is too large"),
                    at: range
                )
            }
        }
        return buffer.bytes.array
    }

    private func text(
        _ text: String,
        tag: Value.Tag = .string,
        in arena: inout Arena,
        at range: SourceRange
    ) throws(EvaluationError) -> Value {
        let bytes = Array(text.utf8)
        guard let room = unsafe arena.allocate(max(bytes.count, 1)) else {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: range)
        }
        unsafe UnsafeMutableRawBufferPointer(start: room, count: bytes.count).copyBytes(from: bytes)
        return unsafe Value(tag, text: UnsafeRawPointer(room), count: bytes.count)
    }

    private func parameter(
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard arguments[0].isText else {
            throw EvaluationError(
                .typeMismatch(operation: "param", expected: TypeName.string, found: arguments[0].tag.typeName),
                at: range
            )
        }
        let name = arguments[0].text.string
        if let value = self.context.options.parameters[name] {
            return try self.text(value, in: &arena, at: range)
        }
        if arguments.count == 2 { return arguments[1] }
        throw EvaluationError(.unsetParameter(name: name), at: range)
    }

    // MARK: Jobs

    private func submit(_ value: Value, at range: SourceRange) throws(EvaluationError) -> RunningJob {
        guard value.tag == .handle, self.handles.indices.contains(Int(value.bits)),
            case .definition(let definition) = self.handles[Int(value.bits)]
        else {
            throw EvaluationError(
                .typeMismatch(operation: "submit-job", expected: "a job", found: value.tag.typeName),
                at: range
            )
        }
        return try self.context.start(definition, at: range)
    }

    private func job(_ value: Value, _ builtin: Builtin, at range: SourceRange) throws(EvaluationError) -> RunningJob {
        guard value.tag == .handle, self.handles.indices.contains(Int(value.bits)) else {
            throw self.isNoJob(value, builtin, at: range)
        }
        switch self.handles[Int(value.bits)] {
        case .job(let job): return job
        case .connector, .raftNode, .data: throw self.isNoJob(value, builtin, at: range)
        case .definition(let definition):
            let reason =
                "it needs a submitted job, and \(definition.name) is the definition of one; "
                + "submit it with (submit-job \(definition.name)), and use what that gives"
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        }
    }

    func raftNode(_ value: Value) -> Int? {
        guard value.tag == .handle, self.handles.indices.contains(Int(value.bits)),
            case .raftNode(let node) = self.handles[Int(value.bits)]
        else { return nil }
        return node
    }

    private func isNoJob(_ value: Value, _ builtin: Builtin, at range: SourceRange) -> EvaluationError {
        EvaluationError(
            .typeMismatch(operation: builtin.name, expected: "a submitted job", found: value.tag.typeName),
            at: range
        )
    }

    private mutating func await(_ value: Value, at range: SourceRange) throws(EvaluationError) -> Value {
        try self.wait(for: try self.job(value, .await, at: range), at: range)
        return value
    }

    private mutating func wait(for job: RunningJob, at range: SourceRange) throws(EvaluationError) {
        do {
            try job.succeed(at: range)
        } catch {
            self.jobFailure = error
            throw error
        }
    }

    private mutating func openResults(of value: Value, at range: SourceRange) throws(EvaluationError) -> Value {
        let job = try self.job(value, .jobGetResults, at: range)
        try self.wait(for: job, at: range)
        guard let definition = job.definition else {
            throw EvaluationError(.host(message: "the results of a stream go on: read what it wrote"), at: range)
        }
        self.results.append(try ResultReader(definition, connectors: self.context.connectors, at: range))
        return Value(.stream, bits: UInt64(self.results.count - 1))
    }
}

extension Builtin {
    fileprivate var isOutput: Bool { [.println, .logInfo, .logWarn, .logError, .alert].contains(self) }

    /// Whether the journal has all that a call of it comes to; questions, locks and watches also leave something in the host, and note
    /// themselves.
    fileprivate var isNoted: Bool {
        switch self {
        case .now, .uuid, .clusterNodes, .clusterSelf, .clusterLeader, .clusterNodeCount, .raftRead, .readFromDisk,
            .spawnActor, .send, .sendAfter, .discoverActors, .migrateActorsFrom:
            true
        default: self.dataForm != nil && self != .withLock && self != .watchMap
        }
    }

    /// Whether it changes nothing, and needs nothing that is running.
    fileprivate var isHarmless: Bool {
        [.now, .uuid, .param, .raftNode, .readFromDisk, .distributedActor, .invariant].contains(self)
    }

    /// Whether it acts on jobs, files or nodes.
    fileprivate var reachesOutside: Bool {
        switch self {
        case .submitJob, .clusterJoin, .raftNode, .raftPropose, .raftRead, .writeToDisk, .readFromDisk:
            true
        default: false
        }
    }

    fileprivate var logLevel: LogLevel {
        switch self {
        case .logWarn, .alert: .warning
        case .logError: .error
        default: .info
        }
    }
}
