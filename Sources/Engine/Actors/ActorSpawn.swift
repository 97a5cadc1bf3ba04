package import FluentSyntax

/// A request to create an actor.
package struct ActorSpawn: Hashable, Sendable {
    package let address: ActorAddress

    /// The number, address or label of the node on which to start the actor, or nil for any node.
    package let node: String?
    package let isDurable: Bool

    /// The encoded initial state, or nil for the type's default.
    package let state: [UInt8]?

    /// Parses a call of `(spawn-actor TYPE KEY OPTIONS)`.
    ///
    /// - Parameters:
    ///   - arguments: The arguments of the call.
    ///   - program: The name of the program.
    ///   - types: The actor types of the program.
    ///   - newKey: A function that returns a unique key, for types that may have any number of actors.
    ///   - nodes: The nodes of the cluster, or nil in a standalone process.
    ///   - range: The source range of the call.
    /// - Throws: An error if the type does not exist or the arguments are invalid for it.
    package init(
        _ arguments: UnsafeBufferPointer<Value>,
        in program: String,
        _ types: [ActorType],
        newKey: () -> String,
        nodes: ActorNodes?,
        at range: SourceRange
    ) throws(EvaluationError) {
        let type = try unsafe ActorAddress.type(arguments[0], of: types, .spawnActor, at: range)
        let key = unsafe arguments.count > 1 ? arguments[1] : .nil
        let options = unsafe arguments.count > 2 ? arguments[2] : .nil
        let node = options.has(.map) ? options.entry("node") : nil
        self.node = try node.map { node throws(EvaluationError) in try node.nodeName(for: .spawnActor, at: range) }
        self.isDurable = type.isDurable
        if type.placement == .anywhere {
            guard key.has(.nil) else {
                throw ActorAddress.invalid(
                    .spawnActor,
                    "\(type.name) takes no key: a key is generated for each new actor",
                    at: range
                )
            }
            var name = newKey()
            if !type.isDurable, let nodes {
                guard let placed = nodes.key(name, on: self.node) else {
                    let reason =
                        "no node \(self.node ?? "that runs actors") is available; 'weir nodes' lists the voting nodes"
                    throw ActorAddress.invalid(.spawnActor, reason, at: range)
                }
                name = placed
            }
            self.address = ActorAddress(program: program, type: type.name, textKey: name)
        } else {
            guard type.isDurable || self.node == nil else {
                let reason = "\(type.name) is transient, so its key determines its node; remove the :node option"
                throw ActorAddress.invalid(.spawnActor, reason, at: range)
            }
            self.address = try ActorAddress(type, key, in: program, by: .spawnActor, at: range)
        }
        let state = options.has(.map) ? options.entry("state") : nil
        self.state = try state.map { state throws(EvaluationError) in
            try state.encodedForActors(by: .spawnActor, "the state", at: range)
        }
    }
}

extension ActorAddress {
    /// Creates the address that `(actor TYPE KEY)` denotes.
    package init(
        _ arguments: UnsafeBufferPointer<Value>,
        in program: String,
        _ types: [ActorType],
        at range: SourceRange
    ) throws(EvaluationError) {
        let type = try unsafe Self.type(arguments[0], of: types, .actorAddress, at: range)
        guard type.placement != .anywhere else {
            let reason = "\(type.name) cannot be looked up by key; keep the reference that spawn-actor returns"
            throw Self.invalid(.actorAddress, reason, at: range)
        }
        let key = unsafe arguments.count > 1 ? arguments[1] : .nil
        self = try ActorAddress(type, key, in: program, by: .actorAddress, at: range)
    }

    fileprivate init(
        _ type: ActorType,
        _ key: Value,
        in program: String,
        by builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) {
        guard type.placement == .keyed else {
            guard key.has(.nil) else {
                throw Self.invalid(
                    builtin,
                    "\(type.name) takes no key: there is only one actor of this type",
                    at: range
                )
            }
            self.init(program: program, type: type.name)
            return
        }
        guard !key.has(.nil) else {
            throw Self.invalid(builtin, "\(type.name) needs a key: write (actor \(type.name) key)", at: range)
        }
        var buffer = ByteBuffer(capacity: 32)
        do {
            try ValueCodec.encodeKey(key, into: &buffer)
        } catch {
            throw EvaluationError(error.code(operation: builtin.name, expected: "a key"), at: range)
        }
        guard type.name.utf8.count + buffer.count < DataLimits.keyBytes else {
            let reason =
                "the key and type name together exceed the limit of \(DataLimits.keyBytes) bytes; choose a shorter key"
            throw Self.invalid(builtin, reason, at: range)
        }
        self.init(program: program, type: type.name, key: buffer.bytes.array)
    }

    fileprivate static func type(
        _ value: Value,
        of types: [ActorType],
        _ builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) -> ActorType {
        guard value.isText else {
            let code = EvaluationError.Code.typeMismatch(
                operation: builtin.name,
                expected: "the name of an actor",
                found: value.typeName
            )
            throw EvaluationError(code, at: range)
        }
        let name = value.text.string
        guard let type = types.first(where: { $0.name == name }) else {
            throw Self.invalid(builtin, "this program does not define an actor named \(name)", at: range)
        }
        return type
    }

    fileprivate static func invalid(_ builtin: Builtin, _ reason: String, at range: SourceRange) -> EvaluationError {
        EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
    }
}

extension Value {
    /// Returns the name of the node that this value denotes: a string, a node number or an entry of `(cluster:nodes)`.
    package func nodeName(for builtin: Builtin, at range: SourceRange) throws(EvaluationError) -> String {
        if self.isText { return self.text.string }
        if self.has(.integer) { return "\(self.integer)" }
        if self.has(.map), let id = self.entry("id"), id.isText || id.has(.integer) {
            return id.isText ? id.text.string : "\(id.integer)"
        }
        let code = EvaluationError.Code.typeMismatch(operation: builtin.name, expected: "a node", found: self.typeName)
        throw EvaluationError(code, at: range)
    }
}
