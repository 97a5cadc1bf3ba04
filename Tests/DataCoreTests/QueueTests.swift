import Testing

@testable import DataCore

@Suite struct QueueTests {
    @Test func `a queue delivers each item once, in order`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.send("1", to: "q/a"), .send("2", to: "q/a"))
        _ = try log.commit(.send("3", to: "q/a"))

        let outcome = try log.commit(.dequeue("q/a"), .dequeue("q/a"), .dequeue("q/b"))

        #expect(outcome.texts == ["1", "2", nil])
        #expect(try log.commit(.dequeue("q/a"), .dequeue("q/a")).texts == ["3", nil])
    }

    private static func lease(_ milliseconds: Int64 = 100) -> DataTransaction.Operation {
        .lease("q/a", milliseconds: milliseconds, attemptLimit: 2, failures: "q/dead")
    }

    @Test func `an item whose lease expires returns to its original position`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.send("1", to: "q/a"), .send("2", to: "q/a"))
        let first = try #require(try log.commit(Self.lease()).items.first ?? nil)
        _ = try log.tick(0)

        _ = try log.tick(100)
        let second = try #require(try log.commit(Self.lease()).items.first ?? nil)

        #expect((second.number, second.attempt) == (first.number, 2))
        // The first holder wakes up.
        let late = DataTransaction.Operation.take("q/a", number: first.number, attempt: first.attempt)
        #expect(try log.commit(late) == .missing(operation: 0))
        #expect(try log.commit(.take("q/a", number: second.number, attempt: 2)).texts == [])
    }

    @Test func `an item that exceeds its attempt limit moves to the failure queue`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.send("bad", to: "q/a"), .send("good", to: "q/a"))
        for _ in 0..<2 {
            _ = try log.commit(Self.lease())
            _ = try log.tick(0)
            _ = try log.tick(100)
        }

        #expect(try log.commit(Self.lease()).texts == ["good"])
        #expect(try log.commit(.dequeue("q/dead")).texts == ["bad"])
    }
}
