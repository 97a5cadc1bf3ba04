import Columns
import Expressions
import QueryPlan
import Testing

@testable import QueryEngine

struct AggregateTests {
    private typealias Model = AggregateModel

    private static let keySets: [[Expression]] = [
        [], [SortSample.small], [SortSample.skewed], [SortSample.ascending], [SortSample.text], [SortSample.special],
        [SortSample.flag, SortSample.wide, SortSample.small],
    ]

    /// Runs both phases, and returns the groups in the order of their keys.
    private static func run(
        _ step: AggregateStep,
        _ batches: [ColumnBatch],
        _ context: OperatorContext = SortSample.context(tableBytes: nil)
    ) throws -> [SortSample.Row] {
        let (states, output) = (SortSample.Output(), SortSample.Output())
        let partial = try PartialAggregate(step, context, states)
        for (index, batch) in batches.enumerated() {
            try partial.consume(batch)
            if index % 16 == 9 { try partial.flush() }
        }
        try partial.flush()
        let storages = step.partialTypes.map(\.storage)
        #expect(states.batches.allSatisfy { $0.columns.map(\.storage) == storages })
        try FinalAggregate(step, context).run(SortSample.hold(states.batches), into: output)
        return SortSample.sorted(output.rows, by: step.keys.enumerated().map { SortKey(.column($0, $1.type)) })
    }

    private static func expected(_ step: AggregateStep, _ rows: [SortSample.Row]) -> [SortSample.Row] {
        let keys = step.keys.map { SortKey($0) }
        let groups = keys.isEmpty ? [rows] : SortSample.runs(SortSample.sorted(rows, by: keys), by: keys)
        return groups.map { group in
            step.keys.map { SortSample.value($0, group[0]) } + step.calls.map { Model.result($0, group) }
        }
    }

    /// Returns the result of a function over one column, in batches of two rows.
    private static func result(_ name: String, _ type: SQLType, _ values: [Scalar], size: Int = 2) throws -> Scalar {
        let step = AggregateStep(keys: [], calls: [try Model.call(name, .column(0, type))])
        return try self.run(step, SortSample.batches(values.map { [$0] }, [type], size: size))[0][0]
    }

    private static func code(_ body: () throws -> Void) -> String? {
        do { try body() } catch { return (error as? QueryError)?.code }
        return nil
    }

    @Test(arguments: 0..<28) func `every function agrees with the model`(seed: Int) throws {
        let (count, size) = [(0, 1), (40, 1), (120, 3), (300, 64)][seed / 7]
        let sample = SortSample(seed: UInt64(seed), count: count)
        let batches = SortSample.batches(sample.rows, size: size)

        for calls in [try Model.distributiveCalls(), try Model.holisticCalls() + [Model.call("sum", SortSample.small)]]
        {
            let step = AggregateStep(keys: Self.keySets[seed % 7], calls: calls)
            let expected = Self.expected(step, sample.rows)
            for tableBytes in [nil, 64] {
                let actual = try Self.run(step, batches, SortSample.context(tableBytes: tableBytes))
                #expect(SortSample.difference(actual, expected) == nil, "memory \(tableBytes ?? -1)")
            }
        }
    }

    @Test(arguments: 0..<3) func `groups that do not fit are split and spilled`(seed: Int) throws {
        let sample = SortSample(seed: UInt64(seed), count: 7_000)
        let keys = [[SortSample.skewed], [SortSample.ascending], [SortSample.skewed, SortSample.flag]][seed]
        let calls = [try Model.call("count"), try Model.call(["max", "median", "last"][seed], SortSample.text)]
        let (step, spill) = (AggregateStep(keys: keys, calls: calls), MemorySpillStore())
        let (batches, expected) = (SortSample.batches(sample.rows, size: 500), Self.expected(step, sample.rows))

        let spilled = try Self.run(step, batches, SortSample.context(tableBytes: 64, spill: spill))

        #expect(SortSample.difference(spilled, expected) == nil)
        #expect(SortSample.difference(try Self.run(step, batches), expected) == nil)
        #expect(spill.writtenBytes > 0 && spill.storedBytes == 0)
    }

