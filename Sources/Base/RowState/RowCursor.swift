/// A reusable scan over the entries of one key.
///
/// A scan can be paused for any time, and the store may be changed or frozen in the meantime: each step moves to the
/// entry that then follows the previous one. A store can have any number of cursors.
@safe package final class RowCursor {
    private let store: RowStateStore
    private var key = Value([])
    private var hash: UInt64 = 0
    private var bounds = unsafe Bounds(nil, nil)
    private var isReversed = false
    private var current = Value([])
    private var found = Value([])

    package init(_ store: RowStateStore) { self.store = store }

    /// The current entry key, which is a copy that is valid until this cursor moves and may be passed to the store.
    package var entry: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(self.current.bytes) }

    /// The current value, which is valid until the next call of a method of the store or of one of its cursors.
    package var value: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(self.found.bytes) }

    private var rowKey: RowKey { unsafe RowKey(UnsafeRawBufferPointer(self.key.bytes), hash: self.hash) }

    /// Starts a scan of the entries from `lower` up to but excluding `upper`, and copies its arguments.
    ///
    /// A bound of nil is no bound. A reversed scan visits the same entries in descending order.
    package func open(
        _ key: RowKey,
        from lower: UnsafeRawBufferPointer? = nil,
        to upper: UnsafeRawBufferPointer? = nil,
        isReversed: Bool = false
    ) {
        (self.key, self.hash) = (Value(unsafe Array(key.bytes)), key.hash)
        self.bounds = unsafe Bounds(lower, upper)
        self.isReversed = isReversed
    }

    /// Moves to the next entry, which is the first one after `open`, or returns false if there is none.
    package func next() throws(RowStateError) -> Bool {
        let entries = (self.store.keys[Key(self.rowKey)] ?? []).filter { self.bounds.contains($0.entry) }
        guard let next = self.isReversed ? entries.last : entries.first else { return false }
        if self.isReversed { self.bounds.upper = next.entry } else { self.bounds.lower = next.entry + [0] }
        (self.current, self.found) = (Value(next.entry), next.value)
        return true
    }

    /// Returns the value of the current entry, which must still exist, for modification in place.
    package func update() throws(RowStateError) -> UnsafeMutableRawBufferPointer {
        try unsafe self.store.update(self.rowKey, self.entry, byteCount: self.value.count).value
    }

    /// Removes the current entry. The scan continues with the following one.
    package func remove() throws(RowStateError) { try unsafe self.store.remove(self.rowKey, self.entry) }
}
