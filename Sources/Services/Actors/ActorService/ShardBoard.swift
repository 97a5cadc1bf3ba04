internal import ActorsCore
internal import Engine
internal import Locks
internal import Platform

/// The shared state of a ``TransientSystem``'s threads, and the signals that they use to wake each other.
///
/// Isolation: any thread. Neither the log nor a shard is called while the lock is held.
final class ShardBoard: Sendable {
    struct State {
        var schedule: ShardSchedule
        var links: ActorLinks
        var failureNotices: FailureNoticeExecutor
        var types: [ActorType]

        /// The assignment of actors to nodes, or nil until this node has learned the cluster membership.
        var homes: TransientPlacement?

        /// The version of the last log entry processed.
        var version: UInt64?

        var replies = ClientReplies()

        /// The sleeping threads.
        var sleepers: [Int] = []

        /// The number of threads that are busy-waiting for a change of ``ShardBoard/handoffCount``.
        var pollerCount = 0

        /// The time at which the timer thread next wakes.
        var alarm = Int64.max
        var isClosed = false
    }

    let state: Mutex<State>

    /// The wakeup signals, one for each shard worker thread.
    let wakeups: [Wakeup]
    let timer = Wakeup()

    /// The number of rounds that have ended while a thread was polling.
    let handoffCount = Atomic(0)

    init(_ state: State) {
        self.wakeups = (0..<state.schedule.shardCount).map { _ in Wakeup() }
        self.state = Mutex(state)
    }

    /// Modifies the state from outside the thread pool, and wakes a thread unless a running thread will pick up the
    /// change.
    func change<Result: Sendable>(_ body: (inout State) -> Result) -> Result {
        let (result, sleeper) = self.state.withLock { state in
            let result = body(&state)
            return (result, state.schedule.takenCount == 0 ? state.takeSleeper() : nil)
        }
        if let sleeper { self.wakeups[sleeper].signal() }
        return result
    }

    /// Wakes another thread if a shard is waiting to run.
    ///
    /// Busy threads call this.
    ///
    /// - Returns: Whether the system is shutting down.
    @discardableResult
    func summon() -> Bool {
        let (sleeper, isClosed) = self.state.withLock { ($0.takeSleeper(), $0.isClosed) }
        if let sleeper { self.wakeups[sleeper].signal() }
        return isClosed
    }
}

extension ShardBoard.State {
    /// Removes and returns a sleeping thread, or returns nil if none is needed or none is sleeping.
    mutating func takeSleeper() -> Int? { self.schedule.hasFree ? self.sleepers.popLast() : nil }

    /// Distributes a batch of messages among the shards.
    ///
    /// The batch is dropped unless all of its messages are addressed to the program's actors.
    mutating func add(_ batch: [UInt8]) {
        let shards = TransientMessage.divide(batch, for: self.types, shardCount: self.schedule.shardCount) ?? []
        for (shard, rows) in shards.enumerated() { self.schedule.add(rows, to: shard) }
    }
}
