internal import Columns
internal import MemoryShare
internal import QueryEngine

/// A buffer for rows that are waiting for the watermark, stored as column batches in buckets of consecutive time
/// ranges.
///
/// Any `int64` column can serve as the time. Each bucket is either small or covers a single timestamp, so range reads
/// examine few extra rows even though nothing is kept sorted. The largest buckets are spilled if the memory limit is
/// exceeded.
final class TimedRows: MemoryHolder {
    /// A function that combines rows with the same timestamp into fewer, equivalent rows.
    typealias Combiner = (_ time: Int64, [ColumnBatch]) throws(QueryError) -> [ColumnBatch]

    /// A bucket of rows, covering the time range from its start to the next bucket's start.
    final class Bucket {
        /// The bucket's rows in three lists: those in a completed checkpoint, those that an incomplete or aborted
        /// checkpoint has frozen, and newer ones.
        var lists: [RowBlocks]

        /// The earliest and latest time of the rows, or nil if there are no rows.
        var bounds: ClosedRange<Int64>?

        /// The number of rows in memory after the bucket was last compacted by the combiner.
        var combinedCount = 0

        init(_ storages: [Storage]) { self.lists = (0...TimedRows.unwritten).map { _ in RowBlocks(storages) } }

        var count: Int { self.lists[0].count + self.lists[1].count + self.lists[2].count }
        var memoryCount: Int { self.lists[0].memoryCount + self.lists[1].memoryCount + self.lists[2].memoryCount }
        var memoryBytes: Int { self.lists[0].memoryBytes + self.lists[1].memoryBytes + self.lists[2].memoryBytes }
        var diskBytes: Int { self.lists[0].diskBytes + self.lists[1].diskBytes + self.lists[2].diskBytes }
        var rows: [HeldRows] { self.lists.filter { $0.count > 0 }.map(\.rows) }
    }

    /// The indexes into ``Bucket/lists``.
    static let written = 0
    static let frozen = 1
    static let unwritten = 2

    /// The row count above which a bucket with more than one distinct timestamp is split.
    private static let mixedRowLimit = 2 * ColumnBatch.rowLimit

    /// The row count at which splitting starts a new bucket, or gives a single timestamp its own bucket.
    private static let splitRowCount = ColumnBatch.rowLimit / 2

    /// The factor by which a bucket must grow before it is combined again, which limits repeated work to a third of the
    /// total.
    private static let combineFactor = 4

    let types: [SQLType]
    let storages: [Storage]
    let time: Int
    let context: StreamContext
    private let plannedBytes: Int
    private var budgetBytes: Int { MemoryShare.scaled(self.plannedBytes) }
    private let combiner: Combiner?
    private var starts = [Int64.min]
    private(set) var buckets: [Bucket]
    private(set) var count = 0
    private(set) var memoryBytes = 0
    private(set) var diskBytes = 0

    /// The sweep of the checkpoints, which a spill cancels because it keeps rows in memory.
    var sweep: TimedSweep?

    /// The time up to which rows have been removed, inclusive.
    private(set) var removedThrough = Int64.min

    init(_ types: [SQLType], time: Int, budgetBytes: Int, _ context: StreamContext, combiner: Combiner? = nil) {
        self.types = types
        self.storages = types.map(\.storage)
        self.time = time
        self.context = context
        self.plannedBytes = budgetBytes
        self.combiner = combiner
        self.buckets = [Bucket(self.storages)]
        context.holders.add(self)
    }

    /// The earliest and latest time in the first non-empty bucket.
    var firstTimes: ClosedRange<Int64>? { self.buckets.first { $0.bounds != nil }?.bounds }

    /// Adds at most `ColumnBatch.rowLimit` rows, whose times must be later than ``removedThrough``.
    func insert(_ batch: ColumnBatch) throws(QueryError) {
        guard batch.count > 0 else { return }
        for index in self.scatter(batch, list: Self.unwritten).reversed() {
            let bucket = self.buckets[index]
            guard bucket.count > Self.mixedRowLimit else { continue }
            if index + 1 == self.starts.count || self.starts[index + 1] - 1 != self.starts[index] {
                try self.split(index)
            } else if bucket.memoryCount > Self.combineFactor * max(bucket.combinedCount, Self.mixedRowLimit) {
                try self.combine(bucket)
            }
        }
        try self.shrink()
    }

