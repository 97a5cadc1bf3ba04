private import Synchronization

/// A monitor of the process's peak anonymous memory, which the kernel does not record.
///
/// A thread takes 50 samples per second, so shorter peaks are missed unless ``sample()`` is called during them.
package final class PeakMemoryWatch: Sendable {
    private let peak = Atomic<Int64>(0)

    package init() {}

    /// The largest amount of anonymous memory sampled so far.
    package var anonymousBytesPeak: Int64 { self.peak.load(ordering: .relaxed) }

    /// Takes a sample and returns the peak so far.
    @discardableResult
    package func sample() -> Int64 {
        let now = ProcessUsage.anonymousBytesNow()
        return self.peak.max(now, ordering: .relaxed).newValue
    }

    /// Takes samples periodically while `body` runs.
    package func watch<Outcome, Failure: Error>(
        during body: () throws(Failure) -> Outcome
    ) throws(Failure) -> Outcome {
        let isRunning = WatchFlag()
        // If the thread cannot be started, only the two samples below are taken. This statistic is not important enough
        // to justify an error.
        let thread = try? PinnedThreads(count: 1, name: "weir-memory", isPinned: false) { _ in
            while isRunning.value.load(ordering: .relaxed) {
                self.sample()
                Wakeup().wait(milliseconds: 20)
            }
        }
        self.sample()
        let outcome = Result(catching: body)
        self.sample()
        isRunning.value.store(false, ordering: .relaxed)
        if let thread { thread.join() }
        return try outcome.get()
    }
}

private final class WatchFlag: Sendable {
    let value = Atomic<Bool>(true)
}
