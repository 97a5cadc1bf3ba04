import CoreTypes

@testable import Linearizability

/// A simulation of clients that run concurrent transactions on a store, in an order determined by a seed.
///
/// Some transactions are refused, and some get no response, whether or not they took effect.
struct ListWorld {
    private struct Client {
        let number: Int
        var session: ListStore.Session
        let isLost: Bool
        var hasEnded: Bool
    }

    private static let clientCount = 5

    private let bug: ListStore.Bug?
    private let keyCount: Int
    private var random: SplitMix64
    private var store: ListStore
    private var clients: [Client?] = Array(repeating: nil, count: Self.clientCount)
    private var lastValue: Int64 = 0
    private var history = TransactionHistory()

    /// Runs until `transactionCount` transactions have been invoked and no response is outstanding.
    static func history(
        seed: UInt64,
        transactionCount: Int,
        keyCount: Int = 3,
        bug: ListStore.Bug? = nil
    ) throws -> TransactionHistory {
        var world = Self(seed: seed, keyCount: keyCount, bug: bug)
        var time: Int64 = 0
        while true {
            let isEnding = world.history.transactions.count >= transactionCount
            if isEnding, world.clients.allSatisfy({ $0 == nil }) { return world.history }
            time += 1
            try world.step(at: time, isEnding: isEnding)
        }
    }

    private init(seed: UInt64, keyCount: Int, bug: ListStore.Bug?) {
        self.bug = bug
        self.keyCount = keyCount
        self.random = SplitMix64(seed: seed)
        self.store = ListStore(seed: self.random.next(), keyCount: keyCount, bug: bug)
    }

    /// Advances one client, which sends a request, waits for one step of the store, or receives its response.
    private mutating func step(at time: Int64, isEnding: Bool) throws {
        let index = self.random.next(in: 0..<Self.clientCount)
        guard var client = self.clients[index] else {
            if !isEnding { self.clients[index] = try self.ask(index, at: time) }
            return
        }
        guard client.hasEnded else {
            client.hasEnded = self.store.step(&client.session)
            self.clients[index] = client
            return
        }
        self.clients[index] = nil
        if client.isLost { return }
        if client.session.isRefused {
            self.history.refuse(client.number, at: time)
        } else {
            try self.history.commit(client.number, client.session.done, at: time)
        }
    }

    private mutating func ask(_ index: Int, at time: Int64) throws -> Client {
        let operations = self.makeOperations()
        let isLost = self.random.chance(percent: 10)
        return Client(
            number: try self.history.begin(operations, client: index, at: time),
            session: ListStore.Session(
                asked: operations,
                snapshot: self.store.lists,
                isRefused: self.random.chance(percent: 10)
            ),
            isLost: isLost,
            hasEnded: isLost && self.random.chance(percent: 50)
        )
    }

    private mutating func makeOperations() -> [ListOperation] {
        var keys = (0..<self.random.next(in: 1..<5)).map { _ in self.random.next(in: 0..<self.keyCount) }
        if self.bug?.usesKeysOnce ?? false { keys = Set(keys).sorted() }
        return keys.map { key in
            guard self.random.chance(percent: 50) else { return .read(nil, key: key) }
            self.lastValue += 1
            return .append(self.lastValue, key: key)
        }
    }
}
