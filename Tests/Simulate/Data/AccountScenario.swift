import CoreTypes
import DataCore

/// A scenario of transfers between accounts, and audits that read all accounts.
///
/// The sum is always 0.
struct AccountScenario: DataScenario {
    private enum Task {
        case transfer(from: Int, to: Int, amount: Int64)
        case audit(sum: Int64)
    }

    private var tasks: [Int: Task] = [:]
    private var wrongSum: String?
    private var auditCount = 0
    private var transferCount = 0

    private static let space = "map:accounts"
    private static let accountCount = 4
    private static let inspect = DataStep.inspect(.rows(space: Self.space, prefix: [], after: nil))

    private func key(_ account: Int) -> DataKey { .of(Self.space, [UInt8(account)]) }

    mutating func begin(_ client: Int, at now: Int64, _ random: inout SplitMix64) -> DataStep {
        let from = random.next(in: 0..<Self.accountCount)
        let to = (from + random.next(in: 1..<Self.accountCount)) % Self.accountCount
        let amount = Int64(random.next(in: 1..<100))
        self.tasks[client] =
            random.chance(percent: 40) ? .audit(sum: 0) : .transfer(from: from, to: to, amount: amount)
        return Self.inspect
    }

    mutating func take(_ reply: DataReply, by client: Int, at now: Int64) -> DataStep {
        guard let task = self.tasks[client] else { preconditionFailure("client \(client) has no pending request") }
        switch (task, reply) {
        case (.transfer(let from, let to, let amount), .found(let response)):
            let rows = DataStore.found(response)
            return .commit(
                DataTransaction(
                    reads: self.reads([from, to], rows),
                    operations: [(from, -amount), (to, amount)].map { account, change in
                        let balance = self.balance(account, rows) + change
                        return .set(self.key(account), [UInt8](numbers: [balance]), milliseconds: nil)
                    }
                )
            )
        case (.audit, .found(let response)):
            let rows = DataStore.found(response)
            let accounts = Array(0..<Self.accountCount)
            self.tasks[client] = .audit(sum: accounts.reduce(0) { $0 + self.balance($1, rows) })
            return .commit(DataTransaction(reads: self.reads(accounts, rows), operations: []))
        case (.audit(let sum), .outcome(.done)):
            self.auditCount += 1
            if sum != 0, self.wrongSum == nil { self.wrongSum = "accounts: client \(client) sees a sum of \(sum)" }
            return .end
        case (.transfer, .outcome(.done)):
            self.transferCount += 1
            return .end
        case (_, .outcome): return Self.inspect
        }
    }

    private func balance(_ account: Int, _ rows: [DataKey: DataStore.Row]) -> Int64 {
        rows[self.key(account)]?.value.numbers[0] ?? 0
    }

    private func reads(_ accounts: [Int], _ rows: [DataKey: DataStore.Row]) -> [DataTransaction.Read] {
        accounts.map { .init(self.key($0), version: rows[self.key($0)]?.version ?? 0) }
    }

    mutating func giveUp(_ client: Int, at now: Int64) { self.tasks[client] = nil }

    func problem(_ machine: DataMachine) -> String? { self.wrongSum }

    var coverage: [(name: String, count: Int)] {
        [("transfers", self.transferCount), ("audits", self.auditCount)]
    }

    var digest: UInt64 { UInt64(self.transferCount) << 32 | UInt64(self.auditCount) }
}
