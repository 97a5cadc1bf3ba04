import JobPlan
import Linearizability
import WireFormat

/// The result of `weir history`, for any kind of history.
struct HistoryResult {
    let status: CommandStatus
    let text: String
    let json: JSONValue

    static func count(_ number: Int, _ what: String) -> String { "\(number) \(what)\(number == 1 ? "" : "s")" }

    /// Formats the line numbers of an invocation and its response.
    ///
    /// `end` is nil if there was no response.
    static func lines(_ start: Int64, _ end: Int64?) -> String {
        "lines \(start) " + (end.map { "to \($0)" } ?? "onwards, no response")
    }
}

extension HistoryFile {
    /// Checks the history, with a limit of `stepLimit` search steps per register.
    ///
    /// `isOrdered` specifies whether queues must be first in, first out.
    consuming func reply(stepLimit: Int, isOrdered: Bool) -> HistoryResult {
        switch self.form {
        case .registers:
            let (registers, operations) = (self.registers, self.registers.operations)
            return HistoryReport(
                verdict: LinearizabilityChecker(stepLimit: stepLimit).check(operations),
                operationCount: operations.count,
                keys: registers.keys.texts,
                values: registers.values.texts,
                processes: registers.processes.names.texts
            ).reply(stepLimit: stepLimit)
        case .transactions:
            let transactions = self.transactions
            return TransactionReport(
                history: transactions.history,
                anomalies: SerializabilityChecker().check(transactions.history),
                keys: transactions.keys.texts,
                processes: transactions.processes.names.texts,
                values: transactions.values
            ).reply
        case .queues:
            let (queues, operations) = (self.queues, self.queues.operations)
            return QueueReport(
                anomalies: QueueChecker(isOrdered: isOrdered).check(operations),
                operationCount: operations.count,
                keys: queues.keys.texts,
                processes: queues.processes.names.texts,
                values: queues.values
            ).reply
        }
    }
}
