import ClusterCore
import CoreTypes
import Testing

@testable import DataCore

@Suite struct DataCodingTests {
    private static let transaction = DataTransaction(
        request: SessionRequest(SessionID(rawValue: 3), number: 4, firstOpen: 2),
        reads: [.init("bank/a", version: 9)],
        operations: [
            .put("bank/a", "1"), .put("bank/a", "1", 5), .remove("bank/a"), .renew("bank/a", milliseconds: 7),
            .send("x", to: "q/a", after: 3), .take("q/a", number: 1 << 40, attempt: 2), .dequeue("q/a"),
            .lease("q/a", milliseconds: 1, attemptLimit: 3, failures: "q/b"), .clear(space: "bank", buckets: 3..<1_024),
        ]
    )

    private static var commands: [DataCommand] {
        guard let birth = IdempotencyKey(bytes: [1, 2]) else { preconditionFailure("two bytes are a valid key") }
        return [
            .transact(Self.transaction), .openSession(birth: birth, milliseconds: 5),
            .renewSession(SessionID(rawValue: 1)), .closeSession(SessionID(rawValue: 2)),
            .tick(previous: 1, milliseconds: 2, seen: 3),
            .clockTick(
                ClockTick(previous: 1, milliseconds: nil, seen: 3, voterCount: 3, readings: [.init(node: 2, clock: 9)])
            ),
            .transact(DataTransaction(operations: [.removeNamed("q/a", name: [1]), .skipVersions(to: 7)])),
        ]
    }

    private static let outcomes: [DataOutcome] = [
        .done(version: 3, items: [nil, QueueItem(number: 1, content: [2], attempt: 3)]), .conflict(read: 1),
        .missing(operation: 2), .full, .noSession, .tooManyOpen, .opened(SessionID(rawValue: 5)),
        .ticked(at: 7), .stale, .unreadable, .deferred,
    ]

    @Test func `commands and outcomes round-trip`() {
        #expect(Self.commands.map { DataCommand($0.encoded) } == Self.commands)
        #expect(Self.outcomes.map { DataOutcome($0.encoded) } == Self.outcomes)
    }

    @Test func `a command that holds the largest value plus overhead can be decoded`() {
        let content = Array(repeating: UInt8(7), count: DataStore.valueBytesLimit + 5_000)
        let command = DataCommand.transact(DataTransaction(operations: [.set("dead/a", content, milliseconds: nil)]))

        #expect(DataCommand(command.encoded) == command)
    }

    @Test func `only a command that preserves a deadline, and its batch, use the second format`() {
        let keeping = DataCommand.transact(DataTransaction(operations: [.replace("bank/a", [1])]))
        let setting = DataCommand.transact(DataTransaction(operations: [.set("bank/a", [1], milliseconds: nil)]))
        var batch = DataBatch()

        let forms = [setting, keeping].map { batch.add($0.encoded) ? batch.encoded[0] : 0 }

        #expect(forms == [1, 2])
        #expect(DataCommand(keeping.encoded) == keeping)
        #expect(DataCommand([1] + keeping.encoded.dropFirst()) == nil)
        #expect(DataCommand.downgrade(keeping.encoded, toForm: 1) == setting.encoded)
    }

    @Test func `downgrading a command drops its priority, and is impossible for a named timer`() {
        let plain = DataTransaction(operations: [.remove("bank/a")])
        var urgent = DataTransaction(operations: [.remove("bank/a"), .removeNamed("q/a", name: nil)])
        urgent.priority = DataTransaction.Priority(owner: 1, attempt: 3, elapsedMilliseconds: 100)
        let timer = DataTransaction(operations: [.removeNamed("q/a", name: [1])])

        let downgraded = [urgent, timer].map { DataCommand.downgrade(DataCommand.transact($0).encoded, toForm: 3) }

        #expect(downgraded == [DataCommand.transact(plain).encoded, nil])
    }

