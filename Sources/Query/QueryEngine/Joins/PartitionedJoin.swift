package import Columns
package import QueryPlan

/// A grace hash join over buffered partitions of any size, which stays within one operator's memory limit.
///
/// If a build partition is too large, it is repartitioned together with its probe partition. If that does not help,
/// because of key skew or because the join has no keys, it is joined one block at a time.
package final class PartitionedJoin {
    struct Pair {
        var probe: HeldRows
        var build: HeldRows

        /// The number of times that the rows have been repartitioned, which determines the next hash seed.
        var depth = 0
    }

    /// The repartitioning depth at which the join falls back to processing one block at a time.
    static let depthLimit = 8
    private static let fanOutLimit = 32

    /// The minimum average number of rows per partition after repartitioning.
    private static let minimumPartitionRows = 128

    private let step: JoinStep
    private let context: OperatorContext
    package let probe: JoinProbe
    private let next: any BatchConsumer
    private var pending: [Pair] = []

    package init(
        _ step: JoinStep,
        buildStorages: [Storage],
        _ context: OperatorContext,
        next: any BatchConsumer
    )
        throws(QueryError)
    {
        self.step = step
        self.context = context
        self.probe = try JoinProbe(step, buildStorages: buildStorages, context, next: next)
        self.next = next
    }

    var isSatisfied: Bool { self.next.isSatisfied }

    func add(_ pair: Pair) { self.pending.append(pair) }

    package func add(probe: HeldRows, build: HeldRows) { self.add(Pair(probe: probe, build: build)) }

    /// Joins or repartitions the next pair of partitions, or returns false if none remain.
    package func advance() throws(QueryError) -> Bool {
        guard var pair = self.pending.popLast() else { return false }
        let kind = self.step.kind
        guard
            !self.next.isSatisfied,
            pair.probe.rowCount > 0 || kind.keepsUnmatchedBuildRows,
            pair.build.rowCount > 0 || kind.keepsUnmatchedProbeRows
        else {
            self.probe.countSkipped(probe: pair.probe.rowCount, build: pair.build.rowCount)
            return true
        }
        if let table = try self.makeTable(pair.build) {
            pair.build = HeldRows(pair.build.storages)
            try self.join(pair.probe, with: table)
            return true
        }
        let count = Self.fanOut(pair.build, self.step, self.context)
        if count > 1, pair.depth < Self.depthLimit, pair.probe.rowCount > 0 {
            try self.split(&pair, into: count)
        } else if !self.step.bounds.isEmpty, pair.probe.rowCount > 0 {
            try RangeSweep(self.step, build: pair.build, self.context).run(pair, in: self)
        } else {
            try self.joinInBlocks(pair)
        }
        return true
    }

    private func makeTable(_ build: HeldRows) throws(QueryError) -> JoinTable? {
        if let table = JoinTable(testingExistenceOf: build, self.step) { return table }
        let size = JoinTable.byteCount(of: build, self.step)
        let isWithinAllowance = size <= self.context.memory.operatorBytes
        let reservation = isWithinAllowance ? nil : Reservation(size, from: self.context.memory)
        guard isWithinAllowance || reservation != nil else { return nil }
        return try JoinTable(loading: build, self.step, reservation: reservation, self.context)
    }

    private func join(_ rows: HeldRows, with table: JoinTable) throws(QueryError) {
        self.probe.begin(table)
        let cursor = rows.makeCursor()
        while !self.next.isSatisfied, let batch = try cursor.next() {
            try self.context.checkCancellation()
            try self.probe.join(batch)
        }
        try self.probe.end()
    }

    /// Returns the number of partitions into which a build side is split, or 1 if a split cannot help.
    static func fanOut(_ build: HeldRows, _ step: JoinStep, _ context: OperatorContext) -> Int {
        guard !step.keys.isEmpty else { return 1 }
        let needed = JoinTable.byteCount(of: build, step) / max(context.memory.operatorBytes, 1)
        let count = min(needed + needed / 2 + 2, self.fanOutLimit, build.rowCount / self.minimumPartitionRows)
        return max(count, 1)
    }

    /// Returns the hash seed for repartitioning at the given depth.
    ///
    /// It differs from the seeds used for shuffles and hash tables.
    static func seed(atDepth depth: Int) -> UInt64 { UInt64(depth + 2) }

    static func split(
        _ rows: HeldRows,
        keys: [Int],
        into count: Int,
        depth: Int,
        _ context: OperatorContext,
        keeping select: (ColumnBatch) throws(QueryError) -> ColumnBatch = { $0 }
    ) throws(QueryError) -> [HeldRows] {
        let seed = self.seed(atDepth: depth)
        let writer = PartitionWriter(rows.storages, keys: keys, partitionCount: count, seed: seed, context)
        let cursor = rows.makeCursor()
        while let batch = try cursor.next() {
            try context.checkCancellation()
            try writer.append(try select(batch))
        }
        return try writer.finish()
    }

    private func split(_ pair: inout Pair, into count: Int) throws(QueryError) {
        let (keys, depth, total) = (self.step.keys, pair.depth, pair.build.rowCount)
        let builds = try Self.split(pair.build, keys: keys.map(\.build), into: count, depth: depth, self.context)
        pair.build = HeldRows(pair.build.storages)
        // Separate the rows with NULL keys. They would all land in one partition and be reread for each block of build
        // rows.
        let unmatchable = HeldRowsWriter(pair.probe.storages, self.context)
        let probes = try Self.split(pair.probe, keys: keys.map(\.probe), into: count, depth: depth, self.context) {
            batch throws(QueryError) in
            let columns = keys.filter { !$0.matchesNull }.map { batch.columns[$0.probe] }
            guard let nulls = Column.nulls(inAnyOf: columns) else { return batch }
            if self.step.kind.keepsUnmatchedProbeRows || self.probe.countsProbeRows {
                try unmatchable.append(batch, Selection(0..<batch.count, whose: nulls, is: 1))
            }
            return batch.gathered(Selection(0..<batch.count, whose: nulls, is: 0))
        }
        self.add(Pair(probe: try unmatchable.finish(), build: HeldRows(pair.build.storages)))
        for (probe, build) in zip(probes, builds) {
            let isSmaller = build.rowCount <= total - total / 16
            self.add(Pair(probe: probe, build: build, depth: isSmaller ? depth + 1 : Self.depthLimit))
        }
    }

    /// Joins all probe rows with each block of build rows, and carries their match flags from block to block.
    private func joinInBlocks(_ pair: Pair) throws(QueryError) {
        let (cursor, kind) = (pair.build.makeCursor(), self.step.kind)
        var probe = pair.probe
        var remaining = pair.build.rowCount
        while remaining > 0, !self.next.isSatisfied, probe.rowCount > 0 || kind.tracksBuildRows {
            let table = try self.loadBlock(cursor, pair.build.storages)
            remaining -= table.rows.count
            if kind.tracksProbeRows || self.probe.countsProbeRows {
                probe = try self.joinBlock(probe, with: table, isLast: remaining == 0)
            } else {
                try self.join(probe, with: table)
            }
        }
    }

    private func joinBlock(_ rows: HeldRows, with table: JoinTable, isLast: Bool) throws(QueryError) -> HeldRows {
        let writer = HeldRowsWriter(self.step.probeTypes.map(\.storage) + [.byte], self.context)
        self.probe.begin(table)
        let cursor = rows.makeCursor()
        while !self.next.isSatisfied, let batch = try cursor.next() {
            try self.context.checkCancellation()
            let flagged = try self.probe.joinBlock(batch)
            if isLast { try self.probe.finishBlocks(flagged) } else { try writer.append(flagged) }
        }
        try self.probe.end()
        return try writer.finish()
    }

    /// Loads a block of at least one batch.
    ///
    /// It stops at half of the operator's memory limit, because the builder may double in size.
    func loadBlock(_ cursor: HeldRows.Cursor, _ storages: [Storage]) throws(QueryError) -> JoinTable {
        var builder = BatchBuilder(storages)
        while let batch = try cursor.next() {
            try self.context.checkCancellation()
            builder.append(batch)
            let size =
                builder.byteCount + builder.count * (JoinTable.indexBytesPerRow + RangeIndex.bytesPerRow(self.step))
            if size > self.context.memory.operatorBytes / 2 || builder.count > JoinTable.rowLimit / 2 { break }
        }
        return try JoinTable(builder.batch, self.step, reservation: nil, self.context)
    }
}

extension JoinTable {
    /// Creates a table with at most one row, for a join that only tests whether the build side is empty.
    ///
    /// Returns nil for any other join.
    convenience init?(testingExistenceOf build: HeldRows, _ step: JoinStep) {
        let needsNoValues = step.kind.needsOnlyFirstMatch && step.keys.isEmpty && step.residual == nil
        guard needsNoValues || build.rowCount == 0 else { return nil }
        let count = min(build.rowCount, 1)
        self.init(
            ColumnBatch(build.storages.map { Column($0, repeating: .null, count: count) }, count: count),
            keys: []
        )
    }
}
