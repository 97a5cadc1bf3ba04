internal import Columns
internal import Expressions
internal import Locks
internal import QueryPlan
internal import SQLBinder

/// The append-only row storage of an in-memory table.
final class StoredTable {
    let definition: TableDefinition
    private var batches: [ColumnBatch] = []
    private var sealedBytes = 0
    private var tail: BatchBuilder
    private var keys: Set<[Scalar]> = []

    /// The estimated size of one entry in the primary key index.
    private static let keyBytes = 128

    init(_ definition: TableDefinition) {
        self.definition = definition
        self.tail = BatchBuilder(definition.fields.map(\.type.storage))
    }

    var byteCount: Int { self.sealedBytes + self.tail.byteCount + self.keys.count * Self.keyBytes }

    /// A snapshot of the current rows, which is unaffected by later inserts.
    var snapshot: TableSnapshot {
        TableSnapshot(self.definition, self.batches + (self.tail.count > 0 ? [self.tail.batch] : []))
    }

    /// Inserts all rows, or none if one of them violates a constraint.
    func insert(_ batches: consuming [ColumnBatch]) throws(QueryError) {
        var added: Set<[Scalar]> = []
        for batch in copy batches {
            try self.definition.checkNulls(in: batch)
            try self.addKeys(of: batch, to: &added)
        }
        self.keys.formUnion(added)
        for batch in batches {
            // A large batch is not worth copying.
            guard batch.count < ColumnBatch.rowLimit else {
                self.sealTail()
                self.batches.append(batch)
                self.sealedBytes += batch.byteCount
                continue
            }
            if self.tail.count + batch.count > ColumnBatch.rowLimit { self.sealTail() }
            self.tail.append(batch)
        }
    }

    private func sealTail() {
        guard self.tail.count > 0 else { return }
        self.batches.append(self.tail.batch)
        self.sealedBytes += self.tail.byteCount
        self.tail = BatchBuilder(self.definition.fields.map(\.type.storage))
    }

    private func addKeys(of batch: ColumnBatch, to added: inout Set<[Scalar]>) throws(QueryError) {
        let columns = self.definition.primaryKey.map { batch.columns[$0] }
        for row in 0..<batch.count where !columns.isEmpty {
            let key = zip(columns, self.definition.primaryKey).map { column, index -> Scalar in
                switch column[row] {
                case .double(let value): .int64(Int64(bitPattern: RowHashes.canonicalBits(value)))
                case .int128(let value) where self.definition.fields[index].type == .interval: .int128(value >> 64)
                case let other: other
                }
            }
            guard self.keys.contains(key) || !added.insert(key).inserted else { continue }
            let values = self.definition.primaryKey.map { index in
                let field = self.definition.fields[index]
                let text = TextConversion.format(batch.columns[index][row..<row + 1], field.type)
                return "\(field.name) = \(withExtendedLifetime(text) { text.texts.bytes(at: 0).string.prefix(100) })"
            }
            throw QueryError(
                "duplicate-key",
                "cannot insert into \(self.definition.name): two rows have the primary key \(values.joined(separator: ", "))",
                help: "remove the duplicate; no row was inserted"
            )
        }
    }
}

extension TableDefinition {
    /// Checks rows that are about to be inserted against the `NOT NULL` constraints.
    func checkNulls(in batch: ColumnBatch) throws(QueryError) {
        for (field, column) in zip(self.fields, batch.columns) where !field.isNullable {
            guard let nulls = column.nullFlags, (0..<batch.count).contains(where: { nulls[$0] != 0 }) else { continue }
            throw QueryError(
                "null-value",
                "cannot insert into \(self.name): the column \(field.name) does not allow NULL",
                help: "give it a value in every row; no row was inserted"
            )
        }
    }
}

/// A point-in-time snapshot of a ``StoredTable``.
///
/// Statistics are computed lazily, so that a series of inserts takes linear time.
final class TableSnapshot: Table {
    let summary: String
    let fields: [Field]
    let batches: [ColumnBatch]
    private let prepared = Mutex<MemoryTable?>(nil)

    init(_ definition: TableDefinition, _ batches: [ColumnBatch]) {
        self.summary = definition.name
        self.fields = definition.fields
        self.batches = batches
    }

    private var table: MemoryTable {
        self.prepared.withLock { prepared in
            let table = prepared ?? MemoryTable(self.summary, self.fields, self.batches)
            prepared = table
            return table
        }
    }

    var statistics: TableStatistics { self.table.statistics }
    func splits(for request: ScanRequest) -> [TableSplit] { self.table.splits(for: request) }
    func makeReader(for request: ScanRequest) -> any TableReader { self.table.makeReader(for: request) }
}

extension LogicalPlan {
    /// Computes the rows of a plan that only projects `VALUES`, or returns nil for any other plan.
    func literalRows() throws(QueryError) -> [ColumnBatch]? {
        switch self.operation {
        case .values(let rows):
            var batches: [ColumnBatch] = []
            for start in stride(from: 0, to: rows.count, by: ColumnBatch.rowLimit) {
                let part = rows[start..<min(start + ColumnBatch.rowLimit, rows.count)]
                var columns: [Column] = []
                for (index, column) in self.columns.enumerated() {
                    let values = try part.map { row throws(QueryError) in try Self.value(of: row[index]) }
                    columns.append(Column(column.type.storage, values))
                }
                batches.append(ColumnBatch(columns, count: part.count))
            }
            return batches
        case .project(let expressions):
            guard let input = try self.inputs[0].literalRows() else { return nil }
            let ids = self.inputs[0].columns.map(\.id)
            let evaluator = try Evaluator(
                expressions.map { $0.replacingColumns { id, type in ids.firstIndex(of: id).map { .column($0, type) } } }
            )
            return try input.map { batch throws(QueryError) in
                ColumnBatch(try evaluator.evaluate(batch), count: batch.count)
            }
        default: return nil
        }
    }

    private static func value(of expression: Expression) throws(QueryError) -> Scalar {
        if let value = expression.literalValue { return value }
        return try Evaluator([expression]).evaluate(ColumnBatch([], count: 1))[0][0]
    }

    /// Returns the in-memory tables that the plan reads.
    var snapshots: Set<ObjectIdentifier> {
        Set(self.tables.filter { $0 is TableSnapshot }.map { ObjectIdentifier($0) })
    }
}
