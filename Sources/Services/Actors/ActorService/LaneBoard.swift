internal import ActorsCore
internal import Engine
internal import Platform
internal import Synchronization

/// What the threads of a ``TransientSystem`` share, and how they wake each other.
///
/// Isolation: any thread; nothing is asked of the log or a lane while the lock is held.
final class LaneBoard: Sendable {
    struct State {
        var schedule: LaneSchedule
        var links: ActorLinks
        var wills: WillExecutor
        var types: [ActorType]

        /// Nil until the node knows the others.
        var homes: TransientHomes?

        /// The newest entry of the log that was looked at.
        var version: UInt64?

        var answers = ClientAnswers()

        /// Threads that sleep.
        var sleepers: [Int] = []

        /// When the thread for time looks next.
        var alarm = Int64.max
        var isClosed = false
    }

    let state: Mutex<State>

    /// One for each thread that runs lanes.
    let wakeups: [Wakeup]
    let timer = Wakeup()

    init(_ state: State) {
        self.wakeups = (0..<state.schedule.laneCount).map { _ in Wakeup() }
        self.state = Mutex(state)
    }

    /// Changes something from outside, and wakes a thread unless one is at work, which finds it.
    func change<Result: Sendable>(_ body: (inout State) -> Result) -> Result {
        let (result, sleeper) = self.state.withLock { state in
            let result = body(&state)
            return (result, state.schedule.takenCount == 0 ? state.takeSleeper() : nil)
        }
        if let sleeper { self.wakeups[sleeper].signal() }
        return result
    }

    /// For a thread that has enough to do: wakes another one, where a lane waits.
    ///
    /// - Returns: Whether everything is being ended.
    @discardableResult
    func summon() -> Bool {
        let (sleeper, isClosed) = self.state.withLock { ($0.takeSleeper(), $0.isClosed) }
        if let sleeper { self.wakeups[sleeper].signal() }
        return isClosed
    }
}

extension LaneBoard.State {
    /// Nil where none is needed, or none sleeps.
    mutating func takeSleeper() -> Int? { self.schedule.hasFree ? self.sleepers.popLast() : nil }

    /// Sorts a batch into the lanes; one that isn't letters for the program's actors is dropped.
    mutating func add(_ batch: [UInt8]) {
        let lanes = TransientLetter.divide(batch, for: self.types, laneCount: self.schedule.laneCount) ?? []
        for (lane, rows) in lanes.enumerated() { self.schedule.add(rows, to: lane) }
    }
}
