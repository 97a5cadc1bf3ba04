import Testing

@testable import DataCore

/// Tests the store clock, which advances only through log entries.
@Suite struct TimeTests {
    @Test func `a row's time to live starts when a leader has seen the row`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.put("locks/a", "me", 100))

        // This interval was measured before the row existed, so it does not apply to the row.
        _ = try log.perform(.tick(previous: 0, milliseconds: 500, seen: 0))
        #expect(log["locks/a"] == "me")
        _ = try log.tick(60)
        _ = try log.tick(99)
        #expect(log["locks/a"] == "me")
        _ = try log.tick(1)

        #expect(log["locks/a"] == nil)
    }

    @Test func `renewing a lock keeps its version`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.put("locks/a", "me", 100))
        _ = try log.tick(0)
        _ = try log.tick(90)

        _ = try log.commit(.renew("locks/a", milliseconds: 100))
        _ = try log.tick(0)
        _ = try log.tick(90)

        #expect(try log.commit(.put("bank/a", "1"), reads: [.init("locks/a", version: 1)]) != .conflict(read: 0))
        _ = try log.tick(10)
        #expect(try log.commit(.put("bank/a", "2"), reads: [.init("locks/a", version: 1)]) == .conflict(read: 0))
    }

    @Test func `rewriting a row without a time to live removes its deadline`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.put("cache/a", "1", 10))
        _ = try log.commit(.put("cache/a", "2"))

        _ = try log.tick(0)
        _ = try log.tick(1_000)

        #expect(log["cache/a"] == "2")
        #expect(!log.store.needsTick(after: .max / 2))
    }

    @Test func `two leaders don't count the same time twice`() throws {
        var log = StoreUnderTest()
        _ = try log.tick(5)

        let late = try log.perform(.tick(previous: 0, milliseconds: 1_000, seen: 0))

        #expect(late == .stale)
        #expect(log.store.time == 5)
    }

    @Test func `delayed messages arrive in deadline order, after those already queued`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.send("late", to: "a/x", after: 200), .send("soon", to: "a/x", after: 100))
        _ = try log.commit(.send("now", to: "a/x"), .send("also soon", to: "a/x", after: 100))
        _ = try log.tick(0)

        #expect(log.store.needsTick(after: 100) && !log.store.needsTick(after: 99))
        #expect(try log.tick(100) == .ticked(at: 4))
        _ = try log.tick(100)

        #expect(log.store.items(of: "a/x", limit: 9).map(\.text) == ["now", "soon", "also soon", "late"])
    }

    @Test func `a snapshot with an impossibly large time is refused`() throws {
        var part = try #require(DataStore().part(0))
        var store = DataStore()
        // The highest byte of the time, which follows the format and the part number.
        part[10] = 127
        let isRestored = store.restore(part[...])

        #expect(!isRestored)
    }

    @Test func `expirations beyond the limit of one tick are left to the next tick`() throws {
        var log = StoreUnderTest()
        let rows = DataStore.dueLimit + 5
        for first in stride(from: 0, to: rows, by: 1_000) {
            let operations = (first..<min(first + 1_000, rows)).map {
                DataTransaction.Operation.put(DataKey(stringLiteral: "cache/\($0)"), "", 10)
            }
            _ = try log.perform(.transact(DataTransaction(operations: operations)))
        }
        _ = try log.tick(0)

        _ = try log.tick(10)
        #expect(log.store.byteCount > 0 && log.store.needsTick(after: 0))
        _ = try log.tick(0)

        #expect(log.store.byteCount == 0 && !log.store.needsTick(after: .max / 2))
    }

    @Test func `a leader ticks periodically long before a distant deadline`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.put("a/x", "1", 86_400_000))
        _ = try log.tick(0)
        var time = TickPolicy()

        let ticks = [0, 1_000, 10_000].map { time.inspect(at: log.store, isLeader: true, now: $0) }

        #expect(ticks == [nil, nil, .tick(previous: 2, milliseconds: 10_000, seen: 2)])
    }
}
