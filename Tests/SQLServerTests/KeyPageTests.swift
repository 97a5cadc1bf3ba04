import Columns
import CoreTypes
import Expressions
import QueryPlan
import SeedKit
import Testing
import ViewSnapshots

/// A view with the key `(a, b, c)`, in which `a` has few values, and the rows that it should have.
private struct PagedView {
    static let fields = [Field("c", .bigint), Field("x", .bigint), Field("a", .double), Field("b", .text)]
    static let key = [2, 3, 0]

    var random: SplitMix64
    var writer: ViewWriter
    var rows: [[Scalar]] = []

    init(seed: UInt64) throws {
        self.random = SplitMix64(seed: seed)
        let layout = try ViewLayout(Self.fields.map(\.type.storage), key: Self.key)
        self.writer = try ViewWriter(layout, in: RunSpace(), format: .divided, limitBytes: 1 << 30, error: .cancelled)
        for counts in [[1_500, 1_500], [150], [10]] {
            let removed = (0..<min(counts[0], self.rows.count)).map { _ in self.rows.removeLast() }
            if !removed.isEmpty { try self.write(removed, weight: -1) }
            for count in counts {
                var added = (0..<count).map { _ in Self.fields.indices.map { self.value(of: $0) } }
                added += added.prefix(count / 10)
                try self.write(added, weight: 1)
                self.rows = (self.rows + added).shuffled(using: &self.random)
            }
            try self.writer.commit()
        }
    }

    static func batch(_ rows: [[Scalar]]) -> ColumnBatch {
        let columns = self.fields.enumerated().map { index, field in Column(field.type.storage, rows.map { $0[index] })
        }
        return ColumnBatch(columns, count: rows.count)
    }

    static func column(_ field: Int) -> Expression { .column(field, self.fields[field].type) }

    mutating func write(_ rows: [[Scalar]], weight: Int64) throws {
        try self.writer.add(ChangeBatch(Self.batch(rows), weights: Column(.int64, rows.map { _ in .int64(weight) })))
    }

    mutating func pick<Value>(_ values: [Value]) -> Value { values[Int(self.random.next() % UInt64(values.count))] }

    mutating func value(of field: Int) -> Scalar {
        guard self.random.next() % (field == 0 ? 50 : 10) > 0 else { return .null }
        return switch field {
        case 2: .double(self.pick([-1, -0.0, 0, .nan]))
        case 3: .text(self.pick(["", "m", "n", "some text that is stored out of line"]))
        default: .int64(Int64(self.random.next() % 500))
        }
    }

    /// Returns one of the ways to write a row comparison with a prefix of the key.
    mutating func cursor() -> Expression {
        let comparison: Expression.Comparison = self.pick([.less, .lessOrEqual, .greater, .greaterOrEqual])
        let tests = Self.key.prefix(self.pick([1, 2, 3, 3])).map { field in
            let operands = [Self.column(field), .literal(self.value(of: field), Self.fields[field].type)]
            return { (comparison: Expression.Comparison) in Expression(.compare(comparison), operands, type: .boolean) }
        }
        let form = self.pick([0, 1, 2, 3, 4, 5])
        return tests.dropLast().reversed().reduce(tests[tests.count - 1](comparison)) { rest, test in
            let differs = Expression(.isSame, [test(.equal), .always], type: .boolean).negated
            return switch form {
            case 0: Expression(.conditional, [differs, test(comparison), rest], type: .boolean)
            case 1: .any([test(.greater), .all([test(.equal), rest])])
            case 2: .all([test(.lessOrEqual), .any([test(.less), rest])])
            case 3: .any([test(.less), test(.equal).arguments[0].isNullTest, .all([test(.equal), rest])])
            case 4: .all([Expression(.inList, test(.equal).arguments, type: .boolean), rest])
            default: .all([test(.equal), rest])
            }
        }
    }

    mutating func order(by fields: [Int]) -> [SortKey] {
        fields.map {
            SortKey(Self.column($0), isDescending: self.pick([false, true]), areNullsFirst: self.pick([false, true]))
        }
    }

