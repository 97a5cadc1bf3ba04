internal import Environment
internal import Locks
internal import Platform

/// A set of pinned threads, each of which runs its subtasks one step at a time in round-robin order.
///
/// A waiting subtask runs again when its thread's wakeup is signalled.
///
/// ## Order of calls
/// Call `start` once, then `join` once. `cancelAll` may be called from any thread in between.
final class SubtaskThreads: Sendable {
    let wakeups: [Wakeup]
    private let name: String
    private let isPinned: Bool
    private let isCancelled = Atomic<Bool>(false)
    private let isStarted = Atomic<Bool>(false)
    private let runningCount: Atomic<Int>
    private let threads = Mutex<PinnedThreads?>(nil)

    /// Creates the set.
    ///
    /// If `isPinned` is true, each thread is pinned to its own processor. Processes that share a machine leave
    /// scheduling to the kernel.
    init(count: Int, name: String, isPinned: Bool = true) {
        precondition(count >= 1, "a worker has at least one thread")
        self.wakeups = (0..<count).map { _ in Wakeup() }
        self.runningCount = Atomic(count)
        self.name = name
        self.isPinned = isPinned
    }

    /// Makes every subtask abort at its next step.
    func cancelAll() {
        self.isCancelled.store(true, ordering: .releasing)
        for wakeup in self.wakeups { wakeup.signal() }
    }

    /// A function that returns whether all subtasks must abort.
    ///
    /// Long-running work polls it within a step.
    var isCancelledNow: @Sendable () -> Bool { { self.isCancelled.load(ordering: .relaxed) } }

    /// Whether the threads were started.
    var hasStarted: Bool { self.isStarted.load(ordering: .acquiring) }

    /// Whether all threads have been started and have finished their work.
    var isOver: Bool { self.runningCount.load(ordering: .acquiring) == 0 }

    /// Records that the caller is running the subtasks manually, and whether all of them have ended.
    func noteStepping(isOver: Bool) {
        self.isStarted.store(true, ordering: .releasing)
        if isOver { self.runningCount.store(0, ordering: .releasing) }
    }

    /// Starts the threads, each of which calls `body` with its thread index.
    func start(_ body: @escaping @Sendable (Int) -> Void) throws(EnvironmentError) {
        self.isStarted.store(true, ordering: .releasing)
        try self.threads.withLock { held throws(EnvironmentError) in
            held = try PinnedThreads(
                count: self.wakeups.count,
                name: self.name,
                isPinned: self.isPinned
            ) { thread in
                body(thread)
                self.runningCount.subtract(1, ordering: .releasing)
            }
        }
    }

    /// Waits until every thread has ended.
    func join() {
        // The lock can be held while waiting, because only the caller that started the threads takes it.
        self.threads.withLock { $0.take()?.join() }
    }

    /// Steps the subtasks of a thread until all have ended.
    ///
    /// On cancellation, calls `cancel` with each remaining subtask. `continues` is called after each round, with whether
    /// a subtask has progressed, and returns false if the thread may wait.
    func run<Member>(
        _ members: [Member],
        thread: Int,
        step: (Member) -> SubtaskStep,
        cancel: (Member) -> Void,
        continues: (Bool) -> Bool = { $0 }
    ) {
        var members = members
        let tenant: Tenant? = Tenant.current
        tenant?.note(isComputing: true)
        defer { tenant?.note(isComputing: false) }
        while !members.isEmpty {
            if self.isCancelled.load(ordering: .acquiring) {
                members.forEach(cancel)
                return
            }
            var hasProgressed = false
            members.removeAll { member in
                switch step(member) {
                case .progressed:
                    hasProgressed = true
                    return false
                case .waiting:
                    return false
                case .ended:
                    hasProgressed = true
                    return true
                }
            }
            guard !continues(hasProgressed) else { continue }
            tenant?.note(isComputing: false)
            self.wakeups[thread].wait()
            tenant?.note(isComputing: true)
        }
    }
}
