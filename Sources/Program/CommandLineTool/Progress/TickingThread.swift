private import Glibc
import Platform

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
        var ends: [Int32] = [-1, -1]
        // If the pipe or thread cannot be created, run without ticks: missing progress output should not fail the run.
        guard unsafe pipe(&ends) == 0 else { return body() }
        let (reading, writing) = (ends[0], ends[1])
        for descriptor in ends { _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC) }
        let thread = try? PinnedThreads(count: 1, name: "weir-progress", isPinned: false) { _ in
            var request = pollfd(fd: reading, events: Int16(POLLIN), revents: 0)
            while true {
                let count = unsafe poll(&request, 1, milliseconds)
                if count > 0 { break }
                // A signal also ends the poll, but an extra tick is harmless.
                tick()
            }
        }
        let outcome = body()
        // Closing the pipe wakes the thread.
        close(writing)
        if let thread { thread.join() }
        close(reading)
        return outcome
    }
}