    /// Plans a query, and returns the rows that its scan reads before it filters them.
    func read(where condition: Expression, _ order: [SortKey], count: Int) throws -> [[Scalar]] {
        let (table, identifiers) = (ViewTable("v", Self.fields, self.writer.snapshot), PlanIdentifiers())
        let columns = Self.fields.map { identifiers.makeColumn($0.name, $0.type) }
        // The reversed fields make the positions in the scan differ from those in the table.
        let plan = LogicalPlan(.scan(table, fields: columns.indices.reversed()), columns: columns.reversed())
            .filtered(condition).sorted(by: order).limited(count: count)
        let options = PlannerOptions(parallelism: 1, memoryBytes: 1 << 26)
        var rows: [[Scalar]] = []
        for case .scan(let scan) in try QueryPlanner.plan([(plan, true)], identifiers: identifiers, options: options)
            .stages.map(\.source)
        {
            let reader = table.makeReader(for: scan.request)
            for (_, split) in try scan.orderedSplits() {
                try reader.open(split)
                while case let count = try reader.advance(), count > 0 {
                    let values = try columns.indices.reversed().map { try reader.column($0, rows: nil) }
                    rows += (0..<count).map { row in values.map { $0[row] } }
                }
            }
        }
        return rows
    }

    /// Returns the first matching rows and their ties, as text because NaN does not equal itself.
    static func page(
        of rows: [[Scalar]],
        where condition: Expression,
        _ order: [SortKey],
        count: Int
    ) throws -> [String] {
        let evaluator = try Evaluator([condition])
        var ranked: [(rank: Int, row: [Scalar])] = []
        for start in stride(from: 0, to: rows.count, by: ColumnBatch.rowLimit) {
            let part = Array(rows[start...].prefix(ColumnBatch.rowLimit))
            let matches = try evaluator.evaluate(self.batch(part))[0]
            ranked += part.indices.filter { matches[$0] == .boolean(true) }.map {
                (self.rank(part[$0], order), part[$0])
            }
        }
        let last = ranked.map(\.rank).sorted().prefix(count).last ?? 0
        return ranked.filter { $0.rank <= last }.map { "\($0.row)" }.sorted()
    }

    static func rank(_ row: [Scalar], _ order: [SortKey]) -> Int {
        order.reduce(0) { rank, key in
            let number: Int? =
                switch row[key.expression.columnID ?? 0] {
                case .int64(let value): Int(value)
                case .double(let value): value.isNaN ? 1 : Int(value)
                case .bytes(let value): Int(value.first ?? 0)
                default: nil
                }
            return rank * 2_000 + (number.map { key.isDescending ? -$0 : $0 } ?? (key.areNullsFirst ? -999 : 999))
        }
    }
}

@Suite struct KeyPageTests {
    @Test(arguments: Seeds.first(2)) func `a scan reads every row of its page`(seed: UInt64) throws {
        var view = try PagedView(seed: seed)
        try #require(view.writer.snapshot.runs.count > 1)

        for _ in 0..<80 {
            let (cursor, other) = (
                view.cursor(), view.pick([view.cursor(), PagedView.column(view.pick([0, 1])).isNullTest])
            )
            let condition = view.pick([cursor, cursor, cursor.negated, .all([cursor, other]), .any([cursor, other])])
            let order = view.order(
                by: view.pick([[2, 3, 0], [2, 3, 0, 1], [2, 3], [2, 0], [3, 0], [2, 1], [0], [1]])
            )
            let count = view.pick([1, 7, 40, 300])
            let read = try view.read(where: condition, order, count: count)

            let pages = try [read, view.rows].map { try PagedView.page(of: $0, where: condition, order, count: count) }
            let isEqual = pages[0] == pages[1]
            #expect(isEqual, "\(condition.text { PagedView.fields[$0].name })")
        }
    }

    @Test(arguments: Seeds.first(2))
    func `a page after a row comparison reads few other rows in any direction`(seed: UInt64) throws {
        var view = try PagedView(seed: seed)

        for _ in 0..<150 {
            let (cursor, order) = (view.cursor(), view.order(by: PagedView.key))
            let condition = view.pick([cursor, cursor, .always])
            let readCount = try view.read(where: condition, order, count: 10).count

            #expect(
                readCount <= 15 * view.writer.snapshot.runs.count,
                "\(condition.text { PagedView.fields[$0].name })"
            )
        }
    }
}
