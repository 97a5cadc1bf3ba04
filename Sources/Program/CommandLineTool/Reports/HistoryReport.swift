import JobPlan
import Linearizability
import WireFormat

/// The report of `weir history` for registers.
struct HistoryReport {
    let verdict: LinearizabilityVerdict
    let operationCount: Int

    /// The JSON text of the keys, values and processes, indexed by their numeric IDs.
    let keys: [String]
    let values: [String]
    let processes: [String]

    func reply(stepLimit: Int) -> HistoryResult {
        HistoryResult(status: self.status, text: self.text(stepLimit: stepLimit), json: self.json)
    }

    private var status: CommandStatus {
        switch self.verdict {
        case .linearizable: .done
        case .notLinearizable: .failed
        case .unknown: .undecided
        }
    }

    private func text(stepLimit: Int) -> String {
        let size =
            "\(HistoryResult.count(self.operationCount, "operation")) on \(HistoryResult.count(self.keys.count, "key"))"
        switch self.verdict {
        case .linearizable: return "linearizable: \(size)"
        case .unknown:
            return "unknown: \(size); the search for one key was aborted after \(stepLimit) steps (raise the limit "
                + "with --steps)"
        case .notLinearizable(let part):
            let key = part.first.map { self.keys[$0.key] } ?? "?"
            let lines = part.map { "  " + self.line(of: $0) }
            return
                (["not linearizable: \(size); these \(part.count) operations on key \(key) cannot be ordered"] + lines)
                .joined(separator: "\n")
        }
    }

    private var json: JSONValue {
        var fields: [JSONValue.Member] = [
            .init("verdict", .string(self.name)), .init("operations", .integer(Int64(self.operationCount))),
            .init("keys", .integer(Int64(self.keys.count))),
        ]
        if case .notLinearizable(let part) = self.verdict {
            fields.append(.init("part", .array(part.map { self.json(of: $0) })))
        }
        return .object(fields)
    }

    private var name: String {
        switch self.verdict {
        case .linearizable: "linearizable"
        case .notLinearizable: "not-linearizable"
        case .unknown: "unknown"
        }
    }

    private func line(of operation: HistoryOperation) -> String {
        let what =
            switch operation.action {
            case .read(let value): "reads \(value.map { self.values[Int($0)] } ?? "?")"
            case .write(let value): "writes \(self.values[Int(value)])"
            case .compareAndSet(let expected, let new, let isDone):
                "compares with \(self.values[Int(expected)]) and sets "
                    + "\(self.values[Int(new)])\(isDone == nil ? " (outcome unknown)" : "")"
            }
        let lines = HistoryResult.lines(operation.invokedAt, operation.returnedAt)
        return "\(lines): process \(self.processes[operation.client]) \(what)"
    }

    private func json(of operation: HistoryOperation) -> JSONValue {
        let value: String =
            switch operation.action {
            case .read(let value): self.values[Int(value ?? 0)]
            case .write(let value): self.values[Int(value)]
            case .compareAndSet(let expected, let new, _): "[\(self.values[Int(expected)]),\(self.values[Int(new)])]"
            }
        return .object([
            .init("process", .encoded(self.processes[operation.client])), .init("f", .string(operation.action.name)),
            .init("key", .encoded(self.keys[operation.key])), .init("value", .encoded(value)),
            .init("invoked", .integer(operation.invokedAt)),
            .init("returned", operation.returnedAt.map { .integer($0) } ?? .null),
        ])
    }
}
