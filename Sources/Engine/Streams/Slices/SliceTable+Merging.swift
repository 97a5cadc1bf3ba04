internal import JobPlan

extension SliceTable {
    /// Merges all contents of another table with the same layout.
    mutating func merge(_ other: borrowing SliceTable) {
        // Prefetching stale slot addresses after the table has grown is harmless.
        let slots = self.short.view
        var waiting = WaitingEntries<WaitingInsert>()
        var rowCount = 0
        // All threads share this array, so retaining it for each row would make them contend for its reference count.
        let columns = self.layout.columns
        other.forEachRowFetched(ahead: { slots.prefetch($0.slotHash) }) { row in
            rowCount &+= 1
            if rowCount % Self.clusterCheckRows == 0 { self.relieveCluster(at: row.key, &waiting) }
            // Queued inserts hold pointers to states, so they must be applied before the states move.
            if self.mayMoveStates(forLongKey: unsafe row.longKey != nil) { self.insert(&waiting) }
            let states = unsafe self.states(of: row.key, longKey: row.longKey)
            let others = unsafe row.payload.assumingMemoryBound(to: UInt64.self)
            unsafe self.merge(others, of: other, into: states, columns: columns, &waiting)
        }
        self.insert(&waiting)
    }

    /// The number of rows to merge between checks for clustering in the hash table.
    static let clusterCheckRows = 128

    /// Grows the table if the slots around a key are heavily clustered, which happens when merged rows arrive in slot
    /// order.
    @inline(never)
    mutating func relieveCluster(at key: KeyWords, _ waiting: inout WaitingEntries<WaitingInsert>) {
        self.insert(&waiting)
        self.short.growIfClustered(at: key.slotHash)
        self.long.growIfClustered(at: key.slotHash)
    }

    /// Merges a key's states from another table with the same layout.
    mutating func merge(
        _ others: UnsafePointer<UInt64>,
        of table: borrowing SliceTable,
        into states: UnsafeMutablePointer<UInt64>
    ) {
        unsafe self.merge(others, of: table, into: states, columns: self.layout.columns)
    }

    /// Merges selected columns of a key's states from another table with the same layout.
    mutating func merge(
        _ others: UnsafePointer<UInt64>,
        of table: borrowing SliceTable,
        into states: UnsafeMutablePointer<UInt64>,
        columns: [WindowLayout.Column]
    ) {
        var waiting = WaitingEntries<WaitingInsert>()
        unsafe self.merge(others, of: table, into: states, columns: columns, &waiting)
        self.insert(&waiting)
    }

    private mutating func merge(
        _ others: UnsafePointer<UInt64>,
        of table: borrowing SliceTable,
        into states: UnsafeMutablePointer<UInt64>,
        columns: [WindowLayout.Column],
        _ waiting: inout WaitingEntries<WaitingInsert>
    ) {
        for column in columns {
            let theirs = unsafe others + column.offset
            let words = unsafe states + column.offset
            switch column.storage {
            case .counter: unsafe words[0] &+= theirs[0]
            case .gaps: unsafe words[0] |= theirs[0]
            case .number: unsafe self.mergeNumber(theirs, into: words, column)
            case .ordered(let takesLast): unsafe self.mergeOrdered(theirs, into: words, takesLast: takesLast)
            case .chain:
                var chain = unsafe ValueChain(address: UInt(theirs[0]))
                while let value = chain.next() { unsafe self.append(value, to: words) }
            case .ranked(let limit):
                var chain = unsafe ValueChain(address: UInt(theirs[0]))
                while let value = chain.next() { unsafe self.appendRanked(value, to: words, limit: limit) }
            case .log(let number):
                guard var log = unsafe AccumulatorLog(theirs) else { continue }
                while let entry = log.next() {
                    unsafe self.log(entry.kind, entry.bytes, in: words, accumulator: number)
                }
            case .span: unsafe Self.mergeSpan(theirs, into: words)
            case .distinct(let number):
                guard unsafe theirs[2] > 0 else { continue }
                unsafe self.numberKey(of: words)
                let set = self.distincts[number]
                unsafe table.distincts[number].forEachStored(from: theirs[2]) { value, bytes in
                    unsafe set.prefetch(value, key: words[1])
                    let entry = unsafe WaitingInsert(value: value, bytes: bytes, set: number, words: words)
                    if waiting.append(entry) { self.insert(&waiting) }
                }
            case .sketch:
                guard let registers = unsafe UnsafePointer<UInt8>(bitPattern: UInt(theirs[0])) else { continue }
                unsafe ValueSketch.merge(registers, into: self.sketch(words))
            }
        }
    }

    private mutating func mergeNumber(
        _ others: UnsafePointer<UInt64>,
        into words: UnsafeMutablePointer<UInt64>,
        _ column: WindowLayout.Column
    ) {
        guard unsafe others[1] > 0 || others[2] != 0 else { return }
        let isNarrow = unsafe others[2] == 0 && words[2] == 0
        if isNarrow, unsafe Self.mergeIntegers(others, into: words, column) { return }
        unsafe self.mergeWide(Self.numberState(others, column), into: words, column)
    }

    /// Merges two integer states, or returns false without changing anything if the sum overflows.
    static func mergeIntegers(
        _ others: UnsafePointer<UInt64>,
        into words: UnsafeMutablePointer<UInt64>,
        _ column: WindowLayout.Column
    ) -> Bool {
        let held = unsafe Int64(bitPattern: words[0])
        let other = unsafe Int64(bitPattern: others[0])
        switch column.aggregate.function {
        case .min:
            if unsafe words[1] == 0 || other < held { unsafe words[0] = others[0] }
        case .max:
            if unsafe words[1] == 0 || other > held { unsafe words[0] = others[0] }
        default:
            let (sum, overflows) = held.addingReportingOverflow(other)
            if overflows { return false }
            unsafe words[0] = UInt64(bitPattern: sum)
        }
        unsafe words[1] &+= others[1]
        return true
    }

    private mutating func mergeOrdered(
        _ others: UnsafePointer<UInt64>,
        into words: UnsafeMutablePointer<UInt64>,
        takesLast: Bool
    ) {
        guard let node = unsafe UnsafeRawPointer(bitPattern: UInt(others[1])) else { return }
        unsafe self.keep(Self.value(at: node), time: Int64(bitPattern: others[0]), in: words, takesLast: takesLast)
    }

    /// Updates a `first` aggregate if the encoded value has an earlier event time, or a `last` aggregate if it has an
    /// equal or later one.
    mutating func keep(_ value: Bytes, time: Int64, in words: UnsafeMutablePointer<UInt64>, takesLast: Bool) {
        let held = unsafe Int64(bitPattern: words[0])
        if unsafe words[1] != 0 {
            guard takesLast ? time >= held : time < held else { return }
        }
        unsafe words[0] = UInt64(bitPattern: time)
        unsafe self.keep(value, in: words)
    }

    /// Returns the encoded value that ``keep(_:in:)`` stored at the given address.
    static func value(at node: UnsafeRawPointer) -> Bytes {
        let count = unsafe Int(node.load(as: UInt32.self))
        return unsafe Bytes(start: (node + 8).assumingMemoryBound(to: UInt8.self), count: count)
    }
}
