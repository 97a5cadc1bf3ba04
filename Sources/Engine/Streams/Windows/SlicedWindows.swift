internal import CoreTypes
internal import WireFormat

/// Tumbling and sliding windows: the tables of their slices, and which windows were fired.
struct SlicedWindows: ~Copyable {
    let grid: SliceGrid
    let layout: WindowLayout
    let spill: StateSpill?

    /// What was written to disk so far.
    var spills = StateSpills()

    /// Bytes that were taken, or given to new tables, since somebody looked at how large all of them are.
    var takenBytes = 0
    private let allowedLateness: Int64

    /// The slices that a window still needs, oldest first.
    var slices: CountedSlices

    /// Keys that each checkpoint wrote, while a slice names any of its pieces.
    var writtenKeys: [Int64: Int] = [:]

    private var tableExpectation = TableExpectation()

    /// Whether a slice that begins then or later may have got layers that belong together; nil: none has.
    var mergesFrom: Int64?

    /// Keys that slices are about to get from a checkpoint, and bytes that may be kept free for such.
    var expectedKeys: [Int64: Int] = [:]
    var roomForExpected: Int

    /// No time at or before this will come, but for late records.
    private(set) var watermark = WatermarkTracker.none

    /// Every window that ends at or before this was fired.
    private(set) var firedEnd = WatermarkTracker.none

    /// How often the windows of keys were fired behind their time, by window end.
    private(set) var latePanes: [Int64: SliceBox] = [:]
    var arena = Arena(limitBytes: Self.arenaBytes)
    static let arenaBytes = 64 << 20

    /// What the keys have got in the window that was fired last, where windows are made of several slices.
    var rolling: RollingWindow
    let rolls: Bool
    let gatherings = Gatherings()

    /// Up to which end the windows of each key group were fired before a restart, where that was further for some of them.
    private var groupEnds: [Int64] = []
    private var hasRestored = false

    /// Up to which end the windows were fired whose slices are being restored.
    private(set) var restoredEnd = WatermarkTracker.none

    private static let paneLayout = WindowLayout([.records])

    /// A table of a slice.
    struct KeptSlice {
        let start: Int64
        let box: SliceBox
    }

    /// Without `spill` all slices stay in memory.
    init(_ grid: SliceGrid, _ windows: StreamWindows, spill: StateSpill?) {
        self.grid = grid
        self.spill = spill
        let least = spill.map { min(Self.spilledBytesLeast, $0.bytesLimit / Self.looksPerLimit) } ?? .max
        self.slices = CountedSlices(leastSpilled: least)
        self.roomForExpected = (spill?.bytesLimit ?? Self.expectedBytesLimit) / 4 * 3
        self.layout = windows.layout
        self.rolling = RollingWindow(windows.layout)
        self.rolls = grid.size > grid.slide && windows.takesAggregates
        // More than all of time is no more.
        self.allowedLateness = min(windows.allowedLateness, SliceGrid.timeLimit)
    }

    /// What tables that stay in memory whatever they take may be made for, on a manifest's word.
    private static let expectedBytesLimit = 8 << 30

    /// A table that is smaller takes about as much on disk, where its partitions are known in memory.
    private static let spilledBytesLeast = 16 << 10

    /// Whether few rows stay as they are, and in memory: not where that is smaller than a slice or two.
    private var packs: Bool { self.spill.map { $0.bytesLimit >= Self.spilledBytesLeast } ?? true }

    /// Bytes in memory.
    var bytes: Int { self.slices.figures.bytes + (self.rolls ? self.rolling.bytes : 0) }

    /// Keys in all slices; one in several counts several times.
    var keyCount: Int { self.slices.figures.keyCount }

    // MARK: Rows

