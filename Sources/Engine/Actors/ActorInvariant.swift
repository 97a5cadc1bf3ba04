package import FluentSyntax

/// An evaluated `define-invariant`: a condition that must always hold when a program is simulated.
package struct ActorInvariant: Sendable {
    package let name: String
    let condition: Constant
    let range: SourceRange
}

extension Machine where Host: ~Copyable {
    /// Returns the invariant that a `define-invariant` form passed to the host.
    ///
    /// As with ``actorDefinition(held:name:at:)``, call this only when the first actor is needed. Throws if the
    /// condition uses a global whose value cannot be serialised.
    package func invariant(
        held number: Int,
        name: String,
        at range: SourceRange
    ) throws(EvaluationError) -> ActorInvariant {
        ActorInvariant(name: name, condition: try self.export(self.held[number], at: range), range: range)
    }
}

extension ActorMachine {
    /// Evaluates an invariant of the program.
    ///
    /// - Parameters:
    ///   - invariant: The index in ``CompiledActors/invariants``.
    ///   - program: The name of the program to which the actors belong.
    ///   - moment: The time and random seed for the call.
    ///   - source: The source from which distributed maps are read.
    ///   - state: A function that returns the encoded state of an actor, or nil if the actor does not exist.
    /// - Returns: Whether the condition holds.
    /// - Throws: Any error that the condition raises.
    package mutating func holds(
        _ invariant: Int,
        of program: String,
        at moment: ActorMoment,
        reading source: any DataSource,
        state: @escaping (ActorAddress) throws(EvaluationError) -> [UInt8]?
    ) throws(EvaluationError) -> Bool {
        self.machine.beginRecord()
        let placeholder = ActorAddress(program: program, type: "")
        self.machine.host.begin(placeholder, state: .nil, at: moment, mayAct: false)
        self.machine.host.stateOf = state
        self.machine.host.work = DataWork(reading: source)
        defer {
            self.machine.host.stateOf = nil
            self.machine.host.work = nil
        }
        return try self.machine.call(self.actors.conditions[invariant]).isTruthy
    }
}
