internal import Columns
internal import Expressions
internal import QueryEngine
internal import RowState

/// The sliding-window aggregates for one frame specification of an `OVER` operator, computed in amortised constant time
/// per row without an inverse operation.
///
/// Each row of a key has a position, and a coordinate in the frame's unit. Rows that a later frame may contain are
/// stored by position and divided at a *pivot*. A row before the pivot stores the suffix aggregate from itself to the
/// pivot, and a later row stores only its own state. The key's summary stores the aggregate from the pivot to the end
/// of the last frame. Each result merges one state from each side of the pivot. When a frame starts after the pivot,
/// the pivot moves to that frame's end.
///
/// The states that a batch needs are laid out in one sequence, so that one scan covers all keys.
final class OverFrame {
    /// The maximum number of frames, limited by the size of the tag in a state entry's key.
    static let countLimit = 250

    /// The row positions stored in a key's summary.
    private struct Marks {
        /// The position of the first stored row.
        var front: Int64 = 0
        var pivot: Int64 = 0
        /// The end position of the most recent frame.
        var end: Int64 = 0
    }

    /// The location of one key's states in the batch's sequence of states.
    private struct Layout {
        var marks: Marks
        /// The index of the first stored row, and the end position of the rows that were read before the pivot.
        var frontIndex = 0
        var frontEnd: Int64 = 0
        /// The index and row position of the first row after the running state, and the end position of those
        /// rows.
        var backIndex = 0
        var back: Int64 = 0
        var backEnd: Int64 = 0
        /// Whether a frame starts after the pivot, in which case the sequence contains the pivot and all later rows.
        var movesPivot = false

        func index(_ position: Int64) -> Int {
            position < self.frontEnd
                ? self.frontIndex + Int(position - self.marks.front) : self.backIndex + Int(position - self.back)
        }
    }

    /// A pending state write, which takes its value from either the backward scan or the new states.
    private struct Write {
        let run: Int
        let position: Int64
        let coordinate: Int64
        let source: Int
    }

    private let frame: OverPlan.Frame
    private let tag: UInt8
    private let time: Int
    private let store: OperatorState
    private let context: OperatorContext
    private let layout: AggregateLayout
    private let scanner: StateScanner?
    private let sweeps: [FrameSweep]
    private let evaluator: StateEvaluator
    private let boundEvaluator: Evaluator
    private let codec: RowCodec
    private let cursor: RowState.RowCursor
    private let (lowerKey, upperKey) = (EntryKey(), EntryKey())
    private let isUnbounded: Bool

    /// For each row of the batch, its coordinate in the frame's unit and the lower and upper bounds of its frame.
    private var (coordinates, lowers, uppers) = (
        Column(.int64, count: 0), Column(.int64, count: 0), Column(.int64, count: 0)
    )
    private var loaded = ByteRows()

    /// The sequence of states to scan, each with its coordinate and its index among the new and loaded states.
    ///
    /// The index is -1 for an empty state.
    private var slots: [(coordinate: Int64, source: Int)] = []
    private var segmentStarts: [Int] = []

    /// For each row, the indexes of its frame's states before and after the pivot, or else the frame's range in the
    /// sequence.
    private var firsts: [Int] = []
    private var lasts: [Int] = []
    private var writes: [Write] = []
    private var marks: [Marks] = []

    /// This frame's section of the per-key summaries, with one row for each key in the last batch.
    private(set) var summaries = ByteRows()

    init(
        _ frame: OverPlan.Frame,
        tag: UInt8,
        time: Int,
        _ store: OperatorState,
        _ context: OperatorContext
    ) throws(QueryError) {
        (self.frame, self.tag, self.time, self.store, self.context) = (frame, tag, time, store, context)
        self.layout = AggregateLayout(frame.calls.map(FrameSweep.stored))
        self.scanner = StateScanner(self.layout)
        self.sweeps = try frame.calls.map(FrameSweep.init).compactMap(\.self)
        self.evaluator = try StateEvaluator(self.layout)
        self.boundEvaluator = try Evaluator(
            [frame.start, frame.end].compactMap { if case .value(let value) = $0 { value } else { nil } }
        )
        self.codec = RowCodec(self.layout.types)
        self.cursor = RowCursor(store.store)
        self.isUnbounded = frame.start == .unbounded
    }

