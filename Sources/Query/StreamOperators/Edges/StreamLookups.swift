package import Columns
internal import QueryEngine
internal import QueryPlan
package import StreamQuery

/// The indexed results of a query's lookups, which are built once in a process and shared by its subtasks.
///
/// They are always in memory, because a stream cannot hold back its rows to join them by partition.
package struct StreamLookups: Sendable {
    /// A result with the columns by which it is indexed.
    private struct Index: Hashable {
        let lookup: Int
        let keys: [JoinStep.Key]
    }

    private var tables: [Index: JoinTable] = [:]
    private var storages: [[Storage]] = []

    /// The approximate memory of the rows and their indexes.
    package private(set) var byteCount = 0

    /// Creates an empty set of lookups.
    package init() {}

    /// Indexes the batches of each of the query's lookups, or fails if they need more memory than the limit.
    package init(_ query: StreamQuery, results: [[ColumnBatch]], limitBytes: Int = .max) throws(QueryError) {
        self.storages = query.lookups.map { $0.columns.map(\.type.storage) }
        let rows = zip(self.storages, results).map { storages, batches in
            var builder = BatchBuilder(storages, capacity: batches.reduce(0) { $0 + $1.count })
            for batch in batches { builder.append(batch) }
            return builder.batch
        }
        self.byteCount = rows.reduce(0) { $0 + $1.byteCount }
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
        probe.begin(table)
        return LookupProbe(probe)
    }
}

/// An operator that joins each batch with a lookup's result.
private final class LookupProbe: BatchConsumer {
    private let probe: JoinProbe

    init(_ probe: JoinProbe) { self.probe = probe }

    var isSatisfied: Bool { false }

    func consume(_ batch: ColumnBatch) throws(QueryError) { try self.probe.join(batch) }
    func flush() {}
}
