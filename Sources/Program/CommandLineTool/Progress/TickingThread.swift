import Platform
import Synchronization

/// A thread that calls a function periodically while other work runs.
enum TickingThread {
    /// Runs `body`, and calls `tick` at the given interval until `body` returns.
    ///
    /// This function then returns immediately, without waiting for the next tick.
    static func during<Outcome>(
        every milliseconds: Int32,
        tick: @escaping @Sendable () -> Void,
        body: () -> Outcome
    ) -> Outcome {
        let end = Wakeup()
        let hasEnded = Atomic(false)
        // If the thread cannot be created, run without ticks: missing progress output should not fail the run.
        let thread = try? PinnedThreads(count: 1, name: "weir-progress", isPinned: false) { _ in
            while true {
                end.wait(milliseconds: Int64(milliseconds))
                if hasEnded.load(ordering: .relaxed) { break }
                tick()
            }
        }
        let outcome = body()
        hasEnded.store(true, ordering: .relaxed)
        end.signal()
        if let thread { thread.join() }
        return outcome
    }
}
