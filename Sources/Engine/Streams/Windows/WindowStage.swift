package import ConnectorKit
internal import FluentSyntax
internal import JobPlan
package import WireFormat

/// One subtask of the window stage, which merges incoming data and fires windows as event time passes their ends.
///
/// ## Call sequence
/// Call `receive`, `advance` and `pass` in any order. After each of them, call `step` until it returns false. Drain the
/// output blocks between steps.
package struct WindowStage: ~Copyable {
    var emitter: WindowEmitter
    let windows: StreamWindows
    var sliced: SlicedWindows
    var keyed: KeyedWindows
    let isKeyed: Bool

    /// The disk-backed storage for per-key windows, which is used once they no longer fit in memory.
    ///
    /// ``keyed`` then holds one key's windows at a time.
    private(set) var stored: StoredWindows?
    /// The checkpoints of the per-key windows while they are in memory.
    var pieces = KeyedPieces()
    let cold: KeyedSpill?
    let routing: Routing
    let subtask: Int

    /// The window that is being fired, and the progress of the firing.
    private var firing: Firing?
    private var hasAdvanced = false

    /// The per-key early-firing counters for windows that have not yet fired on time.
    var early = PaneTable()

    /// The keys that late records have updated in windows that have already fired.
    var gathered = PaneTable()
    var writesPanePieces: Bool = PanePiece.isEnabled

    /// The early or late firing that is in progress.
    var walk: PaneWalk?

    /// The lazy restore that is in progress while the stage runs.
    var restoring: RestoringSlices?

    /// The converter of restored states, or nil if the checkpoint has the same aggregates.
    var conversion: StateConversion?

    /// The time of the last periodic early firing.
    var firedEarlyAt: Int64?

    /// The records that were dropped as late, as JSON lines with the fields `time`, `key` and `record`.
    ///
    /// For data that was already pre-aggregated, `time` is the start of its slice and `record` is null.
    package let late = OutputBlock()

    /// The closed windows, or nil if late records are dropped.
    let corrections: WindowCorrections?
    var waiting: WaitingInput

    /// The number of records that are missing from some or all of their windows.
    package private(set) var lateCount = 0
    package private(set) var receivedCount = 0

    /// The maximum number of keys fired per step, which keeps the stage from delaying other work.
    static let keysPerStep = 1_024

    /// The minimum number of keys in a window that justifies the setup cost of the bulk writer.
    private static let keysOfLines = 16

    private struct Firing {
        let window: FiredWindow
        /// The aggregate states for the window's keys, or for one partition of them.
        var box: SliceBox?
        /// The current partition if the window is on disk.
        ///
        /// If both this property and `box` are nil, the data is in the rolling window.
        var partition: Int?
        var cursor = TableCursor()
    }

    init(
        emitter: consuming WindowEmitter,
        windows: StreamWindows,
        spill: StateSpill?,
        cold: KeyedSpill?,
        corrections: WindowCorrections?,
        waiting: WaitingInput,
        routing: Routing,
        subtask: Int
    ) {
        (self.cold, self.corrections, self.waiting) = (cold, corrections, waiting)
        self.emitter = emitter
        self.windows = windows
        if case .sliced(let grid) = windows.kind {
            self.sliced = SlicedWindows(grid, windows, spill: spill, keepsClosed: corrections != nil)
            self.isKeyed = false
        } else {
            self.sliced = SlicedWindows(SliceGrid(size: 1, slide: 1), windows, spill: nil)
            self.isKeyed = true
        }
        self.keyed = KeyedWindows(windows)
        self.routing = routing
        self.subtask = subtask
    }

    /// The pending output of the reduce function.
    package var output: OutputBlock { self.emitter.machine.host.output }

    /// The pending output records for the stage's outgoing edges, or nil if the stage writes directly to ``output``.
    package var emitted: EmittedRecords? { self.emitter.machine.host.emitted }

    /// The pending alerts of the reduce function.
    package var alerts: OutputBlock { self.emitter.machine.host.alerts }

    /// The pending lines for the dead-letter sink, or nil if there is no such sink.
    package var deadLetters: OutputBlock? { self.emitter.deadLetters }

    package var firingCount: Int { self.emitter.firingCount }
    package var rejectedCount: Int { self.emitter.rejectedCount }
    package var rejectedExamples: [RejectedRecord] { self.emitter.rejectedExamples }

    /// Statistics on the data spilled so far.
    package var spills: StateSpills { self.stored?.spills ?? self.sliced.spills }

    /// The size of the windows on disk in bytes.
    package var spilledBytes: Int64 {
        (self.stored?.diskBytes ?? self.sliced.spilledBytes) + (self.corrections?.history.metrics.diskBytes ?? 0)
            + (self.waiting.sorter?.diskBytes ?? 0)
    }

    /// The size of all in-memory tables in bytes.
    package var stateBytes: Int {
        guard self.isKeyed else { return self.sliced.bytes + self.early.bytes + self.gathered.bytes }
        return self.keyed.bytes + (self.stored?.bytes ?? 0) + (self.waiting.sorter?.memoryBytes ?? 0)
    }
    package var keyCount: Int {
        self.isKeyed ? self.stored?.keyCount ?? self.keyed.keyCount : self.sliced.keyCount
    }

    /// The end of the first non-empty open window, or nil if it is unknown.
    package var nextOpenEnd: Int64? {
        guard self.isKeyed else { return self.sliced.nextOpenEnd }
        return self.stored == nil ? self.keyed.nextOpenEnd : nil
    }

    package var watermark: Int64 { self.isKeyed ? self.keyed.watermark : self.sliced.watermark }

    // MARK: Input

    /// Receives pre-aggregated rows for a time slice.
    ///
    /// The rows may be late if their sender was idle while the watermark advanced.
    package mutating func receive(_ batch: RecordBatch, slice: Int64, merged: Int = 0) throws(EngineError) {
        self.receivedCount += batch.rowCount + merged
        if !self.sliced.mayBeLate(slice), !self.windows.firesEarly {
            return try self.sliced.merge(batch, slice: slice)
        }
        let before = self.lateCount
        defer { self.countLate(merged, rowCount: batch.rowCount, since: before) }
        var offset = 0
        while offset < batch.count {
            let row = unsafe RecordRow(batch.base + offset)
            offset += row.size
            let states = unsafe Bytes(start: row.payload.assumingMemoryBound(to: UInt8.self), count: row.payloadBytes)
            let longKey = unsafe row.keyBytes > 0 ? row.key : nil
            try unsafe self.take(states, time: slice, record: nil, of: KeyWords(a: row.a, b: row.b), longKey: longKey)
        }
    }

    /// Receives slice tables, which may be late.
    package mutating func receive(_ tables: ShippedTables) throws(EngineError) {
        for slice in tables.slices {
            self.receivedCount += slice.box.table.keyCount + slice.mergedCount
            if !self.sliced.mayBeLate(slice.start), !self.windows.firesEarly {
                try self.sliced.merge(slice.box, slice: slice.start)
                continue
            }
            let before = self.lateCount
            defer { self.countLate(slice.mergedCount, rowCount: slice.box.table.keyCount, since: before) }
            var buffer = ByteBuffer()
            var cursor = TableCursor()
            while let row = slice.box.table.next(&cursor) {
                buffer.removeAll()
                unsafe slice.box.table.encode(row.payload.assumingMemoryBound(to: UInt64.self), into: &buffer)
                try unsafe self.take(buffer.bytes, time: slice.start, record: nil, of: row.key, longKey: row.longKey)
            }
        }
    }

    /// Counts the records that were merged into the late rows of a slice.
    ///
    /// All rows are late or none, unless a restore has left key groups at different watermarks.
    private mutating func countLate(_ merged: Int, rowCount: Int, since before: Int) {
        self.lateCount += merged * (self.lateCount - before) / max(rowCount, 1)
    }

    mutating func takeRows(of batch: RecordBatch) throws(EngineError) {
        self.receivedCount += batch.rowCount
        var offset = 0
        while offset < batch.count {
            let row = unsafe RecordRow(batch.base + offset)
            offset += row.size
            let payload = unsafe Bytes(start: row.payload.assumingMemoryBound(to: UInt8.self), count: row.payloadBytes)
            let record: TimedRow
            do {
                record = try TimedRow(payload)
            } catch {
                throw .corrupt("cannot decode a window record: \(error)")
            }
            let key = KeyWords(a: row.a, b: row.b)
            let longKey = unsafe row.keyBytes > 0 ? row.key : nil
            if self.isKeyed {
                let stateKey = unsafe StateKey(key, longKey: longKey)
                try self.stored?.load(stateKey, into: &self.keyed)
                try unsafe self.takeKeyed(record, of: key, longKey: longKey)
                try self.stored?.save(stateKey, from: &self.keyed)
                continue
            }
            try unsafe self.take(
                record.states,
                time: record.time,
                record: record.record,
                of: key,
                longKey: longKey
            )
        }
        try self.spillIfLarge()
    }

    /// Spills windows to disk if they exceed the memory limit or are about to.
    mutating func spillIfLarge() throws(EngineError) {
        guard self.isKeyed else { return try self.sliced.spillIfLarge() }
        guard let cold = self.cold, self.stored == nil, self.keyed.keyCount > 0 else { return }
        guard self.keyed.bytesSoon > cold.bytesLimit / 4 * 3 else { return }
        let stored = StoredWindows(cold, self.windows)
        try stored.takeAll(of: &self.keyed)
        self.stored = stored
    }

    /// Merges a key's aggregate states, which may have arrived late.
    ///
    /// `record` is the original record, or nil for pre-aggregated data.
    private mutating func take(
        _ encoded: Bytes,
        time: Int64,
        record: Bytes?,
        of key: KeyWords,
        longKey: UnsafeRawPointer?
    ) throws(EngineError) {
        let grid = self.sliced.grid
        guard grid.contains(time) else { return }
        let late = unsafe LateRecord(key: StateKey(key, longKey: longKey), time: time, states: encoded, text: record)
        if let corrections = self.corrections {
            guard try self.correctSliced(late, corrections), !self.sliced.isPassed(time, hash: key.hash) else { return }
        } else if self.sliced.missesWindow(time, hash: key.hash) {
            self.lateCount += 1
            if self.sliced.isPassed(time, hash: key.hash) { return try late.append(to: self.late) }
        }
        let box = try self.sliced.slice(grid.sliceStart(of: time))
        try unsafe self.sliced.merge(encoded, of: key, longKey: longKey, into: box)
        for end in self.sliced.firedEnds(holding: time, hash: key.hash) {
            try unsafe self.fireLate(key, longKey: longKey, end: end)
        }
        try unsafe self.noteOpen(key, longKey: longKey, time: time)
    }

    private mutating func takeKeyed(
        _ record: TimedRow,
        of key: KeyWords,
        longKey: UnsafeRawPointer?
    ) throws(EngineError) {
        let stateKey = unsafe StateKey(key, longKey: longKey)
        let late = LateRecord(key: stateKey, time: record.time, states: record.states, text: record.record)
        if record.time <= self.watermark, let corrections = self.corrections,
            case .session(let gap) = self.windows.kind,
            try self.correctSession(late, gap: gap, corrections)
        {
            return
        }
        switch try unsafe self.keyed.take(record, of: key, longKey: longKey) {
        case .kept: return
        case .late:
            self.lateCount += 1
            try late.append(to: self.late)
        case .fires(let number, let forgets):
            if case .count(let count, let slide) = self.windows.kind {
                let (box, span) = self.keyed.window(endingIn: number, count: count, slide: slide)
                let states = unsafe box.table.states(of: key, longKey: longKey)
                let row = unsafe KeyedRow(key: key, longKey: longKey, payload: UnsafeRawPointer(states))
                self.keyed.resetEarly(number)
                return try self.emitter.reduce(row, of: box.table, in: span)
            }
            try self.fireKeyed(number, forgets: forgets)
        case .firesEarly(let number): try self.fireKeyedEarly(number)
        }
    }

    private mutating func fireKeyed(_ number: Int, forgets: Bool) throws(EngineError) {
        let segment = self.keyed.store[number]
        let row = self.keyed.rowOfWindow(number)
        let window = FiredWindow(start: segment.start, end: segment.end, pane: segment.pane)
        try self.emitter.reduce(row, of: self.keyed.store.states.table, in: window)
        try self.archiveSession(row, window)
        self.keyed.noteFired(number, forgets: forgets)
    }

    // MARK: Time

    /// Advances the watermark.
    ///
    /// Subsequent calls to ``step()`` fire the windows that the watermark has passed.
    package mutating func advance(to watermark: Int64) {
        let hasMoved = watermark > self.watermark
        self.sliced.advance(to: watermark)
        self.keyed.advance(to: watermark)
        // Windows that late records have updated fire again as soon as the watermark advances by any amount.
        self.hasAdvanced = self.hasAdvanced || hasMoved || self.windows.trigger.firesOnEachLateRecord
        if hasMoved { self.beginLateWalk() }
    }

    /// Fires due windows for a bounded number of keys.
    ///
    /// - Returns: False if nothing is due.
    package mutating func step() throws(EngineError) -> Bool {
        if let walk = self.walk {
            try self.stepWalk(walk)
            return true
        }
        if try self.releaseSome() { return true }
        guard self.hasAdvanced else { return false }
        if self.isKeyed { return try self.stepKeyed() }
        if self.firing == nil {
            guard let end = self.sliced.nextDueEnd() else {
                self.sliced.dropPassed()
                try self.archiveSlices()
                self.early.removeAll(through: self.sliced.firedEnd)
                self.hasAdvanced = false
                return false
            }
            self.firing = try self.beginFiring(windowEnding: end)
        }
        try self.fireSome()
        return true
    }

    private mutating func beginFiring(windowEnding end: Int64) throws(EngineError) -> Firing {
        try self.finishRestoring()
        let window = FiredWindow(start: self.sliced.grid.start(ofWindowEnding: end), end: end, pane: 0)
        if self.sliced.isSpilled(windowEnding: end) {
            try self.sliced.spill(windowEnding: end)
            var firing = Firing(window: window, box: nil, partition: -1)
            _ = try self.beginNextPartition(&firing)
            return firing
        }
        if self.sliced.rolls {
            try self.sliced.roll(toWindowEnding: end)
            return Firing(window: window, box: nil)
        }
        return Firing(window: window, box: try self.sliced.table(ofWindowEnding: end))
    }

    private mutating func stepKeyed() throws(EngineError) -> Bool {
        if let stored = self.stored { return try self.step(stored) }
        for _ in 0..<Self.keysPerStep {
            guard let number = self.keyed.nextDue() else {
                self.keyed.tidy()
                self.hasAdvanced = false
                return false
            }
            try self.fireKeyed(number, forgets: self.keyed.discardsImmediately)
        }
        return true
    }

    private mutating func step(_ stored: StoredWindows) throws(EngineError) -> Bool {
        for _ in 0..<Self.keysPerStep {
            guard let key = try stored.nextDue(into: &self.keyed) else {
                self.hasAdvanced = false
                return false
            }
            while let number = self.keyed.nextDue() {
                try self.fireKeyed(number, forgets: self.keyed.discardsImmediately)
            }
            try stored.save(key, from: &self.keyed)
        }
        return true
    }

    private mutating func fireSome() throws(EngineError) {
        guard var firing = self.firing else { return }
        let isDone =
            if let box = firing.box {
                try self.fireSome(of: box.table, &firing)
            } else if firing.partition == nil {
                try self.fireSomeOfRolling(&firing)
            } else {
                true
            }
        let hasMore = isDone ? try self.beginNextPartition(&firing) : true
        if !hasMore { self.sliced.noteFired(firing.window.end) }
        self.firing = hasMore ? firing : nil
    }

    /// Loads the next non-empty partition of a spilled window, or returns false if there is none.
    private mutating func beginNextPartition(_ firing: inout Firing) throws(EngineError) -> Bool {
        guard let fired = firing.partition else { return false }
        // Release the previous table before creating the next one.
        firing.box = nil
        firing.cursor = TableCursor()
        for partition in (fired + 1)..<SpilledTable.partitionCount {
            firing.partition = partition
            firing.box = try self.sliced.table(ofPartition: partition, windowEnding: firing.window.end)
            if firing.box != nil { return true }
        }
        return false
    }

    /// Fires the window for a bounded number of the table's keys.
    ///
    /// Returns true if all keys have been processed.
    private mutating func fireSome(
        of table: borrowing SliceTable,
        _ firing: inout Firing
    ) throws(EngineError) -> Bool {
        let isLarge = table.keyCount >= Self.keysOfLines && table.layout.span == nil
        let gaps = table.layout.gaps?.offset
        let hasLines = isLarge && self.emitter.beginLines(of: firing.window, table.layout.wholeNumbers, gapOffset: gaps)
        defer { self.emitter.endLines() }
        for _ in 0..<Self.keysPerStep {
            guard let row = table.next(&firing.cursor) else { return true }
            if self.sliced.wasFired(firing.window.end, hash: row.key.hash) { continue }
            if hasLines, self.emitter.writeLine(of: row) { continue }
            // Flush the buffered lines to preserve the order of keys.
            self.emitter.endLines()
            guard table.layout.span != nil else {
                try self.emitter.reduce(row, of: table, in: firing.window)
                continue
            }
            if let span = table.span(of: row) { try self.emitter.reduce(row, of: table, in: span) }
        }
        return false
    }

    private mutating func fireSomeOfRolling(_ firing: inout Firing) throws(EngineError) -> Bool {
        let numbers = self.sliced.rolling.keyCount >= Self.keysOfLines ? self.sliced.rolling.wholeNumbers : nil
        let hasLines = self.emitter.beginLines(of: firing.window, numbers, gapOffset: self.sliced.rolling.gapOffset)
        defer { self.emitter.endLines() }
        for _ in 0..<Self.keysPerStep {
            guard let row = self.sliced.rolling.next(&firing.cursor) else { return true }
            if self.sliced.wasFired(firing.window.end, hash: row.key.hash) { continue }
            if hasLines, self.emitter.writeLine(of: row) { continue }
            self.emitter.endLines()
            try self.emitter.reduce(row, of: self.sliced, in: firing.window)
        }
        return false
    }
}
