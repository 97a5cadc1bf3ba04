internal import ActorsCore
internal import ClusterService
internal import DataCore
internal import DataService
internal import Engine
internal import Environment
internal import FluentSyntax
internal import JobExecution
internal import Platform
internal import Telemetry

/// The handler for the builtins that define actors, spawn them and send them messages.
struct ActorBuiltins {
    /// A record of an evaluated `define-distributed-actor` or `define-invariant` form.
    struct DefinedActor {
        let name: String

        /// The index under which the virtual machine stores the actor's options or the invariant's condition.
        let options: Int
        let range: SourceRange
    }

    let context: ProgramContext
    let journal: CallJournal

    /// The actors, in order of definition.
    private(set) var definedActors: [DefinedActor] = []
    private(set) var definedInvariants: [DefinedActor] = []
    var requests = PendingActorRequests()

    /// The journaled requests to transient actors whose replies have not been taken.
    private var transientRequests: [Int64: (transience: CallJournal.Transience, wasSent: Bool)] = [:]

    /// The interfaces to the actors in this process.
    ///
    /// Only the last interface covers all actor types. The earlier ones are retained because program values still point
    /// to their strings.
    var localActors: [LocalActors] = []

    /// The number of messages sent so far with the program's trace context.
    private var tracedCount = 0

