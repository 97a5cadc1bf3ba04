package import FluentSyntax

/// A `define-invariant`, evaluated: what holds at all times, for whoever simulates a program.
package struct ActorInvariant: Sendable {
    package let name: String
    let condition: Constant
    let range: SourceRange
}

extension Machine where Host: ~Copyable {
    /// The invariant that a `define-invariant` gave to the host; to be called when ``actorDefinition(held:name:at:)`` is.
    ///
    /// - Throws: A global that it uses holds what can't travel.
    package func invariant(
        held number: Int,
        name: String,
        at range: SourceRange
    ) throws(EvaluationError) -> ActorInvariant {
        ActorInvariant(name: name, condition: try self.export(self.held[number], at: range), range: range)
    }
}

extension ActorMachine {
    /// Looks whether an invariant of the program holds.
    ///
    /// - Parameters:
    ///   - invariant: Its place in ``CompiledActors/invariants``.
    ///   - program: The name that its actors have.
    ///   - moment: The world for this.
    ///   - source: Where it reads distributed maps.
    ///   - state: Gives the encoded state of an actor; nil where there is no such actor.
    /// - Returns: The condition's value.
    /// - Throws: What the condition fails with.
    package mutating func holds(
        _ invariant: Int,
        of program: String,
        at moment: ActorMoment,
        reading source: any DataSource,
        state: @escaping (ActorAddress) throws(EvaluationError) -> [UInt8]?
    ) throws(EvaluationError) -> Bool {
        self.machine.beginRecord()
        let nobody = ActorAddress(program: program, type: "")
        self.machine.host.begin(nobody, state: .nil, at: moment, mayAct: false)
        self.machine.host.stateOf = state
        self.machine.host.work = DataWork(reading: source)
        defer {
            self.machine.host.stateOf = nil
            self.machine.host.work = nil
        }
        return try self.machine.call(self.actors.conditions[invariant]).isTruthy
    }
}
