internal import ClusterCore
internal import ClusterService
internal import Engine
internal import FluentSyntax
internal import RaftKV

/// The builtins for replicated maps, which programs define as Raft groups.
extension ClusterBuiltins {
    /// Records a `define-raft-node` definition.
    ///
    /// The Raft group is created, and its state restored, after the form has been evaluated.
    mutating func defineRaftNode(_ arguments: [Value], at range: SourceRange) throws(EvaluationError) -> Value {
        let options = arguments.count > 2 ? arguments[1] : .nil
        guard arguments[0].isText, ClusterNode.isGroupName(arguments[0].text.string) else {
            let reason = "a name has up to 64 letters, digits, '-', '_' and '.', and starts with a letter or a digit"
            throw EvaluationError(.invalidArgument(operation: Builtin.raftNode.name, reason: reason), at: range)
        }
        let hasOptions = options.tag == .map
        self.forms.raftNodes.append(
            ClusterForms.RaftNode(
                name: arguments[0].text.string,
                times: hasOptions ? try Self.times(options, at: range) : nil,
                options: hasOptions ? arguments.last.map { Int($0.integer) } : nil,
                savesState: hasOptions && options.member("persist") != nil,
                restoresState: hasOptions && options.member("restore") != nil,
                range: range
            )
        )
        let node = self.forms.raftNodes.count - 1
        self.forms.add(.defined(node: node))
        return self.handles.add(.raftNode(node))
    }

    private static func times(_ options: Value, at range: SourceRange) throws(EvaluationError) -> GroupTimes? {
        let election = options.member("election-timeout")
        let heartbeat = options.member("heartbeat-interval")
        guard election != nil || heartbeat != nil else { return nil }
        let (first, second) = (election ?? Value(150 as Int64), heartbeat ?? Value(50 as Int64))
        if let one = self.milliseconds(first), let other = self.milliseconds(second),
            let times = GroupTimes(electionTimeout: one, heartbeatInterval: other)
        {
            return times
        }
        let reason =
            ":election-timeout must be from 50 to \(GroupTimes.limit) milliseconds, and :heartbeat-interval from 10 to "
            + "half of :election-timeout"
        throw EvaluationError(.invalidArgument(operation: Builtin.raftNode.name, reason: reason), at: range)
    }

    /// Converts a number, or a duration such as `"150 ms"`, to milliseconds.
    private static func milliseconds(_ value: Value) -> UInt32? {
        switch value.tag {
        case .integer: UInt32(exactly: value.integer)
        case .string: TimeSpan.milliseconds(ofText: value.text.string).flatMap { UInt32(exactly: $0) }
        default: nil
        }
    }

    /// Returns the Raft group that the given Raft node handle refers to, creating the group on first use.
    private mutating func group(
        of value: Value,
        _ builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) -> (index: Int, name: String) {
        guard case .raftNode(let index) = self.handles[value] else {
            throw EvaluationError(
                .typeMismatch(operation: builtin.name, expected: "a Raft node", found: value.tag.typeName),
                at: range
            )
        }
        try self.make(index)
        return (index, self.forms.raftNodes[index].name)
    }

    mutating func make(_ index: Int) throws(EvaluationError) {
        let node = self.forms.raftNodes[index]
        guard !node.isMade else { return }
        try self.context.askCluster(node.range) { access throws(ClusterError) in
            try access.makeGroup(node.name, times: node.times)
        }
        self.forms.raftNodes[index].isMade = true
    }

    // MARK: Changing and reading

