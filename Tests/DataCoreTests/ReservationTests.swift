import Testing

@testable import DataCore

@Suite struct ReservationTests {
    /// Returns a transaction that has read `map:m/k` at `version` and writes the same key.
    private static func attempt(by owner: UInt64, read version: UInt64) -> DataCommand {
        var transaction = DataTransaction(
            reads: [.init("map:m/k", version: version)],
            operations: [.put("map:m/k", "\(owner)")]
        )
        transaction.priority = DataTransaction.Priority(owner: owner, attempt: 3, elapsedMilliseconds: 750)
        return .transact(transaction)
    }

    /// Returns a store in which the key has version 1 and owner 1 has just had a conflict.
    private static func reserved() throws -> StoreUnderTest {
        var log = StoreUnderTest()
        _ = try log.commit(.put("map:m/k", "first"))
        _ = try log.perform(self.attempt(by: 1, read: 0))
        return log
    }

    @Test func `writes to a reserved key are deferred until its owner commits, even after a snapshot`() throws {
        var log = try Self.reserved()
        try log.restart()

        let during = try log.commit(.put("map:m/k", "other"))
        _ = try log.commit(.put("map:m/free", "other"))
        _ = try log.perform(Self.attempt(by: 1, read: 1))
        let committed = log["map:m/k"]
        _ = try log.commit(.put("map:m/k", "later"))

        #expect(during == .deferred)
        #expect([log["map:m/free"], committed, log["map:m/k"]] == ["other", "1", "later"])
    }

    @Test func `of two transactions that have reserved each other's writes, the older one commits`() throws {
        var log = try Self.reserved()
        _ = try log.perform(Self.attempt(by: 2, read: 0))

        let younger = try log.perform(Self.attempt(by: 2, read: 1))
        _ = try log.perform(Self.attempt(by: 1, read: 1))

        #expect(younger == .deferred)
        #expect(log["map:m/k"] == "1")
    }

    @Test func `a reservation lasts 250 ms longer than its transaction had taken`() throws {
        var log = try Self.reserved()
        _ = try log.tick(0)

        _ = try log.tick(999)
        let before = try log.commit(.put("map:m/k", "early"))
        _ = try log.tick(1)
        _ = try log.commit(.put("map:m/k", "in time"))

        #expect(before == .deferred)
        #expect(log["map:m/k"] == "in time")
    }

    @Test func `a named item is removed whether it is delayed or ready, even after a snapshot`() throws {
        var log = StoreUnderTest()
        let timer = { (name: UInt8, delay: Int64) in
            DataTransaction.Operation.append("q/a", NamedItem.content(name: [name], payload: []), milliseconds: delay)
        }
        _ = try log.commit(timer(1, 5), timer(2, 500), timer(3, 5))
        _ = try log.tick(0)
        _ = try log.tick(5)
        try log.restart()

        _ = try log.commit(.removeNamed("q/a", name: [1]), .removeNamed("q/a", name: [2]))

        let left = log.store.items(of: "q/a", limit: 9).map(\.content)
        #expect(left == [NamedItem.content(name: [3], payload: [])])
        #expect(!log.store.hasDeadlines)
    }
}
