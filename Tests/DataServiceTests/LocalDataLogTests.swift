import DataCore
import Locks
import Platform
import Testing

@testable import DataService

/// A follower that records which queues contain items.
private final class Watcher: DataFollower {
    let filled = Mutex<[DataKey]>([])
    let wakeup = Wakeup()

    func changed(_ store: DataStore, _ places: DataPlaces) {
        let filled = store.filledQueues(in: "queue:q")
        self.filled.withLock { $0 = filled }
        if !filled.isEmpty { self.wakeup.signal() }
    }
}

@Suite struct LocalDataLogTests {
    @Test func `a delayed item becomes ready on its own, and followers are notified`() throws {
        let log = try LocalDataLog()
        defer { log.close() }
        let watcher = Watcher()
        log.add(watcher)
        let queue = try #require(DataKey(queue: "q"))

        _ = try log.commitAndWait(DataTransaction(operations: [.append(queue, [1], milliseconds: 20)]))
        #expect(watcher.filled.withLock { $0 }.isEmpty)
        watcher.wakeup.wait()

        #expect(watcher.filled.withLock { $0 } == [queue])
    }
}