    @Test(arguments: [([12_000, 0, 6_000], 18_000), ([0, 0, 0], 6_000)])
    func `sorted runs in any order yield one partial state for each key`(starts: [Int], keyCount: Int) throws {
        let step = AggregateStep(keys: [.column(0, .bigint)], calls: [try Model.call("count")])
        let states = SortSample.Output()
        let partial = try PartialAggregate(step, SortSample.context(tableBytes: nil), states)

        for first in starts.flatMap({ stride(from: $0, to: $0 + 6_000, by: 1_000) }) {
            try partial.consume(ColumnBatch([.computed(.int64, count: 2_000) { first + $0 / 2 }], count: 2_000))
        }
        try partial.flush()

        #expect(states.rows.count == keyCount)
        #expect(Set(states.rows.map { $0[1] }) == [.int64(Int64(36_000 / keyCount))])
    }

    @Test func `keys whose tags collide remain different groups`() {
        // Among 200,000 keys, several pairs share their 32-bit tag.
        let table = makeGroupTable([.double])
        var isNumberedInOrder = true

        for start in stride(from: 0, to: 200_000, by: 2_000) {
            let keys = Column.computed(.double, count: 2_000) { Double(start + $0) }
            let groups = table.groups(of: ColumnBatch([keys], count: keys.count))
            let stored = groups.map(table.keys.gathered)?.columns[0]
            isNumberedInOrder = isNumberedInOrder && stored?.values.bytes.equals(keys.values.bytes) == true
        }

        #expect(isNumberedInOrder && table.count == 200_000)
    }

