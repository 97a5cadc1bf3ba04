/// A client's operation on a queue, with its result and its invocation and return times.
///
/// Times may have any unit, because only their order matters.
package struct QueueOperation: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        /// An enqueue of the given value.
        ///
        /// Each value is enqueued at most once.
        case enqueue(Int64)
        /// A dequeue with its value, which is nil if the queue was empty or the operation never returned.
        case dequeue(Int64?)
    }

    package var client: Int
    package var queue: Int
    package var action: Action
    package var invokedAt: Int64

    /// The return time, or nil if the operation never returned.
    ///
    /// Such an operation may have taken effect at any time after its invocation, or not at all.
    package var returnedAt: Int64?

    package init(client: Int, queue: Int, action: Action, invokedAt: Int64, returnedAt: Int64? = nil) {
        self.client = client
        self.queue = queue
        self.action = action
        self.invokedAt = invokedAt
        self.returnedAt = returnedAt
    }
}

/// A result that no correct queue could have produced.
package enum QueueAnomaly: Hashable, Sendable {
    /// A value was dequeued before any client tried to enqueue it.
    case invented(QueueOperation)
    /// A value was dequeued twice.
    case doubled(QueueOperation, QueueOperation)
    /// An acknowledged value was never dequeued, although a dequeue found the queue empty or returned a later value.
    case lost(QueueOperation, witness: QueueOperation)
    /// Two values were dequeued in the opposite order to that in which they were enqueued.
    case overtaken(enqueues: [QueueOperation], dequeues: [QueueOperation])
    /// A dequeue reported an empty queue although the queue was non-empty throughout the operation.
    ///
    /// `enqueue` is the operation that made it non-empty.
    case missed(QueueOperation, enqueue: QueueOperation)

    package var term: String {
        switch self {
        case .invented: "invented value"
        case .doubled: "doubled value"
        case .lost: "lost value"
        case .overtaken: "overtaken value"
        case .missed: "missed value"
        }
    }
}
