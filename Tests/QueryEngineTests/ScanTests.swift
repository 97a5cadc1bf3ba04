import Columns
import Expressions
import QueryEngine
import Synchronization
import Testing

@testable import QueryPlan

/// A table of integer columns that each hold a multiple of the row number, which records what is read from it.
private final class NumberTable: Table {
    struct Log {
        var decodedRows = [0, 0, 0]
        var openedSplits: [Int64] = []
        var bounds: [ColumnBound] = []
    }

    let log = Mutex(Log())
    let factors: [Int64] = [1, 2, 1_000_000_007]
    var summary: String { "numbers" }
    var fields: [Field] { ["a", "b", "c"].map { Field($0, .bigint) } }
    var statistics: TableStatistics { TableStatistics(rowCount: 4_000) }

    func splits(for request: ScanRequest) -> [TableSplit] {
        (0..<4).map { TableSplit(resource: "numbers", start: 1_000 * $0, end: 1_000 * $0 + 1_000, weightBytes: 1) }
    }

    func makeReader(for request: ScanRequest) -> any TableReader {
        self.log.withLock { $0.bounds = request.bounds }
        return Reader(self)
    }

    private final class Reader: TableReader {
        private let table: NumberTable
        private var (start, end): (Int64, Int64) = (0, 0)
        private var decoded: Set<Int> = []
        var consumedBytes: Int64 { 0 }
        var rejectedCount: Int64 { 0 }

        init(_ table: NumberTable) { self.table = table }

        func open(_ split: TableSplit) {
            (self.start, self.end) = (split.start - 50, split.end ?? 0)
            self.table.log.withLock { $0.openedSplits.append(split.start) }
        }

        func advance() -> Int {
            (self.start, self.decoded) = (self.start + 50, [])
            return self.start < self.end ? 50 : 0
        }

        func column(_ position: Int, rows: Selection?) -> Column {
            precondition(self.decoded.insert(position).inserted, "a column is decoded once for each batch")
            let all = Column(.int64, (self.start..<self.start + 50).map { .int64($0 * self.table.factors[position]) })
            self.table.log.withLock { $0.decodedRows[position] += rows?.count ?? 50 }
            return rows.map { all.gathered($0) } ?? all
        }

        func location(ofRow row: Int) -> String? { "numbers, line \(self.start + Int64(row))" }
    }
}

struct ScanTests {
    private let table = NumberTable()
    private let resources = StageResources()

    private static func compare(_ column: Int, _ comparison: Expression.Comparison, _ value: Int64) -> Expression {
        Expression(.compare(comparison), [.column(column, .bigint), .literal(.int64(value), .bigint)], type: .boolean)
    }

    /// Returns an expression that divides by zero if the first column has the given value.
    private static func failing(at value: Int64) -> Expression {
        let column = Expression.column(0, .bigint)
        let divisor = Expression(.arithmetic(.subtract), [column, .literal(.int64(value), .bigint)], type: .bigint)
        return Expression(.arithmetic(.divide), [column, divisor], type: .bigint)
    }

    private func run(
        filters: [Expression] = [],
        keys: (position: Int, values: [Scalar])? = nil,
        output: [Int] = [0],
        operators: [QueryStage.Operator] = [],
        builds: [BroadcastBuild] = [],
        splits: [Int] = [0, 1, 2, 3]
    ) throws(QueryError) -> (rows: [[Scalar]], counts: [Int]) {
        var step = ScanStep(table: self.table, request: ScanRequest(columns: [0, 1, 2]), output: output)
        step.filters = filters
        if case .top(let keys, let count) = operators.first {
            step.shortcuts.top = .init(operatorIndex: 0, count: count, keys: keys, positions: [0], hasAllKeys: true)
        }
        var inputs = StageInputs(builds: builds) { _, _ in HeldRows([]) }
        if let keys {
            let edge = Edge(stages: [0], types: [.bigint], partitionCount: 1)
            step.keyFilters = [KeyFilterStep(position: keys.position, edge: edge, key: 0)]
            let held = try self.resources.hold(keys.values.map { [$0] }, [.bigint])
            inputs.keyFilters = [try KeyFilter(held, key: 0, self.resources.context)]
        }
        var stage = QueryStage(.scan(step), types: [], parallelism: 2)
        stage.operators = operators
        let rows = StageRows()
        let runner = try StageRunner(stage, subtask: 0, inputs: inputs, output: rows, self.resources.context)
        for position in splits {
            try runner.open(self.table.splits(for: step.request)[position], position: position)
            while try runner.step() {}
        }
        try runner.flush()
        return (rows.rows, runner.rowCounts)
    }

    private var log: NumberTable.Log { self.table.log.withLock { $0 } }

    @Test func `each column is decoded only for the rows that earlier filters have passed`() throws {
        let filters = [Self.compare(0, .greaterOrEqual, 10), Self.compare(0, .less, 130), Self.compare(1, .less, 30)]

        let rows = try self.run(filters: filters, output: [2, 0, 0]).rows

        let expected: [[Scalar]] = (10..<15).map { [.int64($0 * 1_000_000_007), .int64($0), .int64($0)] }
        #expect(rows == expected)
        #expect(self.log.decodedRows == [4_000, 120, 5])
    }

