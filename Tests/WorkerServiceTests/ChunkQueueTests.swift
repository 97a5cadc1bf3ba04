import Locks
import Testing

@testable import WorkerService

@Suite struct ChunkQueueTests {
    /// The number of bytes that were credited back to the sender.
    private final class Returned: Sendable {
        private let bytes = Mutex(0)

        func add(_ count: Int) { self.bytes.withLock { $0 += count } }

        var count: Int { self.bytes.withLock { $0 } }
    }

    private let returned = Returned()

    private func makeQueue() -> ChunkQueue {
        let returned = self.returned
        return ChunkQueue { returned.add($0) }
    }

    @Test func `a chunk that arrives in parts is returned whole`() throws {
        let queue = self.makeQueue()
        queue.add([1, 2, 3], isLast: false)
        queue.add([4], isLast: true)
        queue.add([], isLast: true)
        queue.end(problem: nil)

        #expect(try queue.next() == [1, 2, 3, 4])
        #expect(try queue.next() == [])
        #expect(try queue.next() == nil)
    }

    @Test func `credit for the rest of a chunk is granted before the chunk is consumed`() throws {
        let queue = self.makeQueue()

        queue.add([1, 2, 3], isLast: false)
        #expect(self.returned.count == 3)
        queue.add([4, 5], isLast: true)
        #expect(self.returned.count == 3)
        _ = try queue.next()
        #expect(self.returned.count == 5)
    }

    @Test func `all credit is returned when the queue is closed`() {
        let queue = self.makeQueue()

        queue.add([1, 2], isLast: true)
        queue.add([3], isLast: false)
        queue.close()
        queue.add([4, 5, 6], isLast: true)

        #expect(self.returned.count == 6)
    }
}
