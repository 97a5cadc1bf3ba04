internal import Columns
internal import QueryPlan

/// A join with bounds whose build rows do not fit in memory.
///
/// Both sides are sorted by the first bound. A probe row enters at the first block of build rows that satisfies that
/// bound, and leaves when no later block satisfies the second.
struct RangeSweep {
    /// The approximate number of values by whose ranks text and wide numbers are sorted.
    private static let sampleRows = 4_096

    private let step: JoinStep
    private let context: OperatorContext
    private var bounds: [(build: BoundEncoder, probe: BoundEncoder, ranks: Column?)] = []

    init(_ step: JoinStep, build: HeldRows, _ context: OperatorContext) throws(QueryError) {
        self.step = step
        self.context = context
        var sample = BatchBuilder(build.storages)
        let distance =
            max(build.rowCount / Self.sampleRows, 8 * build.byteCount / max(context.memory.operatorBytes, 1)) + 1
        var offset = 0
        try build.forEach { batch throws(QueryError) in
            try context.checkCancellation()
            let rows = Array(stride(from: offset, to: batch.count, by: distance))
            sample.append(batch, Selection(rows))
            offset += rows.count * distance - batch.count
            return true
        }
        for bound in [step.bounds[0], step.bounds[min(1, step.bounds.count - 1)]] {
            let encoder = try BoundEncoder(bound, isBuild: true)
            let ranks = try encoder.ranks(of: sample.batch, context)
            self.bounds.append((encoder, try BoundEncoder(bound, isBuild: false), ranks))
        }
    }

    func run(_ pair: PartitionedJoin.Pair, in join: PartitionedJoin) throws(QueryError) {
        // Each batch has its end, its least word of the first bound, and the least of the second from there on.
        var batches: [(end: Int, first: Int64, second: Int64)] = []
        let build = try self.sorted(pair.build, isBuild: true)
        try build.forEach { batch throws(QueryError) in
            let (first, second) = (try self.least(0, batch, isBuild: true), try self.least(1, batch, isBuild: true))
            batches.append(((batches.last?.end ?? 0) + batch.count, first, second))
            return true
        }
        for index in batches.indices.dropLast().reversed() {
            batches[index].second = min(batches[index].second, batches[index + 1].second)
        }
        let (blocks, waiting) = (build.makeCursor(), try self.sorted(pair.probe, isBuild: false).makeCursor())
        let storages = pair.probe.storages + (self.step.kind.tracksProbeRows ? [.byte] : [])
        let carried = HeldRowsWriter(storages, self.context)
        var (later, end, entered) = (batches[...], 0, Int64.max)
        while !later.isEmpty, !join.isSatisfied {
            let table = try join.loadBlock(blocks, build.storages)
            end += table.rows.count
            later = later.drop { $0.end <= end }
            let least = later.isEmpty ? .min : batches[later.startIndex - 1].first
            let (earlier, needed) = (try carried.finish().makeCursor(), later.first?.second ?? .max)
            join.probe.begin(table)
            while !join.isSatisfied, let batch = try earlier.next() {
                try self.probe(batch, join.probe, keepingFrom: needed, in: carried)
            }
            while !join.isSatisfied, entered >= least, let batch = try waiting.next() {
                entered = try self.least(0, batch, isBuild: false)
                try self.probe(batch, join.probe, keepingFrom: needed, in: carried)
            }
            try join.probe.end()
        }
    }

    private func probe(
        _ batch: ColumnBatch,
        _ probe: JoinProbe,
        keepingFrom least: Int64,
        in carried: HeldRowsWriter
    ) throws(QueryError) {
        var batch = batch
        if self.step.kind.tracksProbeRows { batch = try probe.joinBlock(batch) } else { try probe.join(batch) }
        let column = try self.words(1, batch, isBuild: false)
        defer { extendLifetime(column) }
        let stays = Buffer(byteCount: batch.count)
        let (words, flags) = (column.int64s, stays.cells(UInt8.self))
        for row in 0..<batch.count { flags[row] = words[row] >= least ? 1 : 0 }
        try carried.append(batch, Selection(0..<batch.count, whose: stays, is: 1))
        guard self.step.kind.tracksProbeRows else { return }
        try probe.finishBlocks(batch.gathered(Selection(0..<batch.count, whose: stays, is: 0)))
    }

    private func words(_ index: Int, _ batch: ColumnBatch, isBuild: Bool) throws(QueryError) -> Column {
        let bound = self.bounds[index]
        return try (isBuild ? bound.build : bound.probe).words(of: batch, ranks: bound.ranks, self.context)
    }

    private func least(_ index: Int, _ batch: ColumnBatch, isBuild: Bool) throws(QueryError) -> Int64 {
        var range = KeyRange()
        range.include(try self.words(index, batch, isBuild: isBuild))
        return range.lower
    }

    private func sorted(_ rows: HeldRows, isBuild: Bool) throws(QueryError) -> HeldRows {
        let sort = ExternalSort(
            SortSchema(
                storages: rows.storages + [.int64],
                keys: [rows.storages.count],
                orders: [KeyOrder(isDescending: true)]
            ),
            limit: nil,
            allowanceBytes: self.context.memory.operatorBytes,
            expectedCount: rows.rowCount,
            context: self.context
        )
        try rows.forEach { batch throws(QueryError) in
            let words = try self.words(0, batch, isBuild: isBuild)
            try sort.append(ColumnBatch(batch.columns + [words], count: batch.count))
            return true
        }
        let writer = HeldRowsWriter(rows.storages, self.context)
        let batches = try sort.finish().read(Array(rows.storages.indices))
        while let batch = try batches() {
            try self.context.checkCancellation()
            try writer.append(batch)
        }
        return try writer.finish()
    }
}
