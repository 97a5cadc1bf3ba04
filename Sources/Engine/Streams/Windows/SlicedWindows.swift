internal import CoreTypes
internal import WireFormat

/// The state of tumbling and sliding windows, which consists of the per-slice tables and a record of which windows have
/// fired.
struct SlicedWindows: ~Copyable {
    let grid: SliceGrid
    let layout: WindowLayout
    let spill: StateSpill?

    /// Statistics on the data spilled so far.
    var spills = StateSpills()

    /// The number of bytes received or allocated since the last check of the memory limit.
    var takenBytes = 0
    private let allowedLateness: Int64

    /// The slices that are still needed by at least one window, oldest first.
    var slices: CountedSlices

    /// The number of keys written by each checkpoint.
    ///
    /// An entry is retained as long as any slice references that checkpoint's data.
    var writtenKeys: [Int64: Int] = [:]

    /// The slices that have been removed but not archived, and the next partition of a spilled one.
    var closed = ClosedSlices()
    private let keepsClosed: Bool
    private var tableExpectation = TableExpectation()

    /// The start time of the earliest slice that may have mergeable layers, or nil if there is none.
    var mergesFrom: Int64?

    /// The number of keys to be restored into each slice.
    ///
    /// `capacityForExpected` is the memory that may be preallocated for them.
    var expectedKeys: [Int64: Int] = [:]
    var capacityForExpected: Int

    /// The current watermark.
    ///
    /// Records at or before this time are late.
    private(set) var watermark = WatermarkTracker.none
    /// The time up to which windows have expired in an earlier run, which may have allowed less lateness.
    var restoredExpiry: Int64 = WatermarkTracker.none

    /// The firing progress.
    ///
    /// All windows that end at or before this time have fired.
    private(set) var firedEnd = WatermarkTracker.none

    /// The number of late firings of each key, by window end.
    private(set) var latePanes: [Int64: PaneCounts] = [:]
    var arena = Arena(limitBytes: Self.arenaBytes)
    static let arenaBytes = 64 << 20

    /// The per-key aggregates of the last fired window, if windows consist of several slices.
    var rolling: RollingWindow
    let rolls: Bool
    let mergeScratch = MergeScratch()

    /// The end time of the last window that each key group had fired before a restart.
    ///
    /// This is needed only if some key groups were further ahead than others.
    private var groupEnds: [Int64] = []
    private(set) var hasRestored = false

    /// The end time of the last fired window, according to the state that is being restored.
    private(set) var restoredEnd = WatermarkTracker.none

    private static let paneLayout = WindowLayout([.records])

    /// One of a slice's tables, together with the slice's start time.
    struct KeptSlice {
        let start: Int64
        let box: SliceBox
    }

    /// Creates an empty window state.
    ///
    /// If `spill` is nil, all slices stay in memory.
    init(_ grid: SliceGrid, _ windows: StreamWindows, spill: StateSpill?, keepsClosed: Bool = false) {
        (self.grid, self.keepsClosed) = (grid, keepsClosed)
        self.spill = spill
        let least = spill.map { min(Self.spilledBytesLeast, $0.bytesLimit / Self.checksPerLimit) } ?? .max
        self.slices = CountedSlices(leastSpilled: least)
        self.capacityForExpected = (spill?.bytesLimit ?? Self.expectedBytesLimit) / 4 * 3
        self.layout = windows.layout
        self.rolling = RollingWindow(windows.layout)
        self.rolls = grid.size > grid.slide && windows.takesAggregates
        // Clamp the lateness, because a value beyond the range of valid times has no further effect.
        self.allowedLateness = min(windows.allowedLateness, SliceGrid.timeLimit)
    }

    /// The maximum memory to preallocate based on a checkpoint manifest's key counts when spilling is disabled.
    private static let expectedBytesLimit = 8 << 30

    /// The minimum size of a table that is worth spilling.
    ///
    /// For a smaller table, the in-memory partition index would be about as large as the table itself.
    private static let spilledBytesLeast = 16 << 10

    /// Whether small slices are kept as packed rows, which are never spilled.
    ///
    /// This is off for very small memory limits.
    private var packs: Bool { self.spill.map { $0.plannedBytes >= Self.spilledBytesLeast } ?? true }