    /// Proposes a change to a replicated map.
    ///
    /// Returns false if the key did not have the expected value, or if the key to delete did not exist.
    mutating func propose(_ arguments: [Value], at range: SourceRange) throws(EvaluationError) -> Bool {
        let (index, group) = try self.group(of: arguments[0], .raftPropose, at: range)
        guard !self.forms.isWaiting(index) else {
            let message =
                "\(group) is not restored until the form that defines it has been evaluated; modify it in a later form"
            throw EvaluationError(.host(message: message), at: range)
        }
        let change = arguments[1]
        let usage =
            "expected a map like {:operation 'set :key \"limit\" :value 5}; the operation can also be 'delete, or 'cas "
            + "with :expected"
        let invalid = EvaluationError(.invalidArgument(operation: Builtin.raftPropose.name, reason: usage), at: range)
        guard change.tag == .map, let operation = change.member("operation"), operation.isText,
            let key = change.member("key")
        else { throw invalid }
        var command = KeyValueCommand(key: try self.key(key, .raftPropose, at: range), value: nil)
        switch operation.text.string {
        case "delete": break
        case "cas", "set":
            command.value = try self.json(of: change.member("value") ?? .nil, .raftPropose, at: range)
        default: throw invalid
        }
        let isDone =
            operation.text.string == "cas"
            ? try self.exchange(change.member("expected") ?? .nil, command, in: group, at: range)
            : try self.change(command, in: group, at: range)
        // Changes made by the `:persist` function itself are saved together with the next change.
        let isSaving = self.forms.running == index
        if isDone, !isSaving, self.forms.raftNodes[index].savesState { self.forms.add(.changed(node: index)) }
        return isDone
    }

    /// Applies the change if the current value equals the expected one according to `=`.
    ///
    /// Decoded values are compared rather than bytes, because another client may have encoded the same value
    /// differently.
    ///
    /// - Returns: False if the value differs.
    private func exchange(
        _ expected: Value,
        _ command: KeyValueCommand,
        in group: String,
        at range: SourceRange
    ) throws(EvaluationError) -> Bool {
        var command = command
        while true {
            let item = try self.context.askCluster(range) { [command] access throws(ClusterError) in
                try access.item(of: command.key, in: group, isStale: false)
            }
            var arena = Arena(limitBytes: Self.exchangeBytesLimit)
            var walk = ValueWalk()
            let found = try item.map { item throws(EvaluationError) in
                try self.value(ofJSON: item.value, in: &arena, at: range)
            }
            guard (try? Value.areEqual(found ?? .nil, expected, asKeys: false, walk: &walk)) == true else {
                return false
            }
            command.condition = item.map { .hasVersion($0.version) } ?? .isAbsent
            // On a conflict, retry: the other client may have written the same value.
            if try self.change(command, in: group, at: range) { return true }
        }
    }

    /// The memory limit for a decoded value.
    private static var exchangeBytesLimit: Int { 64 << 20 }

    /// Applies a command.
    ///
    /// Returns false if its condition was not met.
    private func change(
        _ command: KeyValueCommand,
        in group: String,
        at range: SourceRange
    ) throws(EvaluationError) -> Bool {
        var command = command
        // The idempotency key makes the command take effect once, even if it is retried.
        command.request = IdempotencyKey(bytes: Array(self.context.uuid().utf8))
        let outcome = try self.context.askCluster(range) { [command] access throws(ClusterError) in
            try access.change(command, in: group)
        }
        switch outcome {
        case .done: return true
        case .conflict, .absent: return false
        case .full: throw EvaluationError(.host(message: "the group '\(group)' has reached its size limit"), at: range)
        case .unreadable, .keyReused:
            throw EvaluationError(
                .host(message: "cannot decode the response; use the same version of weir everywhere"),
                at: range
            )
        }
    }

    mutating func read(
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let (_, group) = try self.group(of: arguments[0], .raftRead, at: range)
        let key = try self.key(arguments[1], .raftRead, at: range)
        let isStale = try Self.isStale(arguments.count > 2 ? arguments[2] : .nil, at: range)
        let text = try self.context.askCluster(range) { access throws(ClusterError) in
            try access.item(of: key, in: group, isStale: isStale)?.value
        }
        guard let text else { return .nil }
        return try self.value(ofJSON: text, in: &arena, at: range)
    }

    private static func isStale(_ options: Value, at range: SourceRange) throws(EvaluationError) -> Bool {
        guard options.tag == .map, let consistency = options.member("consistency") else { return false }
        switch consistency.isText ? consistency.text.string : "" {
        case "linearizable": return false
        case "stale": return true
        default:
            let reason = ":consistency must be 'linearizable or 'stale"
            throw EvaluationError(.invalidArgument(operation: Builtin.raftRead.name, reason: reason), at: range)
        }
    }

