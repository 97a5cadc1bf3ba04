import CoreTypes
import DataCore
import Linearizability

/// A scenario of values that pass through a queue.
///
/// ``QueueChecker`` finds lost, duplicated and reordered values.
struct QueueScenario: DataScenario {
    private var history: [QueueOperation] = []

    /// The history index of each client's current operation.
    private var places: [Int: Int] = [:]

    private static let queue = DataKey.of("queue:values")

    mutating func begin(_ client: Int, at now: Int64, _ random: inout SplitMix64) -> DataStep {
        let place = self.history.count
        let isEnqueue = random.chance(percent: 50)
        let action: QueueOperation.Action = isEnqueue ? .enqueue(Int64(place)) : .dequeue(nil)
        self.places[client] = place
        self.history.append(QueueOperation(client: client, queue: 0, action: action, invokedAt: now))
        let operation: DataTransaction.Operation =
            isEnqueue
            ? .append(Self.queue, [UInt8](numbers: [Int64(place)]), milliseconds: 0) : .dequeue(Self.queue)
        return .commit(DataTransaction(operations: [operation]))
    }

    mutating func take(_ reply: DataReply, by client: Int, at now: Int64) -> DataStep {
        guard let place = self.places[client], case .outcome(.done(_, let items)) = reply else {
            preconditionFailure("a queue operation is never refused")
        }
        if case .dequeue = self.history[place].action {
            self.history[place].action = .dequeue(items[0]?.content.numbers[0])
        }
        self.history[place].returnedAt = now
        return .end
    }

    mutating func giveUp(_ client: Int, at now: Int64) {}

    func problem(_ machine: DataMachine) -> String? {
        QueueChecker().check(self.history).first.map { "queue: \($0.term): \($0)" }
    }

    var coverage: [(name: String, count: Int)] { [("queue operations", self.history.count)] }
    var digest: UInt64 { self.history.reduce(0) { $0 &* 31 &+ UInt64($1.returnedAt ?? 0) } }
}
