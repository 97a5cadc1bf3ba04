import CoreTypes
import DataCore
import Linearizability

/// A scenario of reads, writes and compare-and-set on rows.
///
/// ``LinearizabilityChecker`` finds a linearization or a violation.
struct RegisterScenario: DataScenario {
    private var history: [HistoryOperation] = []

    /// The history index of each client's current operation.
    private var places: [Int: Int] = [:]

    /// The last value that each client read for each key.
    private var known: [[Int]: UInt32] = [:]

    private static let keyCount = 2
    private static let searchSteps = 400_000

    private func key(_ number: Int) -> DataKey { .of("map:registers", [UInt8(number)]) }

    private func value(_ row: DataStore.Row?) -> UInt32 { UInt32(row?.value.numbers[0] ?? 0) }

    mutating func begin(_ client: Int, at now: Int64, _ random: inout SplitMix64) -> DataStep {
        let number = random.next(in: 0..<Self.keyCount)
        let key = self.key(number)
        // Values are unique, so each identifies its write.
        let new = UInt32(self.history.count + 1)
        var operation = HistoryOperation(client: client, key: number, action: .read(nil), invokedAt: now)
        self.places[client] = self.history.count
        defer { self.history.append(operation) }
        switch random.next(in: 0..<3) {
        case 0: return .read(.row(key))
        case 1:
            operation.action = .write(new)
            let change = DataTransaction.Operation.set(key, [UInt8](numbers: [Int64(new)]), milliseconds: nil)
            return .commit(DataTransaction(operations: [change]))
        default:
            let expected = self.known[[client, number]] ?? 0
            operation.action = .compareAndSet(expected: expected, new: new, isDone: nil)
            return .inspect(.row(key))
        }
    }

    mutating func take(_ reply: DataReply, by client: Int, at now: Int64) -> DataStep {
        guard let place = self.places[client] else { preconditionFailure("client \(client) has no pending request") }
        let number = self.history[place].key
        let key = self.key(number)
        switch (self.history[place].action, reply) {
        case (.read, .found(let response)):
            let value = self.value(DataStore.foundRow(response))
            self.history[place].action = .read(value)
            self.known[[client, number]] = value
        case (.compareAndSet(let expected, let new, _), .found(let response)):
            let row = DataStore.foundRow(response)
            let isDone = self.value(row) == expected
            self.history[place].action = .compareAndSet(expected: expected, new: new, isDone: isDone)
            let change = DataTransaction.Operation.set(key, [UInt8](numbers: [Int64(new)]), milliseconds: nil)
            // The read is valid only if the row is still unchanged.
            let read = DataTransaction.Read(key, version: row?.version ?? 0)
            return .commit(DataTransaction(reads: [read], operations: isDone ? [change] : []))
        case (_, .outcome(.done)): break
        case (_, .outcome):
            self.giveUp(client, at: now)
            return .inspect(.row(key))
        case (.write, .found): preconditionFailure("a write never reads")
        }
        self.history[place].returnedAt = now
        return .end
    }

    mutating func giveUp(_ client: Int, at now: Int64) {
        guard let place = self.places[client] else { return }
        if case .compareAndSet(let expected, let new, _) = self.history[place].action {
            self.history[place].action = .compareAndSet(expected: expected, new: new, isDone: nil)
        }
    }

    func problem(_ machine: DataMachine) -> String? {
        guard case .notLinearizable(let part) = LinearizabilityChecker(stepLimit: Self.searchSteps).check(self.history)
        else { return nil }
        return "registers: no linearization exists for\n\(part.map(\.description).joined(separator: "\n"))"
    }

    var coverage: [(name: String, count: Int)] { [("register operations", self.history.count)] }
    var digest: UInt64 { self.history.reduce(0) { $0 &* 31 &+ UInt64($1.returnedAt ?? 0) } }
}