    /// Returns the distance between a row in the last batch and the start of its frame.
    func length(at row: Int) -> Int64 {
        Int64(clamping: max(Int128(self.coordinates.int64s[row]) - Int128(self.lowers.int64s[row]), 0))
    }

    /// Computes the aggregate results for a batch, and stores the rows that later frames need.
    func compute(_ batch: inout OverBatch) throws(QueryError) -> [Column] {
        try self.computeBounds(batch)
        self.loaded.removeAll()
        self.slots.removeAll(keepingCapacity: true)
        (self.segmentStarts, self.firsts, self.lasts, self.writes, self.marks) = ([], [], [], [], [])
        for index in batch.runs.indices {
            let layout = try self.load(index, &batch)
            try self.place(index, layout, batch)
        }
        var sources = BatchBuilder(self.layout.types.map(\.storage), capacity: batch.rows.count + self.loaded.count)
        for part in batch.rows.limitedParts { sources.append(try self.evaluator.evaluate(part)) }
        let added = sources.batch
        sources.append(try self.codec.decode(self.loaded))
        let states = sources.batch.gatheredOrNull(self.slots.map(\.source))
        guard let scanner = self.scanner else {
            try self.write(added, backward: nil, running: nil, batch)
            return try self.recomputed(states)
        }
        let starts = Column(.byte, count: states.count, values: Buffer(byteCount: states.count, isZeroed: true))
        for index in self.segmentStarts { starts.flags[index] = 1 }
        let forward = try scanner.scan(states, starts: starts).gatheredOrNull(self.lasts)
        let backward = self.isUnbounded ? nil : try scanner.scan(states, starts: starts, isBackward: true)
        let running = forward.gathered(Selection(rows: batch.runs.map { $0.rows.upperBound - 1 }))
        try self.write(added, backward: backward, running: running, batch)
        let (merged, groups) = (GroupStates(self.layout, context: self.context), Selection(range: 0..<forward.count))
        for side in (backward.map { [$0.gatheredOrNull(self.firsts)] } ?? []) + [forward] {
            try merged.merge(side.columns, into: groups, groupCount: forward.count)
        }
        return try self.results(merged)
    }

    private func computeBounds(_ batch: OverBatch) throws(QueryError) {
        let unit = self.frame.unit
        let own = unit == .rows ? batch.numbers : unit == .groups ? batch.denseRanks : batch.rows.columns[self.time]
        var builders = [self.frame.start, self.frame.end].compactMap {
            if case .value = $0 { ColumnBuilder(.int64) } else { nil }
        }
        for part in builders.isEmpty ? [] : batch.rows.limitedParts {
            for (index, column) in try self.boundEvaluator.evaluate(part).enumerated() {
                builders[index].append(column)
            }
        }
        func bound(_ bound: WindowCall.FrameBound, value: ColumnBuilder?) -> Column {
            switch bound {
            case .unbounded: .generated(count: own.count) { _ in .min }
            case .currentRow: own
            case .offset(let offset): .generated(count: own.count) { own.int64s[$0].clampedSum(offset) }
            case .value: value?.column ?? own
            }
        }
        self.coordinates = own
        (self.lowers, self.uppers) = (
            bound(self.frame.start, value: builders.first), bound(self.frame.end, value: builders.last)
        )
    }

    /// Reads this frame's section of a key's summary.
    private func readSummary(_ index: Int, _ batch: inout OverBatch) throws(QueryError) -> (Marks, running: Bytes) {
        let (summary, offset) = (batch.summaries[index], batch.runs[index].summaryOffset)
        guard summary.count > 0 else { return (Marks(), .empty) }
        let part = summary.dropFirst(offset)
        let marks = Marks(
            front: try part.storedInteger(0),
            pivot: try part.storedInteger(1),
            end: try part.storedInteger(2)
        )
        let length = try part.storedInteger(3)
        guard length >= 0, length <= part.count - 32, 0 <= marks.front, marks.front <= marks.end, 0 <= marks.pivot,
            marks.pivot <= marks.end, marks.end <= batch.runs[index].position
        else { throw .damagedState }
        batch.runs[index].summaryOffset += 32 + Int(length)
        return (marks, part[32..<32 + Int(length)])
    }

