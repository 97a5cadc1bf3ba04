internal import Columns
internal import Expressions
internal import QueryPlan

/// A matcher that finds the row pairs that have equal keys and satisfy a join's residual condition.
///
/// At most `ColumnBatch.rowLimit` pairs are tested at a time, no matter how many rows share a key.
final class JoinMatcher {
    private static let cachedLinkBytes = 256 << 10
    private static let preloadedLinks = 4

    private let residual: RowFilter?

    /// The columns that the residual condition reads, as indexes into the combined probe and build columns.
    private let residualColumns: [Int]
    private let bounds: [BoundEncoder]
    private let probeWidth: Int
    private let context: OperatorContext

    init(_ step: JoinStep, _ context: OperatorContext) throws(QueryError) {
        let columns = step.residual?.columnIDs.sorted() ?? []
        let conditions = (step.residual?.conjuncts ?? []).map { condition in
            condition.replacingColumns { id, type in columns.firstIndex(of: id).map { .column($0, type) } }
        }
        self.residual = conditions.isEmpty ? nil : try RowFilter(conditions)
        self.residualColumns = columns
        self.bounds = try step.bounds.map { bound throws(QueryError) in try BoundEncoder(bound, isBuild: false) }
        self.probeWidth = step.probeTypes.count
        self.context = context
    }

    /// Calls `body` with all matches of a batch, in non-empty chunks, until it returns false.
    func forEachMatch(
        _ batch: ColumnBatch,
        _ table: JoinTable,
        _ body: (RowPairs) throws(QueryError) -> Bool
    ) throws(QueryError) {
        if var search = try self.search(batch, table) {
            while var pairs = search.next() {
                try self.applyResidual(to: &pairs, batch, table)
                if pairs.count > 0, try !body(pairs) { return }
                try self.context.checkCancellation()
            }
            return
        }
        var found = table.find(batch)
        guard let links = table.next else {
            try self.applyResidual(to: &found, batch, table)
            if found.count > 0 { _ = try body(found) }
            return
        }
        Self.preload(links, from: found.build)
        var position = 0
        while position < found.count {
            try self.context.checkCancellation()
            var pairs = Self.follow(links, from: found, position: &position)
            try self.applyResidual(to: &pairs, batch, table)
            if pairs.count > 0, try !body(pairs) { return }
        }
    }

    private func search(_ batch: ColumnBatch, _ table: JoinTable) throws(QueryError) -> RangeSearch? {
        guard let index = table.ranges else { return nil }
        var words: [Column] = []
        for (bound, ranks) in zip(self.bounds, index.ranks) {
            words.append(try bound.words(of: batch, ranks: ranks, self.context))
        }
        return RangeSearch(index, found: table.find(batch), words: words)
    }

    /// Prefetches the first links of many chains, because following a single chain would incur the cache misses one
    /// after another.
    private static func preload(_ links: Buffer, from firsts: Selection) {
        guard links.byteCount > self.cachedLinkBytes else { return }
        let scratch = Selection(capacity: firsts.count)
        let (next, to) = (links.cells(UInt32.self), scratch.rows)
        for depth in 0..<self.preloadedLinks {
            let from = depth == 0 ? firsts.rows : to
            for index in 0..<firsts.count { to[index] = next[min(Int(from[index]), next.count &- 1)] }
        }
        withExtendedLifetime(scratch) {}
    }

    /// Returns the next candidate pairs from the chains in `found`, and advances those chains.
    private static func follow(_ links: Buffer, from found: RowPairs, position: inout Int) -> RowPairs {
        var pairs = RowPairs(capacity: ColumnBatch.rowLimit)
        let (probe, build, next) = (pairs.probe.rows, pairs.build.rows, links.cells(UInt32.self))
        let (rows, chains, limit) = (found.probe.rows, found.build.rows, ColumnBatch.rowLimit)
        var (count, index) = (0, position)
        while index < found.count, count < limit {
            var link = chains[index]
            repeat {
                probe[count] = rows[index]
                build[count] = link
                count &+= 1
                link = next[Int(link)]
            } while link != Selection.noRow && count < limit
            chains[index] = link
            if link == Selection.noRow { index &+= 1 }
        }
        position = index
        pairs.count = count
        return pairs
    }

    /// Returns the probe rows that have a match, in ascending order.
    func probeRowsWithMatch(_ batch: ColumnBatch, _ table: JoinTable) throws(QueryError) -> Selection {
        if var search = try self.search(batch, table) {
            let matched = Buffer(byteCount: batch.count, isZeroed: true)
            var quota = 1
            repeat {
                while var pairs = search.next(quota: quota) {
                    try self.context.checkCancellation()
                    try self.applyResidual(to: &pairs, batch, table)
                    pairs.probe.flag(in: matched)
                }
                quota = min(2 * quota, ColumnBatch.rowLimit / 2)
            } while search.rewind(dropping: matched)
            return Selection(0..<batch.count, whose: matched, is: 1)
        }
        var active = table.find(batch)
        guard self.residual != nil, let links = table.next else {
            try self.applyResidual(to: &active, batch, table)
            return active.probe
        }
        let matched = Buffer(byteCount: batch.count, isZeroed: true)
        // Each round tests more candidates for the probe rows that are still unmatched, so at most half of the work is
        // wasted.
        var quota = 1
        while active.count > 0 {
            try self.context.checkCancellation()
            quota = min(quota, max(ColumnBatch.rowLimit / active.count, 1))
            var pairs = Self.take(quota, from: active, links)
            try self.applyResidual(to: &pairs, batch, table)
            pairs.probe.flag(in: matched)
            let (probe, build, flags) = (active.probe.rows, active.build.rows, matched.cells(UInt8.self))
            var count = 0
            for index in 0..<active.count {
                let (row, link) = (probe[index], build[index])
                (probe[count], build[count]) = (row, link)
                count &+= link == Selection.noRow ? 0 : Int(flags[Int(row)] ^ 1)
            }
            active.count = count
            quota *= 2
        }
        return Selection(0..<batch.count, whose: matched, is: 1)
    }

