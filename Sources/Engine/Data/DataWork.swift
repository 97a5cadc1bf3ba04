internal import FluentSyntax

/// The uncommitted reads and writes of a transaction on the store.
///
/// A transaction can span several function calls, and later calls see the writes of earlier ones.
///
/// ## Order of calls
/// Call ``begin()``, then ``perform(_:_:on:at:in:)`` for each operation of a function, then ``keep()`` or ``undo()``.
/// These calls nest. ``undo()`` discards the writes of a failed function but keeps its reads.
package struct DataWork: Sendable {
    /// A read that is validated again at commit time.
    package enum Read: Hashable, Sendable {
        /// The version of a row, or 0 if the row did not exist.
        case row(DataPlace, version: UInt64)

        /// A read of the next item in a queue.
        ///
        /// `number` is the sequence number of the first item with a number greater than `after`, or 0 if there was
        /// none.
        case item(DataPlace, after: UInt64, number: UInt64)
    }

    package enum Change: Hashable, Sendable {
        /// Sets a value.
        ///
        /// `milliseconds` is its time to live, or nil if it does not expire.
        case set(DataPlace, [UInt8], milliseconds: Int64?)

        /// Replaces a value and keeps the expiry time of the previous one.
        case replace(DataPlace, [UInt8])
        case remove(DataPlace)
        case append(DataPlace, [UInt8])

        /// Dequeues an item that has been delivered `attempt` times.
        case take(DataPlace, number: UInt64, attempt: UInt16)

        /// Completes an item that this program has leased, removing it from its queue.
        case finish(DataPlace, number: UInt64, attempt: UInt16)
    }

    /// The pending changes to one queue.
    struct QueueChanges {
        var taken: [Change] = []

        /// The sequence number of the last dequeued item, or 0 if none has been dequeued.
        var last: UInt64 = 0
        var isEmpty = false
        var added: [[UInt8]] = []
    }

    struct Changes {
        /// The changed locations, in the order of their first change.
        var places: [DataPlace] = []
        var rows: [DataPlace: Change] = [:]
        var queues: [DataPlace: QueueChanges] = [:]
        var eventual: [EventualWrite] = []
        var count = 0
        var byteCount = 0
    }

    /// The state of a transaction that is being retried after a conflict.
    package struct Retry: Sendable {
        /// An identifier that is shared by all attempts of the transaction.
        package let owner: UInt64
        package let attempt: Int
        package let elapsedMilliseconds: Int64
    }

    /// The retry state, or nil for a first attempt.
    package internal(set) var retry: Retry?

    let source: any DataSource
    private var known: [DataPlace: DataRow?] = [:]
    var changes = Changes()

    /// A stack of savepoints, each holding a snapshot of the changes at the start of a function call that is still
    /// running.
    private var earlier: [Changes] = []
    package private(set) var reads: Set<Read> = []

    /// The read and write counts when the outermost running function started.
    ///
    /// The size limits apply to each outermost function separately.
    private var base = (readCount: 0, changeCount: 0, byteCount: 0)

    package init(reading source: any DataSource) { self.source = source }

    package var isEmpty: Bool { self.reads.isEmpty && self.changes.places.isEmpty }

    /// The writes to eventually consistent data, which the caller applies after the commit.
    package var eventualWrites: [EventualWrite] { self.changes.eventual }

    /// Whether the running function has started a nested transaction.
    var isInNestedTransaction: Bool { self.earlier.count > 1 }

    /// Whether the transaction is far enough below its size limits to include another function call.
    package var hasCapacity: Bool {
        self.reads.count < DataLimits.entries && self.changes.count < DataLimits.entries
            && self.changes.byteCount < DataLimits.writtenBytes
    }

    package mutating func begin() {
        if self.earlier.isEmpty { self.base = (self.reads.count, self.changes.count, self.changes.byteCount) }
        self.earlier.append(self.changes)
    }

    package mutating func keep() { _ = self.earlier.popLast() }

    package mutating func undo() {
        if let changes = self.earlier.popLast() { self.changes = changes }
    }

    /// All changes, in an order in which they can be applied.
    package var operations: [Change] {
        self.changes.places.flatMap { place -> [Change] in
            if let row = self.changes.rows[place] { return [row] }
            guard let queue = self.changes.queues[place] else { return [] }
            return queue.taken + queue.added.map { .append(place, $0) }
        }
    }

    /// Returns whether the operation at the given index of ``operations`` completes a leased item.
    ///
    /// Such an operation fails only if the lease was lost.
    package func finishes(at place: Int) -> Bool {
        let operations = self.operations
        guard operations.indices.contains(place), case .finish = operations[place] else { return false }
        return true
    }

    // MARK: Rows

    /// Returns the value at the given location, taking this transaction's uncommitted writes into account.
    mutating func value(at place: DataPlace) throws(EvaluationError.Code) -> [UInt8]? {
        switch self.changes.rows[place] {
        case .set(_, let value, _), .replace(_, let value): return value
        case .some: return nil
        case nil: break
        }
        if let known = self.known[place] { return known?.value }
        let row = try self.source.row(at: place)
        self.known[place] = .some(row)
        try self.note(.row(place, version: row?.version ?? 0))
        return row?.value
    }

    /// Returns the change that sets a new value at a location without altering its expiry time.
    func replacement(at place: DataPlace, by value: [UInt8]) -> Change {
        switch self.changes.rows[place] {
        case .set(_, _, let milliseconds): .set(place, value, milliseconds: milliseconds)
        case .remove: .set(place, value, milliseconds: nil)
        default: .replace(place, value)
        }
    }

    mutating func note(_ read: Read) throws(EvaluationError.Code) {
        self.reads.insert(read)
        guard self.reads.count - self.base.readCount <= DataLimits.entries else {
            throw .host(
                message: "a transaction may read at most \(DataLimits.entries) entries: split it into smaller "
                    + "transactions"
            )
        }
    }

    mutating func change(_ place: DataPlace, to change: Change) throws(EvaluationError.Code) {
        var byteCount = 0
        if case .set(_, let value, _) = change { byteCount = value.count }
        if case .replace(_, let value) = change { byteCount = value.count }
        if self.changes.rows.updateValue(change, forKey: place) == nil { self.changes.places.append(place) }
        try self.count(byteCount)
    }

    /// Counts a write of the given size towards the transaction's limits, and throws if a limit is exceeded.
    mutating func count(_ byteCount: Int) throws(EvaluationError.Code) {
        self.changes.count += 1
        self.changes.byteCount += byteCount
        guard self.changes.count - self.base.changeCount <= DataLimits.entries,
            self.changes.byteCount - self.base.byteCount <= DataLimits.writtenBytes
        else {
            let most = "\(DataLimits.entries) writes totalling \(DataLimits.writtenBytes >> 20) MiB"
            throw .host(message: "a transaction is limited to \(most): split it into smaller transactions")
        }
    }
}