    /// Appends the states needed for one key's frames to the sequence.
    private func load(_ index: Int, _ batch: inout OverBatch) throws(QueryError) -> Layout {
        let (marks, running) = try self.readSummary(index, &batch)
        let (run, key, rowCount) = (batch.runs[index], batch.keys.key(index), batch.rows.count)
        let (coordinates, lowers, uppers) = (self.coordinates.int64s, self.lowers.int64s, self.uppers.int64s)
        var (lower, upper) = (Int64.min, Int64.min)
        for row in run.rows {
            (lower, upper) = (max(lower, lowers[row]), max(upper, uppers[row], lowers[row].clampedSum(-1)))
        }
        var layout = Layout(marks: marks, frontIndex: self.slots.count, frontEnd: self.isUnbounded ? 0 : marks.front)
        // The position of the cursor's next entry, or nil if the cursor is not open.
        var next: Int64?
        func read(_ position: Int64) throws(QueryError) -> Int64 {
            guard position < run.position else {
                return coordinates[run.rows.lowerBound + Int(position - run.position)]
            }
            if next != position + 1 {
                if next != position { self.cursor.start(key, from: self.lowerKey(self.tag, position)) }
                guard try self.cursor.step(), self.cursor.entryBytes[0] == self.tag else { throw .damagedState }
                next = position + 1
            }
            return try self.cursor.valueBytes.storedInteger(0)
        }
        func append(_ position: Int64, _ coordinate: Int64) {
            let isStored = position < run.position
            let source = isStored ? rowCount + self.loaded.count : run.rows.lowerBound + Int(position - run.position)
            self.slots.append((coordinate, source))
            if isStored { self.loaded.append(self.cursor.valueBytes.dropFirst(8)) }
        }
        var isBefore = !self.isUnbounded
        while isBefore, layout.frontEnd < marks.pivot {
            let coordinate = try read(layout.frontEnd)
            self.segmentStarts.append(self.slots.count)
            append(layout.frontEnd, coordinate)
            (layout.frontEnd, isBefore) = (layout.frontEnd + 1, coordinate < lower)
        }
        layout.movesPivot = self.scanner == nil ? true : isBefore ? try read(marks.pivot) < lower : false
        let keepsRunning = !layout.movesPivot && running.count > 0
        self.segmentStarts.append(self.slots.count)
        self.slots.append((0, keepsRunning ? rowCount + self.loaded.count : -1))
        if keepsRunning { self.loaded.append(running) }
        (layout.backIndex, layout.back) = (self.slots.count, layout.movesPivot ? marks.pivot : marks.end)
        layout.backEnd = layout.back
        while layout.backEnd < run.position + Int64(run.rows.count) {
            let coordinate = try read(layout.backEnd)
            guard coordinate <= upper || layout.backEnd < marks.end else { break }
            append(layout.backEnd, coordinate)
            layout.backEnd += 1
        }
        return layout
    }

    /// Locates one key's frames in the sequence, and decides which states to store.
    private func place(_ index: Int, _ layout: Layout, _ batch: OverBatch) throws(QueryError) {
        let run = batch.runs[index]
        let (coordinates, lowers, uppers) = (self.coordinates.int64s, self.lowers.int64s, self.uppers.int64s)
        var (start, pivot, end) = (self.isUnbounded ? 0 : layout.marks.front, layout.marks.pivot, layout.marks.end)
        let startLimit = self.isUnbounded ? 0 : layout.movesPivot ? layout.backEnd : layout.frontEnd
        for row in run.rows {
            while start < startLimit, self.slots[layout.index(start)].coordinate < lowers[row] { start += 1 }
            end = max(end, start)
            while end < layout.backEnd, self.slots[layout.backIndex + Int(end - layout.back)].coordinate <= uppers[row]
            {
                end += 1
            }
            guard self.scanner != nil else {
                self.firsts.append(layout.backIndex + Int(start - layout.back))
                self.lasts.append(layout.backIndex + Int(end - layout.back))
                continue
            }
            if start > pivot {
                pivot = end
                if pivot < layout.backEnd { self.segmentStarts.append(layout.index(pivot)) }
            }
            self.firsts.append(start < pivot ? layout.index(start) : -1)
            self.lasts.append(end > pivot ? layout.backIndex + Int(end - 1 - layout.back) : -1)
        }
        let front = self.isUnbounded && self.scanner != nil ? end : start
        if layout.marks.front < min(front, run.position) {
            let key = batch.keys.key(index)
            try self.store.removeAll(key, from: self.lowerKey(self.tag), to: self.upperKey(self.tag, front))
        }
        let movedPivot = pivot > layout.marks.pivot
        for position in movedPivot ? start..<pivot : 0..<0 {
            let source = layout.index(position)
            let coordinate = self.slots[source].coordinate
            self.writes.append(
                Write(run: index, position: position, coordinate: coordinate, source: batch.rows.count + source)
            )
        }
        for row in run.rows {
            let position = run.position + Int64(row - run.rows.lowerBound)
            guard position >= max(front, pivot) else { continue }
            self.writes.append(Write(run: index, position: position, coordinate: coordinates[row], source: row))
        }
        self.marks.append(Marks(front: front, pivot: self.scanner == nil ? front : pivot, end: end))
    }

