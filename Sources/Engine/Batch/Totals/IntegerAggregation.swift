internal import CKernels

/// The aggregate operation that a 64-bit column applies to each new value.
package enum IntegerColumn: UInt8, Hashable, Sendable {
    case count
    case sum
    case minimum
    case maximum
}

/// A table that aggregates integers by key in 64-bit columns.
///
/// Most jobs need only this representation. Its speed is limited by memory access.
///
/// A non-integer value or a sum that overflows 64 bits is rejected without changing the table, and the owner then
/// switches to a ``StateAggregation``.
@safe
package struct IntegerAggregation: ~Copyable {
    package let columns: [IntegerColumn]
    var short: KeyTable
    var long: KeyTable
    var longKeys = ByteStore()

    /// The prefetch distance, in rows ahead of the row being inserted.
    ///
    /// It is a power of two.
    private static let prefetchDistance = 32

    package init(columns: [IntegerColumn]) {
        precondition(!columns.isEmpty, "an aggregation needs at least one column")
        self.columns = columns
        self.short = KeyTable(payloadWordCount: columns.count, hasAddress: false)
        self.long = KeyTable(payloadWordCount: columns.count, hasAddress: true)
    }

    package var keyCount: Int { self.short.count + self.long.count }
    package var bytes: Int { self.short.bytes + self.long.bytes + self.longKeys.usedBytes }

    mutating func removeAll() {
        self.short.removeAll()
        self.long.removeAll()
        self.longKeys.removeAll()
    }

    /// Adds `delta` to the single count or sum column for every slice of `column`.
    ///
    /// Returns the number of slices added. It stops early at a slice whose sum would overflow.
    mutating func add(_ column: TextSlices, delta: Int64) -> Int {
        if let keys = unsafe column.keys {
            return self.addRows(column.count) { row in
                unsafe keys[row]
            } delta: { _ in
                delta
            } elsewhere: { _, _ in
                false
            }
        }
        return self.addRows(column.count) { row in
            let count = unsafe Int(column.lengths[row])
            guard count <= KeyWords.inlineLimit else { return Self.elsewhere }
            let address = unsafe column.base + Int(column.starts[row])
            return unsafe KeyWords(short: address, count: count, kind: KeyKind.shortText)
        } delta: { _ in
            delta
        } elsewhere: { aggregation, row in
            let address = unsafe UnsafeRawPointer(column.base + Int(column.starts[row]))
            return unsafe aggregation.addLong(address, count: Int(column.lengths[row]), delta: delta)
        }
    }

    /// Adds a value to the single count or sum column for the key of each selected row.
    ///
    /// Returns the number of rows added. It stops early at a row whose sum would overflow or whose key is long.
    @inline(__always)
    mutating func add(_ selection: Selection, key: (Int) -> KeyWords?, delta: (Int) -> Int64) -> Int {
        self.addRows(selection.count) { position in
            key(selection[position]) ?? Self.elsewhere
        } delta: { position in
            delta(selection[position])
        } elsewhere: { _, _ in
            false
        }
    }

    /// A sentinel for a key that does not belong in the table of short keys.
    ///
    /// It matches no slot, not even a free one.
    private static var elsewhere: KeyWords { KeyWords(a: 1, b: 0) }

    /// A row whose slot is being prefetched.
    private struct Waiting: BitwiseCopyable {
        let key: KeyWords
        let slotHash: UInt64

        @inline(__always)
        init(_ key: KeyWords) {
            self.key = key
            self.slotHash = key.slotHash
        }
    }

    /// Adds rows to the single column one at a time, while prefetching the slots of later rows.
    ///
    /// Interleaving keeps both memory and the processor busy, whereas separate prefetch and insert phases would leave
    /// one of them idle. The `elsewhere` closure handles a row whose key is the sentinel, and returns false if it
    /// cannot.
    ///
    /// Returns the number of rows added. It stops early at a row whose sum would overflow or that `elsewhere` rejects.
    @inline(__always)
    private mutating func addRows(
        _ count: Int,
        key: (Int) -> KeyWords,
        delta: (Int) -> Int64,
        elsewhere: (inout IntegerAggregation, Int) -> Bool
    ) -> Int {
        var table = self.short.view
        if table.isCached {
            for row in 0..<count {
                let this = Waiting(key(row))
                guard self.add(delta(row), this, &table, elsewhere: { elsewhere(&$0, row) }) else { return row }
            }
            return count
        }
        return unsafe withUnsafeTemporaryAllocation(of: Waiting.self, capacity: Self.prefetchDistance) { waiting in
            let waiting = unsafe waiting.baseAddress.unsafelyUnwrapped
            for row in 0..<min(count, Self.prefetchDistance) {
                let next = Waiting(key(row))
                table.prefetch(next.slotHash)
                unsafe waiting[row] = next
            }
            for row in 0..<count {
                let place = row & (Self.prefetchDistance &- 1)
                let this = unsafe waiting[place]
                if row &+ Self.prefetchDistance < count {
                    let next = Waiting(key(row &+ Self.prefetchDistance))
                    table.prefetch(next.slotHash)
                    unsafe waiting[place] = next
                }
                guard self.add(delta(row), this, &table, elsewhere: { elsewhere(&$0, row) }) else { return row }
            }
            return count
        }
    }

    @inline(__always)
    private mutating func add(
        _ delta: Int64,
        _ row: Waiting,
        _ table: inout KeyTableView,
        elsewhere: (inout IntegerAggregation) -> Bool
    ) -> Bool {
        if let payload = unsafe table.payload(of: row.key, slotHash: row.slotHash) {
            return unsafe Self.add(delta, to: payload)
        }
        if row.key.b == 0 { return elsewhere(&self) }
        let payload = unsafe self.insert(row.key)
        table = self.short.view
        return unsafe Self.add(delta, to: payload)
    }

    @inline(__always)
    private static func add(_ delta: Int64, to payload: UnsafeMutablePointer<UInt64>) -> Bool {
        let sum = unsafe Int64(bitPattern: payload[0]).addingReportingOverflow(delta)
        if sum.overflow { return false }
        unsafe payload[0] = UInt64(bitPattern: sum.partialValue)
        return true
    }

    @inline(never)
    private mutating func insert(_ key: KeyWords) -> UnsafeMutablePointer<UInt64> {
        unsafe self.short.payload(of: key)
    }

    /// Adds pairs to the single count or sum column.
    ///
    /// ``prefetch(_:_:)`` should have been called for them earlier.
    ///
    /// Returns the index of the first pair whose value is not an integer or whose sum would overflow, or else the end
    /// of the range. Returns nil if the table has other columns.
    mutating func addToColumn(_ pairs: borrowing PairBuffer, _ range: Range<Int>) -> Int? {
        guard self.columns.count == 1 else { return nil }
        switch self.columns[0] {
        case .count: return self.addToColumn(pairs, range) { _ in 1 }
        case .sum: return self.addToColumn(pairs, range) { $0.integer }
        case .minimum, .maximum: return nil
        }
    }

    @inline(__always)
    private mutating func addToColumn(
        _ pairs: borrowing PairBuffer,
        _ range: Range<Int>,
        delta: (Value) -> Int64
    ) -> Int {
        let keys = unsafe pairs.keys
        let values = unsafe pairs.values
        var table = self.short.view
        for index in range {
            let value = unsafe values[index]
            guard value.has(.integer) else { return index }
            let key = unsafe keys[index]
            if let payload = unsafe table.payload(of: key, slotHash: key.slotHash) {
                guard unsafe Self.add(delta(value), to: payload) else { return index }
            } else {
                let payload = unsafe self.payload(of: key, in: pairs, index)
                guard unsafe Self.add(delta(value), to: payload) else { return index }
                table = self.short.view
            }
        }
        return range.upperBound
    }

    /// Returns the payload of the given key, inserting the key if necessary.
    ///
    /// This is the slow path for long or new keys.
    @inline(never)
    private mutating func payload(
        of key: KeyWords,
        in pairs: borrowing PairBuffer,
        _ index: Int
    ) -> UnsafeMutablePointer<UInt64> {
        let longKey = unsafe key.isLong ? UnsafeRawPointer(pairs.longKey(index).start) : nil
        return unsafe self.payload(of: key, longKey: longKey)
    }

    /// Prefetches the slots of pairs that will be added soon.
    func prefetch(_ pairs: borrowing PairBuffer, _ range: Range<Int>) {
        let keys = unsafe pairs.keys
        let table = self.short.view
        if table.isCached { return }
        for index in range { unsafe table.prefetch(keys[index].slotHash) }
    }

    @inline(never)
    private mutating func addLong(_ bytes: UnsafeRawPointer, count: Int, delta: Int64) -> Bool {
        let key = unsafe KeyWords(long: bytes, count: count, kind: KeyKind.longText)
        let words = unsafe self.long.longSlot(of: key, bytes: bytes)
        if unsafe words[2] == 0 {
            unsafe words[2] = UInt64(UInt(bitPattern: self.longKeys.store(bytes, count: count)))
        }
        let sum = unsafe Int64(bitPattern: words[3]).addingReportingOverflow(delta)
        if sum.overflow { return false }
        unsafe words[3] = UInt64(bitPattern: sum.partialValue)
        return true
    }
}
