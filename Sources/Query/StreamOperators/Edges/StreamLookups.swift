package import Columns
internal import QueryEngine
internal import QueryPlan
package import StreamQuery

/// The indexed lookup tables of a streaming query, built once per process and shared by all its subtasks.
///
/// They are always kept in memory, because a stream cannot buffer its rows for a partitioned join.
package struct StreamLookups: Sendable {
    /// The identity of an index: a lookup table and its key columns.
    private struct Index: Hashable {
        let lookup: Int
        let keys: [JoinStep.Key]
    }

    private var tables: [Index: JoinTable] = [:]
    private var storages: [[Storage]] = []

    /// The approximate size of the rows and their indexes, in bytes.
    package private(set) var byteCount = 0

    /// A hash of the rows that ignores their order, if the query relies on the keys of its lookup tables.
    package private(set) var fingerprint: UInt64?

    /// The lookups that are read repeatedly, and the function that returns their newest rows and the number of the read.
    package var reloads: (lookups: Set<Int>, latest: @Sendable () throws(QueryError) -> (number: Int, StreamLookups)?)?

    /// Creates an empty set of lookups.
    package init() {}

    /// Builds the indexes for the query's lookup tables, and throws if they exceed the memory limit.
    package init(_ query: StreamQuery, results: [[ColumnBatch]], limitBytes: Int = .max) throws(QueryError) {
        self.storages = query.lookups.map { $0.columns.map(\.type.storage) }
        let rows = zip(self.storages, results).map { storages, batches in
            var builder = BatchBuilder(storages, capacity: batches.reduce(0) { $0 + $1.count })
            for batch in batches { builder.append(batch) }
            return builder.batch
        }
        self.byteCount = rows.reduce(0) { $0 + $1.byteCount }
        for batch in rows where query.usesLookupKeys {
            let hashes = RowHashes(of: batch.columns, count: batch.count)
            self.fingerprint = (0..<batch.count).reduce(self.fingerprint ?? 0) { $0 &+ hashes.values[$1] }
        }
        for case .lookup(let lookup, let join) in query.stages.flatMap(\.edges).flatMap(\.steps) {
            let index = Index(lookup: lookup, keys: join.keys)
            guard self.tables[index] == nil else { continue }
            self.byteCount += rows[lookup].count * JoinTable.indexBytesPerRow
            guard self.byteCount <= limitBytes, rows[lookup].count <= JoinTable.rowLimit else {
                throw QueryError(
                    "lookup-too-large",
                    "cannot load the lookup tables of the stream: they need more than \(limitBytes >> 20) MiB",
                    help: "raise --memory, or select fewer rows and columns from these tables"
                )
            }
            self.tables[index] = JoinTable(rows[lookup], join)
        }
    }

    func makeOperator(
        _ lookup: Int,
        _ join: JoinStep,
        _ context: OperatorContext,
        next: any BatchConsumer
    ) throws(QueryError) -> any BatchConsumer {
        guard let table = self.tables[Index(lookup: lookup, keys: join.keys)] else {
            throw QueryError("internal", "cannot join a stream with a table that has not been loaded")
        }
        let probe = try JoinProbe(join, buildStorages: self.storages[lookup], context, next: next)
        probe.countedSides.probe = true
        probe.begin(table)
        guard let reloads = self.reloads, reloads.lookups.contains(lookup) else { return LookupProbe(probe) }
        var current: Int?
        return LookupProbe(probe) { () throws(QueryError) in
            guard let (number, latest) = try reloads.latest(), exchange(&current, with: number) != number,
                let table = latest.tables[Index(lookup: lookup, keys: join.keys)]
            else { return }
            probe.begin(table)
        }
    }
}

/// An operator that joins each batch with a lookup table.
final class LookupProbe: BatchConsumer {
    let probe: JoinProbe

    private let refresh: (() throws(QueryError) -> Void)?

    init(_ probe: JoinProbe, refresh: (() throws(QueryError) -> Void)? = nil) {
        (self.probe, self.refresh) = (probe, refresh)
    }

    var isSatisfied: Bool { false }

    func consume(_ batch: ColumnBatch) throws(QueryError) {
        try self.refresh?()
        try self.probe.join(batch)
    }

    func flush() {}
}
