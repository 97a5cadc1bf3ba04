internal import Columns

/// A lookup of rows at arbitrary positions, which needs neither the rows nor the requests to fit in memory.
///
/// It sorts the requests by position, reads the rows once, and sorts the results by request number.
struct ExternalGather {
    private let requests: ExternalSort
    private let allowanceBytes: Int
    private let context: OperatorContext

    /// Creates a lookup in which each of the two sorts may use `allowanceBytes` of memory.
    init(allowanceBytes: Int, _ context: OperatorContext) {
        self.requests = ExternalSort(byFirstOf: [.int64, .int64], allowanceBytes: allowanceBytes, context)
        self.allowanceBytes = allowanceBytes
        self.context = context
    }

    /// Adds requests for the rows at the given positions, where a negative position yields NULL.
    func request(_ positions: [Int], numbers: [Int]) throws(QueryError) {
        guard !positions.isEmpty else { return }
        try self.requests.append(ColumnBatch(integers: [positions, numbers]))
    }

    /// Returns the position and then the columns of each requested row, in the order of the request numbers.
    func finish(reading rows: HeldRows) throws(QueryError) -> RowCursor {
        let storages = [.int64] + rows.storages
        let results = ExternalSort(byFirstOf: [.int64] + storages, allowanceBytes: self.allowanceBytes, self.context)
        let (cursor, requests) = (RowCursor(rows, self.context), try self.requests.finish().read([1, 0]))
        while let batch = try requests() {
            try self.context.checkCancellation()
            let found = try cursor.gather(batch.columns[1].integers)
            try results.append(ColumnBatch(batch.columns + found.columns, count: batch.count))
        }
        return RowCursor(storages, self.context, try results.finish().read(Array(1...storages.count)))
    }
}

extension ExternalSort {
    /// Creates a sort whose only key is the first column.
    convenience init(
        byFirstOf storages: [Storage],
        order: KeyOrder = KeyOrder(),
        allowanceBytes: Int,
        _ context: OperatorContext
    ) {
        let schema = SortSchema(storages: storages, keys: [0], orders: [order])
        self.init(schema, allowanceBytes: allowanceBytes, context: context)
    }
}

extension Column {
    init(integers: [Int]) { self = .computed(.int64, count: integers.count) { integers[$0] } }

    /// The values of an `int64` column without NULLs.
    var integers: [Int] {
        let values = self.int64s
        return (0..<self.count).map { Int(values[$0]) }
    }
}

extension ColumnBatch {
    init(integers columns: [[Int]]) { self.init(columns.map(Column.init(integers:)), count: columns[0].count) }
}
