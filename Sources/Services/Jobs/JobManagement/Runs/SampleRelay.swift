internal import JobsCore
internal import Locks
internal import Platform
internal import WorkerService

/// The relay between the watchers of a job's records and the worker that runs its streams.
///
/// Isolation: any thread.
final class SampleRelay: Sendable {
    private let state = Mutex<(queues: SampleQueues, worker: ProgramListener?)>((SampleQueues(), nil))

    func connect(_ worker: ProgramListener?) { self.state.withLock { $0.worker = worker } }

    /// Returns what the worker has sent for the watcher so far, and asks it for more.
    func poll(_ request: SampleRequest) -> SampleReply {
        let (reply, worker) = self.state.withLock { state -> (SampleReply, ProgramListener?) in
            guard state.queues.renew(request, now: SystemMonotonicClock().milliseconds) else {
                return (.tooManyWatchers, nil)
            }
            return (.sample(state.queues.take(for: request.watcher)), state.worker)
        }
        worker?.send(.sample(request))
        return reply
    }

    func add(_ sample: StageSample, for watcher: UInt64) { self.state.withLock { $0.queues.add(sample, for: watcher) } }
}
