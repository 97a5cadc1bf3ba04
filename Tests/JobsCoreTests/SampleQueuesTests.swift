import JobsCore
import Testing

struct SampleQueuesTests {
    private func request(_ watcher: Int) -> SampleRequest {
        SampleRequest(watcher: UInt64(watcher), stage: "", conditions: [], text: "")
    }

    @Test func `a further watcher is refused until a lease has ended`() {
        var queues = SampleQueues()
        for watcher in 0..<SampleQueues.watcherLimit { _ = queues.renew(self.request(watcher), now: 0) }

        let early = queues.renew(self.request(99), now: SampleQueues.leaseMilliseconds)
        let late = queues.renew(self.request(99), now: SampleQueues.leaseMilliseconds + 1)

        #expect(!early && late)
        #expect(queues.requests == [self.request(99)])
    }

    @Test func `the queue of a slow watcher is bounded, and counts what it leaves out`() {
        var queues = SampleQueues()
        _ = queues.renew(self.request(1), now: 0)
        let sample = StageSample(Array(repeating: StageSample.Record(stage: "read", json: "1"), count: 100))
        for _ in 0..<20 { queues.add(sample, for: 1) }

        let (first, second) = (queues.take(for: 1), queues.take(for: 1))

        #expect(first.records.count == 500 && first.skippedCount == 1_500)
        #expect(second == StageSample())
    }
}