    /// Returns the bytes of a key.
    ///
    /// A string is used as is, and any other value is converted to JSON.
    private func key(_ value: Value, _ builtin: Builtin, at range: SourceRange) throws(EvaluationError) -> [UInt8] {
        let key = value.isText ? value.text.array : try self.json(of: value, builtin, at: range)
        guard (1...KeyValueStore.keyBytesLimit).contains(key.count) else {
            let reason = "a key must be 1 to \(KeyValueStore.keyBytesLimit) bytes long"
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        }
        return key
    }

    // MARK: State

    /// A marker key that exists while a map's saved state is being restored.
    ///
    /// Programs cannot refer to it.
    private static var restoringKey: [UInt8] { [0] }

    /// Returns whether a Raft node's map is empty or was only partially restored.
    func isNew(_ index: Int) throws(EvaluationError) -> Bool {
        let node = self.forms.raftNodes[index]
        let isRestoring = try self.context.askCluster(node.range) { access throws(ClusterError) in
            try access.item(of: Self.restoringKey, in: node.name, isStale: false) != nil
        }
        if isRestoring { return true }
        return try self.state(of: index) == nil
    }

    /// Returns the contents of a Raft node's map as a JSON object, or nil if the map is empty.
    func state(of index: Int) throws(EvaluationError) -> [UInt8]? {
        let node = self.forms.raftNodes[index]
        var buffer = ByteBuffer()
        var last: [UInt8]?
        var isEmpty = true
        while true {
            let page = try self.context.askCluster(node.range) { [last] access throws(ClusterError) in
                try access.entries(of: node.name, after: last)
            }
            for entry in page.entries where entry.key != Self.restoringKey {
                buffer.append(isEmpty ? "{" : ",")
                isEmpty = false
                Self.append(entry, to: &buffer)
            }
            last = page.entries.last?.key
            guard !page.isLast, last != nil else { break }
        }
        guard !isEmpty else { return nil }
        buffer.append("}")
        return buffer.bytes.array
    }

    private static func append(_ entry: KeyValuePage.Entry, to buffer: inout ByteBuffer) {
        buffer.append(utf8: String(decoding: Self.json(String(decoding: entry.key, as: UTF8.self)), as: UTF8.self))
        buffer.append(":")
        var arena = Arena(limitBytes: 16 * KeyValueStore.valueBytesLimit)
        let text = String(decoding: entry.item.value, as: UTF8.self)
        // Other clients may have stored values that are not JSON.
        let isJSON = arena.makeText(.string, utf8: text).map { (try? JSONReader.read($0.text, in: &arena)) != nil }
        buffer.append(utf8: isJSON == true ? text : String(decoding: Self.json(text), as: UTF8.self))
    }

    /// Restores the entries that a program saved, except for keys that another client has set since.
    func restore(_ state: Value, in index: Int) throws(EvaluationError) {
        let node = self.forms.raftNodes[index]
        guard state.tag != .nil else { return }
        guard state.tag == .map else {
            throw EvaluationError(
                .typeMismatch(
                    operation: ":restore of \(node.name)",
                    expected: "a map or nil",
                    found: state.tag.typeName
                ),
                at: node.range
            )
        }
        let mark = KeyValueCommand(key: Self.restoringKey, value: [])
        _ = try self.change(mark, in: node.name, at: node.range)
        for position in 0..<state.count {
            let (key, value) = (state.pairs[2 * position], state.pairs[2 * position + 1])
            let command = KeyValueCommand(
                key: try self.key(key, .raftNode, at: node.range),
                value: try self.json(of: value, .raftNode, at: node.range),
                condition: .isAbsent
            )
            _ = try self.change(command, in: node.name, at: node.range)
        }
        let unmark = KeyValueCommand(key: Self.restoringKey, value: nil)
        _ = try self.change(unmark, in: node.name, at: node.range)
    }
}