    init(context: ProgramContext, journal: CallJournal) {
        self.context = context
        self.journal = journal
    }

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        if builtin == .distributedActor || builtin == .invariant { return self.define(builtin, arguments, at: range) }
        let actors = self.context.actors
        switch builtin {
        case .spawnActor: return try self.spawn(arguments, at: range, in: &arena)
        case .actorAddress:
            let address = try unsafe arguments.withUnsafeBufferPointer { arguments throws(EvaluationError) in
                try unsafe ActorAddress(arguments, in: actors.program, actors.types, at: range)
            }
            return try self.value(of: address, at: range, in: &arena)
        case .send:
            let message = try ActorMessage(arguments[1], to: arguments[0], from: actors.program, at: range, in: &arena)
            try self.send(message, at: range)
        case .sendAfter:
            guard arguments.count == 3 else { throw builtin.namedTimerOutsideActor(at: range) }
            let delay = try ActorStep.Send.delay(arguments[0], at: range)
            let message = try ActorMessage(
                arguments[2],
                to: arguments[1],
                from: actors.program,
                by: builtin,
                at: range,
                in: &arena
            )
            try self.send(message, after: delay, at: range)
        case .ask: return try self.ask(arguments, at: range, in: &arena)
        case .discoverActors: return try self.discover(arguments[0], at: range, in: &arena)
        case .migrateActorsFrom where !actors.types.isEmpty:
            let node = try arguments[0].nodeName(for: builtin, at: range)
            let names = try self.nodeNames(at: range)?.first { $0.contains(node) } ?? [node]
            try self.withClient(at: range) { client, calls throws(EvaluationError.Code) in
                try client.leave(names, by: calls)
            }
        // `rebalance-actors` is a no-op, because rebalancing is automatic.
        case .rebalanceActors, .migrateActorsFrom, .distributeState, .stateOf: break
        default: throw builtin.unavailableAtTopLevel(at: range)
        }
        return .nil
    }

    /// Records the definition of an actor, a supervisor or an invariant.
    private mutating func define(_ builtin: Builtin, _ arguments: [Value], at range: SourceRange) -> Value {
        let defined = DefinedActor(name: arguments[0].text.string, options: Int(arguments[2].integer), range: range)
        if builtin == .invariant { self.definedInvariants.append(defined) } else { self.definedActors.append(defined) }
        return arguments[0]
    }

    /// Records the definition of a service, a health check or a consumer.
    ///
    /// These start together with the actors.
    mutating func defineTasks(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let name = self.define(builtin, arguments, at: range)
        guard builtin == .defineService else { return builtin == .consume ? .nil : name }
        do { return try ServiceValues.handle(of: name.text.string, in: &arena) } catch {
            throw EvaluationError(error, at: range)
        }
    }

    // MARK: Actors

    /// Returns nil unless a call creates one of the program's transient actors, or sends a message to one.
    func transience(of builtin: Builtin, _ arguments: [Value]) -> CallJournal.Transience? {
        let isTimer: Bool = builtin == .sendAfter
        guard self.journal.isOn, builtin == .spawnActor || builtin == .send || builtin == .ask || isTimer else {
            return nil
        }
        // A timer is in the store, so it reaches a new actor that has the same key.
        let types: [ActorType] = self.context.actors.types.filter { !isTimer || $0.placement == .anywhere }
        let names: [String] = types.filter { !$0.isDurable }.map(\.name)
        guard builtin != .spawnActor else {
            return arguments[0].isText && names.contains(arguments[0].text.string) ? .lost : nil
        }
        var buffer = ByteBuffer(capacity: 128)
        guard !names.isEmpty, (try? ValueCodec.encode(arguments[isTimer ? 1 : 0], into: &buffer)) != nil,
            let address = ActorAddress(encoding: buffer.bytes.array), address.program == self.context.actors.program,
            names.contains(address.type)
        else { return nil }
        // Messages are ordered, so the recorded reply to a query shows that the earlier ones were processed.
        let confirms: Bool = builtin == .ask && self.journal.unconfirmed[address] != nil
        return self.context.actors.lasts(arguments[arguments.count - 1], orIsQuery: confirms)
            ? .lasting(address) : .lost
    }

    private mutating func spawn(
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let (actors, uuid) = (self.context.actors, self.context.uuid())
        let isDurable = actors.types.first { arguments[0].isText && $0.name == arguments[0].text.string }?.isDurable
        let nodes = isDurable == false ? try self.actorNodes(at: range) : nil
        let spawn = try unsafe arguments.withUnsafeBufferPointer { arguments throws(EvaluationError) in
            try unsafe ActorSpawn(
                arguments,
                in: actors.program,
                actors.types,
                newKey: { uuid },
                nodes: nodes,
                at: range
            )
        }
        if let node = spawn.node, nodes == nil { try self.check(node, at: range) }
        let actor = try self.value(of: spawn.address, at: range, in: &arena)
        if try !self.hand(.spawn(spawn.state), to: spawn.address, at: range) {
            try self.post(ActorAddress.operations(of: spawn), replying: actor, at: range)
        }
        return actor
    }

    /// Returns the nodes that run actors, or nil if the program is not running on a cluster.
    private func actorNodes(at range: SourceRange) throws(EvaluationError) -> ActorNodes? {
        guard self.context.membership.access != nil else { return nil }
        let status = try self.context.askCluster(range) { access throws(ClusterError) in try access.status() }
        let up = status.nodes.filter { $0.votes && $0.status == "up" && $0.answers }
        let names = Dictionary(up.flatMap { node in node.names.map { ($0, node.id) } }) { first, _ in first }
        return ActorNodes(up: up.map(\.id), names: names)
    }

    private func check(_ node: String, at range: SourceRange) throws(EvaluationError) {
        guard let names = try self.nodeNames(at: range) else {
            guard node != "\(NodeStatus.ofOne.node)" else { return }
            return self.context.observer.log(
                .warning,
                "spawn-actor: there is no node \(node), because the program is not running on a cluster"
            )
        }
        guard !names.joined().contains(node) else { return }
        let reason =
            "the cluster has no node \(node); specify a node that 'weir nodes' lists, or start one with --label "
            + "name=\(node)"
        throw EvaluationError(.invalidArgument(operation: Builtin.spawnActor.name, reason: reason), at: range)
    }

    /// Returns the names of each node, or nil if the program is not running on a cluster.
    private func nodeNames(at range: SourceRange) throws(EvaluationError) -> [[String]]? {
        guard self.context.membership.access != nil else { return nil }
        return try self.context.askCluster(range) { access throws(ClusterError) in try access.status() }.nodes.map(
            \.names
        )
    }

    private func discover(_ name: Value, at range: SourceRange, in arena: inout Arena) throws(EvaluationError) -> Value
    {
        let (type, own) = (name.isText ? name.text.string : "", self.context.actors.program)
        let isDurable = self.context.actors.types.first { $0.name == type }?.isDurable ?? true
        let found = try self.withClient(at: range) { client, calls throws(EvaluationError.Code) in
            var found: [ActorAddress] = []
            var programs = try ActorPublication.exporters(of: type, by: calls)
            programs[own] = programs[own] ?? isDurable
            for (program, isDurable) in programs.sorted(by: { $0.key < $1.key }) {
                found += try client.actors(ofType: type, of: program, isDurable: isDurable, by: calls)
            }
            return found
        }
        guard let list = arena.makeElements(found.count) else { throw arena.limitError(at: range) }
        for (index, address) in found.enumerated() { list[index] = try self.value(of: address, at: range, in: &arena) }
        return Value(.list, of: list)
    }

    // MARK: Messages

    /// The maximum number of messages that carry the program's trace context.
    ///
    /// Later messages are not traced.
    private static var tracedLimit: Int { 16 }

    var tracesMessages: Bool { self.tracedCount < Self.tracedLimit && self.context.options.trace != nil }

    private mutating func send(
        _ message: ActorMessage,
        after delay: Int64 = 0,
        asking request: (ActorRequest, Value)? = nil,
        at range: SourceRange
    ) throws(EvaluationError) {
        guard case .actor(let address) = message.target else {
            throw EvaluationError(.host(message: "only an actor can reply to a request"), at: range)
        }
        let parent = self.tracesMessages ? self.context.options.trace?.context : nil
        if parent != nil { self.tracedCount += 1 }
        let envelope = Envelope(isForeign: message.leaves(self.context.actors.program), parent: parent)
        let item = MailboxMessage.message(message.content, envelope)
        if delay == 0, try self.hand(item, to: address, asking: request?.0, at: range) { return }
        let operations = address.dataKey.map {
            [DataTransaction.Operation.append($0, item.encoded, milliseconds: delay)]
        }
        try self.post(operations, replying: request?.1 ?? .nil, at: range)
    }

    /// Delivers a message directly to a transient actor in this process.
    ///
    /// Returns false if the message must be sent through the replicated log instead.
    private func hand(
        _ message: MailboxMessage,
        to address: ActorAddress,
        asking request: ActorRequest? = nil,
        at range: SourceRange
    ) throws(EvaluationError) -> Bool {
        let context = self.context
        let client = try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            try context.actors.client(in: context)
        }
        return client.hand(message, to: address, asking: request) { context.wasCancelled }
    }

    /// Writes operations for an actor to the log.
    ///
    /// `operations` is nil if the actor's address is too long for a key in the store.
    private mutating func post(
        _ operations: [DataTransaction.Operation]?,
        replying value: Value,
        at range: SourceRange
    ) throws(EvaluationError) {
        guard let operations else {
            let message =
                "cannot send to the actor: its key or the name of its program is too long; choose a shorter one"
            throw EvaluationError(.host(message: message), at: range)
        }
        let notes = self.journal.notes(for: value)
        try self.withClient(at: range) { client, calls throws(EvaluationError.Code) in
            try client.writer.post(operations, noting: notes, isUrgent: true, by: calls)
        }
        self.journal.call = nil
    }

    private mutating func ask(
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let transience: CallJournal.Transience? = self.transience(of: .ask, arguments)
        var wasSent: Bool = false
        let value = try self.journal.performOnce(.ask, arguments, transience: transience, at: range, in: &arena) {
            arena throws(EvaluationError) in
            let request = self.requests.makeNext(self.context.options.entropy)
            let message = try ActorMessage(
                asking: arguments[0],
                arguments[1],
                for: .client(request),
                from: self.context.actors.program,
                at: range,
                in: &arena
            )
            guard let value = request.value(in: &arena) else { throw arena.limitError(at: range) }
            try self.send(message, asking: (request, value), at: range)
            wasSent = true
            return value
        }
        if let request = ActorRequest(value) {
            self.requests.open(request)
            if let transience { self.transientRequests[request.number] = (transience, wasSent) }
        }
        return value
    }

    /// Waits for the reply to a request.
    mutating func reply(
        to request: ActorRequest,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let outcome =
            self.requests.isOpen(request)
            ? try self.takeReply(to: request, at: range) : self.requests.reply(to: request)
        return try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            try outcome.value([], in: &arena)
        }
    }

    private mutating func takeReply(
        to request: ActorRequest,
        at range: SourceRange
    ) throws(EvaluationError) -> CallNote.Outcome {
        let asked = self.transientRequests.removeValue(forKey: request.number)
        let transience: CallJournal.Transience? = asked?.transience == .lost ? .lost : nil
        let call = self.journal.fingerprint(of: .await, [Value(request.number)], transience: transience, at: range)
        if let receiver = asked?.transience.receiver { self.journal.unconfirmed[receiver] = nil }
        if let call, let known = try self.journal.recall(call, at: range) {
            self.requests.close(request, with: known)
            return known
        }
        if asked?.wasSent == false { try self.journal.checkActorsHaveSurvived(at: range) }
        // The reply has usually arrived before the program waits for it.
        if call == nil, let reply = self.localActors.last?.takeReply(to: request) {
            self.requests.close(request, with: CallNote.Outcome(reply))
            return CallNote.Outcome(reply)
        }
        let context = self.context
        let outcome = try self.withClient(at: range) { client, calls throws(EvaluationError.Code) in
            let (reply, hasRow) = try client.reply(to: request, by: calls) { context.noteLongWait() }
            let outcome = CallNote.Outcome(reply)
            guard hasRow || asked?.transience.receiver != nil else { return outcome }
            // After a restart, the program finds the reply either in the store or in the journal.
            let notes = call.map { [CallNote($0, outcome).encoded] } ?? []
            try client.writer.post(
                hasRow ? [.remove(request.replyKey)] : [],
                noting: notes,
                isUrgent: !hasRow,
                by: calls
            )
            return outcome
        }
        self.requests.close(request, with: outcome)
        return outcome
    }

    private func withClient<Result>(
        at range: SourceRange,
        _ body: (ActorClient, DataCalls) throws(EvaluationError.Code) -> Result
    ) throws(EvaluationError) -> Result {
        let context = self.context
        return try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            let client = try context.actors.client(in: context)
            return try body(client, context.calls(client.writer))
        }
    }

    private func value(
        of address: ActorAddress,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard let value = address.value(in: &arena) else { throw arena.limitError(at: range) }
        return value
    }
}

extension ProgramContext {
    /// Warns that a program on a cluster has been waiting a long time for a reply.
    ///
    /// A standalone process can detect that no reply will arrive, but on a cluster another client may still trigger the
    /// reply.
    fileprivate func noteLongWait() {
        guard !self.hasOwnData, !self.isSimulated else { return }
        self.observer.log(
            .warning,
            "await: no reply has arrived in \(ActorClient.lateSeconds) s, and the program is still waiting; run 'weir "
                + "actors' to see whether the request is still queued; if it is not, check that its clause sends a "
                + "reply to its last argument"
        )
    }
}

extension CallNote.Outcome {
    fileprivate init(_ reply: ActorReply) {
        self =
            switch reply {
            case .value(let content): .value(content)
            case .failure(let reason): .failure(.host(message: reason))
            }
    }
}

extension NodeStatus.Node {
    /// The names by which programs can refer to the node.
    fileprivate var names: [String] {
        ["\(self.id)", self.address] + DataPlaces.sharedNames(address: self.address, labels: self.labels ?? [])
    }
}
