import ClusterService
import CoreTypes
import DataCore
import DataService
import Testing

/// A store accessed through a network that loses, repeats and delays requests according to a seed.
// SAFETY: a test uses it from one thread.
final class ScriptedLog: DataLog, @unchecked Sendable {
    private(set) var store = DataStore()
    var random: SplitMix64
    var hasFaults = false

    /// Runs before each request, so that other clients can act in the middle of a call.
    var interleave: () -> Void = {}

    /// Runs after each transaction that has committed.
    var inspect: (DataTransaction) -> Void = { _ in }
    private var delayed: [DataTransaction] = []
    private var index: UInt64 = 0

    init(seed: UInt64 = 0) { self.random = SplitMix64(seed: seed) }

    /// A client that fails at the first error, like a run that crashes.
    var client: StoreClient { StoreClient(self, timeoutMilliseconds: 0) { false } }

    func number(below limit: Int) -> Int { Int(self.random.next() % UInt64(limit)) }

    @discardableResult func apply(_ operations: [DataTransaction.Operation]) -> DataOutcome {
        self.apply(DataTransaction(operations: operations))
    }

    private func apply(_ transaction: DataTransaction) -> DataOutcome {
        self.index += 1
        guard let command = DataCommand(DataCommand.transact(transaction).encoded) else { return .unreadable }
        let outcome = self.store.perform(command, at: self.index)
        if case .done = outcome { self.inspect(transaction) }
        return outcome
    }

    /// Starts the pending deadlines and advances the store clock.
    func pass(milliseconds: Int64) {
        for span in [0, milliseconds] {
            self.index += 1
            let tick = DataCommand.tick(previous: self.store.lastTick, milliseconds: span, seen: self.index)
            _ = self.store.perform(tick, at: self.index)
        }
    }

    /// Replaces the store by a replica that starts from its snapshot.
    func restart() {
        var replica = DataStore()
        var number = 0
        while let part = self.store.part(number) {
            let isRestored = replica.restore(part[...])
            #expect(isRestored)
            number += 1
        }
        self.store = replica
    }

    func contents(of queue: DataKey) -> [[UInt8]] { self.store.items(of: queue, limit: .max).map(\.content) }

    private func disturb() {
        guard self.hasFaults else { return }
        if !self.delayed.isEmpty, self.number(below: 4) == 0 {
            _ = self.apply(self.delayed.remove(at: self.number(below: self.delayed.count)))
        }
        self.interleave()
    }

    func commit(_ requests: [DataRequest]) {
        for request in requests {
            self.disturb()
            switch self.hasFaults ? self.number(below: 16) : -1 {
            case 0: request.give(.failure(.unavailable(group: ".data")))
            case 1:
                _ = self.apply(request.transaction)
                request.give(.failure(.unknownOutcome))
            case 2:
                self.delayed.append(request.transaction)
                request.give(.failure(.unknownOutcome))
            case 3:
                // The response was lost, and the client has sent the request again.
                _ = self.apply(request.transaction)
                self.disturb()
                request.give(.success(self.apply(request.transaction)))
            default: request.give(.success(self.apply(request.transaction)))
            }
        }
    }

    func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void) {
        self.disturb()
        let reply = self.store.reply(query.encoded)
        self.disturb()
        give(self.hasFaults && self.number(below: 32) == 0 ? .failure(.overloaded) : .success(reply))
    }

    func add(_ follower: any DataFollower) {}
    func remove(_ follower: any DataFollower) {}
    func show(to follower: any DataFollower) {}
}
