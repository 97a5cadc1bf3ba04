internal import Platform
internal import Synchronization

/// The loop in which each thread of a stream runs its own subtasks and, if they all wait, those of a busy thread.
///
/// A subtask is stepped by one thread at a time, so it needs no locks and sees its input in the same order on any
/// thread. Its events always signal the wakeup of its own thread.
///
/// Isolation: any thread.
final class SubtaskScheduler: Sendable {
    // SAFETY: `hasEnded` and the closures are used only between a successful `claim` and the following `release`.
    /// A subtask that any thread can claim.
    final class Entry: @unchecked Sendable {
        private let isClaimed = Atomic<Bool>(false)
        private var hasEnded = false
        private let body: () -> SubtaskStep
        private let abort: () -> Void

        init(step: @escaping () -> SubtaskStep, cancel: @escaping () -> Void) {
            self.body = step
            self.abort = cancel
        }

        fileprivate func claim() -> Bool { !self.isClaimed.exchange(true, ordering: .acquiring) }

        fileprivate func release() { self.isClaimed.store(false, ordering: .releasing) }

        fileprivate func step(isCancelled: Bool) -> SubtaskStep {
            guard !self.hasEnded else { return .ended }
            if isCancelled { self.abort() }
            let step = isCancelled ? .ended : self.body()
            self.hasEnded = step == .ended
            return step
        }
    }

    /// The part of a thread's state that the other threads read.
    private final class Runner: Sendable {
        let wakeup: Wakeup
        let entries = Mutex<[Entry]>([])

        /// The time in nanoseconds at which the thread last woke up, or the maximum if it is not running.
        let awakeSince = Atomic<Int64>(.max)
        let isAsleep = Atomic<Bool>(false)

        init(_ wakeup: Wakeup) { self.wakeup = wakeup }
    }

    /// A claimed subtask of another thread.
    private struct Loan {
        let entry: Entry
        let owner: Runner

        /// Returns the subtask to its owner, which may have missed an event while the subtask was claimed.
        func end() {
            self.entry.release()
            self.owner.wakeup.signal()
        }
    }

    /// The time for which a thread must run before others help it, and the minimum interval between its calls for help.
    ///
    /// Moving a subtask costs more than it saves if the work arrives in shorter bursts.
    private static let busyNanoseconds: Int64 = 1_000_000

    private let runners: [Runner]
    private let isCancelled: @Sendable () -> Bool
    private let clock = SystemMonotonicClock()

    init(_ threads: SubtaskThreads) {
        self.runners = threads.wakeups.map { Runner($0) }
        self.isCancelled = threads.isCancelledNow
    }

    /// Runs a thread until its own subtasks have ended or have been cancelled.
    func run(_ entries: [Entry], thread: Int) {
        let runner = self.runners[thread]
        var own = entries
        var loan: Loan?
        var calledAt = self.clock.nanoseconds
        runner.entries.withLock { $0 = entries }
        runner.awakeSince.store(calledAt, ordering: .relaxed)
        while !own.isEmpty {
            let progressCount = self.step(&own)
            if let held = loan {
                if progressCount == 0, held.entry.step(isCancelled: self.isCancelled()) == .progressed { continue }
                held.end()
                loan = nil
            } else if progressCount == 0 {
                loan = self.borrow(for: thread)
                if loan == nil { calledAt = self.sleep(runner) }
            } else if progressCount > 1, self.clock.nanoseconds - calledAt >= Self.busyNanoseconds {
                calledAt = self.clock.nanoseconds
                self.runners.first { $0.isAsleep.exchange(false, ordering: .relaxed) }?.wakeup.signal()
            }
        }
        runner.awakeSince.store(.max, ordering: .relaxed)
        runner.entries.withLock { $0 = [] }
    }

    /// Steps each unclaimed subtask once, removes those that have ended, and returns how many did not wait.
    private func step(_ entries: inout [Entry]) -> Int {
        var progressCount = 0
        entries.removeAll { entry in
            guard entry.claim() else { return false }
            let step = entry.step(isCancelled: self.isCancelled())
            entry.release()
            if step != .waiting { progressCount += 1 }
            return step == .ended
        }
        return progressCount
    }

    /// Steps the unclaimed subtasks of busy threads until one makes progress, and keeps the claim on that one.
    private func borrow(for thread: Int) -> Loan? {
        let busySince = self.clock.nanoseconds - Self.busyNanoseconds
        for distance in 1..<self.runners.count {
            let owner = self.runners[(thread + distance) % self.runners.count]
            guard owner.awakeSince.load(ordering: .relaxed) <= busySince else { continue }
            for entry in owner.entries.withLock({ $0 }) where entry.claim() {
                let loan = Loan(entry: entry, owner: owner)
                if entry.step(isCancelled: self.isCancelled()) == .progressed { return loan }
                loan.end()
            }
        }
        return nil
    }

    /// Waits for the thread's wakeup, and returns the time afterwards.
    private func sleep(_ runner: Runner) -> Int64 {
        runner.awakeSince.store(.max, ordering: .relaxed)
        runner.isAsleep.store(true, ordering: .relaxed)
        runner.wakeup.wait()
        runner.isAsleep.store(false, ordering: .relaxed)
        let now = self.clock.nanoseconds
        runner.awakeSince.store(now, ordering: .relaxed)
        return now
    }
}