    /// Returns the rows in a range of time.
    func rows(in range: ClosedRange<Int64>) throws(QueryError) -> HeldRows {
        var parts: [HeldRows] = []
        for bucket in self.buckets(in: range) {
            guard let bounds = bucket.bounds, bounds.overlaps(range) else { continue }
            if bounds.clamped(to: range) == bounds {
                parts += bucket.rows
                continue
            }
            var batches: [ColumnBatch] = []
            try self.select(range, from: bucket.rows) { batches.append($0.keeping($1)) }
            parts.append(HeldRows(self.storages, batches: batches))
        }
        return HeldRows(self.storages, joining: parts)
    }

    /// Counts the rows in a time range, stopping early once the count exceeds the limit.
    func count(in range: ClosedRange<Int64>, limit: Int) throws(QueryError) -> Int {
        var count = 0
        for bucket in self.buckets(in: range) {
            guard count <= limit else { break }
            guard let bounds = bucket.bounds, bounds.overlaps(range) else { continue }
            if bounds.clamped(to: range) == bounds {
                count += bucket.count
            } else {
                try self.select(range, from: bucket.rows) { count += $1.count }
            }
        }
        return count
    }

    /// Removes all rows at or before the given time.
    func remove(through time: Int64) throws(QueryError) {
        self.removedThrough = max(self.removedThrough, time)
        let last = self.index(of: time)
        for bucket in self.buckets[..<last] { self.account(bucket, sign: -1) }
        self.buckets.removeFirst(last)
        self.starts.removeFirst(last)
        guard let bounds = self.buckets[0].bounds, bounds.lowerBound <= time else { return }
        let old = self.buckets[0]
        self.account(old, sign: -1)
        self.buckets[0] = Bucket(self.storages)
        guard time < bounds.upperBound else { return }
        for list in old.lists.indices where old.lists[list].count > 0 {
            try self.select(time + 1...Int64.max, from: [old.lists[list].rows]) {
                self.append($0, $1, to: 0, list: list)
            }
        }
    }

    /// Combines the large buckets in a range if they have doubled in size, which pays off if they will be read
    /// repeatedly.
    func combine(in range: ClosedRange<Int64>) throws(QueryError) {
        for bucket in self.buckets(in: range) where bucket.count > Self.mixedRowLimit {
            if bucket.memoryCount > 2 * bucket.combinedCount { try self.combine(bucket) }
        }
    }

    /// Moves the rows of one list of each bucket to an earlier list.
    func move(from source: Int, to target: Int) {
        for bucket in self.buckets where bucket.lists[source].count > 0 {
            guard bucket.lists[target].count > 0 else {
                bucket.lists.swapAt(source, target)
                continue
            }
            self.account(bucket, sign: -1)
            var moved = bucket.lists.remove(at: source)
            bucket.lists[target].absorb(&moved)
            bucket.lists.insert(moved, at: source)
            self.account(bucket, sign: 1)
        }
    }

    private func account(_ bucket: Bucket, sign: Int) {
        self.count += sign * bucket.count
        self.memoryBytes += sign * bucket.memoryBytes
        self.diskBytes += sign * bucket.diskBytes
    }

    @inline(__always) private func index(of time: Int64) -> Int {
        var (low, high) = (0, self.starts.count)
        while high &- low > 1 {
            let middle = (low &+ high) &>> 1
            if self.starts[middle] <= time { low = middle } else { high = middle }
        }
        return low
    }

    private func buckets(in range: ClosedRange<Int64>) -> ArraySlice<Bucket> {
        self.buckets[self.index(of: range.lowerBound)...self.index(of: range.upperBound)]
    }

    /// Calls `body` with each batch that has rows in a time range, and with the selection of those rows.
    private func select(
        _ range: ClosedRange<Int64>,
        from parts: [HeldRows],
        _ body: (ColumnBatch, Selection) -> Void
    ) throws(QueryError) {
        for cursor in parts.map({ $0.makeCursor() }) {
            while let batch = try cursor.next() {
                let times = batch.columns[self.time].int64s
                let width = UInt64(bitPattern: range.upperBound &- range.lowerBound)
                let rows = Selection(batch.count) { UInt64(bitPattern: times[$0] &- range.lowerBound) <= width }
                if rows.count > 0 { body(batch, rows) }
                extendLifetime(batch)
            }
        }
    }