    /// The memory use in bytes.
    var bytes: Int { self.slices.metrics.bytes + (self.rolls ? self.rolling.bytes : 0) }

    /// The number of keys in all slices.
    ///
    /// A key is counted once for each slice that contains it.
    var keyCount: Int { self.slices.metrics.keyCount }

    // MARK: Rows

    /// Merges a batch of rows into a slice.
    mutating func merge(_ batch: RecordBatch, slice start: Int64) throws(EngineError) {
        self.takenBytes += batch.count
        if !self.pack(batch, slice: start) {
            let box = try self.slice(start)
            do {
                try box.table.merge(batch, arena: &self.arena)
            } catch {
                throw Self.corrupt(error)
            }
        }
        try self.spillIfLarge()
    }

    static func corrupt(_ error: ValueDecodingError) -> EngineError {
        .corrupt("cannot decode the states of a window: \(error)")
    }

    /// Stores the rows without building a table, or returns false if the slice is too large for that.
    private mutating func pack(_ batch: RecordBatch, slice start: Int64) -> Bool {
        guard self.packs else { return false }
        self.resetRolling(passed: start)
        if let position = self.slices.position(at: start) {
            return self.slices.all[position].isPacked && self.slices[position].pack(batch)
        }
        var rows = PackedRows()
        guard rows.append(batch) else { return false }
        self.insert(LayeredSlice(start: start, packing: rows))
        return true
    }

    /// Takes ownership of a table and merges it into a slice.
    mutating func merge(_ box: SliceBox, slice start: Int64) throws(EngineError) {
        self.resetRolling(passed: start)
        if let position = self.slices.position(at: start) {
            if self.slices.all[position].isPacked, self.slices[position].pack(box.table) { return }
            if self.takesLayers, self.slices[position].add(box) {
                self.takenBytes += box.table.bytes
                if box.table.isComplete { self.mergesFrom = .min }
                return try self.spillIfLarge()
            }
            let target = try self.opened(position)
            let bytes = target.table.bytes
            target.table.merge(box.table)
            self.takenBytes += target.table.bytes - bytes
        } else {
            var rows = PackedRows()
            if self.packs, rows.append(box.table) {
                self.insert(LayeredSlice(start: start, packing: rows))
            } else if box.table.isComplete || self.takesLayers {
                self.insert(LayeredSlice(start: start, box))
            } else {
                try self.slice(start).table.merge(box.table)
            }
        }
        try self.spillIfLarge()
    }

    /// Whether a slice may consist of several tables.
    ///
    /// This is disabled if results must be merged key by key, because each extra table slows that merge down.
    private var takesLayers: Bool { self.rolls && !self.mergeScratch.areUsed }

    private mutating func insert(_ slice: LayeredSlice) {
        let position = self.slices.position(of: slice.start)
        self.slices.insert(slice, at: position)
        self.takenBytes += slice.metrics(spillingFrom: 0).bytes
    }

    mutating func merge(
        _ encoded: Bytes,
        of key: KeyWords,
        longKey: UnsafeRawPointer?,
        into box: SliceBox
    ) throws(EngineError) {
        self.takenBytes += encoded.count + RecordBatch.headerBytes
        do {
            let states = unsafe box.table.states(of: key, longKey: longKey)
            try unsafe box.table.merge(encoded, into: states, arena: &self.arena)
        } catch {
            throw Self.corrupt(error)
        }
    }

    /// Merges `count` rows from a snapshot, skipping any key whose hash is rejected by `wanted`.
    mutating func merge(
        _ reader: inout StateReader,
        rows count: UInt32,
        into box: SliceBox,
        wanted: (UInt64) -> Bool
    ) throws(EngineError) {
        do {
            try box.table.merge(&reader, rows: count, arena: &self.arena, wanted: wanted)
        } catch {
            throw Self.corrupt(error)
        }
    }

