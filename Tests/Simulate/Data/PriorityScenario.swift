import CoreTypes
import DataCore

/// A scenario with writers of a hot key and readers with priority.
///
/// An attempt that finishes within its reservation never conflicts.
struct PriorityScenario: DataScenario {
    private struct Reader {
        let owner: UInt64

        /// The time at which the current attempt was sent.
        var sentAt: Int64 = 0

        /// The time until which the previous attempt's reservation is guaranteed to last.
        var reservedUntil: Int64 = 0
    }

    private let clocks: ClockAllowance
    private var readers: [Int: Reader] = [:]
    private var lastOwner: UInt64 = 0

    private var contradiction: String?
    private var (deferredCount, protectedCount) = (0, 0)

    private static let key = DataKey.of("map:hot")

    /// The number of owners, which is below the store's capacity so that every conflict creates a reservation.
    private static let ownersLimit: UInt64 = 32

    init(_ clocks: ClockAllowance) { self.clocks = clocks }

    mutating func begin(_ client: Int, at now: Int64, _ random: inout SplitMix64) -> DataStep {
        self.readers[client] = nil
        guard random.chance(percent: 30), self.lastOwner < Self.ownersLimit else {
            return .commit(DataTransaction(operations: [.set(Self.key, [UInt8(client)], milliseconds: nil)]))
        }
        self.lastOwner += 1
        self.readers[client] = Reader(owner: self.lastOwner)
        return .read(.row(Self.key))
    }

    mutating func take(_ reply: DataReply, by client: Int, at now: Int64) -> DataStep {
        guard var reader = self.readers[client],
            let priority = DataTransaction.Priority(owner: reader.owner, attempt: 3, elapsedMilliseconds: 250)
        else {
            if case .outcome(.deferred) = reply { self.deferredCount += 1 }
            return .end
        }
        defer { self.readers[client] = reader }
        switch reply {
        case .found(let response):
            let read = DataTransaction.Read(Self.key, version: DataStore.foundRow(response)?.version ?? 0)
            var transaction = DataTransaction(reads: [read], operations: [])
            transaction.priority = priority
            reader.sentAt = now
            return .commit(transaction)
        case .outcome(.conflict):
            if now < reader.reservedUntil, self.contradiction == nil {
                self.contradiction = "priority: client \(client) had a conflict within its reservation"
            }
            reader.reservedUntil = reader.sentAt + self.clocks.certain(milliseconds: priority.milliseconds)
            return .read(.row(Self.key))
        case .outcome:
            if now < reader.reservedUntil { self.protectedCount += 1 }
            return .end
        }
    }

    mutating func giveUp(_ client: Int, at now: Int64) { self.readers[client] = nil }

    func problem(_ machine: DataMachine) -> String? { self.contradiction }

    var coverage: [(name: String, count: Int)] {
        [("writes deferred", self.deferredCount), ("commits under a reservation", self.protectedCount)]
    }

    var digest: UInt64 { UInt64(self.deferredCount) << 32 | UInt64(self.protectedCount) }
}
