import DataCore
import Engine
import Testing

@testable import ActorsCore

@Suite struct ActorCensusTests {
    @Test func `actors, messages and dead letters are counted by program and type`() throws {
        var store = DataStore()
        let address = { (program: String, type: String, key: String) in
            ActorAddress(program: program, type: type, textKey: key)
        }
        let ann = address("shop", "cart", "ann")
        let record = ActorRecord(version: 1, state: [1]).encoded
        let dead = try #require(DeadLetter(of: ann, [1], "no clause").row([7]))
        let operations: [DataTransaction.Operation] = [
            .set(try #require(ann.dataKey), record, milliseconds: nil),
            .append(try #require(ann.dataKey), [1], milliseconds: 0),
            .append(try #require(address("shop", "cart", "bob").dataKey), [1], milliseconds: 0),
            .append(try #require(address("shop", "cart", "bob").dataKey), [2], milliseconds: 5_000),
            .set(try #require(address("shop", "stock", "pen").dataKey), record, milliseconds: nil),
            .set(try #require(address("bank", "cart", "ann").dataKey), record, milliseconds: nil), dead,
        ]
        _ = store.perform(.transact(DataTransaction(operations: operations)), at: 1)

        let lines = ActorCensus(store).counts.map {
            "\($0.program) \($0.type): \($0.actorCount) \($0.messageCount) \($0.delayedCount) \($0.deadLetterCount)"
        }

        #expect(lines == ["bank cart: 1 0 0 0", "shop cart: 1 2 1 1", "shop stock: 1 0 0 0"])
    }
}