    /// Appends rows to their buckets, and returns the indexes of the affected buckets in ascending order.
    private func scatter(_ batch: ColumnBatch, list: Int) -> [Int] {
        let (times, bounds) = (batch.columns[self.time].int64s, batch.columns[self.time].bounds)
        let (first, last) = (self.index(of: bounds.lowerBound), self.index(of: bounds.upperBound))
        guard first < last else {
            self.append(batch, nil, to: first, list: list)
            return [first]
        }
        let places = Column.generated(count: batch.count) { Int64(self.index(of: times[$0]) &- first) }
        return places.rowsByValue(below: last - first + 1).map { place, rows in
            self.append(batch, rows, to: first + place, list: list)
            return first + place
        }
    }

    private func append(_ batch: ColumnBatch, _ rows: Selection?, to index: Int, list: Int) {
        let (bucket, times) = (self.buckets[index], batch.columns[self.time])
        let added = (rows.map { times.gathered($0) } ?? times).bounds
        let known = bucket.bounds ?? added
        self.account(bucket, sign: -1)
        bucket.lists[list].append(batch, rows)
        bucket.bounds = min(known.lowerBound, added.lowerBound)...max(known.upperBound, added.upperBound)
        self.account(bucket, sign: 1)
    }

    private func split(_ index: Int) throws(QueryError) {
        let old = self.buckets[index]
        var (batches, times) = ([(list: Int, rows: ColumnBatch)](), ColumnBuilder(.int64, capacity: old.count))
        for list in old.lists.indices where old.lists[list].count > 0 {
            let cursor = old.lists[list].rows.makeCursor()
            while let batch = try cursor.next() {
                batches.append((list, batch))
                times.append(batch.columns[self.time])
            }
        }
        let end = index + 1 < self.starts.count ? self.starts[index + 1] - 1 : .max
        let cuts = Self.cuts(times.column).filter { $0 > self.starts[index] && $0 <= end }
        // There may be no split point, because a bucket cannot start after the maximum timestamp.
        guard !cuts.isEmpty else { return }
        self.account(old, sign: -1)
        self.starts.insert(contentsOf: cuts, at: index + 1)
        self.buckets.replaceSubrange(index...index, with: (0...cuts.count).map { _ in Bucket(self.storages) })
        for (list, rows) in batches { _ = self.scatter(rows, list: list) }
    }

    /// Returns the times at which new buckets should start, in ascending order.
    private static func cuts(_ times: Column) -> [Int64] {
        let sorted = times.gathered(RadixSort.order([times], [KeyOrder()], count: times.count))
        defer { extendLifetime(sorted) }
        let values = sorted.int64s
        var (cuts, start, filled) = ([Int64](), 0, 0)
        while start < sorted.count {
            var end = start + 1
            while end < sorted.count, values[end] == values[start] { end += 1 }
            let isFrequent = end - start >= self.splitRowCount
            if isFrequent || filled >= self.splitRowCount {
                if cuts.last != values[start] { cuts.append(values[start]) }
                filled = 0
            }
            if isFrequent, values[start] < .max { cuts.append(values[start] + 1) } else { filled += end - start }
            start = end
        }
        return cuts
    }

    /// Combines the rows in memory, separately for each list, so that the next checkpoint still writes only new rows.
    private func combine(_ bucket: Bucket) throws(QueryError) {
        guard let combiner = self.combiner, let bounds = bucket.bounds, bounds.lowerBound == bounds.upperBound else {
            return
        }
        self.account(bucket, sign: -1)
        for list in bucket.lists.indices where bucket.lists[list].memoryCount > 0 {
            for batch in try combiner(bounds.lowerBound, bucket.lists[list].removeMemory()) {
                bucket.lists[list].append(batch)
            }
        }
        bucket.combinedCount = bucket.memoryCount
        self.account(bucket, sign: 1)
    }

    /// Spills the largest buckets until half of the memory budget is free, if it is exceeded.
    func shrink() throws(QueryError) {
        guard self.memoryBytes > self.budgetBytes else { return }
        self.sweep = nil
        for bucket in self.buckets.filter({ $0.memoryBytes > 0 }).sorted(by: { $0.memoryBytes > $1.memoryBytes }) {
            guard self.memoryBytes > self.budgetBytes / 2 else { return }
            self.account(bucket, sign: -1)
            for list in bucket.lists.indices { try bucket.lists[list].spill(self.context.batch) }
            bucket.combinedCount = 0
            self.account(bucket, sign: 1)
        }
    }
}
