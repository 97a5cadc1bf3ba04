import JobPlan
import Linearizability
import WireFormat

/// The report of `weir history` for transactions on lists, with a short explanation of each anomaly.
struct TransactionReport {
    /// The maximum number of operations shown for a transaction.
    ///
    /// `valueLimit` is the corresponding limit for the values in a list.
    private static let operationLimit = 8
    private static let valueLimit = 6

    let history: TransactionHistory
    let anomalies: [TransactionAnomaly]

    /// The JSON text of the keys, processes and values, indexed by their numeric IDs.
    let keys: [String]
    let processes: [String]
    let values: ValueCodes

    var reply: HistoryResult {
        HistoryResult(
            status: self.anomalies.isEmpty ? .done : .failed,
            text: ([self.summary] + self.anomalies.map(self.text)).joined(separator: "\n\n"),
            json: .object([
                .init(
                    "verdict",
                    .string(self.anomalies.isEmpty ? "strictly-serializable" : "not-strictly-serializable")
                ),
                .init("transactions", .integer(Int64(self.history.transactions.count))),
                .init("keys", .integer(Int64(self.keys.count))),
                .init("anomalies", .array(self.anomalies.map(self.json))),
            ])
        )
    }

    private var summary: String {
        let transactions = HistoryResult.count(self.history.transactions.count, "transaction")
        let size = "\(transactions) on \(HistoryResult.count(self.keys.count, "key"))"
        return (self.anomalies.isEmpty ? "strictly serializable: " : "not strictly serializable: ") + size
    }

    // MARK: Explanations

    private func text(of anomaly: TransactionAnomaly) -> String {
        let keys = anomaly.keys
        let steps = anomaly.steps.enumerated().flatMap { index, step in
            let line = "  \(self.place(of: step.transaction)) \(self.operations(of: step.transaction, keys))"
            guard let reason = step.reason else { return [line] }
            let next = index == anomaly.steps.count - 1 ? "first" : "next"
            return [line, "    precedes the \(next), which \(self.text(of: reason))"]
        }
        return (["\(anomaly.term): \(self.finding(of: anomaly))"] + steps).joined(separator: "\n")
    }

    /// Returns a sentence that describes the anomaly.
    private func finding(of anomaly: TransactionAnomaly) -> String {
        switch anomaly {
        case .garbageRead(let value, _): "\(self.text(of: value)) was read, but no transaction appended it"
        case .duplicateAppend(let value, _):
            "\(self.text(of: value)) was appended once, but appears twice in a list that was read"
        case .abortedRead(let value, _, _): "\(self.text(of: value)) was read, but its transaction was aborted"
        case .dirtyUpdate(let value, _, let next, _):
            "\(self.values.text(of: next.value)) was appended after \(self.text(of: value)), whose transaction was "
                + "aborted"
        case .intermediateRead(let value, _, _):
            "\(self.text(of: value)) was read without the value that the same transaction appended after it"
        case .incompatibleOrder(let key, _):
            "two lists were read from \(self.keys[key]), and neither is a prefix of the other"
        case .internalInconsistency(let key, _):
            "a transaction's read of \(self.keys[key]) contradicts its own earlier reads or appends"
        case .lostAppend(let value, _, _): "\(self.text(of: value)) was acknowledged, but is missing from a later read"
        case .cycle: "these transactions form a cycle: each precedes the next, and the last precedes the first"
        }
    }

    private func text(of reason: Dependency) -> String {
        switch reason {
        case .write(let value, let next):
            "appended \(self.values.text(of: next)) after its \(self.text(of: value))"
        case .read(let value): "read its \(self.text(of: value))"
        case .antiDependency(let value): "appended \(self.text(of: value)), which the earlier one did not see"
        case .realTime: "was invoked after the earlier one had returned"
        }
    }

    private func text(of value: ListValue) -> String {
        "\(self.values.text(of: value.value)) in \(self.keys[value.key])"
    }

    private func place(of number: Int) -> String {
        let transaction = self.history.transactions[number]
        let end = transaction.outcome == .open ? nil : transaction.returnedAt
        return
            "\(HistoryResult.lines(transaction.invokedAt, end)): process \(self.processes[Int(transaction.client)])"
    }