    /// Returns the table of the slice with the given start for modification, creating the slice if necessary.
    mutating func slice(_ start: Int64) throws(EngineError) -> SliceBox {
        self.resetRolling(passed: start)
        if let position = self.slices.position(at: start) { return try self.opened(position) }
        let box = SliceBox(self.layout, expectation: self.tableExpectation.next(openCount: self.slices.count))
        self.insert(LayeredSlice(start: start, box))
        return box
    }

    /// Resets the rolling window if it has already advanced past a slice that is about to be added or changed.
    private mutating func resetRolling(passed start: Int64) {
        if self.rolls, self.rolling.hasPassed(start) { self.rolling.reset() }
    }

    func makeBox() -> SliceBox { SliceBox(self.layout) }

    private mutating func opened(_ position: CountedSlices.Index) throws(EngineError) -> SliceBox {
        try self.unpack(position, self.tableExpectation.next(openCount: self.slices.count - 1))
        let layout = self.layout
        let layerCount = self.slices.all[position].layers.count
        let box = self.slices[position].open { SliceBox(layout) }
        if self.slices.all[position].layers.count != layerCount { self.mergesFrom = .min }
        return box
    }

    /// Moves the packed rows of a small slice into a table.
    mutating func unpack(
        _ position: CountedSlices.Index,
        _ expectation: TableExpectation = TableExpectation()
    ) throws(EngineError) {
        guard self.slices.all[position].isPacked else { return }
        let layout = self.layout
        do {
            try self.slices[position].unpack({ SliceBox(layout, expectation: expectation) }, arena: &self.arena)
        } catch {
            throw Self.corrupt(error)
        }
    }

    /// Unpacks the slices of a window and returns their positions.
    mutating func opened(windowEnding end: Int64) throws(EngineError) -> [CountedSlices.Index] {
        let positions = self.slices.positions(from: self.grid.start(ofWindowEnding: end), to: end)
        for position in positions { try self.unpack(position) }
        return positions
    }

    // MARK: Firing

    mutating func advance(to watermark: Int64) { self.watermark = max(self.watermark, watermark) }

    /// Returns the end of the next non-empty window that the watermark has passed, or nil if there is none.
    mutating func nextDueEnd() -> Int64? {
        guard self.watermark != WatermarkTracker.none else { return nil }
        let limit = self.watermark == WatermarkTracker.end ? WatermarkTracker.end : self.watermark + 1
        var end: Int64
        if self.firedEnd == WatermarkTracker.none {
            guard let first = self.slices.first else {
                // The empty windows count as fired, so any records that arrive for them from now on are late.
                if limit != WatermarkTracker.end { self.firedEnd = limit }
                return nil
            }
            end = self.grid.firstWindowEnd(holding: first.start)
        } else {
            end = self.firedEnd + 1 > SliceGrid.timeLimit * 2 ? limit : self.grid.windowEnd(after: self.firedEnd)
        }
        while end <= limit {
            let position = self.slices.position(of: self.grid.start(ofWindowEnding: end))
            guard position < self.slices.all.endIndex else { break }
            let start = self.slices.all[position].start
            if start < end { return end }
            end = max(self.grid.firstWindowEnd(holding: start), self.grid.windowEnd(after: end))
        }
        if limit != WatermarkTracker.end { self.firedEnd = max(self.firedEnd, limit) }
        return nil
    }

    /// The end of the first non-empty window that has not fired, regardless of the watermark.
    var nextOpenEnd: Int64? {
        guard let first = self.slices.first else { return nil }
        var end = self.grid.firstWindowEnd(holding: first.start)
        if self.firedEnd != WatermarkTracker.none { end = max(end, self.grid.windowEnd(after: self.firedEnd)) }
        let position = self.slices.position(of: self.grid.start(ofWindowEnding: end))
        guard position < self.slices.all.endIndex else { return nil }
        let start = self.slices.all[position].start
        return start < end ? end : self.grid.firstWindowEnd(holding: start)
    }

    /// Returns the in-memory states of a window, either as the table of its only slice or as a merged table.
    mutating func table(ofWindowEnding end: Int64) throws(EngineError) -> SliceBox {
        let positions = try self.opened(windowEnding: end)
        if positions.count == 1 { return self.settled(positions[0]) }
        let merged = SliceBox(self.layout)
        for position in positions {
            for case let box? in self.slices.all[position].layers.map(\.box) { merged.table.merge(box.table) }
        }
        return merged
    }

