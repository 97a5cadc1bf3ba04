package import FluentSyntax

/// Runs actors a message at a time: one for each thread.
///
/// It knows no clock, disk or other actor: states and messages come and go as bytes of ``ValueCodec``.
package struct ActorMachine: ~Copyable {
    let actors: CompiledActors
    var machine: Machine<ActorHost>

    package init(_ actors: CompiledActors, limits: MachineLimits = MachineLimits()) {
        self.actors = actors
        self.machine = Machine(program: actors.program, limits: limits, host: ActorHost(actors))
    }

    /// Makes steps that run long look at `isCancelled` now and then, and fail when it says so.
    package mutating func stop(when isCancelled: @escaping @Sendable () -> Bool) {
        self.machine.stop(when: isCancelled)
    }

    /// Where actors are spawned from now on; nil in a process that is alone.
    package mutating func use(_ nodes: ActorNodes?) { self.machine.host.nodes = nodes }

    /// The encoded state with which an actor begins.
    ///
    /// - Parameters:
    ///   - type: Its place in ``CompiledActors/types``.
    ///   - itself: Who it is.
    ///   - moment: The world for this.
    /// - Returns: Bytes of ``ValueCodec``.
    /// - Throws: What `:state` fails with, or that its value can't be stored.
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

    /// The kind of the state with which actors of a type begin, with the names of its fields: `map of count, items`.
    ///
    /// - Returns: Empty where that says nothing about later states, or needs a key.
    package mutating func shape(of type: Int) -> String {
        let nobody = ActorAddress(program: "", type: self.actors.types[type].name)
        guard
            let bytes = try? self.initialState(
                of: type,
                for: nobody,
                at: ActorMoment(millisecondsSince1970: 0, seed: 0)
            ),
            let state = try? self.decode(bytes, "the state"), !state.has(.nil)
        else { return "" }
        guard state.has(.map) else { return state.has(.integer) || state.has(.float) ? "number" : state.typeName }
        let names = (0..<state.count).map { state.pairs[2 * $0] }.filter { $0.has(.keyword) }.map(\.text.string)
        return names.isEmpty ? state.typeName : "\(state.typeName) of \(names.sorted().joined(separator: ", "))"
    }

    /// Whether a type says how to make its states of older ones.
    package func upgrades(_ type: Int) -> Bool { self.actors.functions[type].upgrade != nil }

    /// A state that an older version of the type has left, as this one wants it.
    ///
    /// - Returns: The same bytes where the type has no `:upgrade`.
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

    /// Gives an actor one message.
    ///
    /// - Parameters:
    ///   - type: Its place in ``CompiledActors/types``.
    ///   - itself: Who it is.
    ///   - state: Its encoded state.
    ///   - message: The ``ActorMessage/content``.
    ///   - moment: The world for this step.
    /// - Returns: What it did, which is still to be done.
    /// - Throws: What the clause that took the message fails with; nothing of what it did is to be kept then.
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

    /// The same for a step that may use exact data: what it does is added to what the turn has done.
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

    /// Adds what a function does to exact data to `work`, or nothing where it fails.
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
                ? .memoryLimit(bytes: Int64(limit)) : .host(message: "can't decode \(noun) of an actor: \(error)")
            throw EvaluationError(code, at: SourceRange(start: 0, end: 0))
        }
    }

    private func range(of function: FunctionIndex) -> SourceRange {
        self.actors.program.functions[function.rawValue].lambda?.range ?? SourceRange(start: 0, end: 0)
    }
}