    @Test func `a top N stops decoding the other columns once it has a threshold`() throws {
        let top = QueryStage.Operator.top(keys: [SortKey(.column(0, .bigint))], count: 2)

        let rows = try self.run(output: [0, 1], operators: [top]).rows

        #expect(rows == [[.int64(0), .int64(0)], [.int64(1), .int64(2)]])
        #expect(self.log.decodedRows == [4_000, 50, 0])
    }

    @Test func `a split that is read again passes all of its best rows again`() throws {
        let top = QueryStage.Operator.top(keys: [SortKey(.column(0, .bigint))], count: 4)

        let counts = try self.run(operators: [top], splits: [0, 0, 0]).counts

        #expect(counts[0] == 58)
    }

    @Test func `a scan without columns counts its rows`() throws {
        #expect(try self.run(output: []).counts == [4_000])
        #expect(self.log.decodedRows == [0, 0, 0])
    }

    @Test(arguments: [1, 2])
    func `a key filter keeps all rows with a key and drops most others`(position: Int) throws {
        let numbers = Array(stride(from: Int64(7), to: 3_900, by: 40))
        let keys = numbers.map { Scalar.int64($0 * self.table.factors[position]) }

        let rows = try self.run(filters: [Self.compare(0, .greater, 7)], keys: (position, keys + [.null])).rows

        let missing = Set(numbers.map { [Scalar.int64($0)] }).subtracting(rows)
        #expect(missing == [[.int64(7)]])
        #expect(rows.count < (position == 1 ? numbers.count : numbers.count + 100))
        #expect(self.log.bounds == [ColumnBound(field: position, lower: keys.first, upper: keys.last)])
        #expect(self.resources.isReleased)
    }

    @Test func `a key filter is left out while it rejects few rows, and returns when it rejects many`() throws {
        let rows = try self.run(keys: (1, (0..<2_000).map { .int64(2 * $0) })).rows

        let expected: [[Scalar]] = (0..<2_000).map { [.int64($0)] }
        #expect(Array(rows.prefix(2_000)) == expected)
        #expect(rows.count < 3_500)
        #expect(self.log.decodedRows[1] < 2_000)
    }

    @Test func `no split is opened if a key filter has no keys`() throws {
        #expect(try self.run(keys: (1, [.null])).rows.isEmpty)
        #expect(self.log.openedSplits.isEmpty)
    }

    @Test func `no split is opened for an inner join with no build rows`() throws {
        let step = JoinCase(kind: .inner).step
        let build = try BroadcastBuild(HeldRows([.int64, .int64]), step, self.resources.context)
        let edge = Edge(stages: [0], types: step.probeTypes, partitionCount: 1)

        let result = try self.run(output: [0, 1], operators: [.probe(build: edge, step)], builds: [build])

        #expect(result.counts == [0, 0])
        #expect(self.log.openedSplits.isEmpty)
    }

    @Test func `a limit ends the scan, and later splits are not opened`() throws {
        let result = try self.run(operators: [.limit(count: 3, offset: 1_049)])

        #expect(result.rows == [[.int64(1_049)], [.int64(1_050)], [.int64(1_051)]])
        #expect(result.counts == [1_100, 3])
        #expect(self.log.openedSplits == [0, 1_000])
    }

    @Test func `a limit that a later split has reached does not hide an earlier split`() throws {
        let rows = try self.run(operators: [.limit(count: 1, offset: 0)], splits: [2, 3, 0, 1]).rows

        #expect(rows == [[.int64(2_000)], [.int64(0)]])
    }

    @Test func `filter, expand and project pass their rows on and are counted`() throws {
        let (first, zero) = (Expression.column(0, .bigint), Expression.literal(.int64(0), .bigint))
        let operators: [QueryStage.Operator] = [
            .filter([Self.compare(0, .equal, 21)], output: [1]), .expand([[first, zero], [zero, first]]),
            .project([.column(1, .bigint)]),
        ]

        let result = try self.run(output: [0, 1], operators: operators)

        #expect(result.rows == [[.int64(0)], [.int64(42)]])
        #expect(result.counts == [4_000, 1, 2, 2])
    }

    @Test func `an error names the line of its row only while rows correspond to the table`() {
        let earlier = Self.compare(1, .greater, 2_010)
        let test = Expression(.compare(.less), [Self.failing(at: 1_020), .column(0, .bigint)], type: .boolean)
        let project = QueryStage.Operator.project([Self.failing(at: 1_020)])
        let cases: [(filters: [Expression], operators: [QueryStage.Operator], hasLine: Bool)] = [
            ([earlier, test], [], true),
            ([earlier], [.project([.column(0, .bigint)]), project], true),
            ([], [.filter([Self.compare(0, .greater, 1_005)], output: [0]), project], false),
            ([], [.limit(count: nil, offset: 1_005), project], false),
        ]

        for (filters, operators, hasLine) in cases {
            let error = #expect(throws: QueryError.self) { try self.run(filters: filters, operators: operators) }

            let message = error?.message ?? ""
            let isRight = hasLine ? message.hasSuffix(" (numbers, line 1020)") : !message.hasSuffix(")")
            #expect(isRight && error?.row == nil, "\(message)")
        }
    }
}