    private mutating func settled(_ position: CountedSlices.Index) -> SliceBox {
        let layout = self.layout
        return self.slices[position].settled { SliceBox(layout) }
    }

    /// Records that a window has fired, and removes the slices that no later window needs.
    mutating func noteFired(_ end: Int64) {
        self.firedEnd = max(self.firedEnd, end)
        while let start = self.slices.first?.start, self.grid.lastWindowEnd(holding: start) <= self.firedEnd,
            self.isPassed(start)
        {
            self.removeOldest()
        }
    }

    /// Removes the slices that no window needs any more, taking the allowed lateness into account.
    mutating func dropPassed() {
        guard self.watermark != WatermarkTracker.none else { return }
        if let furthest = self.groupEnds.max(), furthest <= self.firedEnd { self.groupEnds = [] }
        if self.watermark == WatermarkTracker.end {
            self.slices.removeAll()
            self.latePanes = [:]
            return
        }
        while let first = self.slices.first, self.isPassed(first.start) { self.removeOldest() }
        for end in Array(self.latePanes.keys) where self.isPassed(end: end, at: self.watermark) {
            self.latePanes[end] = nil
        }
    }

    private mutating func removeOldest() {
        let slice: LayeredSlice = self.slices.removeFirst()
        if let box = slice.layers.first?.box { self.tableExpectation.learn(from: box.table) }
        if self.keepsClosed, self.watermark != WatermarkTracker.end { self.closed.slices.append(slice) }
    }

    /// Returns whether the allowed lateness has expired for every window that contains the given time.
    private func isPassed(_ time: Int64) -> Bool {
        self.isPassed(end: self.grid.lastWindowEnd(holding: time), at: self.watermark)
    }

    /// Returns whether every window that contains the given time has expired for keys with the given hash.
    func isPassed(_ time: Int64, hash: UInt64) -> Bool {
        self.isPassed(end: self.grid.lastWindowEnd(holding: time), at: self.watermark(hash: hash))
    }

    /// Returns whether any window that contains the given time has expired for keys with the given hash.
    func missesWindow(_ time: Int64, hash: UInt64) -> Bool {
        self.isPassed(end: self.grid.firstWindowEnd(holding: time), at: self.watermark(hash: hash))
    }

    private func isPassed(end: Int64, at watermark: Int64) -> Bool {
        guard watermark != WatermarkTracker.none else { return false }
        return watermark == WatermarkTracker.end || end - 1 + self.allowedLateness <= watermark
            || end - 1 <= self.restoredExpiry
    }

    /// The time up to which windows have expired.
    var expiry: Int64 {
        let hasTime: Bool = self.watermark != WatermarkTracker.none && self.watermark != WatermarkTracker.end
        return max(self.restoredExpiry, hasTime ? self.watermark - self.allowedLateness : WatermarkTracker.none)
    }

    // MARK: Late records

    /// Returns whether any window that contains the given slice may already have fired.
    func mayBeLate(_ start: Int64) -> Bool {
        let fired = max(self.firedEnd, self.groupEnds.max() ?? WatermarkTracker.none)
        return self.watermark == WatermarkTracker.end || self.grid.firstWindowEnd(holding: start) <= fired
    }

    /// Returns the end times of the windows that contain `time` and have fired, but can fire again, for keys with the
    /// given hash.
    func firedEnds(holding time: Int64, hash: UInt64, orExpired: Bool = false) -> [Int64] {
        let firedEnd = self.watermark == WatermarkTracker.end ? .max : max(self.firedEnd, self.groupEnd(hash))
        guard firedEnd != WatermarkTracker.none else { return [] }
        let watermark = self.watermark(hash: hash)
        var ends: [Int64] = []
        var end = self.grid.firstWindowEnd(holding: time)
        let last = min(self.grid.lastWindowEnd(holding: time), firedEnd)
        while end <= last {
            if orExpired || !self.isPassed(end: end, at: watermark) { ends.append(end) }
            end = self.grid.windowEnd(after: end)
        }
        return ends
    }