    private func write(
        _ added: ColumnBatch,
        backward: ColumnBatch?,
        running: ColumnBatch?,
        _ batch: OverBatch
    ) throws(QueryError) {
        var sources = BatchBuilder(added.columns.map(\.storage))
        for part in self.writes.isEmpty ? [] : [added, backward] { if let part { sources.append(part) } }
        let states = self.codec.encode(sources.batch.gathered(Selection(rows: self.writes.map(\.source))))
        var value = ByteRows()
        for (index, write) in self.writes.enumerated() {
            value.removeAll()
            value.append([write.coordinate], states[index])
            try self.store.put(batch.keys.key(write.run), self.lowerKey(self.tag, write.position), value[0])
        }
        let encoded = running.map { self.codec.encode($0) }
        self.summaries.removeAll()
        for (index, marks) in self.marks.enumerated() {
            let state = encoded?[index] ?? .empty
            self.summaries.append([marks.front, marks.pivot, marks.end, Int64(state.count)], state)
        }
        extendLifetime((states, encoded, value))
    }

    /// Computes aggregates that do not support running states, in one sweep if possible, and otherwise from scratch.
    private func recomputed(_ states: ColumnBatch) throws(QueryError) -> [Column] {
        if self.sweeps.count == self.frame.calls.count {
            let frames = zip(self.firsts, self.lasts).map { $0..<$1 }
            return zip(self.sweeps, self.layout.inputs).map {
                $0.results(of: frames, over: states.columns[self.layout.columns[$1[0]].lowerBound])
            }
        }
        let merged = GroupStates(self.layout, context: self.context)
        var (rows, groups) = ([Int](), [Int]())
        for (group, (first, last)) in zip(self.firsts, self.lasts).enumerated() {
            let range = first < last ? first..<last : -1..<0
            for row in range {
                rows.append(row)
                groups.append(group)
                guard rows.count == ColumnBatch.rowLimit || (group == self.firsts.count - 1 && row == range.last) else {
                    continue
                }
                try self.context.checkCancellation()
                try merged.merge(
                    states.gatheredOrNull(rows).columns,
                    into: Selection(rows: groups),
                    groupCount: group + 1
                )
                (rows, groups) = ([], [])
            }
        }
        return try self.results(merged)
    }

    private func results(_ merged: GroupStates) throws(QueryError) -> [Column] {
        var builder = BatchBuilder(self.frame.calls.map(\.type.storage), capacity: self.lasts.count)
        let batches = try merged.results(groupCount: self.lasts.count)
        while let batch = try batches() { builder.append(batch) }
        return builder.batch.columns
    }
}

extension ColumnBatch {
    /// Returns the rows at the given indexes, with a row of NULLs for each negative index.
    fileprivate func gatheredOrNull(_ rows: [Int]) -> ColumnBatch {
        let selection = Selection(rows: rows)
        return ColumnBatch(self.columns.map { $0.gatheredOrNull(selection) }, count: rows.count)
    }
}

extension ByteRows {
    /// Appends a row that consists of little-endian integers followed by some bytes.
    @inline(__always) fileprivate mutating func append<let count: Int>(
        _ integers: InlineArray<count, Int64>,
        _ bytes: Bytes
    ) {
        let space = unsafe self.reserve(8 * count + bytes.count)
        for index in 0..<count { unsafe space.storeBytes(of: integers[index], toByteOffset: 8 * index, as: Int64.self) }
        unsafe (space + 8 * count).copyMemory(from: bytes.base, byteCount: bytes.count)
        self.commit(8 * count + bytes.count)
    }
}
