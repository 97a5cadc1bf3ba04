import DataCore
import Engine
import FluentSyntax
import Testing

@testable import ActorsCore

@Suite struct SupervisionTests {
    /// Returns the actors that restart with `child`.
    ///
    /// `top` supervises `a`, `inner` and `d`, and `inner` supervises `b` and `c`.
    private static func restarted(with child: String, _ strategy: SupervisorStrategy) -> [String] {
        let top = ActorSupervisor(name: "top", strategy: strategy, children: ["a", "inner", "d"])
        let inner = ActorSupervisor(name: "inner", children: ["b", "c"])
        return Supervision(types: [], supervisors: [inner, top]).restarted(with: child, by: 1)
    }

    @Test func `each actor is restarted once, including those whose first message is still queued`() throws {
        let keys = try (0..<300).map { try #require(ActorAddress(program: "p", type: "a", textKey: "\($0)").dataKey) }
        let states = keys.prefix(200).map { DataTransaction.Operation.set($0, [1], milliseconds: nil) }
        let messages = keys.suffix(200).map { DataTransaction.Operation.append($0, [1], milliseconds: 0) }
        var store = DataStore()
        _ = store.perform(.transact(DataTransaction(operations: states + messages)), at: 1)

        var found: [DataKey] = []
        for _ in keys {
            let page = StoreCopy(store).actors(ofType: "a", of: "p", after: found.last, limit: 7)
            found += page.keys
            if page.isLast { break }
        }

        #expect(found.sorted() == keys.sorted())
    }

    @Test func `an actor restarts alone, with all siblings, or with the siblings after it`() {
        #expect(Self.restarted(with: "a", .oneForOne) == [])
        #expect(Self.restarted(with: "d", .oneForAll) == ["a", "b", "c", "d"])
        #expect(Self.restarted(with: "a", .restForOne) == ["b", "c", "d"])
        #expect(Self.restarted(with: "d", .restForOne) == [])
    }

    @Test func `a supervisor restarts with all its children`() {
        #expect(Self.restarted(with: "inner", .oneForOne) == ["b", "c"])
        #expect(Self.restarted(with: "inner", .restForOne) == ["b", "c", "d"])
    }

    @Test func `restarts count towards the limit until their time window expires`() throws {
        let supervisor = ActorSupervisor(name: "s", restartLimit: 2, milliseconds: 100)
        var history = RestartHistory()

        let counts = [0, 50, 99, 100, 120, 150].map { history.add($0, for: supervisor) }

        #expect(counts == [true, true, false, true, false, true])
        #expect(try RestartHistory(history.encoded) == history)
    }

    @Test func `a refused restart is not recorded`() {
        var history = RestartHistory()

        let counts = history.add(0, for: ActorSupervisor(name: "s", restartLimit: 0))

        #expect(!counts)
        #expect(history.moments.isEmpty)
    }

    @Test func `messages and records of supervised actors round-trip`() throws {
        var record = ActorRecord(version: 2, state: [1])
        #expect(try ActorRecord(record.encoded) == record)
        record.first = [2]
        #expect(try ActorRecord(record.encoded) == record)

        let last = try #require(ActorAddress(program: "p", type: "a", textKey: "k").dataKey)
        for message in [
            MailboxMessage.restart, .restartOthers(["a", "b"], after: nil), .restartOthers([], after: last),
        ] {
            #expect(try MailboxMessage(message.encoded) == message)
        }
    }
}