    /// Returns the end times of the windows that contain `time` and have not yet fired for keys with the given hash.
    func openEnds(holding time: Int64, hash: UInt64) -> [Int64] {
        let fired = max(self.firedEnd, self.groupEnd(hash))
        let last = self.grid.lastWindowEnd(holding: time)
        var ends: [Int64] = []
        var end = self.grid.firstWindowEnd(holding: time)
        while end <= last {
            if end > fired { ends.append(end) }
            end = self.grid.windowEnd(after: end)
        }
        return ends
    }

    /// Records a late firing for the given key and returns its pane index, starting at 1.
    mutating func nextLatePane(of key: KeyWords, longKey: UnsafeRawPointer?, end: Int64) -> Int64 {
        unsafe self.lateCounts(of: end).noteFired(key, longKey: longKey)
    }

    // MARK: Snapshots

    mutating func restore(watermark: Int64, firedEnd: Int64) {
        // After rescaling, state comes from subtasks with different progress, and only the minimum is valid for all
        // keys.
        self.watermark = self.hasRestored ? min(self.watermark, watermark) : watermark
        self.firedEnd = self.hasRestored ? min(self.firedEnd, firedEnd) : firedEnd
        self.hasRestored = true
        self.restoredEnd = firedEnd
    }

    /// Records the firing progress of one restored key group, which may differ from that of other groups.
    mutating func noteRestored(_ group: Int, firedEnd: Int64) {
        if self.groupEnds.isEmpty {
            self.groupEnds = Array(repeating: WatermarkTracker.none, count: CompiledStream.keyGroupCount)
        }
        self.groupEnds[group] = max(self.groupEnds[group], firedEnd)
    }

    /// The key groups that have already fired windows later than the common `firedEnd`.
    var furtherGroupEnds: [(group: Int, end: Int64)] {
        self.groupEnds.enumerated().filter { $0.element > self.firedEnd }.map { (group: $0.offset, end: $0.element) }
    }

    static func group(_ hash: UInt64) -> Int {
        KeyGroup(hash: hash, groupCount: CompiledStream.keyGroupCount).rawValue
    }

    private func groupEnd(_ hash: UInt64) -> Int64 {
        self.groupEnds.isEmpty ? WatermarkTracker.none : self.groupEnds[Self.group(hash)]
    }

    private func watermark(hash: UInt64) -> Int64 {
        let end = self.groupEnd(hash)
        return end == WatermarkTracker.none ? self.watermark : max(self.watermark, end - 1)
    }

    /// Returns whether the window with the given end had already fired before the restart for keys with the given hash.
    func wasFired(_ end: Int64, hash: UInt64) -> Bool {
        !self.groupEnds.isEmpty && end <= self.groupEnd(hash)
    }

    /// Returns whether the times are in the valid range for windows, so that arithmetic on them cannot overflow.
    static func arePossible(watermark: Int64, firedEnd: Int64) -> Bool {
        let times = -4 * SliceGrid.timeLimit...4 * SliceGrid.timeLimit
        let isTime =
            watermark == WatermarkTracker.none || watermark == WatermarkTracker.end || times.contains(watermark)
        return isTime && (firedEnd == WatermarkTracker.none || times.contains(firedEnd))
    }

    /// Returns whether the given time is the start of a slice that belongs to a window.
    func isSlice(_ start: Int64) -> Bool {
        (-2 * SliceGrid.timeLimit...SliceGrid.timeLimit).contains(start)
            && (!self.grid.isEven || self.grid.sliceStart(of: start) == start && self.grid.contains(start))
    }

    /// Returns whether the given time is the end of a window.
    func isWindowEnd(_ end: Int64) -> Bool {
        (-2 * SliceGrid.timeLimit...2 * SliceGrid.timeLimit).contains(end)
            && (!self.grid.isEven || self.grid.windowEnd(after: end - 1) == end)
    }

    mutating func lateCounts(of end: Int64) -> PaneCounts {
        let counts = self.latePanes[end] ?? PaneCounts(Self.paneLayout)
        self.latePanes[end] = counts
        return counts
    }
}
