internal import MemoryShare

/// The spill destination and memory limit for windows.
package struct StateSpill: Sendable {
    let store: any SpillStore

    /// The memory limit in bytes for one subtask's window tables.
    ///
    /// The limit can be exceeded during a checkpoint, because the tables that the checkpoint is not reading may always
    /// use a quarter of it.
    var bytesLimit: Int { MemoryShare.scaled(self.plannedBytes) }
    let plannedBytes: Int

    package init(_ store: any SpillStore, bytesLimit: Int) {
        self.store = store
        self.plannedBytes = bytesLimit
    }
}

/// Cumulative statistics on the data that a stage has spilled to disk, including data that has since been deleted.
package struct StateSpills: Hashable, Sendable {
    /// The number of spills: either slice layers written to disk or key eviction rounds.
    package var tables = 0
    package var bytes: Int64 = 0

    package init() {}
}

/// Support for spilling time slices to disk.
///
/// A window that is partly on disk is spilled completely before it fires. It is then merged and fired one partition at
/// a time.
extension SlicedWindows {
    /// Spills slices, largest first, if the tables exceed the memory limit or would do so by growing.
    mutating func spillIfLarge(isForced: Bool = false) throws(EngineError) {
        guard let spill = self.spill else { return }
        // Check only occasionally, since there may be hundreds of slices and each batch changes only a few.
        guard isForced || self.takenBytes >= spill.bytesLimit / Self.checksPerLimit else { return }
        self.takenBytes = 0
        let metrics = self.slices.metrics
        let lent = metrics.bytes - metrics.bytesToSpill
        let limit = max(spill.bytesLimit - lent, spill.bytesLimit / 4)
        let free = (self.rolls ? self.rolling.bytes : 0) + metrics.bytesToSpill + metrics.growthBytes
        guard free > limit, metrics.bytesToSpill > 0 else { return }
        // The rolling window is built from in-memory slices, so spilling invalidates it.
        self.rolling.reset()
        var bytes = metrics.bytesToSpill
        for (position, size) in self.slices.largestToSpill where bytes > limit / 2 {
            bytes -= size
            try self.spill(position, to: spill.store, all: false)
            try self.mergeSpilled(position, in: spill.store)
        }
    }

    /// The factor by which a merge must shrink spilled layers; it also makes their pieces due for a sweep.
    private static var redundancyLimit: Double { 2.5 }

    /// Merges the spilled layers of a slice that repeat the same keys, which would otherwise grow with the input.
    private mutating func mergeSpilled(_ position: CountedSlices.Index, in store: any SpillStore) throws(EngineError) {
        let layout = self.layout
        var arena = Arena(limitBytes: Self.arenaBytes)
        var writtenBytes: Int64 = 0
        try self.slices[position].mergeSpilled { tables throws(EngineError) in
            guard try SpilledTable.redundancy(of: tables, layout, arena: &arena) >= Self.redundancyLimit else {
                return nil
            }
            let merged = try SpilledTable(merging: tables, layout, to: store, arena: &arena)
            writtenBytes += merged.storedBytes
            return merged
        }
        self.spills.bytes += writtenBytes
    }

    /// The number of memory checks per `bytesLimit` bytes of input.
    ///
    /// The input that arrives between two checks fits within the tables' headroom for growth.
    static var checksPerLimit: Int { 32 }

    private mutating func spill(
        _ position: CountedSlices.Index,
        to store: any SpillStore,
        all: Bool
    ) throws(EngineError) {
        do {
            for table in try self.slices[position].spill(to: store, all: all) {
                self.spills.tables += 1
                self.spills.bytes += table.storedBytes
            }
        } catch {
            throw .spill(error)
        }
    }

    private func positions(ofWindowEnding end: Int64) -> [CountedSlices.Index] {
        self.slices.positions(from: self.grid.start(ofWindowEnding: end), to: end)
    }

    /// Returns whether any part of a window is on disk.
    func isSpilled(windowEnding end: Int64) -> Bool {
        self.spills.tables > 0 && self.spilledBytes > 0
            && self.positions(ofWindowEnding: end).contains { self.slices.all[$0].isSpilled }
    }

    /// Spills the parts of a window that are still in memory.
    mutating func spill(windowEnding end: Int64) throws(EngineError) {
        guard let spill = self.spill else { return }
        for position in try self.opened(windowEnding: end) { try self.spill(position, to: spill.store, all: true) }
    }

    /// Returns the merged states of one partition of a spilled window, or nil if the partition is empty.
    mutating func table(ofPartition partition: Int, windowEnding end: Int64) throws(EngineError) -> SliceBox? {
        var box: SliceBox?
        for position in self.positions(ofWindowEnding: end) {
            for layer in self.slices.all[position].layers {
                guard case .spilled(let table) = layer.content, table.hasKeys(inPartition: partition) else { continue }
                let target = box ?? self.makeBox()
                box = target
                try table.merge(partition: partition, into: &target.table, arena: &self.arena)
            }
        }
        return box
    }

