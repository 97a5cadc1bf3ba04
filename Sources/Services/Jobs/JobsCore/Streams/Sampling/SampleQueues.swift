/// The samples that wait for their watchers, in a worker or on the node that manages a job.
///
/// Each request renews a lease, so nothing remains of a watcher that has gone away.
package struct SampleQueues: Sendable {
    private struct Queue {
        var request: SampleRequest
        var sample = StageSample()
        var renewedAt: Int64
    }

    package static let watcherLimit: Int = 16
    package static let leaseMilliseconds: Int64 = 5_000

    private var queues: [UInt64: Queue] = [:]

    package init() {}

    package var requests: [SampleRequest] { self.queues.values.map(\.request) }

    /// Starts or renews a lease, or returns false if there are too many watchers.
    package mutating func renew(_ request: SampleRequest, now: Int64) -> Bool {
        self.expire(now: now)
        guard self.queues[request.watcher] != nil || self.queues.count < Self.watcherLimit else { return false }
        if self.queues[request.watcher]?.request != request {
            self.queues[request.watcher] = Queue(request: request, renewedAt: now)
        }
        self.queues[request.watcher]?.renewedAt = now
        return true
    }

    package mutating func expire(now: Int64) {
        self.queues = self.queues.filter { now - $0.value.renewedAt <= Self.leaseMilliseconds }
    }

    package mutating func add(_ sample: StageSample, for watcher: UInt64) { self.queues[watcher]?.sample.add(sample) }

    /// Removes and returns a watcher's records and counts; the names of the stages remain.
    package mutating func take(for watcher: UInt64) -> StageSample {
        guard let sample = self.queues[watcher]?.sample else { return StageSample() }
        var rest = StageSample()
        (rest.stages, rest.selected) = (sample.stages, sample.selected)
        self.queues[watcher]?.sample = rest
        return sample
    }
}
