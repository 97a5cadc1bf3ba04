extension SliceTable {
    /// The number of keys whose values are prefetched together.
    ///
    /// This roughly matches the number of memory loads that a CPU can have in flight.
    private static var keysFetched: Int { 32 }

    /// Calls `body` with every key and its states.
    ///
    /// The newest distinct values of upcoming keys are prefetched, because they are scattered across sets that do not
    /// fit in the CPU cache. `ahead` is called with each key at prefetch time. Set `withBytes` if `body` reads the
    /// bytes of long values.
    func forEachRowFetched(
        withBytes: Bool = true,
        ahead: (KeyWords) -> Void = { _ in },
        _ body: (KeyedRow) -> Void
    ) {
        let offsets = self.fetchedDistincts
        unsafe withUnsafeTemporaryAllocation(of: KeyedRow.self, capacity: Self.keysFetched) { block in
            var count = 0
            self.forEachRow { row in
                ahead(row.key)
                unsafe block.initializeElement(at: count, to: row)
                count += 1
                guard count == Self.keysFetched else { return }
                unsafe self.visit(block, count, offsets, withBytes: withBytes, body)
                count = 0
            }
            unsafe self.visit(block, count, offsets, withBytes: withBytes, body)
        }
    }

    /// The state offset and set index of each distinct-count aggregate whose set does not fit in the CPU cache.
    private var fetchedDistincts: [(offset: Int, set: Int)] {
        self.layout.columns.compactMap { column in
            guard case .distinct(let set) = column.storage, !self.distincts[set].isCached else { return nil }
            return (column.offset, set)
        }
    }

    private func visit(
        _ block: UnsafeMutableBufferPointer<KeyedRow>,
        _ count: Int,
        _ distincts: [(offset: Int, set: Int)],
        withBytes: Bool,
        _ body: (KeyedRow) -> Void
    ) {
        for (offset, number) in distincts {
            unsafe withUnsafeTemporaryAllocation(of: UInt64.self, capacity: count) { positions in
                for index in 0..<count { unsafe positions[index] = Self.newest(block[index], offset) }
                unsafe self.distincts[number].prefetchChains(positions, withBytes: withBytes)
            }
        }
        for index in 0..<count { unsafe body(block[index]) }
    }

    /// Returns the one-based index of the key's newest entry in a distinct-value set, or 0 if it has none.
    private static func newest(_ row: KeyedRow, _ offset: Int) -> UInt64 {
        unsafe row.payload.assumingMemoryBound(to: UInt64.self)[offset + 2]
    }
}
