internal import ActorsCore
internal import DataCore
internal import Engine
internal import FluentSyntax

/// A checker that evaluates a program's invariants against a snapshot of the store.
final class InvariantChecker {
    private let actors: CompiledActors
    private let program: String
    private var machine: ActorMachine

    /// A second virtual machine, which computes the initial states of actors while `machine` is running.
    private var initialStateMachine: ActorMachine
    private var firstStates: [ActorAddress: [UInt8]] = [:]

    init(_ actors: CompiledActors, program: String, limits: MachineLimits) {
        self.actors = actors
        self.program = program
        self.machine = ActorMachine(actors, limits: limits)
        self.initialStateMachine = ActorMachine(actors, limits: limits)
    }

    /// Returns the first invariant that is violated.
    ///
    /// `transients` holds the states of the transient actors.
    func brokenInvariant(
        in store: DataStore,
        _ transients: [ActorAddress: [UInt8]],
        at moment: ActorMoment
    ) -> SimulatedActors.Failure? {
        for (place, name) in self.actors.invariants.enumerated() {
            do throws(EvaluationError) {
                let holds = try self.machine.holds(
                    place,
                    of: self.program,
                    at: moment,
                    reading: StoreCopy(store)
                ) { [unowned self] address throws(EvaluationError) in
                    if let state = transients[address] { return state }
                    return try self.state(of: address, in: store, at: moment)
                }
                if !holds { return .broken(invariant: name, reason: nil) }
            } catch {
                return .broken(invariant: name, reason: error.code.message)
            }
        }
        return nil
    }

    /// Returns the state in which the actor would handle its next message, or nil if the actor would have to be spawned
    /// first.
    func state(
        of address: ActorAddress,
        in store: DataStore,
        at moment: ActorMoment
    ) throws(EvaluationError) -> [UInt8]? {
        if let row = address.dataKey.flatMap({ store[$0] }), let record = try? ActorRecord(row.value) {
            return record.state
        }
        guard let type = self.actors.index(of: address.type), self.actors.types[type].placement != .anywhere else {
            return nil
        }
        if let known = self.firstStates[address] { return known }
        let state = try self.initialStateMachine.initialState(of: type, for: address, at: moment)
        self.firstStates[address] = state
        return state
    }
}