    @Test func `special inputs have exact results`() throws {
        func interval(_ months: Int64, _ days: Int64, _ hours: Int64) -> Scalar {
            .int128(Interval(months: months, days: days, microseconds: hours * 3_600_000_000)?.packed ?? 0)
        }
        let cases: [(String, SQLType, [Scalar], Scalar)] = [
            ("sum", .bigint, [.int64(.max), .int64(.max)], .int128(2 * Int128(Int64.max))),
            ("avg", .decimal(precision: 9, scale: 1), [.int64(1), .int64(2)], .double(0.15)),
            ("stddev", .decimal(precision: 30, scale: 2), Array(repeating: .int128(6_434), count: 3), .double(0)),
            ("variance", .double, [4, 7, 13, 16].map { .double(1e9 + $0) }, .double(30)),
            (
                "stddev_pop", .decimal(precision: 38, scale: 10),
                [-1, 1].map { .int128($0 * 17_057_202_420_000_000_000) }, .double(1_705_720_242)
            ),
            ("var_pop", .double, [.double(.infinity)], .double(.nan)),
            ("min", .double, [.double(.nan)], .double(.nan)),
            ("max", .double, [.double(.nan), .double(1)], .double(.nan)),
            ("sum", .interval, [interval(1, -1, 1), .null, interval(-3, -2, 5)], interval(-2, -3, 6)),
            ("avg", .interval, [interval(1, 0, 0), interval(0, 1, 2)], interval(0, 15, 13)),
            ("median", .interval, [interval(0, 0, 1), interval(0, 0, 3)], interval(0, 0, 2)),
            ("median", .date, [.int64(0), .int64(1)], .int64(43_200_000_000)),
            ("array_agg", .text, [.text("a\"b"), .null], .text(#"["a\"b",null]"#)),
            ("string_agg", .integer, [.int64(1), .null, .int64(2)], .text("1,2")),
            ("sum", .null, [.null], .null), ("max", .null, [.null], .null),
        ]

        for (name, type, values, expected) in cases {
            let actual = try Self.result(name, type, values)
            #expect(SortSample.difference([[actual]], [[expected]]) == nil, "\(name) of \(type)")
        }
    }

    @Test func `equal intervals form one group, which keeps the form of its first key`() throws {
        let forms = [(1, 0), (0, 1), (0, 30)].map {
            Scalar.int128(Interval(months: $0, days: $1, microseconds: 0)?.packed ?? 0)
        }
        let step = AggregateStep(keys: [.column(0, .interval)], calls: [try Model.call("count")])

        let groups = try Self.run(step, SortSample.batches(forms.map { [$0] }, [.interval], size: 2))

        #expect(groups == [[forms[1], .int64(1)], [forms[0], .int64(2)]])
    }

    @Test func `a sum that is out of range is an error`() {
        let (type, greatest) = (
            SQLType.decimal(precision: 38, scale: 0),
            Int128(10_000_000_000_000_000_000) * 10_000_000_000_000_000_000 - 1
        )
        let cases: [(SQLType, [Scalar])] = [
            (type, [.int128(greatest), .int128(1)]), (type, [.int128(greatest), .int128(greatest)]),
            (type, Array(repeating: .int128(-greatest), count: 4)), (.double, [.double(1e308), .double(1e308)]),
        ]

        for (type, values) in cases { #expect(Self.code { _ = try Self.result("sum", type, values) } == "overflow") }
    }

    @Test func `an argument is not evaluated for rows that its filter rejects`() throws {
        let (value, six) = (Expression.column(0, .bigint), Model.integer(6))
        let filter = try Expression.makeComparison(.notEqual, value, Model.integer(0), at: nil)
        let call = try Model.call("max", .makeArithmetic(.divide, six, value, at: nil), filter: filter)
        let batches = SortSample.batches([0, 3, 0, 0, 2].map { [.int64($0)] }, [.bigint], size: 2)

        #expect(try Self.run(AggregateStep(keys: [], calls: [call]), batches) == [[.int64(3)]])
    }

    @Test(arguments: [256, 257, 3_000, 40_000]) func `a distinct count is within five per cent`(count: Int) throws {
        let values = (0..<count + count / 2).map { Scalar.int64(Int64($0 % count)) }

        let result = try Self.result("approx_count_distinct", .bigint, values, size: 200)

        let error = if case .int64(let estimate) = result { abs(Int(estimate) - count) } else { Int.max }
        #expect(error <= (count > 256 ? count / 20 : 0))
    }

    @Test func `a text state does not grow with the number of replacements`() {
        let accumulator = ChoiceAccumulator(.greater, [.bytes])
        let prefix = String(repeating: "x", count: 500)

        for index in 1_000..<3_000 {
            accumulator.merge([Column(.bytes, [.text(prefix + String(index))])], into: nil, groupCount: 1)
        }

        #expect(accumulator.byteCount < 50_000)
        #expect(accumulator.states(of: 0..<1)[0].scalars == [.text(prefix + "2999")])
    }

    @Test func `calls share their states`() throws {
        let calls = try ["sum", "avg", "count"].map { try Model.call($0, SortSample.small) }

        #expect(AggregateStep(keys: [], calls: calls).partialTypes == [.decimal(precision: 38, scale: 0), .bigint])
    }

    @Test func `a call with wrong arguments is refused`() throws {
        let cases: [(String, [Expression], String)] = [
            ("sum", [], "argument-count"), ("count", [SortSample.id, SortSample.id], "argument-count"),
            ("sum", [SortSample.text], "type-mismatch"), ("sum", [SortSample.flag], "type-mismatch"),
            ("bool_or", [SortSample.id], "type-mismatch"), ("bit_or", [SortSample.plain], "type-mismatch"),
            ("percentile_cont", [SortSample.text, Model.double(0.5)], "type-mismatch"),
            ("percentile_cont", [SortSample.id, Model.double(1.5)], "invalid-argument"),
            ("percentile_disc", [SortSample.id, SortSample.plain], "invalid-argument"),
        ]

        for (name, arguments, code) in cases {
            #expect(Self.code { _ = try AggregateCall.make(name, arguments) } == code)
        }
        #expect(try AggregateCall.make("lower", [SortSample.text]) == nil)
    }
}
