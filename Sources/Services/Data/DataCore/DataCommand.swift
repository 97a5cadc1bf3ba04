package import ClusterCore

/// What an entry of the log asks a ``DataStore`` to do.
package enum DataCommand: Hashable, Sendable {
    case transact(DataTransaction)

    /// A client begins to number its requests; whoever asks again with the same `birth` gets the same session.
    ///
    /// The session ends when it wasn't renewed for so many milliseconds.
    case openSession(birth: IdempotencyKey, milliseconds: Int64)
    case renewSession(SessionID)
    case closeSession(SessionID)

    /// Time has passed, as whoever leads has measured it since the tick at `previous`; nothing if that isn't the last one.
    ///
    /// Deadlines of entries up to `seen` begin to run: only of those the leader knows that they are older than its measurement.
    case tick(previous: UInt64, milliseconds: Int64, seen: UInt64)

    /// A tick with the clocks of the voters. Since form 4.
    case clockTick(ClockTick)
}

/// Reads and writes that count together, or not at all.
package struct DataTransaction: Hashable, Sendable {
    /// What was read, and must still be so: the version of a row, 0 where there was none.
    package struct Read: Hashable, Sendable {
        package var key: DataKey
        package var version: UInt64

        package init(_ key: DataKey, version: UInt64) {
            self.key = key
            self.version = version
        }
    }

    package enum Operation: Hashable, Sendable {
        /// `milliseconds`: how long the row stays; nil: until it is removed.
        case set(DataKey, [UInt8], milliseconds: Int64?)
        /// A row gets another value, and keeps its deadline. Since form 2.
        case replace(DataKey, [UInt8])
        case remove(DataKey)
        /// A row stays for so long from now on; its version doesn't change.
        case renew(DataKey, milliseconds: Int64)
        /// An item comes last in a queue, at once or after a while.
        case append(DataKey, [UInt8], milliseconds: Int64)
        /// An item is done with. It must be there, and was given out as often as `attempt` says.
        case take(DataKey, number: UInt64, attempt: UInt16)
        /// Changes nothing: the first item behind a number that nobody holds must be this one; 0: there must be none.
        case expect(DataKey, after: UInt64, number: UInt64)
        /// The first item that nobody holds leaves its queue.
        case dequeue(DataKey)
        /// The first item that nobody holds is held for so long: the next one who asks gets it again, if nobody takes it before.
        ///
        /// Items that were given out `attemptLimit` times go to the queue `failures` instead.
        case lease(DataKey, milliseconds: Int64, attemptLimit: UInt16, failures: DataKey)
        /// A leased item is held for this long from now, unless it has been released or leased again. Since form 3.
        case renewLease(DataKey, number: UInt64, attempt: UInt16, milliseconds: Int64)
        /// All rows and queues are gone that a space has in some buckets.
        case clear(space: String, buckets: Range<Int>)
        /// Acts on the change feed with this identifier. Since form 3.
        case feed(UInt64, FeedAction)
        /// Removes the items of a queue that have this ``NamedItem`` name, or any name if it is nil. Since form 4.
        case removeNamed(DataKey, name: [UInt8]?)
        /// Makes the versions of later transactions greater than this one. Since form 4.
        case skipVersions(to: UInt64)
    }

    /// Names the request, so that it takes effect once however often it comes; nil: nobody repeats it.
    package var request: SessionRequest?
    package var reads: [Read]
    package var operations: [Operation]

    /// Nil unless the transaction has lost several conflicts; since form 4.
    package var priority: Priority?

    package static let readsLimit = 4_096

    /// Enough for all that one message may make an actor do.
    package static let operationsLimit = 32_768

    /// For whoever can divide its work: nothing else is applied meanwhile.
    package static let portionLimit = 4_096

    package init(request: SessionRequest? = nil, reads: [Read] = [], operations: [Operation]) {
        self.request = request
        self.reads = reads
        self.operations = operations
    }
}

/// A client of a ``DataStore``: the index of the entry that opened its session.
package struct SessionID: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package static func < (left: SessionID, right: SessionID) -> Bool { left.rawValue < right.rawValue }
}

/// A request of a session; a client numbers them from 1.
package struct SessionRequest: Hashable, Sendable {
    package var session: SessionID
    package var number: UInt64

    /// The client has the outcomes of all requests before this one.
    package var firstOpen: UInt64

    package init(_ session: SessionID, number: UInt64, firstOpen: UInt64) {
        self.session = session
        self.number = number
        self.firstOpen = firstOpen
    }
}

/// What came of a ``DataCommand``.
package enum DataOutcome: Hashable, Sendable {
    /// `version`: That of all rows that were set. `items`: For each `dequeue` and `lease` what it gave, nil where there was nothing.
    case done(version: UInt64, items: [QueueItem?])
    /// This read doesn't hold any more, by its place in the transaction.
    case conflict(read: Int)
    /// The item of this operation isn't there, or was given to somebody else since.
    case missing(operation: Int)
    /// A space, or the store, has as much as it may have.
    case full
    /// The session has ended, or never was: nothing was done.
    case noSession
    /// The client must take outcomes before it asks for more.
    case tooManyOpen
    case opened(SessionID)
    /// Time has moved, by the entry at this index.
    case ticked(at: UInt64)
    /// Another tick came before.
    case stale
    case unreadable
    /// Nothing was done, because another transaction has reserved a key. Logs retry it, so their callers never see this.
    case deferred
}

/// An item of a queue, as somebody gets it.
package struct QueueItem: Hashable, Sendable {
    /// Grows from item to item of a queue, with gaps.
    package var number: UInt64
    package var content: [UInt8]

    /// How often it was given out.
    package var attempt: UInt16

    package init(number: UInt64, content: [UInt8], attempt: UInt16) {
        self.number = number
        self.content = content
        self.attempt = attempt
    }

    /// The entry that has put it into its queue: where it was delayed, the tick that has ended that.
    package var version: UInt64 { Stamp(rawValue: self.number).index }
}