    /// Describes a transaction's operations on the given keys.
    private func operations(of number: Int, _ keys: Set<Int>) -> String {
        let operations = self.history.transcript(of: number)
        let shown = operations.filter { keys.contains($0.key) }.prefix(Self.operationLimit)
        let texts = shown.map { operation in
            switch operation {
            case .append(let value, let key): "appends \(self.values.text(of: value)) to \(self.keys[key])"
            case .read(let list, let key): "reads \(self.keys[key])" + (list.map { " as \(self.text(of: $0))" } ?? "")
            }
        }
        let rest = operations.count - shown.count
        let isRefused = self.history.transactions[number].outcome == .refused
        return (texts + (rest > 0 ? ["and \(rest) more"] : []) + (isRefused ? ["and is aborted"] : []))
            .joined(separator: ", ")
    }

    /// Formats a list.
    ///
    /// Only the end of a long list is shown.
    private func text(of list: [Int64]) -> String {
        let shown = list.suffix(Self.valueLimit).map(self.values.text)
        return "[" + ((shown.count < list.count ? ["…"] : []) + shown).joined(separator: ", ") + "]"
    }

    // MARK: JSON

    private func json(of anomaly: TransactionAnomaly) -> JSONValue {
        let keys = anomaly.keys
        return .object([
            .init("anomaly", .string(anomaly.term)), .init("finding", .string(self.finding(of: anomaly))),
            .init("transactions", .array(anomaly.steps.map { self.json(of: $0, keys) })),
        ])
    }

    private func json(of step: TransactionAnomaly.Step, _ keys: Set<Int>) -> JSONValue {
        let transaction = self.history.transactions[step.transaction]
        let operations = self.history.transcript(of: step.transaction).filter { keys.contains($0.key) }
        return .object([
            .init("process", .encoded(self.processes[Int(transaction.client)])),
            .init("invoked", .integer(transaction.invokedAt)),
            .init("returned", transaction.outcome == .open ? .null : .integer(transaction.returnedAt)),
            .init("value", .array(operations.map(self.json))),
            .init("next", .text(step.reason.map(self.text))),
        ])
    }

    private func json(of operation: ListOperation) -> JSONValue {
        let key = JSONValue.encoded(self.keys[operation.key])
        switch operation {
        case .append(let value, _): return .array([.string("append"), key, .encoded(self.values.text(of: value))])
        case .read(let list, _):
            let values = list.map { JSONValue.array($0.map { .encoded(self.values.text(of: $0)) }) }
            return .array([.string("read"), key, values ?? .null])
        }
    }
}

extension TransactionAnomaly {
    /// One step in the explanation of an anomaly: a transaction and, if it is part of a cycle, the reason why it
    /// precedes the next transaction.
    fileprivate struct Step {
        let transaction: Int
        var reason: Dependency?
    }

    /// The transactions that demonstrate the anomaly, in the order in which they are reported.
    fileprivate var steps: [Step] {
        switch self {
        case .garbageRead(_, let reader), .duplicateAppend(_, let reader): [Step(transaction: reader)]
        case .abortedRead(_, let reader, let writer), .intermediateRead(_, let reader, let writer),
            .lostAppend(_, let writer, let reader):
            [Step(transaction: writer), Step(transaction: reader)]
        case .dirtyUpdate(_, let writer, _, let next): [Step(transaction: writer), Step(transaction: next)]
        case .incompatibleOrder(_, let readers): readers.map { Step(transaction: $0) }
        case .internalInconsistency(_, let transaction): [Step(transaction: transaction)]
        case .cycle(let steps): steps.map { Step(transaction: $0.transaction, reason: $0.reason) }
        }
    }

    /// The keys involved in the anomaly.
    fileprivate var keys: Set<Int> {
        switch self {
        case .garbageRead(let value, _), .duplicateAppend(let value, _), .abortedRead(let value, _, _),
            .dirtyUpdate(let value, _, _, _), .intermediateRead(let value, _, _), .lostAppend(let value, _, _):
            [value.key]
        case .incompatibleOrder(let key, _), .internalInconsistency(let key, _): [key]
        case .cycle(let steps): Set(steps.compactMap(\.reason.key))
        }
    }
}

extension Dependency {
    fileprivate var key: Int? {
        switch self {
        case .write(let value, _), .read(let value), .antiDependency(let value): value.key
        case .realTime: nil
        }
    }
}
