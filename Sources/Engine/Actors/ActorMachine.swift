package import FluentSyntax

/// An interpreter that runs actors one message at a time.
///
/// Each thread has its own instance.
///
/// The interpreter has no access to clocks, disks or other actors. States and messages are passed as bytes in the
/// ``ValueCodec`` encoding.
package struct ActorMachine: ~Copyable {
    let actors: CompiledActors
    var machine: Machine<ActorHost>

    package init(_ actors: CompiledActors, limits: MachineLimits = MachineLimits()) {
        self.actors = actors
        self.machine = Machine(program: actors.program, limits: limits, host: ActorHost(actors))
    }

    /// Makes long-running steps check `isCancelled` periodically and fail when it returns true.
    package mutating func stop(when isCancelled: @escaping @Sendable () -> Bool) {
        self.machine.stop(when: isCancelled)
    }

    /// Sets the nodes on which actors are spawned.
    ///
    /// Pass nil in a standalone process.
    package mutating func use(_ nodes: ActorNodes?) { self.machine.host.nodes = nodes }

    /// Returns the encoded initial state of an actor.
    ///
    /// - Parameters:
    ///   - type: The index in ``CompiledActors/types``.
    ///   - itself: The address of the actor.
    ///   - moment: The time and random seed for the call.
    /// - Returns: The state in the ``ValueCodec`` encoding.
    /// - Throws: Any error that `:state` raises, or an error if its value cannot be stored.
    package mutating func initialState(
        of type: Int,
        for itself: ActorAddress,
        at moment: ActorMoment
    ) throws(EvaluationError) -> [UInt8] {
        let function = self.actors.functions[type].initial
        self.machine.beginRecord()
        self.machine.host.begin(itself, state: .nil, at: moment, mayAct: false)
        let state = try self.machine.call(function)
        return try state.encodedForActors(by: .distributedActor, "the state", at: self.range(of: function))
    }

    /// Describes the structure of an actor type's initial state, such as `map of count, items`.
    ///
    /// The result is empty if the initial state depends on the actor's key or reveals nothing about the structure of
    /// later states.
    package mutating func shape(of type: Int) -> String {
        let placeholder = ActorAddress(program: "", type: self.actors.types[type].name)
        guard
            let bytes = try? self.initialState(
                of: type,
                for: placeholder,
                at: ActorMoment(millisecondsSince1970: 0, seed: 0)
            ),
            let state = try? self.decode(bytes, "the state"), !state.has(.nil)
        else { return "" }
        guard state.has(.map) else { return state.has(.integer) || state.has(.float) ? "number" : state.typeName }
        let names = (0..<state.count).map { state.pairs[2 * $0] }.filter { $0.has(.keyword) }.map(\.text.string)
        return names.isEmpty ? state.typeName : "\(state.typeName) of \(names.sorted().joined(separator: ", "))"
    }

    /// Returns whether the given actor type defines an `:upgrade` function for states from older versions.
    package func upgrades(_ type: Int) -> Bool { self.actors.functions[type].upgrade != nil }

    /// Converts a state from an older version of the type to the current version.
    ///
    /// Returns the same bytes if the type has no `:upgrade`.
    package mutating func upgrade(
        _ state: [UInt8],
        from version: Int64,
        of type: Int,
        for itself: ActorAddress,
        at moment: ActorMoment
    ) throws(EvaluationError) -> [UInt8] {
        guard let function = self.actors.functions[type].upgrade else { return state }
        self.machine.beginRecord()
        let old = try self.decode(state, "the state")
        self.machine.host.begin(itself, state: old, at: moment, mayAct: false)
        let takesVersion = self.actors.functions[type].upgradeTakesVersion
        let new = try takesVersion ? self.machine.call(function, old, Value(version)) : self.machine.call(function, old)
        return try new.encodedForActors(by: .distributedActor, "the state", at: self.range(of: function))
    }

    /// Delivers one message to an actor and runs the matching clause.
    ///
    /// - Parameters:
    ///   - type: The index in ``CompiledActors/types``.
    ///   - itself: The address of the actor.
    ///   - state: The actor's encoded state.
    ///   - message: The ``ActorMessage/content``.
    ///   - moment: The time and random seed for the step.
    /// - Returns: The effects of the step, which the caller must still apply.
    /// - Throws: Any error that the matching clause raises. All effects of the step must then be discarded.
    package mutating func step(
        _ type: Int,
        _ itself: ActorAddress,
        state: [UInt8],
        message: [UInt8],
        at moment: ActorMoment
    ) throws(EvaluationError) -> ActorStep {
        self.machine.beginRecord()
        let state = try self.decode(state, "the state")
        let message = try self.decode(message, "a message")
        self.machine.host.begin(itself, state: state, at: moment, mayAct: true)
        let taken = try self.machine.call(self.actors.functions[type].receive, state, message)
        return self.machine.host.takeStep(isTaken: taken.isTruthy)
    }

    /// Delivers one message to an actor that can use the transactional store, and records its reads and writes in
    /// `work`.
    package mutating func step(
        _ type: Int,
        _ itself: ActorAddress,
        state: [UInt8],
        message: [UInt8],
        at moment: ActorMoment,
        adding work: inout DataWork?
    ) throws(EvaluationError) -> ActorStep {
        try self.working(on: &work) { machine throws(EvaluationError) in
            try machine.step(type, itself, state: state, message: message, at: moment)
        }
    }

    /// Runs `body` and adds its store operations to `work`, or rolls them back if it throws.
    mutating func working<Result>(
        on work: inout DataWork?,
        _ body: (inout ActorMachine) throws(EvaluationError) -> Result
    ) throws(EvaluationError) -> Result {
        work?.begin()
        swap(&work, &self.machine.host.work)
        defer { swap(&work, &self.machine.host.work) }
        do throws(EvaluationError) {
            let result = try body(&self)
            self.machine.host.work?.keep()
            return result
        } catch {
            self.machine.host.work?.undo()
            throw error
        }
    }

    mutating func decode(_ bytes: [UInt8], _ noun: String) throws(EvaluationError) -> Value {
        do throws(ValueDecodingError) {
            return try ValueCodec.decode(bytes, in: &self.machine.workspace.arena)
        } catch {
            let limit = self.machine.workspace.limits.memoryBytes
            let code: EvaluationError.Code =
                error == .outOfMemory
                ? .memoryLimit(bytes: Int64(limit)) : .host(message: "cannot decode \(noun) of an actor: \(error)")
            throw EvaluationError(code, at: SourceRange(start: 0, end: 0))
        }
    }

    private func range(of function: FunctionIndex) -> SourceRange {
        self.actors.program.functions[function.rawValue].lambda?.range ?? SourceRange(start: 0, end: 0)
    }
}
