import CoreTypes
import DataCore
import Engine
import Testing

@testable import ActorsCore

/// A store and the processes that share the work on it.
private struct World {
    var store = DataStore()
    var index: UInt64 = 0
    let places: [DataPlaces]

    init(_ count: Int) {
        let all = (1...count).map { ReplicaID(node: UInt32($0)) }
        self.places = all.map { DataPlaces(itself: $0, all: all) }
    }

    mutating func commit(_ operations: [DataTransaction.Operation]) -> DataOutcome {
        self.index += 1
        return self.store.perform(.transact(DataTransaction(operations: operations)), at: self.index)
    }

    static func mailbox(_ key: String) throws -> DataKey {
        try #require(ActorAddress(program: "p", type: "t", textKey: key).dataKey)
    }

    mutating func write(to key: String) throws -> DataOutcome {
        self.commit([.append(try Self.mailbox(key), [1], milliseconds: 0)])
    }

    mutating func take(_ turn: TurnScheduler.Turn) -> DataOutcome {
        self.commit(turn.messages.map { .take(turn.mailbox, number: $0.number, attempt: $0.attempt) })
    }
}

extension TurnScheduler {
    fileprivate mutating func turns(_ store: DataStore, _ places: DataPlaces) -> [Turn] {
        self.inspect(at: store, places)
        return self.begin(.max, from: store)
    }
}

@Suite struct TurnSchedulerTests {
    @Test func `an actor runs one turn at a time, and the next turn takes the newly queued messages`() throws {
        var world = World(1)
        var scheduler = TurnScheduler(program: "p")
        _ = try world.write(to: "a")
        let first = try #require(scheduler.turns(world.store, world.places[0]).first)
        _ = try world.write(to: "a")
        #expect(scheduler.turns(world.store, world.places[0]).isEmpty)

        scheduler.ended(first, world.take(first))
        let second = try #require(scheduler.turns(world.store, world.places[0]).first)

        #expect(second.messages.map(\.number) != first.messages.map(\.number) && second.messages.count == 1)
        scheduler.ended(second, world.take(second))
        #expect(scheduler.turns(world.store, world.places[0]).isEmpty && scheduler.isIdle)
    }

    @Test func `the next turn waits until this process has seen the previous turn commit`() throws {
        var world = World(1)
        var scheduler = TurnScheduler(program: "p")
        _ = try world.write(to: "a")
        let behind = world.store
        let first = try #require(scheduler.turns(behind, world.places[0]).first)

        scheduler.ended(first, world.take(first))

        #expect(scheduler.turns(behind, world.places[0]).isEmpty && !scheduler.isIdle)
        #expect(scheduler.turns(world.store, world.places[0]).isEmpty && scheduler.isIdle)
    }

    @Test func `a turn after a conflict is marked as a retry`() throws {
        var world = World(1)
        var scheduler = TurnScheduler(program: "p")
        _ = try world.write(to: "a")
        let first = try #require(scheduler.turns(world.store, world.places[0]).first)
        _ = try world.write(to: "b")

        scheduler.ended(first, .conflict(read: 0))
        let turns = scheduler.turns(world.store, world.places[0])

        #expect(!first.isRepeated)
        #expect(turns.filter(\.isRepeated).map(\.mailbox) == [first.mailbox] && turns.count == 2)
    }

    @Test func `processes share the actors and take over those of a lost process`() throws {
        var world = World(3)
        let keys = (0..<300).map(String.init)
        for key in keys { _ = try world.write(to: key) }
        var schedulers = world.places.map { _ in TurnScheduler(program: "p") }

        let shares = world.places.indices.map { schedulers[$0].turns(world.store, world.places[$0]).map(\.mailbox) }

        #expect(Set(shares.joined()).count == 300 && shares.map(\.count).reduce(0, +) == 300)
        #expect(shares.allSatisfy { $0.count > 50 })
        let left = world.places[...1].map { DataPlaces(itself: $0.itself, all: Array($0.all[...1])) }
        let taken = left.indices.map { schedulers[$0].turns(world.store, left[$0]).map(\.mailbox) }
        #expect(Set(taken.joined()) == Set(shares[2]))
    }
}
