package import Columns
internal import Platform
package import QueryExecution
internal import Synchronization

/// The queue that limits how many queries run at the same time.
///
/// Each waiting query blocks a thread, so the limits on connections also bound the queue.
package final class QueryAdmission: StatementAdmission {
    package static let runningLimit = 4
    private static let waitSecondsLimit: Int64 = 30
    private static let cancellationPollMilliseconds: Int64 = 100

    private let state = Mutex<(running: Int, waiting: [Wakeup])>((0, []))

    package init() {}

    var counts: (running: Int, queued: Int) { self.state.withLock { ($0.running, $0.waiting.count) } }

    /// Waits until the query may run, after which the caller must call ``leave()``.
    package func enter(_ cancellation: QueryCancellation) throws(QueryError) {
        let wakeup = Wakeup()
        let deadline = SystemMonotonicClock().milliseconds + Self.waitSecondsLimit * 1_000
        self.state.withLock { $0.waiting.append(wakeup) }
        defer {
            self.state.withLock { state in
                state.waiting.removeAll { $0 === wakeup }
                state.waiting.first?.signal()
            }
        }
        while SystemMonotonicClock().milliseconds < deadline {
            guard !cancellation.isCancelled else { throw .cancelled }
            let isAdmitted = self.state.withLock { state in
                guard state.running < Self.runningLimit, state.waiting.first === wakeup else { return false }
                state.running += 1
                return true
            }
            if isAdmitted { return }
            wakeup.wait(milliseconds: Self.cancellationPollMilliseconds)
        }
        throw QueryError(
            "insufficient-resources",
            "the query did not start within \(Self.waitSecondsLimit) s, because \(Self.runningLimit) others are running",
            help: "try again later, or use another node",
            cause: .transient
        )
    }

    package func leave() {
        self.state.withLock { state in
            state.running -= 1
            state.waiting.first?.signal()
        }
    }
}
