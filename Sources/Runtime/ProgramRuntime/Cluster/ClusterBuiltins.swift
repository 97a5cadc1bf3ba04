internal import ClusterCore
internal import ClusterService
internal import Credentials
internal import Engine
internal import Environment
internal import FluentSyntax
internal import FoundationEssentials
internal import HTTPCalls
internal import JobExecution
internal import PathCalls
internal import Platform
internal import RaftKV

/// The handler for the builtins that deal with cluster membership and Raft key-value groups.
struct ClusterBuiltins {
    let context: ProgramContext
    let handles: ProgramHandles
    var forms = ClusterForms()

    private static var fileBytesLimit: Int { 64 << 20 }

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        switch builtin {
        case .clusterJoin: return try self.join(arguments, at: range)
        case .clusterNodes, .clusterNodeCount, .clusterSelf, .clusterLeader:
            return try self.value(
                ofJSON: Self.json(replying: builtin, from: try self.status(at: range)),
                in: &arena,
                at: range
            )
        case .clusterOnNodeJoin, .clusterOnNodeLeave:
            let isArrival = builtin == .clusterOnNodeJoin
            try self.add(.init(function: Int(arguments[1].integer), isForJoins: isArrival, range: range))
            return .nil
        case .viewLookup: return try self.lookUpView(arguments, at: range, in: &arena)
        case .raftNode: return try self.defineRaftNode(arguments, at: range)
        case .raftPropose: return Value(try self.propose(arguments, at: range))
        case .raftRead: return try self.read(arguments, at: range, in: &arena)
        case .writeToDisk:
            try self.write(arguments, at: range)
            return .nil
        case .readFromDisk: return try self.readFile(arguments, at: range, in: &arena)
        default: throw builtin.unavailableAtTopLevel(at: range)
        }
    }

    // MARK: Queries

    private func lookUpView(
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let request = try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            try ViewLookup.request(view: arguments[0], key: arguments[1])
        }
        guard let access = self.context.membership.access else {
            throw EvaluationError(ViewLookup.withoutCluster, at: range)
        }
        let response = try self.context.askCluster(range) { _ throws(ClusterError) in try access.query(request) }
        do { return try ViewLookup.rows(in: response, &arena) } catch { throw EvaluationError(error, at: range) }
    }

    private func status(at range: SourceRange) throws(EvaluationError) -> NodeStatus {
        if self.context.isClusterOfOne { return .ofOne }
        return try self.context.askCluster(range) { access throws(ClusterError) in try access.status() }
    }

    /// Returns the value of `cluster:nodes`, `cluster:node-count`, `cluster:self` or `cluster:leader`.
    static func json(replying builtin: Builtin, from status: NodeStatus) -> [UInt8] {
        switch builtin {
        case .clusterNodes: self.json(status.nodes.filter(\.isUp))
        case .clusterNodeCount: self.json(status.nodes.count(where: \.isUp))
        case .clusterSelf: self.json(status.nodes.first { $0.id == status.node })
        default: self.json(status.nodes.first(where: \.leads))
        }
    }

    private mutating func add(_ hook: ClusterForms.Hook) throws(EvaluationError) {
        guard !self.context.isClusterOfOne else { return self.forms.deferredHooks.append(hook) }
        self.forms.add(hook)
        self.forms.note(try self.status(at: hook.range).nodes)
    }

    /// Checks which nodes have joined or left, if the program has hooks for those events.
    mutating func pollNodes() {
        guard !self.forms.hooks.isEmpty, let status = try? self.context.membership.access?.status() else { return }
        // Without a leader, the membership is not reliable.
        if status.hasLeader { self.forms.note(status.nodes) }
    }

    // MARK: Values

    func value(of value: some Encodable, in arena: inout Arena, at range: SourceRange) throws(EvaluationError) -> Value
    {
        try self.value(ofJSON: Self.json(value), in: &arena, at: range)
    }

    static func json(_ value: some Encodable) -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        guard let data = try? encoder.encode(value) else {
            preconditionFailure("encoding strings and numbers cannot fail")
        }
        return Array(data)
    }

    /// Parses stored bytes as JSON.
    ///
    /// Bytes that are not valid JSON, which other clients may have stored, are returned as a string.
    func value(
        ofJSON text: [UInt8],
        in arena: inout Arena,
        at range: SourceRange
    ) throws(EvaluationError) -> Value {
        guard let copy = arena.makeText(.string, utf8: String(decoding: text, as: UTF8.self)) else {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: range)
        }
        return (try? JSONReader.read(copy.text, in: &arena)) ?? copy
    }

    func json(
        of value: Value,
        _ builtin: Builtin,
        byteLimit: Int = KeyValueStore.valueBytesLimit,
        at range: SourceRange
    ) throws(EvaluationError) -> [UInt8] {
        var buffer = ByteBuffer()
        var json = ValueJSON(byteLimit: byteLimit)
        do {
            try json.append(value, to: &buffer)
        } catch {
            let reason = "its value must be a string, a number, a list or a map of at most \(byteLimit >> 20) MiB"
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        }
        return buffer.bytes.array
    }

    private func invalid(_ builtin: Builtin, _ reason: String, at range: SourceRange) -> EvaluationError {
        EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
    }

    // MARK: Joining

    private mutating func join(_ arguments: [Value], at range: SourceRange) throws(EvaluationError) -> Value {
        guard arguments[0].isText else {
            throw self.invalid(.clusterJoin, "the cluster's name must be a string", at: range)
        }
        let joinParameters = try self.joinParameters(
            arguments[0].text.string,
            arguments.count > 1 ? arguments[1] : .nil,
            at: range
        )
        if let refusal = TrialRun.writeRefusal {
            throw EvaluationError(.host(message: "cannot join a cluster: \(refusal)"), at: range)
        }
        guard let joining = self.context.options.joining else {
            try self.checkIsMember(of: joinParameters.clusterName, at: range)
            return .nil
        }
        do throws(ClusterError) {
            try self.context.membership.join { () throws(ClusterError) in
                try joining.join(
                    joinParameters,
                    log: { [log = self.context.nodeLog] in log.add(Array("\($0)\n".utf8)) }
                )
            }
        } catch {
            throw EvaluationError(.host(message: "\(error)"), at: range)
        }
        for hook in exchange(&self.forms.deferredHooks, with: []) { try self.add(hook) }
        return .nil
    }

    /// Verifies that the name passed to `cluster:join` matches the current cluster.
    ///
    /// In a submitted program, `cluster:join` does nothing else, because the program is already a member.
    private func checkIsMember(of name: String, at range: SourceRange) throws(EvaluationError) {
        if let actual = try self.status(at: range).name, actual != name {
            let message = "cannot join '\(name)': this program was submitted to the cluster '\(actual)'"
            throw EvaluationError(.host(message: message), at: range)
        }
        self.context.observer.log(
            .info,
            "cluster:join: the program is already running on a cluster, so the options are ignored"
        )
    }

    private func joinParameters(
        _ name: String,
        _ options: Value,
        at range: SourceRange
    ) throws(EvaluationError) -> JoinParameters {
        var joinParameters = JoinParameters(clusterName: name)
        guard options.tag == .map else { return joinParameters }
        if let seeds = options.member("seeds") {
            let texts = seeds.tag == .list ? (0..<seeds.count).map { seeds.elements[$0] } : []
            joinParameters.seeds = texts.compactMap { $0.isText ? NodeAddress($0.text.string) : nil }
            guard !texts.isEmpty, joinParameters.seeds.count == texts.count else {
                throw self.invalid(.clusterJoin, ":seeds must be a list of addresses like \"10.0.0.1:7401\"", at: range)
            }
        }
        joinParameters.port = try self.port("gossip-port", of: options, at: range)
        joinParameters.secondPort = try self.port("data-port", of: options, at: range)
        joinParameters.host = options.member("host").flatMap { $0.isText ? $0.text.string : nil }
        joinParameters.directory = options.member("data").flatMap { $0.isText ? $0.text.string : nil }
        joinParameters.seedRoot = self.context.options.seedRoot
        joinParameters.isInsecure = options.member("insecure")?.isTruthy ?? false
        if let token = options.member("token") {
            do {
                joinParameters.token = try JoinToken(token.isText ? token.text.string : "")
            } catch {
                throw EvaluationError(.host(message: "\(error)"), at: range)
            }
        }
        if let roles = options.member("roles") {
            joinParameters.roles = try self.roles(roles, at: range)
        }
        return joinParameters
    }

    private func port(_ name: String, of options: Value, at range: SourceRange) throws(EvaluationError) -> Int? {
        guard let port = options.member(name) else { return nil }
        guard port.tag == .integer, (1...65_535).contains(port.integer) else {
            throw self.invalid(.clusterJoin, ":\(name) must be from 1 to 65535", at: range)
        }
        return Int(port.integer)
    }

    private func roles(_ value: Value, at range: SourceRange) throws(EvaluationError) -> NodeRoles {
        var roles: NodeRoles = []
        for index in 0..<(value.tag == .list ? value.count : 0) {
            let role = value.elements[index]
            switch role.isText ? role.text.string : "" {
            case "voter": roles.insert(.voter)
            case "worker": roles.insert(.worker)
            default: throw self.invalid(.clusterJoin, "a role must be 'voter or 'worker", at: range)
            }
        }
        return roles
    }

    // MARK: Files

    /// Returns the file name given in the arguments.
    ///
    /// The default is a file in the working directory, named after the Raft node whose `:persist` or `:restore`
    /// function is running.
    private func fileName(
        _ arguments: ArraySlice<Value>,
        _ builtin: Builtin,
        at range: SourceRange
    )
        throws(EvaluationError) -> String
    {
        guard let given = arguments.first else {
            return (self.forms.running.map { self.forms.raftNodes[$0].name } ?? "program") + ".json"
        }
        guard given.isText, given.count > 0 else {
            throw self.invalid(builtin, "the file name must be a string", at: range)
        }
        let name = given.text.string
        guard !GuardedPaths.include(name) else {
            throw self.invalid(builtin, "'\(name)' belongs to the node, and programs cannot access it", at: range)
        }
        return name
    }

    private func write(_ arguments: [Value], at range: SourceRange) throws(EvaluationError) {
        let name = try self.fileName(arguments.dropFirst(), .writeToDisk, at: range)
        let text = try self.json(of: arguments[0], .writeToDisk, byteLimit: Self.fileBytesLimit, at: range)
        do {
            // Other programs may be writing the same file.
            let draftSuffix = ".\(String(SystemEntropy().next(), radix: 16)).new"
            try WholeFile.write(text + [UInt8(ascii: "\n")], to: name, draftSuffix: draftSuffix)
        } catch {
            throw EvaluationError(.host(message: "\(error)"), at: range)
        }
    }

    private func readFile(
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let name = try self.fileName(arguments[...], .readFromDisk, at: range)
        do {
            guard let text = try WholeFile.read(name, byteLimit: Self.fileBytesLimit) else { return .nil }
            guard let copy = arena.makeText(.string, utf8: String(decoding: text, as: UTF8.self)) else {
                throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: range)
            }
            return try JSONReader.read(copy.text, in: &arena)
        } catch let error as JSONError {
            let message =
                "cannot read '\(name)': it is not in the format that write-to-disk produces: \(error); restore or "
                + "remove the file"
            throw EvaluationError(.host(message: message), at: range)
        } catch let error as EvaluationError {
            throw error
        } catch {
            throw EvaluationError(.host(message: "\(error)"), at: range)
        }
    }
}