    /// Returns a table that contains the states of one key in a window.
    ///
    /// It may also contain other keys.
    mutating func table(
        of key: KeyWords,
        longKey: UnsafeRawPointer?,
        inWindowEnding end: Int64
    ) throws(EngineError) -> SliceBox {
        let positions = try self.opened(windowEnding: end)
        guard positions.contains(where: { self.slices.all[$0].isSpilled }) else {
            return unsafe self.tableInMemory(of: key, longKey: longKey, positions)
        }
        let box = self.makeBox()
        let states = unsafe box.table.states(of: key, longKey: longKey)
        var arena = Arena(limitBytes: Self.arenaBytes)
        for position in positions {
            for layer in self.slices.all[position].layers {
                switch layer.content {
                case .table(let found):
                    let columns = self.layout.columns
                    unsafe found.table.mergeKey(key, longKey: longKey, into: box, states, columns: columns)
                case .spilled(let table): try unsafe table.merge(key, longKey: longKey, into: box, arena: &arena)
                }
            }
        }
        return box
    }

    /// Returns a table that contains the states of one key in a window that is entirely in memory.
    private func tableInMemory(
        of key: KeyWords,
        longKey: UnsafeRawPointer?,
        _ positions: [CountedSlices.Index]
    ) -> SliceBox {
        if positions.count == 1, let box = self.slices.all[positions[0]].onlyBox { return box }
        let merged = self.makeBox()
        unsafe self.merge(key, longKey: longKey, of: positions, into: merged, columns: self.layout.columns)
        return merged
    }

    private func merge(
        _ key: KeyWords,
        longKey: UnsafeRawPointer?,
        of positions: [CountedSlices.Index],
        into box: SliceBox,
        columns: [WindowLayout.Column]
    ) {
        let states = unsafe box.table.states(of: key, longKey: longKey)
        for position in positions {
            for layer in self.slices.all[position].layers {
                unsafe layer.box?.table.mergeKey(key, longKey: longKey, into: box, states, columns: columns)
            }
        }
    }

    /// Merges, for one key, the aggregate columns that the rolling window does not maintain incrementally.
    ///
    /// The window must be entirely in memory.
    ///
    /// - Returns: A table that contains the merged columns. It is reused for further keys until the next window.
    func gathered(_ key: KeyWords, longKey: UnsafeRawPointer?, windowEnding end: Int64) -> SliceBox {
        self.mergeScratch.areUsed = true
        if let suffixes = self.rolling.suffixes {
            let box = unsafe self.mergeScratch.box(for: key, longKey: longKey, self.layout)
            unsafe suffixes.merge(key, longKey: longKey, from: self.grid.start(ofWindowEnding: end), into: box)
            return box
        }
        // The slices were unpacked into tables when they entered the rolling window.
        let positions = self.positions(ofWindowEnding: end)
        if positions.count == 1, let box = self.slices.all[positions[0]].onlyBox { return box }
        let box = unsafe self.mergeScratch.box(for: key, longKey: longKey, self.layout)
        unsafe self.merge(key, longKey: longKey, of: positions, into: box, columns: self.rolling.gatheredColumns)
        return box
    }

    /// The disk use in bytes.
    var spilledBytes: Int64 { self.slices.metrics.storedBytes }
}

extension SliceTable {
    /// Merges a key's states in this table into its states in another table.
    func mergeKey(
        _ key: KeyWords,
        longKey: UnsafeRawPointer?,
        into box: SliceBox,
        _ states: UnsafeMutablePointer<UInt64>,
        columns: [WindowLayout.Column]
    ) {
        guard let found = unsafe self.existingStates(of: key, longKey: longKey) else { return }
        unsafe box.table.merge(found, of: self, into: states, columns: columns)
    }

    /// The additional memory, in bytes, that the table will need for its next resize.
    var growthBytes: Int { max(self.short.growthBytes, self.long.growthBytes) }
}

/// A scratch table in which the states of successive keys are merged, to avoid allocating a table for each key.
///
/// Isolation: the same as that of the owning stage.
final class MergeScratch {
    private var box: SliceBox?

    /// Whether the scratch table has been used for any key.
    var areUsed = false

    /// The key count and byte size at which the scratch table is replaced with an empty one.
    private static let keyLimit = 1_024
    private static let bytesLimit = 1 << 20

    /// Returns a scratch table that does not yet contain the given key.
    func box(for key: KeyWords, longKey: UnsafeRawPointer?, _ layout: WindowLayout) -> SliceBox {
        if let box = self.box, box.table.keyCount < Self.keyLimit, box.table.bytes < Self.bytesLimit,
            unsafe box.table.existingStates(of: key, longKey: longKey) == nil
        {
            return box
        }
        let fresh = SliceBox(layout)
        self.box = fresh
        return fresh
    }
}

extension KeyTable {
    /// The additional bytes needed for the table's next resize, or 0 if the table is not close to being resized.
    var growthBytes: Int {
        self.count >= self.growthCount - self.growthCount / 8 ? 2 * self.bytes : 0
    }
}
