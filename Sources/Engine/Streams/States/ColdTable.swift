/// The disk storage to which keyed stages spill states and timers that do not fit in memory.
package protocol ColdTier: Sendable {
    /// The directory for temporary files.
    var directory: String { get }

    /// Creates an empty table on disk, which is deleted when its last reference is released or the process exits.
    ///
    /// `memoryBytes` is the approximate memory limit for its write buffer and read cache, which it may slightly exceed.
    func makeTable(memoryBytes: Int) throws(SpillError) -> any ColdTable
}

/// An on-disk key-value table, ordered by the bytes of the keys.
///
/// Isolation: one thread at a time, except for the snapshots that ``makeSnapshot()`` returns.
package protocol ColdTable: AnyObject, Sendable {
    /// Appends the value of a key to `value`.
    ///
    /// Uncommitted writes are not visible.
    ///
    /// - Returns: False if the key is absent.
    func read(_ key: Bytes, into value: inout ByteBuffer) throws(SpillError) -> Bool

    /// Sets the value for the given key.
    ///
    /// The write takes effect at the next commit.
    func put(_ key: Bytes, _ value: Bytes)

    /// Deletes the given key if it exists.
    ///
    /// The deletion takes effect at the next commit.
    func remove(_ key: Bytes)

    /// Commits the pending writes atomically.
    func commit() throws(SpillError)

    /// The size of the pending writes in bytes.
    var gatheredBytes: Int { get }

    /// Returns a cursor over a range of keys.
    func makeCursor(_ range: ColdRange) throws(SpillError) -> any ColdCursor

    /// Returns an immutable snapshot of the committed data, which any thread may read.
    func makeSnapshot() throws(SpillError) -> any ColdSnapshot

    /// The table's size in memory and on disk, in bytes.
    var metrics: (memoryBytes: Int, storedBytes: Int64) { get }
}

/// A range of keys that includes `first` and excludes `end`.
package struct ColdRange {
    package var first: [UInt8]
    package var end: [UInt8]

    package init(first: [UInt8], end: [UInt8]) {
        self.first = first
        self.end = end
    }
}

/// A point-in-time snapshot of a table.
package protocol ColdSnapshot: AnyObject, Sendable {
    /// Returns a cursor over a range of keys, intended for large scans.
    func makeCursor(_ range: ColdRange) throws(SpillError) -> any ColdCursor
}

/// A cursor that reads keys in order.
///
/// Isolation: one thread, which must not modify the table meanwhile unless the cursor reads a snapshot.
package protocol ColdCursor: AnyObject {
    var isAtEnd: Bool { get }

    /// The current key.
    ///
    /// Both `key` and `value` are valid until the cursor advances.
    var key: Bytes { get }
    var value: Bytes { get }

    func advance() throws(SpillError)
}
