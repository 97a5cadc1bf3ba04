/// A result that no strictly serializable store could have produced.
///
/// Transactions are identified by their numbers in the history.
///
/// Source: Adya, "Weak Consistency", 1999 (G0, G1a, G1b, G1c, G-single, G2); Kingsbury, Alvaro, VLDB 2020 (the others).
package enum TransactionAnomaly: Hashable, Sendable {
    /// A read returned a value that no transaction appended.
    case garbageRead(ListValue, reader: Int)
    /// A read returned a list with two copies of a value that was appended only once.
    case duplicateAppend(ListValue, reader: Int)
    /// A value from an aborted transaction was read (G1a).
    case abortedRead(ListValue, reader: Int, writer: Int)
    /// A value was appended after a value from an aborted transaction.
    case dirtyUpdate(ListValue, writer: Int, next: ListValue, nextWriter: Int)
    /// A read observed only some of another transaction's appends to a list (G1b).
    case intermediateRead(ListValue, reader: Int, writer: Int)
    /// Two reads of the same key returned lists where neither is a prefix of the other.
    case incompatibleOrder(key: Int, readers: [Int])
    /// A transaction's read contradicts its own earlier reads or appends.
    case internalInconsistency(key: Int, transaction: Int)
    /// An acknowledged append is missing from a later read, and no other read observed it.
    case lostAppend(ListValue, writer: Int, reader: Int)
    /// A dependency cycle, in which each transaction must precede the next, and the last must precede the first.
    case cycle([CycleStep])

    /// The standard name of the anomaly, with its symbol (such as G1a) if it has one.
    package var term: String {
        switch self {
        case .garbageRead: "garbage read"
        case .duplicateAppend: "duplicate append"
        case .abortedRead: "aborted read (G1a)"
        case .dirtyUpdate: "dirty update"
        case .intermediateRead: "intermediate read (G1b)"
        case .incompatibleOrder: "incompatible order"
        case .internalInconsistency: "internal inconsistency"
        case .lostAppend: "lost append"
        case .cycle(let steps): steps.term
        }
    }
}

/// A transaction in a cycle, and the reason why it precedes the next one.
package struct CycleStep: Hashable, Sendable {
    package let transaction: Int
    package let reason: Dependency
}

/// The reason why one transaction precedes another.
package enum Dependency: Hashable, Sendable {
    /// The second transaction appended the value that directly follows the first transaction's value (ww).
    case write(ListValue, next: Int64)
    /// The second transaction read a value that the first appended (wr).
    case read(ListValue)
    /// The first transaction's read of the list did not include a value that the second appended (rw).
    case antiDependency(ListValue)
    /// The first transaction completed before the second was invoked.
    case realTime
}

extension [CycleStep] {
    fileprivate var term: String {
        let suffix = self.contains { $0.reason == .realTime } ? "-realtime" : ""
        let isRead = self.contains { if case .read = $0.reason { true } else { false } }
        return switch (self.antiDependencyCount, isRead) {
        case (0, false): "write cycle (G0\(suffix))"
        case (0, true): "circular information flow (G1c\(suffix))"
        case (1, _): "single anti-dependency (G-single\(suffix))"
        default: "anti-dependency cycle (G2\(suffix))"
        }
    }

    /// The number of anti-dependencies in the cycle.
    ///
    /// Two transactions that appended to the same list contribute only one, because one of them appended first.
    private var antiDependencyCount: Int {
        let keys = self.compactMap { step -> Int? in
            if case .antiDependency(let value) = step.reason { value.key } else { nil }
        }
        return self.count == 2 && keys.count == 2 && keys[0] == keys[1] ? 1 : keys.count
    }
}
