import JobsCore
import CoreTypes
import Platform
import Testing
import WireFormat

@testable import WorkerService

@Suite struct InboxTests {
    @Test func `a full inbox refuses a batch and wakes the producer when it has capacity again`() throws {
        let producer = Wakeup()
        let inbox = Inbox(producerCount: 1, countLimit: 2, bytesLimit: 1 << 30, consumer: Wakeup())
        let batches = Self.makeBatches(3)
        #expect(inbox.offer(batches[0], producer: producer))
        #expect(inbox.offer(batches[1], producer: producer))

        let isTaken = inbox.offer(batches[2], producer: producer)
        let first = inbox.take()

        #expect(!isTaken)
        #expect(first === batches[0])
        // This returns immediately, because the wakeup was signalled.
        producer.wait()
        #expect(inbox.offer(batches[2], producer: producer))
    }

    @Test func `a batch and the end of a producer wake the consumer`() {
        let consumer = Wakeup()
        let inbox = Inbox(producerCount: 1, countLimit: 2, bytesLimit: 1 << 30, consumer: consumer)

        _ = inbox.offer(Self.makeBatches(1)[0], producer: Wakeup())
        consumer.wait()
        inbox.close()
        consumer.wait()

        #expect(!inbox.isExhausted)
    }

    @Test func `an inbox is exhausted when all producers have closed and all batches are taken`() {
        let inbox = Inbox(producerCount: 2, countLimit: 4, bytesLimit: 1 << 30, consumer: Wakeup())
        _ = inbox.offer(Self.makeBatches(1)[0], producer: Wakeup())

        inbox.close()
        #expect(!inbox.isExhausted)
        inbox.close()
        #expect(!inbox.isExhausted)
        _ = inbox.take()

        #expect(inbox.isExhausted)
        #expect(inbox.take() == nil)
    }

    @Test(arguments: 0..<UInt64(30))
    func `batches are returned in order, and the queue never exceeds its limit`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let limit = random.next(in: 1..<100)
        let inbox = Inbox(producerCount: 1, countLimit: limit, bytesLimit: 1 << 30, consumer: Wakeup())
        let batches = Self.makeBatches(600)
        let producer = Wakeup()
        var model: [Int] = []
        var next = 0
        var isInOrder = true
        while next < batches.count {
            if random.chance(percent: 55) {
                let isTaken = inbox.offer(batches[next], producer: producer)
                isInOrder = isInOrder && isTaken == (model.count < limit)
                guard isTaken else { continue }
                model.append(next)
                next += 1
            } else {
                let expected = model.isEmpty ? nil : batches[model.removeFirst()]
                isInOrder = isInOrder && inbox.take() === expected
            }
        }

        for index in model { isInOrder = isInOrder && inbox.take() === batches[index] }

        #expect(isInOrder, "replay with seed \(seed)")
        #expect(inbox.take() == nil)
    }

    private static func makeBatches(_ count: Int) -> [RecordBatch] {
        (0..<count).map { _ in RecordBatch(form: .value, capacity: RecordBatch.headerBytes) }
    }
}

@Suite struct MailboxTests {
    @Test func `messages are delivered once, in the order in which they were posted`() {
        let wakeup = Wakeup()
        let mailbox = Mailbox<SubtaskMessage>(wakeup: wakeup)

        mailbox.post(.assign([SplitID(rawValue: 3)]))
        mailbox.post(.noMoreSplits)
        wakeup.wait()
        let messages = mailbox.take()

        #expect(messages.map { "\($0)" } == ["assign([CoreTypes.SplitID(rawValue: 3)])", "noMoreSplits"])
        #expect(mailbox.take().isEmpty)
    }
}

@Suite struct WorkerCountersTests {
    @Test func `the metrics of all subtasks are summed`() {
        let counters = WorkerCounters()

        counters.addInput(bytes: 10, records: 2, pairs: 3, rejected: 1)
        counters.addInput(bytes: 5, records: 1, pairs: 0, rejected: 0)
        counters.addOutput(keys: 4, records: 6)
        counters.addOutput(keys: 1, records: 1)
        counters.addRejected(2)
        counters.addSpilled(bytes: 100, runs: 1)
        counters.addSpilled(bytes: 50, runs: 2)

        #expect(counters.metrics.inputBytes == 15)
        #expect(counters.metrics.inputRecords == 3)
        #expect(counters.metrics.mappedPairs == 3)
        #expect(counters.metrics.reducedKeys == 5)
        #expect(counters.metrics.outputRecords == 7)
        #expect(counters.metrics.rejectedRecords == 3)
        #expect(counters.metrics.spilledBytes == 150)
        #expect(counters.metrics.spilledRuns == 3)
    }
}
