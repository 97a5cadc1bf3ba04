internal import ActorSimulation
internal import ActorsCore
package import ClusterService
internal import CoreTypes
package import DataCore
package import DataService
internal import Engine
internal import Environment
internal import Locks
package import Platform

/// The transactional store of a program whose actors are simulated.
///
/// Before each read or write, the actors take the steps that the schedule specifies.
///
/// Isolation: the thread of the program, which never sleeps.
package final class SimulatedDataLog: DataLog, WallClock {
    private struct State: ~Copyable {
        var actors: SimulatedActors
        var followers: [any DataFollower] = []
    }

    private static let places = DataPlaces(itself: ReplicaID(node: 1), all: [ReplicaID(node: 1)])

    private let state: Mutex<State>

    init(_ schedule: SimulatedSchedule, recordsTrace: Bool) {
        self.state = Mutex(State(actors: SimulatedActors(schedule, recordsTrace: recordsTrace)))
    }

    /// Whether the run was cut short because it might continue forever.
    var isCut: Bool { self.state.withLock { $0.actors.isCut } }
    var isOver: Bool { self.state.withLock { $0.actors.isOver } }
    var failure: SimulatedActors.Failure? { self.state.withLock { $0.actors.failure } }
    var refusal: String? { self.state.withLock { $0.actors.refusal } }
    var moves: [SimulatedMove] { self.state.withLock { $0.actors.moves } }
    var story: [ActorStory.Event] { self.state.withLock { $0.actors.story?.events ?? [] } }

    package var millisecondsSince1970: Int64 { self.state.withLock { $0.actors.now } }

    // MARK: The program

    func use(_ actors: CompiledActors, of program: String, limits: MachineLimits) {
        self.state.withLock { $0.actors.use(actors, of: program, limits: limits) }
    }

    func fail(_ failure: SimulatedActors.Failure) { self.state.withLock { $0.actors.fail(failure) } }

    func note(_ text: String) { self.state.withLock { $0.actors.note(text) } }

    /// Runs all actors to completion.
    func finish() { self.state.withLock { $0.actors.finish() } }

    // MARK: Data log

    package func commit(_ requests: [DataRequest]) {
        for request in requests {
            let outcome = self.state.withLock { state in
                // The removal of a consumed reply is not observable, so there is no need to schedule actors before it.
                if !request.transaction.onlyForgets { state.actors.letOthersAct() }
                return state.actors.commit(request.transaction)
            }
            request.give(.success(outcome))
        }
        self.showAll()
    }

    package func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void) {
        let reply = self.state.withLock { state in
            state.actors.letOthersAct()
            return state.actors.store.reply(query.encoded)
        }
        give(.success(reply))
    }

    package func askNodes(_ request: [UInt8], _ give: @escaping @Sendable (Result<[[UInt8]], ClusterError>) -> Void) {
        let survey = TransientSurvey.Request(request).map { request in
            self.state.withLock { $0.actors.survey(request) }
        }
        give(.success(survey.map { [$0.encoded] } ?? []))
    }

    package func add(_ follower: any DataFollower) {
        self.state.withLock { $0.followers.append(follower) }
        self.show(to: follower)
    }

    package func remove(_ follower: any DataFollower) {
        self.state.withLock { $0.followers.removeAll { $0 === follower } }
    }

    package func show(to follower: any DataFollower) {
        self.state.withLock { follower.changed($0.actors.store, Self.places) }
    }

    private func showAll() {
        self.state.withLock { state in
            for follower in state.followers { follower.changed(state.actors.store, Self.places) }
        }
    }

    package func wait(for wakeup: Wakeup, atMost milliseconds: Int64) {
        self.state.withLock { $0.actors.advance(waitingAtMost: milliseconds) }
        self.showAll()
    }

    package var now: Duration { .milliseconds(self.millisecondsSince1970) }

    /// Lets the actors take a step.
    ///
    /// If none can, the program is waiting for something that will never happen, and the run fails.
    package func wait(for wakeup: Wakeup, milliseconds: Int64) {
        self.state.withLock { state in
            let progress = state.actors.advance(isProgramWaiting: true)
            if progress == .idle, !state.actors.isOver { state.actors.fail(.stuck) }
        }
        self.showAll()
    }
}

extension DataTransaction {
    /// Whether the transaction only removes replies that have been consumed.
    fileprivate var onlyForgets: Bool {
        self.operations.allSatisfy { operation in
            if case .remove(let key) = operation { key.space == ActorRequest.space } else { false }
        }
    }
}
