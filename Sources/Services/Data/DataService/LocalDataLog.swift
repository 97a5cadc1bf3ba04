package import ClusterService
internal import CoreTypes
package import DataCore
package import Environment
internal import Locks
internal import Platform

/// An in-memory ``DataStore`` for programs that run on one machine.
///
/// Its contents are lost when the process ends.
///
/// Isolation: any thread. Observers are called on the thread that changes the data.
package final class LocalDataLog: DataLog {
    private struct State {
        var store = DataStore()
        var index: UInt64 = 0
        var time = TickPolicy()
        var deferred = DeferredWrites<DataRequest>()
        var followers: [any DataFollower] = []

        /// Whether the timer thread will check the store again without being signalled.
        var isTiming = false
        var isClosed = false
    }

    private static let places = DataPlaces(itself: ReplicaID(node: 1), all: [ReplicaID(node: 1)])
    private static let closed = ClusterError.refused("cannot write: the program is ending")
    private static let tickMilliseconds: Int64 = 5

    private let clock: any MonotonicClock
    private let state = Mutex(State())
    private let timer = Wakeup()
    private let timekeeper = Mutex<PinnedThreads?>(nil)

    /// Creates an empty store and starts the thread that advances its clock.
    package init(clock: any MonotonicClock = SystemMonotonicClock()) throws(EnvironmentError) {
        self.clock = clock
        try self.timekeeper.withLock { timekeeper throws(EnvironmentError) in
            timekeeper = try PinnedThreads(count: 1, name: "weir-time", isPinned: false) { [weak self] _ in
                self?.keepTime()
            }
        }
    }

    /// Stops the timer thread, after which the store clock no longer advances.
    package func close() {
        self.state.withLock { state in
            state.isClosed = true
            for request in state.deferred.takeAll() { request.give(.failure(Self.closed)) }
        }
        self.timer.signal()
        self.timekeeper.withLock { $0 = nil }
    }

    package func commit(_ requests: [DataRequest]) {
        let startsTimer = self.state.withLock { state in
            Self.perform(requests, &state)
            Self.retryDeferred(&state)
            Self.notifyFollowers(&state)
            defer { state.isTiming = state.isTiming || state.store.hasDeadlines }
            return !state.isTiming && state.store.hasDeadlines
        }
        if startsTimer { self.timer.signal() }
    }

    package func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void) {
        give(.success(self.state.withLock { $0.store.reply(query.encoded) }))
    }

    package func add(_ follower: any DataFollower) {
        self.state.withLock { state in
            state.followers.append(follower)
            follower.changed(state.store, Self.places)
        }
    }

    package func remove(_ follower: any DataFollower) {
        self.state.withLock { $0.followers.removeAll { $0 === follower } }
    }

    package func show(to follower: any DataFollower) {
        self.state.withLock { follower.changed($0.store, Self.places) }
    }

    private static func perform(_ command: DataCommand, _ state: inout State) -> DataOutcome {
        state.index += 1
        return state.store.perform(command, at: state.index)
    }

    private static func perform(_ requests: [DataRequest], _ state: inout State) {
        for request in requests {
            let outcome = self.perform(.transact(request.transaction), &state)
            if outcome != .deferred {
                request.give(.success(outcome))
            } else if state.isClosed {
                request.give(.failure(self.closed))
            } else if !state.deferred.add(request, for: request.transaction, at: state.store.time) {
                request.give(.failure(.overloaded))
            }
        }
    }

    /// Retries deferred transactions until none is ready to retry.
    ///
    /// A loop is needed because a deferred transaction may itself hold a reservation and unblock others when it
    /// commits.
    private static func retryDeferred(_ state: inout State) {
        while !state.deferred.isEmpty {
            let due = state.deferred.takeDue(in: state.store, at: state.store.time)
            guard !due.isEmpty else { return }
            self.perform(due, &state)
        }
    }

    private static func notifyFollowers(_ state: inout State) {
        for follower in state.followers { follower.changed(state.store, self.places) }
    }

    // MARK: Time

    private func keepTime() {
        while !self.state.withLock({ $0.isClosed }) {
            let now = Int64(self.clock.now / .milliseconds(1))
            let isTiming = self.state.withLock { state in
                if let tick = state.time.inspect(at: state.store, isLeader: true, now: now) {
                    state.time.ended(Self.perform(tick, &state))
                    Self.retryDeferred(&state)
                    Self.notifyFollowers(&state)
                }
                state.isTiming = state.store.hasDeadlines
                return state.isTiming
            }
            if isTiming { self.timer.wait(milliseconds: Self.tickMilliseconds) } else { self.timer.wait() }
        }
    }
}
