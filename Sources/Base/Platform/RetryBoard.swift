internal import Locks
internal import SimulationSwitch

/// The reasons why a job is retrying requests to external systems, which `weir why` shows.
///
/// Isolation: any thread.
package final class RetryBoard: Sendable {
    private struct State {
        var retryingCount = 0
        var reason: String?
        var shownUntil = ContinuousClock.Instant.current
    }

    /// The board of a process that runs one program, which is any process but a node, or that of a tenant.
    package static var process: RetryBoard { Tenant.current?.retries ?? self.boards.value }
    private static let boards = ProcessLocal { RetryBoard() }
    private static let bound = TaskLocal<RetryBoard?>(wrappedValue: nil)

    /// The board to which the connectors that are now being created report.
    package static var current: RetryBoard { self.bound.get() ?? self.process }

    /// The interval at which a worker sends its ``problem``.
    package static let noteMilliseconds: Int64 = 500

    /// The time for which a reason stays visible after its retry, so that intermittent failures are also shown.
    private static let lifetime = Duration.seconds(3)

    private let state = Mutex(State())

    package init() {}

    /// Runs `body` with this board as the current one.
    package func run<Value>(_ body: () -> Value) -> Value { Self.bound.withValue(self) { body() } }

    /// The latest reason, or nil if no request is being retried.
    package var problem: String? {
        self.state.withLock {
            $0.retryingCount > 0 || $0.shownUntil > ContinuousClock.Instant.current ? $0.reason : nil
        }
    }

    /// Records a new reason, if any, and a change in the number of requests that are being retried.
    package func report(_ reason: String?, adding count: Int = 0) {
        self.state.withLock { state in
            state.retryingCount += count
            state.reason = reason ?? state.reason
            state.shownUntil = ContinuousClock.Instant.current + Self.lifetime
        }
    }
}