    /// Takes rows of a slice.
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
        .corrupt("can't decode the states of a window: \(error)")
    }

    /// Keeps rows as they are where their slice has few.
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

    /// Takes a table of a slice, which nobody else changes any more.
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

    /// Whether slices needn't be one table each: where the results of keys are put together from them, each would cost.
    private var takesLayers: Bool { self.rolls && !self.gatherings.areUsed }

    private mutating func insert(_ slice: LayeredSlice) {
        let position = self.slices.position(of: slice.start)
        self.slices.insert(slice, at: position)
        self.takenBytes += slice.figures(spillingFrom: 0).bytes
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

    /// Takes so many rows of a snapshot, but for those of a hash that isn't `wanted`.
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

    /// The table of the slice that begins at a time, made where there is none: it is about to change.
    mutating func slice(_ start: Int64) throws(EngineError) -> SliceBox {
        self.resetRolling(passed: start)
        if let position = self.slices.position(at: start) { return try self.opened(position) }
        let box = SliceBox(self.layout, expectation: self.tableExpectation.next(openCount: self.slices.count))
        self.insert(LayeredSlice(start: start, box))
        return box
    }

    /// A slice is about to change or to come that the rolling window has passed.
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

    /// Puts the rows of a slice that has few into a table.
    private mutating func unpack(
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

    /// Where the slices of a window lie, whose rows are in tables or on disk from now on.
    mutating func opened(windowEnding end: Int64) throws(EngineError) -> [CountedSlices.Index] {
        let positions = self.slices.positions(from: self.grid.start(ofWindowEnding: end), to: end)
        for position in positions { try self.unpack(position) }
        return positions
    }

    // MARK: Firing

    mutating func advance(to watermark: Int64) { self.watermark = max(self.watermark, watermark) }

    /// The end of the next window that the watermark has passed and that holds anything; nil where there is none.
    mutating func nextDueEnd() -> Int64? {
        guard self.watermark != WatermarkTracker.none else { return nil }
        let limit = self.watermark == WatermarkTracker.end ? WatermarkTracker.end : self.watermark + 1
        var end: Int64
        if self.firedEnd == WatermarkTracker.none {
            guard let first = self.slices.first else {
                // A record that comes now is late, as it is where others were in time.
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

    /// The end of the first window that holds anything and wasn't fired, whether the watermark has passed it or not.
    var nextOpenEnd: Int64? {
        guard let first = self.slices.first else { return nil }
        var end = self.grid.firstWindowEnd(holding: first.start)
        if self.firedEnd != WatermarkTracker.none { end = max(end, self.grid.windowEnd(after: self.firedEnd)) }
        let position = self.slices.position(of: self.grid.start(ofWindowEnding: end))
        guard position < self.slices.all.endIndex else { return nil }
        let start = self.slices.all[position].start
        return start < end ? end : self.grid.firstWindowEnd(holding: start)
    }

    /// What the keys of a window have got that isn't on disk: the table of its only slice, or a merged one.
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

    /// Moves the rolling window to the one that ends then.
    mutating func roll(toWindowEnding end: Int64) throws(EngineError) {
        let positions = try self.opened(windowEnding: end)
        self.rolling.leaveAll(before: positions.first.map { self.slices.all[$0].start } ?? .max)
        self.enter(positions.drop { self.slices.all[$0].start <= self.rolling.newest })
        guard self.rolling.isSparse else { return }
        self.rolling.reset()
        self.enter(positions[...])
    }

    private mutating func enter(_ positions: ArraySlice<CountedSlices.Index>) {
        let layout = self.layout
        for position in positions {
            let start = self.slices.all[position].start
            let boxes = self.slices[position].tables { SliceBox(layout) }
            self.rolling.enter(boxes.map { KeptSlice(start: start, box: $0) })
        }
    }

    /// The window that ends then was fired: the slices that only it and others before it needed are forgotten.
    mutating func noteFired(_ end: Int64) {
        self.firedEnd = max(self.firedEnd, end)
        while let start = self.slices.first?.start, self.grid.lastWindowEnd(holding: start) <= self.firedEnd,
            self.isPassed(start)
        {
            self.removeOldest()
        }
    }

    /// Forgets the slices that no window needs any more, late records considered.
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
        if let box = self.slices.removeFirst().layers.first?.box { self.tableExpectation.learn(from: box.table) }
    }

    /// Whether every window that a time belongs to is past its end and the allowed lateness.
    private func isPassed(_ time: Int64) -> Bool {
        self.isPassed(end: self.grid.lastWindowEnd(holding: time), at: self.watermark)
    }

    /// The same for a key of this hash.
    func isPassed(_ time: Int64, hash: UInt64) -> Bool {
        self.isPassed(end: self.grid.lastWindowEnd(holding: time), at: self.watermark(hash: hash))
    }

    private func isPassed(end: Int64, at watermark: Int64) -> Bool {
        guard watermark != WatermarkTracker.none else { return false }
        return watermark == WatermarkTracker.end || end - 1 + self.allowedLateness <= watermark
    }

    // MARK: Late records

    /// Whether windows of a slice may have been fired.
    func mayBeLate(_ start: Int64) -> Bool {
        let fired = max(self.firedEnd, self.groupEnds.max() ?? WatermarkTracker.none)
        return self.watermark == WatermarkTracker.end || self.grid.firstWindowEnd(holding: start) <= fired
    }

    /// The ends of the windows of a time that were fired for a key of this hash, and may be fired again.
    func firedEnds(holding time: Int64, hash: UInt64) -> [Int64] {
        let firedEnd = max(self.firedEnd, self.groupEnd(hash))
        guard firedEnd != WatermarkTracker.none else { return [] }
        let watermark = self.watermark(hash: hash)
        var ends: [Int64] = []
        var end = self.grid.firstWindowEnd(holding: time)
        let last = min(self.grid.lastWindowEnd(holding: time), firedEnd)
        while end <= last {
            if !self.isPassed(end: end, at: watermark) { ends.append(end) }
            end = self.grid.windowEnd(after: end)
        }
        return ends
    }

    /// The ends of the windows of a time that weren't fired for a key of this hash.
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

    /// Counts a late firing of a key: 1 for its first.
    mutating func nextLatePane(of key: KeyWords, longKey: UnsafeRawPointer?, end: Int64) -> Int64 {
        let box = self.latePanes[end] ?? SliceBox(Self.paneLayout)
        self.latePanes[end] = box
        let states = unsafe box.table.states(of: key, longKey: longKey)
        unsafe states[0] &+= 1
        return unsafe Int64(bitPattern: states[0])
    }

    // MARK: Snapshots

    mutating func restore(watermark: Int64, firedEnd: Int64) {
        // Subtasks that were cut apart or put together come from different places: what is certain for all is the least.
        self.watermark = self.hasRestored ? min(self.watermark, watermark) : watermark
        self.firedEnd = self.hasRestored ? min(self.firedEnd, firedEnd) : firedEnd
        self.hasRestored = true
        self.restoredEnd = firedEnd
    }

    /// Windows of a key group that is restored were fired up to this end, whatever is certain for others.
    mutating func noteRestored(_ group: Int, firedEnd: Int64) {
        if self.groupEnds.isEmpty {
            self.groupEnds = Array(repeating: WatermarkTracker.none, count: CompiledStream.keyGroupCount)
        }
        self.groupEnds[group] = max(self.groupEnds[group], firedEnd)
    }

    /// The key groups whose windows were fired further than is certain for all.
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

    /// Whether the window that ends then was fired for a key of this hash before a restart.
    func wasFired(_ end: Int64, hash: UInt64) -> Bool {
        !self.groupEnds.isEmpty && end <= self.groupEnd(hash)
    }

    /// Whether these can be times of windows: arithmetic on them can't overflow.
    static func arePossible(watermark: Int64, firedEnd: Int64) -> Bool {
        let times = -4 * SliceGrid.timeLimit...4 * SliceGrid.timeLimit
        let isTime =
            watermark == WatermarkTracker.none || watermark == WatermarkTracker.end || times.contains(watermark)
        return isTime && (firedEnd == WatermarkTracker.none || times.contains(firedEnd))
    }

    /// Whether a slice of a window begins at a time.
    func isSlice(_ start: Int64) -> Bool {
        (-2 * SliceGrid.timeLimit...SliceGrid.timeLimit).contains(start)
            && (!self.grid.isEven || self.grid.sliceStart(of: start) == start && self.grid.contains(start))
    }

    /// Whether a window ends at a time.
    func isWindowEnd(_ end: Int64) -> Bool {
        (-2 * SliceGrid.timeLimit...2 * SliceGrid.timeLimit).contains(end)
            && (!self.grid.isEven || self.grid.windowEnd(after: end - 1) == end)
    }

    mutating func restoreLatePanes(of end: Int64) -> SliceBox {
        let box = self.latePanes[end] ?? SliceBox(Self.paneLayout)
        self.latePanes[end] = box
        return box
    }
}
