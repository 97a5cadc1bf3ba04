private import Locks
internal import Platform
internal import WorkerService

/// The sinks that a stream's workers write themselves, and the manager's observers of their records.
///
/// Isolation: any thread.
final class SharedOutput: Sendable {
    private struct State {
        var plans: [SinkPlan] = []
        var orders: [WrittenOutput.Sink: OutputOrder] = [:]
        var watches: [WrittenOutput.Sink: DisorderWatch] = [:]
        var hindrance: (text: String, time: Duration)?
    }

    private let state = Mutex(State())

    var plans: [SinkPlan] { self.state.withLock { $0.plans } }

    /// How long a hindrance lasts unless its worker reports it again.
    private static let hindranceLifetime = Duration.seconds(2)

    /// The error that is blocking a worker's writes, if any.
    var hindrance: String? {
        guard let (text, time) = self.state.withLock({ $0.hindrance }) else { return nil }
        return SystemMonotonicClock().now - time < Self.hindranceLifetime ? text : nil
    }

    /// Adds a sink, with the order of its outbox or the watch of its direct writes.
    func add(_ plan: SinkPlan, order: OutputOrder? = nil, watch: DisorderWatch? = nil) {
        self.state.withLock { state in
            state.plans.append(plan)
            (state.orders[plan.sink], state.watches[plan.sink]) = (order, watch)
        }
    }

    func note(_ sink: WrittenOutput.Sink, _ span: OutputSpan) {
        if !span.hindrance.isEmpty {
            return self.state.withLock { $0.hindrance = (span.hindrance, SystemMonotonicClock().now) }
        }
        let (order, watch) = self.state.withLock { ($0.orders[sink], $0.watches[sink]) }
        order?.noteOutput(newest: span.newest)
        watch?.update { $0.add(span) }
    }
}
