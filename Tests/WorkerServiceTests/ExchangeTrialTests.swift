import Locks
import Platform
import Testing
import WorkerService

@Suite struct ExchangeTrialTests {
    @Test func `the measured byte count matches what was sent`() throws {
        let byteCount = 3 << 20
        let sender = Mutex<PinnedThreads?>(nil)

        let metrics = try ExchangeTrial(nil).receive(clock: SystemMonotonicClock()) { port in
            try sender.withLock { thread in
                thread = try PinnedThreads(count: 1, name: "sender", isPinned: false) { _ in
                    do {
                        try ExchangeTrial(nil).send(byteCount: byteCount, to: port)
                    } catch {
                        Issue.record(error)
                    }
                }
            }
        }
        sender.withLock { $0.take()?.join() }

        // Only whole batches are sent.
        #expect((byteCount..<byteCount + 65_536).contains(metrics.byteCount))
        #expect(metrics.duration > .zero)
    }
}
