/// A checker that finds violations of strict serializability in a history of transactions.
///
/// Strict serializability means that the transactions took effect one at a time, each between its invocation and its
/// completion. The lists that were read show the order of the appends, and thus which transactions must precede which.
/// The history is valid if this relation has no cycle, because an order of the transactions then explains every result.
///
/// - Complexity: O(*n*) for *n* operations and list elements, repeated for each kind of anomaly, plus a bounded search
///   for a short counterexample.
///
/// Source: Adya, Liskov, O'Neil, "Generalized Isolation Level Definitions", 2000; Kingsbury, Alvaro, VLDB 2020.
package struct SerializabilityChecker: Sendable {
    package init() {}

    /// Returns one anomaly of each kind found, or none if the history is strictly serializable.
    package func check(_ history: TransactionHistory) -> [TransactionAnomaly] {
        let order = VersionOrder(history)
        let scan = DependencyScan(history, order)
        var search = CycleSearch(scan.graph)
        var reasons = DependencyReasons(history, order)
        let cycles = search.cycles().map { TransactionAnomaly.cycle(reasons.steps(of: $0.transactions, $0.kinds)) }
        return order.anomalies + scan.anomalies + cycles
    }
}
