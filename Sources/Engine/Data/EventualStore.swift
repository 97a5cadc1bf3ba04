package import FluentSyntax

/// The name and kind of an eventually consistent map, counter or set.
package struct EventualCollection: Hashable, Sendable {
    /// The kind of collection.
    ///
    /// The raw values are stored on disk.
    package enum Kind: UInt8, Sendable {
        case map
        case counter
        case set
    }

    package static let nameBytesLimit = DataForm.nameBytesLimit
    package static let replicationLimit = DataForm.replicationLimit

    package let kind: Kind
    package let name: String

    /// The number of nodes that store each key, or 0 if the program does not specify it.
    package let replication: Int

    package init(_ kind: Kind, _ name: String, replication: Int = 0) {
        (self.kind, self.name, self.replication) = (kind, name, replication)
    }
}

/// The value stored under a key in an eventually consistent collection.
package enum EventualValue: Hashable, Sendable {
    /// A value as encoded by ``ValueCodec``.
    case bytes([UInt8])
    case count(Int128)

    /// The value as encoded by ``ValueCodec``.
    package var encoded: [UInt8] {
        switch self {
        case .bytes(let bytes): return bytes
        case .count(let count):
            guard let small = Int64(exactly: count) else { return [ValueCodec.Mark.longInteger] + String(count).utf8 }
            return [ValueCodec.Mark.integer] + (0..<8).map { UInt8(truncatingIfNeeded: small >> (8 * $0)) }
        }
    }

    @inline(__always)
    func decoded(in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        if case .count(let count) = self, let small = Int64(exactly: count) { return Value(small) }
        return try ValueCodec.value(of: self.encoded, in: &arena)
    }
}

/// A write to one key.
package enum EventualChange: Hashable, Sendable {
    /// Sets a value.
    ///
    /// `milliseconds` is the time to live, or nil if the entry does not expire.
    case put([UInt8], milliseconds: Int64?)
    case increment(Int128)
    case remove

    /// Throws if this change is a put on a counter or an increment of a non-counter value.
    package func check(against value: EventualValue?) throws(EvaluationError.Code) {
        switch (self, value) {
        case (.put, .count?):
            throw .invalidArgument(
                operation: Builtin.putEntry.name,
                reason: "this key holds a counter; use increment! or decrement!, or remove! the key first"
            )
        case (.increment, .bytes?):
            throw .invalidArgument(
                operation: Builtin.incrementCounter.name,
                reason: "this key holds a value from put!, not a counter; remove! the key first"
            )
        default: break
        }
    }

    func applied(to value: EventualValue?) -> EventualValue? {
        switch (self, value) {
        case (.put(let bytes, _), _): .bytes(bytes)
        case (.increment(let amount), .count(let count)?): .count(count &+ amount)
        case (.increment(let amount), _): .count(amount)
        case (.remove, _): nil
        }
    }
}

/// A durable actor's write to eventually consistent data, which is applied after the actor's transaction has committed.
package struct EventualWrite: Hashable, Sendable {
    package let collection: Int
    package let key: [UInt8]
    package let change: EventualChange
}

/// A canonically encoded key and its value, which is nil if the key has none.
package struct EventualRow: Hashable, Sendable {
    package let key: [UInt8]
    package let value: EventualValue?

    /// The remaining time to live, which only the rows of a backup have.
    package let milliseconds: Int64?

    package init(key: [UInt8], value: EventualValue?, milliseconds: Int64? = nil) {
        (self.key, self.value, self.milliseconds) = (key, value, milliseconds)
    }
}

/// The changes made to a collection since a given position in its change feed.
package struct EventualChanges: Hashable, Sendable {
    /// The changed rows, or nil if the node has already discarded some of the changes.
    package let rows: [EventualRow]?

    /// The position from which to request further changes.
    package let position: UInt64

    package init(rows: [EventualRow]?, position: UInt64) { (self.rows, self.position) = (rows, position) }
}

/// The eventually consistent data that a program can access.
///
/// A call returns immediately if this node stores the key, and otherwise blocks for a round trip to another node.
///
/// Isolation: any thread.
package protocol EventualStore: AnyObject, Sendable {
    /// Opens a collection and returns the number that identifies it in the other calls.
    func open(_ collection: EventualCollection) throws(EvaluationError.Code) -> Int

    /// Reads the value of a key.
    ///
    /// Throws `cancelled` if the call would block and `mayWait` is false.
    func read(_ key: [UInt8], in collection: Int, mayWait: Bool) throws(EvaluationError.Code) -> EventualValue?
    /// Appends the encoded value of a key without allocating, if this node stores a single non-expiring value for it.
    ///
    /// Returns false in all other cases, which require ``read(_:in:mayWait:)``.
    func copyValue(of key: Bytes, in collection: Int, to buffer: inout ByteBuffer) -> Bool

    func write(_ change: EventualChange, to key: [UInt8], in collection: Int) throws(EvaluationError.Code)

    /// Increments a key without allocating, provided that a recent increment of that key is still buffered.
    ///
    /// - Returns: False in all other cases, which require ``write(_:to:in:)``.
    func addIfBuffered(_ amount: Int64, to key: Bytes, in collection: Int) -> Bool

    /// Throws if the given write would be rejected because the node is out of memory or disk space.
    func checkWritable(_ change: EventualChange) throws(EvaluationError.Code)

    /// Applies previously validated writes, in order and without blocking.
    func apply(_ writes: [EventualWrite])

    /// Returns the entries whose encoded keys start with `prefix`, in no particular order.
    func scan(_ collection: Int, prefix: [UInt8]) throws(EvaluationError.Code) -> [EventualRow]

    /// Returns the changes made after the given position.
    ///
    /// If the position is nil, starts tracking changes and returns the current position.
    func changes(of collection: Int, after position: UInt64?) throws(EvaluationError.Code) -> EventualChanges

    /// Blocks until all earlier writes are on the node's disk.
    func flush() throws(EvaluationError.Code)
}

extension EventualStore {
    package func addIfBuffered(_ amount: Int64, to key: Bytes, in collection: Int) -> Bool { false }

    package func copyValue(of key: Bytes, in collection: Int, to buffer: inout ByteBuffer) -> Bool { false }
}

/// A handle to an open collection in an eventually consistent store.
package struct EventualHandle: Sendable {
    let store: any EventualStore
    let collection: Int
    let kind: EventualCollection.Kind

    package init(_ collection: EventualCollection, in store: any EventualStore) throws(EvaluationError.Code) {
        (self.store, self.collection, self.kind) = (store, try store.open(collection), collection.kind)
    }
}

extension DataReference {
    /// The eventually consistent collection, or nil if this refers to the transactional store.
    package var eventual: EventualCollection? {
        guard self.isEventual else { return nil }
        let kind: EventualCollection.Kind = self.form == .counter ? .counter : self.form == .set ? .set : .map
        return EventualCollection(kind, self.name, replication: self.replication)
    }
}
