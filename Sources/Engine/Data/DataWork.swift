internal import FluentSyntax

/// What functions have read of exact data, and changed, until all of it is committed: later ones see what earlier ones have
/// changed.
///
/// ## Order of calls
/// ``begin()``, then ``perform(_:_:on:at:in:)`` for what a function does, then ``keep()`` or ``undo()``; they nest. A function that
/// failed has read what it has read: ``undo()`` keeps that.
package struct DataWork: Sendable {
    /// What was read, and must still be so.
    package enum Read: Hashable, Sendable {
        /// 0: there was nothing.
        case row(DataPlace, version: UInt64)

        /// The first item behind a number; 0: there was none.
        case item(DataPlace, after: UInt64, number: UInt64)
    }

    package enum Change: Hashable, Sendable {
        /// `milliseconds`: How long it stays; nil: until it is removed.
        case set(DataPlace, [UInt8], milliseconds: Int64?)

        /// It stays as long as the value before would have.
        case replace(DataPlace, [UInt8])
        case remove(DataPlace)
        case append(DataPlace, [UInt8])

        /// An item leaves its queue, which was given out as often as `attempt` says.
        case take(DataPlace, number: UInt64, attempt: UInt16)

        /// The same for one that this program holds.
        case finish(DataPlace, number: UInt64, attempt: UInt16)
    }

    /// What is to be done to a queue.
    struct QueueChanges {
        var taken: [Change] = []

        /// The last item that was taken from its front, or 0.
        var last: UInt64 = 0
        var isEmpty = false
        var added: [[UInt8]] = []
    }

    struct Changes {
        /// In the order in which they were changed first.
        var places: [DataPlace] = []
        var rows: [DataPlace: Change] = [:]
        var queues: [DataPlace: QueueChanges] = [:]
        var eventual: [EventualWrite] = []
        var count = 0
        var byteCount = 0
    }

    /// How long the same work has been retried after conflicts.
    package struct Retry: Sendable {
        /// Identifies the work across its attempts.
        package let owner: UInt64
        package let attempt: Int
        package let elapsedMilliseconds: Int64
    }

    /// Nil for a first attempt.
    package internal(set) var retry: Retry?

    let source: any DataSource
    private var known: [DataPlace: DataRow?] = [:]
    var changes = Changes()

    /// As they were when each function began that hasn't come to its end.
    private var earlier: [Changes] = []
    package private(set) var reads: Set<Read> = []

    /// Before the outermost function that is at work: each has the limits for itself.
    private var base = (readCount: 0, changeCount: 0, byteCount: 0)

    package init(reading source: any DataSource) { self.source = source }

    package var isEmpty: Bool { self.reads.isEmpty && self.changes.places.isEmpty }

    /// The writes to eventually consistent data, which the caller applies after the commit.
    package var eventualWrites: [EventualWrite] { self.changes.eventual }

    /// Whether the function that is running has opened a transaction of its own.
    var isInNestedTransaction: Bool { self.earlier.count > 1 }

    /// Whether another function may find room enough in a transaction.
    package var hasRoom: Bool {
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

    /// All changes, in an order in which they can be made.
    package var operations: [Change] {
        self.changes.places.flatMap { place -> [Change] in
            if let row = self.changes.rows[place] { return [row] }
            guard let queue = self.changes.queues[place] else { return [] }
            return queue.taken + queue.added.map { .append(place, $0) }
        }
    }

    /// Whether one of the ``operations`` fails only where the program has lost an item.
    package func finishes(at place: Int) -> Bool {
        let operations = self.operations
        guard operations.indices.contains(place), case .finish = operations[place] else { return false }
        return true
    }

    // MARK: Rows

    /// What is in a place for whoever does this work.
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

    /// The change that gives a place another value, and leaves its time alone.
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
            throw .host(message: "a transaction may read \(DataLimits.entries) entries at most: divide it")
        }
    }

    mutating func change(_ place: DataPlace, to change: Change) throws(EvaluationError.Code) {
        var byteCount = 0
        if case .set(_, let value, _) = change { byteCount = value.count }
        if case .replace(_, let value) = change { byteCount = value.count }
        if self.changes.rows.updateValue(change, forKey: place) == nil { self.changes.places.append(place) }
        try self.count(byteCount)
    }

    /// Counts one more change.
    mutating func count(_ byteCount: Int) throws(EvaluationError.Code) {
        self.changes.count += 1
        self.changes.byteCount += byteCount
        guard self.changes.count - self.base.changeCount <= DataLimits.entries,
            self.changes.byteCount - self.base.byteCount <= DataLimits.writtenBytes
        else {
            let most = "\(DataLimits.entries) times, with \(DataLimits.writtenBytes >> 20) MiB"
            throw .host(message: "a transaction may change exact data \(most) at most: divide it")
        }
    }
}
