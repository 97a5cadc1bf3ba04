import CoreTypes
import Testing

@testable import Linearizability

/// Random histories of correct and faulty stores.
@Suite struct RandomTransactionTests {
    @Test func `a store that executes transactions serially has no anomalies`() throws {
        for seed in 0..<UInt64(500) {
            let history = try ListWorld.history(seed: seed, transactionCount: 100)

            #expect(history.terms == [], "seed \(seed)")
        }
    }

    @Test(arguments: ListStore.Bug.allCases)
    func `the anomalies of each bug are found within a few seeds`(bug: ListStore.Bug) throws {
        var missing = Set(bug.terms)
        for seed in 0..<UInt64(50) where !missing.isEmpty {
            missing.subtract(try ListWorld.history(seed: seed, transactionCount: 40, bug: bug).terms)
        }

        #expect(missing == [])
    }

    /// Returns whether some order of the committed transactions and any subset of the open ones explains the history.
    private static func hasOrder(_ rest: [RecordedTransaction], from lists: [[Int64]]) -> Bool {
        if rest.allSatisfy({ $0.end == nil }) { return true }
        for (index, transaction) in rest.enumerated() {
            guard rest.allSatisfy({ $0.end ?? .max >= transaction.start }) else { continue }
            var next = lists
            let fits = transaction.operations.allSatisfy { operation in
                switch operation {
                case .append(let value, let key):
                    next[key].append(value)
                    return true
                case .read(let list, let key): return list.map { $0 == next[key] } ?? true
                }
            }
            guard fits else { continue }
            var others = rest
            others.remove(at: index)
            if Self.hasOrder(others, from: next) { return true }
        }
        return false
    }

    @Test func `a history has no anomaly if and only if some serial order explains it`() throws {
        var counts = [false: 0, true: 0]
        let bugs = ListStore.Bug.allCases
        for seed in 0..<UInt64(6_000) {
            let bug = bugs[Int(seed) % bugs.count]
            let history = try ListWorld.history(seed: seed, transactionCount: 6, keyCount: 2, bug: bug)
            let committed = history.transactions.indices.filter { history.transactions[$0].outcome != .refused }
            let hasOrder = Self.hasOrder(
                committed.map { number in
                    let transaction = history.transactions[number]
                    return RecordedTransaction(
                        operations: history.transcript(of: number),
                        start: transaction.invokedAt,
                        end: transaction.outcome == .open ? nil : transaction.returnedAt,
                        isRefused: false
                    )
                },
                from: [[], []]
            )
            counts[hasOrder, default: 0] += 1

            #expect(history.terms.isEmpty == hasOrder, "seed \(seed), \(bug): \(history.anomalies)")
        }
        #expect(counts.values.allSatisfy { $0 > 500 }, "\(counts)")
    }
}
