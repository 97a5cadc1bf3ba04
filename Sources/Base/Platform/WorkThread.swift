package import Environment
private import Locks

/// A thread that runs posted closures in order, for work that blocks on disks or other machines.
///
/// Isolation: any thread may post. Do not call ``close()`` on the thread itself. The last reference may be released
/// there, in which case the thread is not joined.
package final class WorkThread: Sendable {
    private struct State {
        var waiting: [@Sendable () -> Void] = []
        var isClosed = false
    }

    /// The work queue, which is a separate object so that the thread does not retain its `WorkThread`.
    private final class Queue: Sendable {
        let state = Mutex(State())
        let wakeup = Wakeup()

        func run() {
            while true {
                let (next, isClosed) = self.state.withLock { state in
                    (state.waiting.isEmpty ? nil : state.waiting.removeFirst(), state.isClosed)
                }
                if isClosed { return }
                if let next { next() } else { self.wakeup.wait() }
            }
        }
    }

    private let queue = Queue()
    private let threads: Mutex<PinnedThreads?>

    /// Starts the thread.
    ///
    /// `name` is the thread name that tools show, of at most 12 bytes. If `isLowPriority` is true, the thread has a lower
    /// priority than threads that process records.
    package init(name: String, isLowPriority: Bool = false) throws(EnvironmentError) {
        let queue = self.queue
        self.threads = Mutex(
            try PinnedThreads(count: 1, name: name, isPinned: false, isLowPriority: isLowPriority) { _ in queue.run() }
        )
    }

    /// Queues a closure.
    ///
    /// Does nothing after ``close()``.
    package func post(_ work: @escaping @Sendable () -> Void) {
        self.queue.state.withLock { if !$0.isClosed { $0.waiting.append(work) } }
        self.queue.wakeup.signal()
    }

    /// Waits until all posted work has run.
    ///
    /// Do not call this after ``close()``.
    package func drain() {
        let end = Wakeup()
        self.post { end.signal() }
        end.wait()
    }

    /// Waits for the running closure to return, and discards the queued ones.
    package func close() {
        // Release the closures outside the lock, because they may hold the last references to other objects.
        _ = self.queue.state.withLock { state in
            defer { state = State(isClosed: true) }
            return state.waiting
        }
        self.queue.wakeup.signal()
        self.threads.withLock { $0 = nil }
    }

    deinit { self.close() }
}
