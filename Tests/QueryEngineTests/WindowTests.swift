import Columns
import CoreTypes
import Expressions
import QueryEngine
import Testing

struct WindowTests {
    private typealias Model = AggregateModel

    private static func run(
        _ window: WindowSpecification,
        _ batches: [ColumnBatch],
        _ types: [SQLType] = SortSample.types,
        tableBytes: Int? = nil,
        blockRows: Int = 1_000
    ) throws -> [SortSample.Row] {
        let output = SortSample.Output()
        try WindowOperator(window, types, SortSample.context(tableBytes: tableBytes), blockRows: blockRows).run(
            SortSample.hold(batches),
            into: output
        )
        return output.rows.map { Array($0[types.count...]) }
    }

    private static func positionCalls() throws -> [AggregateCall] {
        let (text, fallback) = (SortSample.text, Expression.literal(.text("the default of the call"), .text))
        return try ["row_number", "rank", "dense_rank", "percent_rank", "cume_dist"].map { try Model.call($0) } + [
            Model.call("ntile", Model.integer(4)), Model.call("lag", text),
            Model.call("lead", text, Model.integer(2), fallback),
            Model.call("lag", text, Model.integer(-3)), Model.call("lag", text, SortSample.small, fallback),
            Model.call("lead", text, Model.integer(.min)), Model.call("first_value", text),
            Model.call("last_value", text),
            Model.call("nth_value", text, Model.integer(2)),
        ]
    }

    private static func bound(
        _ unit: WindowCall.FrameUnit,
        _ key: SortKey?,
        _ random: inout SplitMix64,
        reach: Int
    ) throws -> WindowCall.FrameBound {
        let (choice, offset) = (random.next(in: 0..<5), Int64(random.next(in: -reach..<reach + 1)))
        guard choice > 1 else { return choice == 0 ? .unbounded : .currentRow }
        guard unit == .range else { return .offset(offset) }
        guard let key, key.expression == SortSample.plain else { return .currentRow }
        return .value(Expression(.arithmetic(.add), [key.expression, Model.double(Double(offset) / 4)], type: .double))
    }

    @Test(arguments: 0..<48) func `every function agrees with the model in every kind of frame`(seed: Int) throws {
        var random = SplitMix64(seed: UInt64(seed))
        let (count, size) = [(30, 1), (60, 3), (1, 1), (80, 2_048)][seed % 4]
        let sample = SortSample(seed: random.next(), count: seed == 0 ? 0 : count)
        let partition = [[], [SortSample.flag], [SortSample.small, SortSample.flag]][random.next(in: 0..<3)]
        let key = SortKey(
            seed % 3 == 0 ? SortSample.special : SortSample.plain,
            isDescending: seed % 5 < 2,
            areNullsFirst: seed % 7 < 3
        )
        var window = WindowSpecification(partition: partition, order: seed % 11 == 1 ? [] : [key], calls: [])
        for call in try Self.positionCalls() + Model.distributiveCalls() + Model.holisticCalls()
        where random.next(in: 0..<3) == 0 {
            var windowCall = WindowCall(call)
            windowCall.unit = [.rows, .range, .groups][random.next(in: 0..<3)]
            windowCall.start = try Self.bound(windowCall.unit, window.order.first, &random, reach: 5)
            windowCall.end = try Self.bound(windowCall.unit, window.order.first, &random, reach: 5)
            windowCall.ignoresNulls = AggregateFunctions.isWindowFunction(call.function) && random.next(in: 0..<2) == 0
            window.calls.append(windowCall)
        }
        let expected = WindowModel.results(window, sample.rows)

        for tableBytes in [nil, 64] {
            let actual = try Self.run(window, SortSample.batches(sample.rows, size: size), tableBytes: tableBytes)
            #expect(SortSample.difference(actual, expected) == nil, "memory \(tableBytes ?? -1)")
        }
    }

    @Test(arguments: 0..<24) func `aggregates agree with the model if frames span many blocks`(seed: Int) throws {
        var random = SplitMix64(seed: UInt64(seed))
        let sample = SortSample(seed: random.next(), count: 70)
        let key = SortKey(SortSample.plain, isDescending: seed % 2 == 0)
        var window = WindowSpecification(partition: seed % 3 == 0 ? [SortSample.flag] : [], order: [key], calls: [])
        for call in try Model.distributiveCalls() + Model.holisticCalls() where random.next(in: 0..<3) == 0 {
            var windowCall = WindowCall(call)
            windowCall.unit = [.rows, .range, .groups][random.next(in: 0..<3)]
            windowCall.start = try Self.bound(windowCall.unit, key, &random, reach: 25)
            windowCall.end = try Self.bound(windowCall.unit, key, &random, reach: 25)
            window.calls.append(windowCall)
        }
        let batches = SortSample.batches(sample.rows, size: 16)

        let actual = try Self.run(window, batches, tableBytes: seed % 4 < 2 ? 64 : 20_000, blockRows: 1 + seed % 5)

        #expect(SortSample.difference(actual, WindowModel.results(window, sample.rows)) == nil)
    }

