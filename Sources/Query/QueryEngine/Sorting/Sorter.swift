package import Columns
package import Expressions

/// The operator that performs a stable sort of one partition.
package final class Sorter {
    private let input: SortInput
    private let limit: Int?
    private let context: OperatorContext

    /// Creates an operator that outputs only the first `limit` rows, if there is a limit.
    package init(_ keys: [SortKey], _ limit: Int?, _ types: [SQLType], _ context: OperatorContext) throws(QueryError) {
        self.input = try SortInput(keys, types)
        self.limit = limit
        self.context = context
    }

    /// Sorts the input and passes the rows to `next`, without flushing `next`.
    package func run(_ input: [HeldRows], into next: any BatchConsumer) throws(QueryError) {
        let batches = try self.sort(input).read(self.input.columns)
        while !next.isSatisfied, let batch = try batches() {
            try self.context.checkCancellation()
            try next.consume(batch)
        }
    }

    /// The positions of the keys in the result of ``sort(_:)``.
    var keyPositions: [Int] { self.input.schema.keys }

    /// Returns the sorted rows, with an additional column for each computed sort key.
    func sort(_ input: [HeldRows]) throws(QueryError) -> SortedRows {
        let sort = ExternalSort(
            self.input.schema,
            limit: self.limit,
            allowanceBytes: self.context.memory.operatorBytes,
            expectedCount: input.reduce(0) { $0 + $1.rowCount },
            context: self.context
        )
        for rows in input {
            try rows.forEach { batch throws(QueryError) in
                try self.context.checkCancellation()
                try sort.append(self.input.addingKeys(to: batch))
                return true
            }
        }
        return try sort.finish()
    }
}

/// The operator that discards rows that cannot be in a top-N result, so that a later sort reads few rows.
///
/// It never spills: if its rows exceed the memory limit, it passes them on.
package final class TopRows: BatchConsumer {
    private let input: SortInput
    private let empty: SortBuffer
    private let next: any BatchConsumer
    private var buffer: SortBuffer

    package init(
        _ keys: [SortKey],
        _ count: Int,
        _ types: [SQLType],
        _ context: OperatorContext,
        _ next: any BatchConsumer
    ) throws(QueryError) {
        self.input = try SortInput(keys, types)
        self.empty = SortBuffer(self.input.schema, limit: count, allowanceBytes: context.memory.operatorBytes)
        self.buffer = self.empty
        self.next = next
    }

    package var isSatisfied: Bool { self.next.isSatisfied }

    package func consume(_ batch: ColumnBatch) throws(QueryError) {
        self.buffer.append(try self.input.addingKeys(to: batch))
        if self.buffer.isFull { try self.emit() }
    }

    package func flush() throws(QueryError) {
        try self.emit()
        self.buffer = self.empty
        try self.next.flush()
    }

    private func emit() throws(QueryError) {
        let sorted = self.buffer.removeSorted()
        let batches = try SortedRows.memory(sorted.rows, order: sorted.order).read(self.input.columns)
        while !self.next.isSatisfied, let batch = try batches() { try self.next.consume(batch) }
    }
}

/// The input rows of a sort, with an additional column appended for each computed key.
private struct SortInput {
    let schema: SortSchema

    /// The positions of the input's columns.
    let columns: [Int]
    private let computedKeys: Evaluator
    private let computedTypes: [SQLType]

    init(_ keys: [SortKey], _ types: [SQLType]) throws(QueryError) {
        var computed: [Expression] = []
        var positions: [Int] = []
        for key in keys {
            let position = key.expression.type == .interval ? nil : key.expression.columnID
            positions.append(position ?? types.count + computed.count)
            if position == nil { computed.append(key.expression) }
        }
        let storages = (types + computed.map(\.type)).map(\.storage)
        self.schema = SortSchema(storages: storages, keys: positions, orders: keys.map(\.keyOrder))
        self.columns = Array(types.indices)
        self.computedKeys = try Evaluator(computed)
        self.computedTypes = computed.map(\.type)
    }

    func addingKeys(to batch: ColumnBatch) throws(QueryError) -> ColumnBatch {
        let keys = zip(try self.computedKeys.evaluate(batch), self.computedTypes).map { $0.asKey(of: $1) }
        return ColumnBatch(batch.columns + keys, count: batch.count)
    }
}
