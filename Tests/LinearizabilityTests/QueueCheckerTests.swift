import CoreTypes
import Testing

@testable import Linearizability

/// Queue histories: one for each anomaly, and small random ones compared with an exhaustive search.
@Suite struct QueueCheckerTests {
    private static func enqueue(_ value: Int64, _ start: Int64, _ end: Int64?) -> QueueOperation {
        QueueOperation(client: 0, queue: 0, action: .enqueue(value), invokedAt: start, returnedAt: end)
    }

    private static func dequeue(_ value: Int64?, _ start: Int64, _ end: Int64?) -> QueueOperation {
        QueueOperation(client: 1, queue: 0, action: .dequeue(value), invokedAt: start, returnedAt: end)
    }

    struct Example: Sendable, CustomTestStringConvertible {
        let term: String
        let wrong: [QueueOperation]
        let right: [QueueOperation]

        var testDescription: String { self.term }
    }

    static let examples = [
        Example(
            term: "invented value",
            wrong: [dequeue(1, 0, 1), enqueue(1, 2, 3)],
            right: [dequeue(1, 0, 2), enqueue(1, 1, 3)]
        ),
        Example(
            term: "doubled value",
            wrong: [enqueue(1, 0, 1), dequeue(1, 2, 3), dequeue(1, 4, 5)],
            right: [enqueue(1, 0, 1), dequeue(1, 2, 3), dequeue(nil, 4, 5)]
        ),
        Example(
            term: "lost value",
            wrong: [enqueue(1, 0, 1), dequeue(nil, 2, 3)],
            right: [enqueue(1, 0, 1), dequeue(nil, 2, nil), dequeue(nil, 3, 4)]
        ),
        Example(
            term: "overtaken value",
            wrong: [enqueue(1, 0, 1), enqueue(2, 2, 3), dequeue(2, 4, 5), dequeue(1, 6, 7)],
            right: [enqueue(1, 0, 2), enqueue(2, 1, 3), dequeue(2, 4, 5), dequeue(1, 6, 7)]
        ),
        Example(
            term: "missed value",
            wrong: [enqueue(1, 0, 1), enqueue(2, 2, 3), dequeue(nil, 4, 7), dequeue(1, 5, 6), dequeue(2, 8, 9)],
            right: [enqueue(1, 0, 1), enqueue(2, 6, 8), dequeue(nil, 4, 9), dequeue(1, 5, 7), dequeue(2, 10, 11)]
        ),
    ]

    @Test(arguments: examples)
    func `each anomaly is identified, and a similar valid history passes`(example: Example) {
        #expect(QueueChecker().check(example.wrong).map(\.term) == [example.term])
        #expect(QueueChecker().check(example.right) == [])
    }

    @Test func `an unordered queue may reorder values but must not lose them`() {
        let overtaken = Self.examples[3].wrong

        #expect(QueueChecker(isOrdered: false).check(overtaken) == [])
        #expect(QueueChecker().check(Array(overtaken.dropLast())).map(\.term) == ["lost value"])
        #expect(QueueChecker(isOrdered: false).check(Array(overtaken.dropLast())) == [])
        #expect(QueueChecker(isOrdered: false).check(Self.examples[2].wrong).map(\.term) == ["lost value"])
    }

    @Test func `queues are checked independently`() {
        var other = Self.enqueue(1, 0, 1)
        other.queue = 1

        #expect(QueueChecker().check([other, Self.dequeue(nil, 2, 3)]) == [])
    }

    /// Returns a few queue operations, occasionally with a wrong response.
    private static func history(_ seed: UInt64, isOrdered: Bool, hasOpen: Bool) -> [QueueOperation] {
        var random = SplitMix64(seed: seed)
        let count = random.next(in: 3..<9)
        // Each operation takes effect between its invocation and its response.
        let effects = (0..<count).map { _ in Int64(random.next(in: 10..<40)) }.sorted()
        var values: [Int64] = []
        return effects.enumerated().map { index, effect in
            let start = 100 * (effect - Int64(random.next(in: 0..<10))) + Int64(index)
            let end = 100 * (effect + Int64(random.next(in: 0..<10))) + 50 + Int64(index)
            let isOpen = hasOpen && random.chance(percent: 20)
            if random.chance(percent: 50) {
                if !isOpen || random.chance(percent: 50) { values.append(Int64(index)) }
                return Self.enqueue(Int64(index), start, isOpen ? nil : end)
            }
            if isOpen {
                if !values.isEmpty, random.chance(percent: 50) { values.removeFirst() }
                return Self.dequeue(nil, start, nil)
            }
            if random.chance(percent: 30) { return Self.dequeue(nil, start, end) }
            guard !values.isEmpty else { return Self.dequeue(nil, start, end) }
            let isWrong = !isOrdered || random.chance(percent: 50)
            return Self.dequeue(values.remove(at: isWrong ? random.next(in: 0..<values.count) : 0), start, end)
        }
    }

    private static func hasOrder(_ rest: [QueueOperation], _ values: [Int64], isOrdered: Bool) -> Bool {
        if rest.allSatisfy({ $0.returnedAt == nil }) { return true }
        for (index, operation) in rest.enumerated() {
            guard rest.allSatisfy({ $0.returnedAt ?? .max >= operation.invokedAt }) else { continue }
            var others = rest
            others.remove(at: index)
            let outcomes: [[Int64]] =
                switch operation.action {
                case .enqueue(let value): [values + [value]]
                case .dequeue(nil) where operation.returnedAt != nil: values.isEmpty ? [values] : []
                case .dequeue(let value):
                    values.indices.filter { (value == nil || values[$0] == value) && (!isOrdered || $0 == 0) }
                        .map { Array(values[..<$0] + values[($0 + 1)...]) }
                }
            if outcomes.contains(where: { Self.hasOrder(others, $0, isOrdered: isOrdered) }) { return true }
        }
        return false
    }

    /// If a dequeue has no response, the checker is sound but not complete.
    @Test(arguments: [(true, false), (true, true), (false, false), (false, true)])
    func `a history has no anomaly if and only if some serial order explains it`(isOrdered: Bool, hasOpen: Bool) {
        var counts = [false: 0, true: 0]
        for seed in 0..<UInt64(4_000) {
            let history = Self.history(seed, isOrdered: isOrdered, hasOpen: hasOpen)
            let hasOrder = Self.hasOrder(history, [], isOrdered: isOrdered)
            counts[hasOrder, default: 0] += 1

            let found = QueueChecker(isOrdered: isOrdered).check(history)

            let isExact = !history.contains { $0.action == .dequeue(nil) && $0.returnedAt == nil }
            #expect(isExact ? found.isEmpty == hasOrder : found.isEmpty || !hasOrder, "seed \(seed): \(found)")
        }
        #expect(counts.values.allSatisfy { $0 > 200 }, "\(counts)")
    }
}
