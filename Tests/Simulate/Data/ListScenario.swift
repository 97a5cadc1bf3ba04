import CoreTypes
import DataCore
import Linearizability

/// A scenario of transactions that append to lists and read them.
///
/// ``SerializabilityChecker`` finds a serial order or a violation.
struct ListScenario: DataScenario {
    private struct Task {
        let number: Int
        var operations: [ListOperation]
        var tryCount = 1
    }

    private var history = TransactionHistory()
    private var tasks: [Int: Task] = [:]
    private var valueCount: Int64 = 0
    private var conflictCount = 0

    private static let space = "map:lists"
    private static let keyCount = 3
    private static let tryLimit = 20

    /// The number of appends after which new lists are used, because long lists only cost time.
    private static let appendsPerGeneration: Int64 = 60

    private func key(_ number: Int) -> DataKey {
        .of(Self.space, [UInt8(number / Self.keyCount), UInt8(number % Self.keyCount)])
    }

    private func inspect(_ task: Task) -> DataStep {
        let generation = UInt8((task.operations.first?.key ?? 0) / Self.keyCount)
        return .inspect(.rows(space: Self.space, prefix: [generation], after: nil))
    }

    mutating func begin(_ client: Int, at now: Int64, _ random: inout SplitMix64) -> DataStep {
        let generation = Int(self.valueCount / Self.appendsPerGeneration)
        let operations = (0..<random.next(in: 1..<4)).map { _ -> ListOperation in
            let key = generation * Self.keyCount + random.next(in: 0..<Self.keyCount)
            guard random.chance(percent: 50) else { return .read(nil, key: key) }
            self.valueCount += 1
            return .append(self.valueCount, key: key)
        }
        guard let number = try? self.history.begin(operations, client: client, at: now) else {
            preconditionFailure("no value is appended twice")
        }
        let task = Task(number: number, operations: operations)
        self.tasks[client] = task
        return self.inspect(task)
    }

    mutating func take(_ reply: DataReply, by client: Int, at now: Int64) -> DataStep {
        guard var task = self.tasks[client] else { preconditionFailure("client \(client) has no pending request") }
        switch reply {
        case .found(let response):
            let transaction = self.transaction(&task, over: DataStore.found(response))
            self.tasks[client] = task
            return .commit(transaction)
        case .outcome(.done):
            guard (try? self.history.commit(task.number, task.operations, at: now)) != nil else {
                preconditionFailure("the result must match the invocation")
            }
            return .end
        case .outcome:
            self.conflictCount += 1
            task.tryCount += 1
            self.tasks[client] = task
            guard task.tryCount > Self.tryLimit else { return self.inspect(task) }
            self.history.refuse(task.number, at: now)
            return .end
        }
    }

    /// Applies the operations to the rows that were read, and records the results of the reads.
    private func transaction(_ task: inout Task, over rows: [DataKey: DataStore.Row]) -> DataTransaction {
        var lists: [Int: [Int64]] = [:]
        var changed: Set<Int> = []
        for (place, operation) in task.operations.enumerated() {
            let list = lists[operation.key] ?? rows[self.key(operation.key)]?.value.numbers ?? []
            lists[operation.key] = list
            switch operation {
            case .read(_, let key): task.operations[place] = .read(list, key: key)
            case .append(let value, let key):
                lists[key] = list + [value]
                changed.insert(key)
            }
        }
        let keys = lists.keys.sorted()
        return DataTransaction(
            reads: keys.map { .init(self.key($0), version: rows[self.key($0)]?.version ?? 0) },
            operations: keys.filter(changed.contains).map { key in
                .set(self.key(key), [UInt8](numbers: lists[key] ?? []), milliseconds: nil)
            }
        )
    }

    mutating func giveUp(_ client: Int, at now: Int64) { self.tasks[client] = nil }

    func problem(_ machine: DataMachine) -> String? {
        SerializabilityChecker().check(self.history).first.map { "lists: \($0.term): \($0)" }
    }

    var coverage: [(name: String, count: Int)] {
        [("list transactions", self.history.transactions.count), ("conflicts", self.conflictCount)]
    }

    var digest: UInt64 {
        self.history.transactions.reduce(0) { $0 &* 31 &+ UInt64(bitPattern: $1.returnedAt) }
    }
}
