internal import JobsCore
private import Synchronization
internal import WorkerService

/// The sinks that a stream's workers write themselves, and the manager's observers of their records.
///
/// Isolation: any thread.
final class SharedOutput: Sendable {
    private struct State {
        var plans: [SinkPlan] = []
        var orders: [WrittenOutput.Sink: OutputOrder] = [:]
        var watches: [WrittenOutput.Sink: DisorderWatch] = [:]
    }

    private let state = Mutex(State())

    var plans: [SinkPlan] { self.state.withLock { $0.plans } }

    /// Adds a sink, with the order of its outbox or the watch of its direct writes.
    func add(_ plan: SinkPlan, order: OutputOrder? = nil, watch: DisorderWatch? = nil) {
        self.state.withLock { state in
            state.plans.append(plan)
            (state.orders[plan.sink], state.watches[plan.sink]) = (order, watch)
        }
    }

    func note(_ sink: WrittenOutput.Sink, _ span: OutputSpan) {
        let (order, watch) = self.state.withLock { ($0.orders[sink], $0.watches[sink]) }
        order?.add(CheckpointPostponement.Output(newest: span.newest, byteCount: span.byteCount))
        watch?.update { $0.add(span) }
    }
}