    /// Returns at most `quota` pairs from each chain in `active`, and advances the chains past them.
    private static func take(_ quota: Int, from active: RowPairs, _ links: Buffer) -> RowPairs {
        var pairs = RowPairs(capacity: quota * active.count)
        let (probe, build, next) = (pairs.probe.rows, pairs.build.rows, links.cells(UInt32.self))
        let (rows, chains) = (active.probe.rows, active.build.rows)
        var count = 0
        for index in 0..<active.count {
            var link = chains[index]
            let end = count &+ quota
            while link != Selection.noRow, count < end {
                probe[count] = rows[index]
                build[count] = link
                count &+= 1
                link = next[Int(link)]
            }
            chains[index] = link
        }
        pairs.count = count
        return pairs
    }

    /// Flags the build rows that match a row of the batch, without testing those that are already flagged.
    ///
    /// `links` is a private copy of the table's links, from which flagged rows are removed. It is needed only if
    /// ``removesLinks(of:)`` is true.
    func flagBuildRows(_ batch: ColumnBatch, _ table: JoinTable, in matched: Buffer, links: Buffer?) throws(QueryError)
    {
        if var search = try self.search(batch, table) {
            while var pairs = search.next(removing: matched) {
                try self.context.checkCancellation()
                try self.applyResidual(to: &pairs, batch, table)
                pairs.build.flag(in: matched)
            }
            return
        }
        var found = table.find(batch)
        if let links {
            var position = 0
            while position < found.count {
                try self.context.checkCancellation()
                var pairs = Self.follow(links, from: found, position: &position, removing: matched)
                try self.applyResidual(to: &pairs, batch, table)
                pairs.build.flag(in: matched)
            }
        } else if let next = table.next?.cells(UInt32.self) {
            let (chains, flags) = (found.build.rows, matched.cells(UInt8.self))
            for index in 0..<found.count {
                var link = chains[index]
                while link != Selection.noRow, flags[Int(link)] == 0 {
                    flags[Int(link)] = 1
                    link = next[Int(link)]
                }
            }
            withExtendedLifetime(found) {}
        } else {
            try self.applyResidual(to: &found, batch, table)
            found.build.flag(in: matched)
        }
    }

    /// Returns whether to unlink matched rows from their chains, as is done if rows with the same key can match
    /// independently.
    func removesLinks(of table: JoinTable) -> Bool { self.residual != nil && table.next != nil && table.ranges == nil }

    private static func follow(
        _ links: Buffer,
        from found: RowPairs,
        position: inout Int,
        removing matched: Buffer
    ) -> RowPairs {
        var pairs = RowPairs(capacity: ColumnBatch.rowLimit)
        let (probe, build, next) = (pairs.probe.rows, pairs.build.rows, links.cells(UInt32.self))
        let (rows, chains, flags) = (found.probe.rows, found.build.rows, matched.cells(UInt8.self))
        let limit = ColumnBatch.rowLimit
        var (count, index) = (0, position)
        while index < found.count, count < limit {
            let link = Int(chains[index])
            probe[count] = rows[index]
            build[count] = chains[index]
            count &+= Int(flags[link] ^ 1)
            var following = next[link]
            while following != Selection.noRow, flags[Int(following)] == 1 { following = next[Int(following)] }
            next[link] = following
            chains[index] = following
            if following == Selection.noRow { index &+= 1 }
        }
        position = index
        pairs.count = count
        return pairs
    }

    private func applyResidual(to pairs: inout RowPairs, _ batch: ColumnBatch, _ table: JoinTable) throws(QueryError) {
        guard let residual = self.residual, pairs.count > 0 else { return }
        let columns = self.residualColumns.map { position in
            position < self.probeWidth
                ? batch.columns[position].gathered(pairs.probe)
                : table.rows.columns[position - self.probeWidth].gathered(pairs.build)
        }
        pairs.keep(try residual.select(ColumnBatch(columns, count: pairs.count)))
    }
}

extension Selection {
    /// Creates a selection of the rows in a range whose flag has the given value, which is 0 or 1.
    init(_ range: Range<Int>, whose buffer: Buffer, is value: UInt8) {
        self.init(capacity: range.count)
        let (flags, rows) = (buffer.cells(UInt8.self), self.rows)
        var count = 0
        for row in range {
            rows[count] = UInt32(truncatingIfNeeded: row)
            count &+= Int(flags[row] ^ value ^ 1)
        }
        self.count = count
    }

    /// Sets the flags of the selected rows to 1.
    func flag(in buffer: Buffer) {
        let (flags, rows) = (buffer.cells(UInt8.self), self.rows)
        for index in 0..<self.count { flags[Int(rows[index])] = 1 }
    }
}