    @Test(arguments: [nil, 64]) func `frames and partitions may span many batches`(tableBytes: Int?) throws {
        let (count, size, value) = (11_000, 7_000, Expression.column(0, .bigint))
        func call(
            _ call: AggregateCall,
            _ start: WindowCall.FrameBound,
            _ end: WindowCall.FrameBound,
            _ unit: WindowCall.FrameUnit = .rows
        ) -> WindowCall {
            var result = WindowCall(call)
            (result.unit, result.start, result.end) = (unit, start, end)
            return result
        }
        let (sum, earlier) = (
            try Model.call("sum", value), try Expression.makeArithmetic(.subtract, value, Model.integer(2_500), at: nil)
        )
        var lead = call(try Model.call("lead", value, Model.integer(2_500)), .unbounded, .currentRow)
        lead.ignoresNulls = true
        let calls = [
            call(sum, .unbounded, .currentRow), call(sum, .unbounded, .unbounded), call(sum, .currentRow, .unbounded),
            call(sum, .value(earlier), .currentRow, .range),
            call(try Model.call("max", value), .offset(-1), .offset(2_500), .groups),
            call(try Model.call("median", value), .unbounded, .unbounded),
            call(try Model.call("median", value), .offset(-2_500), .currentRow),
            call(try Model.call("mode", value), .offset(-2), .offset(1)),
            call(try Model.call("dense_rank"), .unbounded, .currentRow), lead,
            call(try Model.call("lag", value, .column(1, .bigint)), .unbounded, .currentRow),
        ]
        let rows = (0..<count).reversed().map { [Scalar.int64(Int64($0)), .int64(Int64($0 / size))] }
        let window = WindowSpecification(partition: [.column(1, .bigint)], order: [SortKey(value)], calls: calls)

        let actual = try Self.run(
            window,
            SortSample.batches(rows, [.bigint, .bigint], size: 1_500),
            [.bigint, .bigint],
            tableBytes: tableBytes
        )

        func total(_ first: Int, _ last: Int) -> Scalar { .int128(Int128((first + last) * (last - first + 1) / 2)) }
        func integer(_ value: Int) -> Scalar { .int64(Int64(value)) }
        let expected = (0..<count).map { row -> SortSample.Row in
            let (first, last) = row < size ? (0, size - 1) : (size, count - 1)
            let start = max(row - 2_500, first)
            var values = [
                total(first, row), total(first, last), total(row, last), total(start, row),
                integer(min(row + 2_500, last)),
            ]
            values += [.double(Double(first + last) / 2), .double(Double(start + row) / 2)]
            values += [
                integer(max(row - 2, first)), integer(row - first + 1),
                row + 2_500 > last ? .null : integer(row + 2_500),
            ]
            return values + [row == size ? .null : integer(row - row / size)]
        }
        #expect(SortSample.difference(actual, expected) == nil)
    }

    @Test func `a sliding sum forgets a large value exactly`() throws {
        var call = WindowCall(try Model.call("sum", .column(0, .double)))
        (call.unit, call.start) = (.rows, .offset(-1))
        let batches = SortSample.batches([1e20, .infinity, 1, 2, 3].map { [.double($0)] }, [.double], size: 2)

        let actual = try Self.run(WindowSpecification(partition: [], order: [], calls: [call]), batches, [.double])

        #expect(actual == [1e20, .infinity, .infinity, 3, 5].map { [.double($0)] })
    }

    @Test func `equal intervals are peers`() throws {
        let forms = [(0, 1), (1, 0), (0, 30)].map {
            Scalar.int128(Interval(months: $0, days: $1, microseconds: 0)?.packed ?? 0)
        }
        let window = WindowSpecification(
            partition: [],
            order: [SortKey(.column(0, .interval))],
            calls: [WindowCall(try Model.call("rank"))]
        )

        let ranks = try Self.run(window, SortSample.batches(forms.map { [$0] }, [.interval], size: 2), [.interval])

        #expect(ranks == [[.int64(1)], [.int64(2)], [.int64(2)]])
    }

    @Test func `lead and first_value skip a gap of NULLs`() throws {
        let (value, values) = (Expression.column(0, .bigint), [10, 20, 30, 40, nil, nil, 70, 80, nil] as [Int64?])
        var calls = [try Model.call("lead", value, Model.integer(2)), try Model.call("first_value", value)].map(
            WindowCall.init
        )
        (calls[0].ignoresNulls, calls[1].ignoresNulls) = (true, true)
        (calls[1].unit, calls[1].start, calls[1].end) = (.rows, .offset(1), .unbounded)
        func scalars(_ values: [Int64?]) -> [Scalar] { values.map { $0.map(Scalar.int64) ?? .null } }
        let batches = SortSample.batches(scalars(values).map { [$0] }, [.bigint], size: 2)

        let actual = try Self.run(WindowSpecification(partition: [], order: [], calls: calls), batches, [.bigint])

        #expect(actual.map { $0[0] } == scalars([30, 40, 70, 80, 80, 80, nil, nil, nil]))
        #expect(actual.map { $0[1] } == scalars([20, 30, 40, 70, 70, 70, 80, nil, nil]))
    }

