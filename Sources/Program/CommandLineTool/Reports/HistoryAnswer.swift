import JobPlan
import Linearizability
import WireFormat

/// What `weir history` says, whatever the history is about.
struct HistoryAnswer {
    let status: CommandStatus
    let text: String
    let json: JSONValue

    static func count(_ number: Int, _ what: String) -> String { "\(number) \(what)\(number == 1 ? "" : "s")" }

    /// Where in the file something was asked and answered; `end` is nil where it wasn't.
    static func lines(_ start: Int64, _ end: Int64?) -> String {
        "lines \(start) " + (end.map { "to \($0)" } ?? "on, without an answer")
    }
}

extension HistoryFile {
    /// Judges what was read, with so many steps for the search of one register.
    ///
    /// `isOrdered`: Whether values leave a queue in the order in which they came.
    consuming func answer(stepLimit: Int, isOrdered: Bool) -> HistoryAnswer {
        switch self.form {
        case .registers:
            let (registers, operations) = (self.registers, self.registers.operations)
            return HistoryReport(
                verdict: LinearizabilityChecker(stepLimit: stepLimit).check(operations),
                operationCount: operations.count,
                keys: registers.keys.texts,
                values: registers.values.texts,
                processes: registers.processes.names.texts
            ).answer(stepLimit: stepLimit)
        case .transactions:
            let transactions = self.transactions
            return TransactionReport(
                history: transactions.history,
                anomalies: SerializabilityChecker().check(transactions.history),
                keys: transactions.keys.texts,
                processes: transactions.processes.names.texts,
                values: transactions.values
            ).answer
        case .queues:
            let (queues, operations) = (self.queues, self.queues.operations)
            return QueueReport(
                anomalies: QueueChecker(isOrdered: isOrdered).check(operations),
                operationCount: operations.count,
                keys: queues.keys.texts,
                processes: queues.processes.names.texts,
                values: queues.values
            ).answer
        }
    }
}
