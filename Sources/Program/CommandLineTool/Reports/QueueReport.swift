import JobPlan
import Linearizability
import WireFormat

/// The report of `weir history` for queues.
struct QueueReport {
    let anomalies: [QueueAnomaly]
    let operationCount: Int

    /// The JSON text of the keys, processes and values, indexed by their numeric IDs.
    let keys: [String]
    let processes: [String]
    let values: ValueCodes

    var reply: HistoryResult {
        let size =
            "\(HistoryResult.count(self.operationCount, "operation")) on \(HistoryResult.count(self.keys.count, "queue"))"
        let verdict = self.anomalies.isEmpty ? "linearizable" : "not linearizable"
        return HistoryResult(
            status: self.anomalies.isEmpty ? .done : .failed,
            text: (["\(verdict): \(size)"] + self.anomalies.map(self.text)).joined(separator: "\n\n"),
            json: .object([
                .init("verdict", .string(self.anomalies.isEmpty ? "linearizable" : "not-linearizable")),
                .init("operations", .integer(Int64(self.operationCount))),
                .init("queues", .integer(Int64(self.keys.count))),
                .init("anomalies", .array(self.anomalies.map(self.json))),
            ])
        )
    }

    private func text(of anomaly: QueueAnomaly) -> String {
        (["\(anomaly.term): \(anomaly.finding)"] + anomaly.operations.map { "  " + self.line(of: $0) })
            .joined(separator: "\n")
    }

    private func line(of operation: QueueOperation) -> String {
        let what =
            switch operation.action {
            case .enqueue(let value): "enqueues \(self.values.text(of: value))"
            case .dequeue(let value): value.map { "dequeues \(self.values.text(of: $0))" } ?? "finds the queue empty"
            }
        let lines = HistoryResult.lines(operation.invokedAt, operation.returnedAt)
        let queue = self.keys.count > 1 ? " in \(self.keys[operation.queue])" : ""
        return "\(lines): process \(self.processes[operation.client]) \(what)\(queue)"
    }

    private func json(of anomaly: QueueAnomaly) -> JSONValue {
        .object([
            .init("anomaly", .string(anomaly.term)), .init("finding", .string(anomaly.finding)),
            .init("operations", .array(anomaly.operations.map(self.json))),
        ])
    }

    private func json(of operation: QueueOperation) -> JSONValue {
        let (name, value): (String, Int64?) =
            switch operation.action {
            case .enqueue(let value): ("enqueue", value)
            case .dequeue(let value): ("dequeue", value)
            }
        return .object([
            .init("process", .encoded(self.processes[operation.client])), .init("f", .string(name)),
            .init("key", .encoded(self.keys[operation.queue])),
            .init("value", value.map { .encoded(self.values.text(of: $0)) } ?? .null),
            .init("invoked", .integer(operation.invokedAt)),
            .init("returned", operation.returnedAt.map { .integer($0) } ?? .null),
        ])
    }
}

extension QueueAnomaly {
    /// A sentence that describes the anomaly.
    fileprivate var finding: String {
        switch self {
        case .invented: "the value was dequeued before any process had tried to enqueue it"
        case .doubled: "the value was enqueued once but dequeued twice"
        case .lost(_, let witness):
            witness.action == .dequeue(nil)
                ? "the value was acknowledged but never dequeued, and the queue was later found empty"
                : "the value was acknowledged but never dequeued, although a later value was dequeued"
        case .overtaken: "the value was enqueued before another value but dequeued after it"
        case .missed: "a dequeue found nothing, although the queue had never been empty since this value was enqueued"
        }
    }

    /// The operations that demonstrate the anomaly.
    fileprivate var operations: [QueueOperation] {
        switch self {
        case .invented(let dequeue): [dequeue]
        case .doubled(let first, let second): [first, second]
        case .lost(let enqueue, let witness): [enqueue, witness]
        case .overtaken(let enqueues, let dequeues): enqueues + dequeues
        case .missed(let dequeue, let enqueue): [enqueue, dequeue]
        }
    }
}
