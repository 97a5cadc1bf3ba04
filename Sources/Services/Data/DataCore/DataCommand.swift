package import ClusterCore

/// A log command that is applied to a ``DataStore``.
package enum DataCommand: Hashable, Sendable {
    case transact(DataTransaction)

    /// Opens a client session, which deduplicates requests by sequence number.
    ///
    /// Repeating the command with the same `birth` returns the same session.
    ///
    /// The session expires if it is not renewed within `milliseconds`.
    case openSession(birth: IdempotencyKey, milliseconds: Int64)
    case renewSession(SessionID)
    case closeSession(SessionID)

    /// Advances the store clock by the time that the leader has measured since the tick at version `previous`, unless
    /// another tick has been applied in between.
    ///
    /// The tick starts the countdown of the deadlines set by entries up to `seen`, because only those entries are known
    /// to predate the leader's measurement.
    case tick(previous: UInt64, milliseconds: Int64, seen: UInt64)

    /// A tick that includes the voters' clock readings.
    ///
    /// Requires format 4.
    case clockTick(ClockTick)
}

/// A set of reads and writes that commits atomically.
package struct DataTransaction: Hashable, Sendable {
    /// A row version that the transaction read, which must be unchanged at commit time.
    ///
    /// Version 0 means that the row did not exist.
    package struct Read: Hashable, Sendable {
        package var key: DataKey
        package var version: UInt64

        package init(_ key: DataKey, version: UInt64) {
            self.key = key
            self.version = version
        }
    }

    package enum Operation: Hashable, Sendable {
        /// Inserts or overwrites a row.
        ///
        /// `milliseconds` is its time to live, or nil to keep it until it is removed.
        case set(DataKey, [UInt8], milliseconds: Int64?)
        /// Replaces a row's value and keeps its deadline.
        ///
        /// Requires format 2.
        case replace(DataKey, [UInt8])
        case remove(DataKey)
        /// Resets a row's time to live without changing its version.
        case renew(DataKey, milliseconds: Int64)
        /// Appends an item to a queue, immediately or after a delay.
        case append(DataKey, [UInt8], milliseconds: Int64)
        /// Removes an item that has been processed.
        ///
        /// The item must exist and must have been delivered exactly `attempt` times.
        case take(DataKey, number: UInt64, attempt: UInt16)
        /// Asserts that the first unleased item after `after` has the given number, or that there is no such item if
        /// `number` is 0.
        case expect(DataKey, after: UInt64, number: UInt64)
        /// Removes the first unleased item from a queue.
        case dequeue(DataKey)
        /// Leases the first unleased item for `milliseconds`.
        ///
        /// The item is redelivered unless it is removed with `take` before the lease expires.
        ///
        /// Items that have been delivered `attemptLimit` times move to the queue `failures` instead.
        case lease(DataKey, milliseconds: Int64, attemptLimit: UInt16, failures: DataKey)
        /// Extends a lease to `milliseconds` from now, unless the item has been released or leased again.
        ///
        /// Requires format 3.
        case renewLease(DataKey, number: UInt64, attempt: UInt16, milliseconds: Int64)
        /// Removes all rows and queues of a space in a range of buckets.
        case clear(space: String, buckets: Range<Int>)
        /// Performs an action on the change feed with the given identifier.
        ///
        /// Requires format 3.
        case feed(UInt64, FeedAction)
        /// Removes the items in a queue that have the given ``NamedItem`` name, or all named items if the name is nil.
        ///
        /// Requires format 4.
        case removeNamed(DataKey, name: [UInt8]?)
        /// Ensures that later transactions get versions greater than the given version.
        ///
        /// Requires format 4.
        case skipVersions(to: UInt64)
    }

    /// The request identifier that makes retries idempotent, or nil if the transaction is never resubmitted.
    package var request: SessionRequest?
    package var reads: [Read]
    package var operations: [Operation]

    /// The transaction's priority, or nil unless it has repeatedly failed because of conflicts.
    ///
    /// Requires format 4.
    package var priority: Priority?

    package static let readsLimit = 4_096

    /// The maximum number of operations, which is enough for all the side effects of handling one message.
    package static let operationsLimit = 32_768

    /// The recommended number of operations per transaction for callers that can split their work.
    ///
    /// A large transaction blocks all other commands while it is applied.
    package static let portionLimit = 4_096

    package init(request: SessionRequest? = nil, reads: [Read] = [], operations: [Operation]) {
        self.request = request
        self.reads = reads
        self.operations = operations
    }
}

/// The identifier of a ``DataStore`` client, which is the index of the entry that opened its session.
package struct SessionID: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package static func < (left: SessionID, right: SessionID) -> Bool { left.rawValue < right.rawValue }
}

/// The identifier of a request within a session.
///
/// A client numbers its requests from 1.
package struct SessionRequest: Hashable, Sendable {
    package var session: SessionID
    package var number: UInt64

    /// The lowest request number whose outcome the client has not yet received.
    package var firstOpen: UInt64

    package init(_ session: SessionID, number: UInt64, firstOpen: UInt64) {
        self.session = session
        self.number = number
        self.firstOpen = firstOpen
    }
}

/// The result of a ``DataCommand``.
package enum DataOutcome: Hashable, Sendable {
    /// The transaction committed.
    ///
    /// `version` is the new version of all rows that it set. `items` holds the result of each `dequeue` and `lease`,
    /// which
    /// is nil for an empty queue.
    case done(version: UInt64, items: [QueueItem?])
    /// A read conflict.
    ///
    /// The value is the index of the read whose row has changed.
    case conflict(read: Int)
    /// The operation at the given index refers to a queue item that does not exist or has since been delivered to
    /// another consumer.
    case missing(operation: Int)
    /// A key space or the whole store has reached its quota.
    case full
    /// The session has expired or never existed, so the command was not applied.
    case noSession
    /// The session has too many unacknowledged outcomes, so the client must acknowledge some before it sends more
    /// requests.
    case tooManyOpen
    case opened(SessionID)
    /// The tick advanced the store clock and was applied at the given log index.
    case ticked(at: UInt64)
    /// The command is outdated, for example because another tick came first.
    case stale
    case unreadable
    /// The transaction was not applied, because another transaction has reserved one of its keys.
    ///
    /// A `DataLog` retries it automatically, so callers never see this outcome.
    case deferred
}

/// A queue item as delivered to a consumer.
package struct QueueItem: Hashable, Sendable {
    /// The item's sequence number.
    ///
    /// Numbers increase in queue order but are not consecutive.
    package var number: UInt64
    package var content: [UInt8]

    /// The number of times that the item has been delivered.
    package var attempt: UInt16

    package init(number: UInt64, content: [UInt8], attempt: UInt16) {
        self.number = number
        self.content = content
        self.attempt = attempt
    }

    /// The store version at which the item was enqueued.
    ///
    /// For a delayed item, this is the version of the tick that ended the delay.
    package var version: UInt64 { Stamp(rawValue: self.number).index }
}
