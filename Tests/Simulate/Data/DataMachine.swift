import ClusterCore
import CoreTypes
import Simulation

@testable import DataCore

/// Bugs that a ``DataStore`` could have, which the simulation injects deliberately.
enum DataBug: String, CaseIterable {
    /// A repeated request takes effect again.
    case forgetsOutcomes = "forgets-outcomes"
    /// A transaction commits even if the values that it read have changed.
    case ignoresReads = "ignores-reads"
    /// A transaction commits without its last operation.
    case halvesTransactions = "halves-transactions"
    /// A node that becomes leader again adds the time that other leaders have already added.
    case countsTimeTwice = "counts-time-twice"
    /// The store clock follows the leader's clock reading instead of measured elapsed time.
    case trustsClocks = "trusts-clocks"
    /// Leased items become available at the next tick.
    case endsLeases = "ends-leases"
    /// A former holder can acknowledge an item even after it was leased to another client.
    case ignoresAttempts = "ignores-attempts"
    /// Other transactions can change the keys that a transaction has reserved.
    case ignoresReservations = "ignores-reservations"
    /// A snapshot lacks a part.
    case halvesSnapshots = "halves-snapshots"
    /// A snapshot lacks the client sessions.
    case dropsSessions = "drops-sessions"
}

/// A ``DataStore`` as a node hosts it, with the tick policy that advances its clock.
struct DataMachine: SimulatedMachine {
    private(set) var store = DataStore()
    private var time = TickPolicy()

    /// The time of this node's last tick, for ``DataBug/countsTimeTwice``.
    private var tickedAt: Int64?
    private let bugs: Set<DataBug>

    /// Whether ticks use the voters' clocks.
    ///
    /// This is false for a cluster that still has a node of an older version.
    private let usesClocks: Bool
    private var voters: TickPolicy.Voters?
    private var clocks: [UInt32: Int64] = [:]

    init(_ bugs: Set<DataBug>, usesClocks: Bool) {
        self.bugs = bugs
        // These bugs are planted in the ticks without clocks.
        self.usesClocks = usesClocks && bugs.isDisjoint(with: [.trustsClocks, .countsTimeTwice])
    }

    mutating func apply(_ command: [UInt8]?, at index: LogIndex) -> [UInt8] {
        guard var bytes = command else { return [] }
        if !self.bugs.isEmpty { bytes = self.spoilt(bytes) }
        if self.bugs.contains(.ignoresReservations) { self.store.reservations = Reservations() }
        do {
            return try self.store.apply(bytes, at: index)
        } catch {
            preconditionFailure("the simulation uses only one command version")
        }
    }

    func reply(_ query: [UInt8]) -> [UInt8] { self.store.reply(query) }

    // MARK: Time

    mutating func read(clocks: [UInt32: Int64], of voters: [UInt32], on node: UInt32) {
        guard let own = clocks[node] else { return }
        self.voters = TickPolicy.Voters(voters, own: ClockReading(node: node, clock: own), usesClocks: self.usesClocks)
        self.clocks = clocks
    }

    mutating func tick(isLeader: Bool, now: Int64) -> [UInt8]? {
        if self.time.beginPoll(at: now) {
            for (node, clock) in self.clocks {
                self.time.record(clock: clock, of: node, askedAt: now, respondedAt: now)
            }
        }
        guard let tick = self.time.inspect(at: self.store, isLeader: isLeader, now: now, among: self.voters) else {
            return nil
        }
        guard !self.bugs.isEmpty, case .tick(let previous, var elapsed, let seen) = tick else { return tick.encoded }
        if self.bugs.contains(.trustsClocks) { elapsed = max(0, now - self.store.time) }
        if self.bugs.contains(.countsTimeTwice), let tickedAt { elapsed = now - tickedAt }
        self.tickedAt = now
        return DataCommand.tick(previous: previous, milliseconds: elapsed, seen: seen).encoded
    }

    mutating func ended(_ reply: [UInt8]?) { self.time.ended(reply.flatMap { DataOutcome($0) }) }

    // MARK: Snapshots

    /// The non-empty parts, each prefixed with its length.
    var encoded: [UInt8] {
        var parts = [0] + self.store.buckets.indices.filter { !self.store.buckets[$0].shards.isEmpty }.map { $0 + 1 }
        if self.bugs.contains(.halvesSnapshots), parts.count > 2 { parts.removeLast() }
        var store = self.store
        if self.bugs.contains(.dropsSessions) { store.sessions = DataSessions() }
        return parts.flatMap { number in
            let part = store.part(number) ?? []
            return [UInt8(truncatingIfNeeded: part.count >> 16), UInt8(truncatingIfNeeded: part.count >> 8)]
                + [UInt8(truncatingIfNeeded: part.count)] + part
        }
    }

    mutating func restore(_ bytes: [UInt8]) -> Bool {
        var rest = bytes[...]
        while rest.count >= 3 {
            let count = rest.prefix(3).reduce(0) { $0 << 8 | Int($1) }
            rest = rest.dropFirst(3)
            guard rest.count >= count, self.store.restore(rest.prefix(count)) else { return false }
            rest = rest.dropFirst(count)
        }
        return rest.isEmpty
    }

    /// Returns all items in a queue, including leased ones.
    func contents(of queue: DataKey) -> [[UInt8]] {
        self.store.buckets[queue.bucket].shards[queue.space]?.queues[queue]?.contents ?? []
    }

    // MARK: Bugs

    private func spoilt(_ bytes: [UInt8]) -> [UInt8] {
        if let parts = DataBatch.parts(of: bytes) {
            return DataBatch.encoding(of: parts.map(self.spoilt), form: bytes[0])
        }
        return DataCommand(bytes).map { self.spoilt($0).encoded } ?? bytes
    }

    private func spoilt(_ command: DataCommand) -> DataCommand {
        switch command {
        case .transact(var transaction):
            if self.bugs.contains(.forgetsOutcomes) { transaction.request = nil }
            if self.bugs.contains(.ignoresReads) { transaction.reads = [] }
            if self.bugs.contains(.halvesTransactions), transaction.operations.count > 1 {
                transaction.operations.removeLast()
            }
            transaction.operations = transaction.operations.map(self.spoilt)
            return .transact(transaction)
        default: return command
        }
    }

    private func spoilt(_ operation: DataTransaction.Operation) -> DataTransaction.Operation {
        switch operation {
        case .lease(let key, _, let attemptLimit, let failures) where self.bugs.contains(.endsLeases):
            return .lease(key, milliseconds: 0, attemptLimit: attemptLimit, failures: failures)
        case .take(let key, let number, let attempt) where self.bugs.contains(.ignoresAttempts):
            let queue = self.store.buckets[key.bucket].shards[key.space]?.queues[key]
            return .take(key, number: number, attempt: queue?.held[number]?.attempt ?? attempt)
        default: return operation
        }
    }
}