    @Test func `an invalid call is an error`() throws {
        var distinct = try Model.call("sum", SortSample.id)
        distinct.isDistinct = true
        let cases = [
            (distinct, "unsupported"), (try Model.call("rank", filter: SortSample.flag), "unsupported"),
            (try Model.call("ntile", Model.integer(0)), "invalid-argument"),
            (try Model.call("nth_value", SortSample.id, Model.integer(-1)), "invalid-argument"),
        ]
        let batches = SortSample.batches(SortSample(seed: 1, count: 3).rows, size: 3)

        for (call, code) in cases {
            let window = WindowSpecification(partition: [], order: [], calls: [WindowCall(call)])
            #expect(#expect(throws: QueryError.self) { try Self.run(window, batches) }?.code == code)
        }
    }
}

/// The window functions, computed by testing each row of a partition for each frame.
private struct WindowModel {
    let rows: [SortSample.Row]
    let order: [SortKey]

    /// The number of each row's peer group.
    let groups: [Int]

    static func results(_ window: WindowSpecification, _ rows: [SortSample.Row]) -> [SortSample.Row] {
        let keys = window.partition.map { SortKey($0) }
        return SortSample.runs(SortSample.sorted(rows, by: keys + window.order), by: keys).flatMap { partition in
            let groups = SortSample.runs(partition, by: window.order).enumerated().flatMap {
                Array(repeating: $0, count: $1.count)
            }
            let model = WindowModel(rows: partition, order: window.order, groups: groups)
            return partition.indices.map { row in window.calls.map { model.result($0, at: row) } }
        }
    }

    /// Returns a negative number, zero or a positive number if another row is before, at or after a row's bound.
    private func side(of other: Int, _ bound: WindowCall.FrameBound, _ unit: WindowCall.FrameUnit, at row: Int) -> Int {
        let distance = unit == .rows ? other - row : self.groups[other] - self.groups[row]
        switch bound {
        case .unbounded: return 0
        case .currentRow: return distance
        case .offset(let offset): return distance - Int(offset)
        case .value(let sum):
            var limit = Scalar.null
            if case .double(let key) = SortSample.value(sum.arguments[0], self.rows[row]),
                case .double(let offset) = sum.arguments[1].literalValue
            {
                limit = .double(key + offset)
            }
            return SortSample.compare(SortSample.value(sum.arguments[0], self.rows[other]), limit, by: self.order[0])
        }
    }

    private func result(_ window: WindowCall, at row: Int) -> Scalar {
        let (call, count) = (window.call, self.rows.count)
        let arguments = call.arguments.map { SortSample.value($0.arguments.first ?? $0, self.rows[row]) }
        var number = 1
        if case .int64(let given) = arguments.dropFirst().first { number = Int(max(given, -1_000)) }
        func values(_ rows: some Sequence<Int>) -> [Scalar] {
            rows.map { SortSample.value(call.arguments[0], self.rows[$0]) }.filter {
                !window.ignoresNulls || $0 != .null
            }
        }
        let before = self.groups.count { $0 < self.groups[row] }
        switch call.function {
        case "row_number": return .int64(Int64(row + 1))
        case "rank": return .int64(Int64(before + 1))
        case "dense_rank": return .int64(Int64(self.groups[row] + 1))
        case "percent_rank": return .double(count == 1 ? 0 : Double(before) / Double(count - 1))
        case "cume_dist": return .double(Double(self.groups.count { $0 <= self.groups[row] }) / Double(count))
        case "ntile": return .int64(Int64((0..<count).map { $0 % 4 + 1 }.sorted()[row]))
        case "lag", "lead":
            guard arguments[1] != .null, number != 0 else { return number == 0 ? arguments[0] : .null }
            let candidates =
                (number > 0) == (call.function == "lead") ? values(row + 1..<count) : values((0..<row).reversed())
            return candidates.dropFirst(abs(number) - 1).first ?? arguments.dropFirst(2).first ?? .null
        default: break
        }
        let frame = self.rows.indices.filter {
            self.side(of: $0, window.start, window.unit, at: row) >= 0
                && self.side(of: $0, window.end, window.unit, at: row) <= 0
        }
        return switch call.function {
        case "first_value", "nth_value": values(frame).dropFirst(number - 1).first ?? .null
        case "last_value": values(frame).last ?? .null
        default: AggregateModel.result(call, frame.map { self.rows[$0] })
        }
    }
}
