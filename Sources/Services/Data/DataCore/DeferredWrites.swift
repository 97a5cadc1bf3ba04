/// The transactions that are blocked by another transaction's reservation and are waiting to be resubmitted.
package struct DeferredWrites<Request: Sendable>: Sendable {
    private struct Entry: Sendable {
        let request: Request
        let transaction: DataTransaction
        let deferredAt: Int64
    }

    private var entries: [Entry] = []

    /// The maximum number of deferred transactions.
    ///
    /// Beyond this limit, transactions fail with an overload error.
    private static var countLimit: Int { 16_384 }

    /// The maximum wait between two attempts, which is needed because the local copy of the store may be outdated.
    private static var retryMilliseconds: Int64 { 1_000 }
    private static var blindRetryMilliseconds: Int64 { 50 }

    package init() {}

    package var isEmpty: Bool { self.entries.isEmpty }

    /// Adds a deferred request, or returns false if the limit has been reached.
    package mutating func add(_ request: Request, for transaction: DataTransaction, at now: Int64) -> Bool {
        guard self.entries.count < Self.countLimit else { return false }
        self.entries.append(Entry(request: request, transaction: transaction, deferredAt: now))
        return true
    }

    /// Removes and returns the requests to resubmit, in order.
    ///
    /// `store` is nil if this process has no replica.
    package mutating func takeDue(in store: DataStore?, at now: Int64) -> [Request] {
        var due: [Request] = []
        let interval = store == nil ? Self.blindRetryMilliseconds : Self.retryMilliseconds
        self.entries.removeAll { entry in
            let isDue = now - entry.deferredAt >= interval || store?.reservations.blocks(entry.transaction) == false
            if isDue { due.append(entry.request) }
            return isDue
        }
        return due
    }

    package mutating func takeAll() -> [Request] { exchange(&self.entries, with: []).map(\.request) }
}
