/// A client's operation on one register, with its result and its invocation and return times.
///
/// Times may have any unit, because only their order matters. Values are numbers, and 0 means "absent".
package struct HistoryOperation: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        /// A read with its result, which is nil while it is unknown.
        case read(UInt32?)
        case write(UInt32)
        /// A compare-and-set.
        ///
        /// `isDone` is nil while the outcome is unknown.
        case compareAndSet(expected: UInt32, new: UInt32, isDone: Bool?)
    }

    package var client: Int
    package var key: Int
    package var action: Action
    package var invokedAt: Int64

    /// The return time, or nil if the operation never returned.
    ///
    /// Such an operation may have taken effect at any time after its invocation, or not at all.
    package var returnedAt: Int64?

    package init(client: Int, key: Int, action: Action, invokedAt: Int64, returnedAt: Int64? = nil) {
        self.client = client
        self.key = key
        self.action = action
        self.invokedAt = invokedAt
        self.returnedAt = returnedAt
    }
}

extension HistoryOperation: CustomStringConvertible {
    package var description: String {
        let what =
            switch self.action {
            case .read(let value): "read \(value.map(String.init) ?? "?")"
            case .write(let value): "write \(value)"
            case .compareAndSet(let expected, let new, let isDone):
                "cas \(expected) \(new) \(isDone.map { $0 ? "done" : "refused" } ?? "?")"
            }
        let end = self.returnedAt.map(String.init) ?? "…"
        return "client \(self.client) key \(self.key) \(what) [\(self.invokedAt), \(end)]"
    }
}