    @Test func `a claim is not sent to replicas that would ignore it`() throws {
        let queue = try #require(DataKey(queue: "q"))
        let claim = try #require(QueueClaim.operation(on: queue, through: 7))

        let downgraded = DataCommand.downgrade(
            DataCommand.transact(DataTransaction(operations: [claim])).encoded,
            toForm: 4
        )

        #expect(downgraded.flatMap { DataCommand($0) } == .transact(DataTransaction(operations: [])))
    }

    @Test func `the reply to a batch always uses the first format`() throws {
        var store = DataStore()
        var batch = DataBatch()
        _ = batch.add(DataCommand.closeSession(SessionID(rawValue: 2)).encoded)

        let reply = try store.apply(batch.encoded, at: LogIndex(rawValue: 1))

        #expect(reply.first == 1)
    }

    @Test func `a command in a newer format stops the replica`() {
        var store = DataStore()
        var command = Self.commands[0].encoded
        command[0] = DataCommand.newestForm + 1

        #expect(throws: UnreadableCommand.self) { try store.apply(command, at: LogIndex(rawValue: 1)) }
        #expect(store.byteCount == 0)
    }

    @Test(arguments: 0..<300 as Range<UInt64>)
    func `corrupt bytes decode to a valid command or snapshot part, or are refused`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var log = StoreUnderTest()
        _ = try log.open(1)
        _ = try log.commit(.put("bank/a", "1", 5), .send("x", to: "q/a", after: 3), .send("y", to: "q/a"))
        var parts = log.store.parts.filter { $0.count > 11 }
        var bytes = random.chance(percent: 50) ? Self.commands[random.next(in: 0..<5)].encoded : parts.removeFirst()
        for _ in 0..<random.next(in: 1..<4) {
            bytes[random.next(in: 0..<bytes.count)] = UInt8(truncatingIfNeeded: random.next())
        }
        if random.chance(percent: 30) { bytes.removeLast(random.next(in: 1..<bytes.count)) }

        if let command = DataCommand(bytes) { #expect(DataCommand(command.encoded) == command) }
        var restored = DataStore()
        if restored.restore(bytes[...]) { #expect(restored.byteCount < 1 << 20) }
    }

    @Test func `paging returns every row of a space once`() throws {
        var log = StoreUnderTest()
        let keys = (0..<9_000).map { DataKey(stringLiteral: "map/\($0 % 2 == 0 ? "even" : "odd")-\($0)") }
        for key in keys {
            _ = try log.commit(.put(key, "1"), .put(DataKey(stringLiteral: "other/\(key.key.count)"), ""))
        }
        var found: [DataKey] = []
        var pages = 0
        var isLast = false

        while !isLast {
            let query = DataQuery.rows(space: "map", prefix: Array("even".utf8), after: found.last)
            let page = try DataStore.rows(from: log.store.reply(query.encoded))
            found += page.elements.map(\.key)
            (isLast, pages) = (page.isLast, pages + 1)
        }

        #expect(pages == 2)
        #expect(
            found.count == 4_500 && Set(found).count == 4_500 && found.allSatisfy { $0.key.starts(with: "even".utf8) }
        )
    }

    @Test func `a host finds the queues that have items ready`() throws {
        var log = StoreUnderTest()
        _ = try log.commit(.send("1", to: "a/x"), .send("2", to: "a/x"), .send("3", to: "b/y"))
        _ = try log.commit(.send("4", to: "a/later", after: 10))

        let queues = try DataStore.queues(from: log.store.reply(DataQuery.queues(space: "a", after: nil).encoded))
        let first = try #require(log.store.items(of: "a/x", limit: 1).first)
        let query = DataQuery.items("a/x", after: first.number)
        let items = try DataStore.items(from: log.store.reply(query.encoded))

        #expect(queues.elements == ["a/x"] && queues.isLast)
        #expect(items.elements.map(\.text) == ["2"])
    }
}
