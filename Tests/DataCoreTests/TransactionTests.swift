import Testing

@testable import DataCore

@Suite struct TransactionTests {
    @Test func `a transaction commits atomically`() throws {
        var log = StoreUnderTest()

        let outcome = try log.commit(.put("bank/a", "1"), .put("bank/b", "2"), .send("hello", to: "actors/x"))

        #expect(outcome == .done(version: 1, items: []))
        #expect(log["bank/a"] == "1" && log["bank/b"] == "2")
        #expect(log.store.items(of: "actors/x", limit: 9).map(\.text) == ["hello"])
    }

    @Test func `a transaction has no effect if a row has changed since it was read`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.put("bank/a", "1"))
        _ = try log.commit(.put("bank/a", "2"))

        let outcome = try log.commit(
            .put("bank/b", "3"),
            .remove("bank/a"),
            reads: [.init("bank/c", version: 0), .init("bank/a", version: 1)]
        )

        #expect(outcome == .conflict(read: 1))
        #expect(log["bank/a"] == "2" && log["bank/b"] == nil)
    }

    @Test func `a row that was removed and recreated conflicts with an earlier read`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.put("bank/a", "1"))
        _ = try log.commit(.remove("bank/a"))
        _ = try log.commit(.put("bank/a", "1"))

        #expect(try log.commit(.put("bank/b", ""), reads: [.init("bank/a", version: 1)]) == .conflict(read: 0))
        #expect(
            try log.commit(.put("bank/b", ""), reads: [.init("bank/a", version: 3)]) == .done(version: 5, items: [])
        )
    }

    @Test func `a message can be taken only once, even within one transaction`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.send("pay", to: "actors/x"))
        let number = try #require(log.store.items(of: "actors/x", limit: 1).first?.number)
        let take = DataTransaction.Operation.take("actors/x", number: number, attempt: 0)

        #expect(try log.commit(.put("bank/a", "1"), take, take) == .missing(operation: 2))
        #expect(try log.commit(.put("bank/a", "2"), take) == .done(version: 3, items: []))
        #expect(try log.commit(.put("bank/a", "3"), take) == .missing(operation: 1))
        #expect(log["bank/a"] == "2")
    }

    @Test func `space that a transaction frees is available for its own writes`() throws {
        var log = StoreUnderTest(quota: .init(spaceBytes: 1_000, storeBytes: 1_150))
        let text = String(repeating: "x", count: 300)
        for _ in 0..<2 { _ = try log.commit(.send(text, to: "actors/x")) }
        let first = try #require(log.store.items(of: "actors/x", limit: 1).first)

        #expect(try log.commit(.send(text, to: "actors/x")) == .full)
        #expect(try log.commit(.send(text, to: "others/x")) != .full)
        #expect(try log.commit(.send("", to: "more/x")) == .full, "the total of all spaces is also limited")
        let take = DataTransaction.Operation.take("actors/x", number: first.number, attempt: 0)
        #expect(try log.commit(take, .send(text, to: "actors/x")) != .full)
    }

    @Test func `removed and expired entries release their bytes`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.put("bank/a", "1", 50), .put("bank/b", "1"), .send("x", to: "bank/q"))
        _ = try log.commit(.send("y", to: "bank/q", after: 10), .put("bank/b", "longer"))

        _ = try log.tick(0)
        _ = try log.tick(100)
        _ = try log.commit(.remove("bank/b"), .dequeue("bank/q"), .dequeue("bank/q"), .dequeue("bank/q"))

        #expect(log.store.byteCount == 0 && log.store.bytes.isEmpty)
        #expect(log.store.buckets.allSatisfy { $0.shards.isEmpty && $0.timetable.isEmpty })
    }

    @Test func `a transaction that takes from a full mailbox has more capacity than senders do`() throws {
        var log = StoreUnderTest(quota: .init(spaceBytes: 1_000, storeBytes: 10_000))
        while try log.commit(.send("", to: "actors/x")) != .full {}
        let first = try #require(log.store.items(of: "actors/x", limit: 1).first)

        let outcome = try log.commit(
            .take("actors/x", number: first.number, attempt: 0),
            .put("actors/x", String(repeating: "x", count: 100))
        )

        #expect(outcome != .full)
    }
}
