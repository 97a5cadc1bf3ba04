import Columns
import Expressions
import QueryEngine
import SeedKit
import StreamQuery
import Testing

@testable import StreamOperators

func call(_ name: String, _ arguments: Expression...) throws -> AggregateCall {
    guard let call = try AggregateCall.make(name, arguments) else { throw Failure("\(name) is not an aggregate") }
    return call
}

func less(_ left: Int, _ right: Int, _ type: SQLType = .integer) -> Expression {
    Expression(.compare(.less), [.column(left, type), .column(right, type)], type: .boolean)
}

@Suite struct ModelTests {
    @Test func `encoded rows decode exactly and sort as their values do`() throws {
        for seed in Seeds.first(60) {
            var source = RandomChanges(seed: seed)
            let types = source.types(3)
            let orders = types.map { _ in
                KeyOrder(isDescending: source.number(2) == 0, areNullsFirst: source.number(2) == 0)
            }
            let (codec, rows) = (RowCodec(types, orders: orders), (0..<40).map { _ in source.row(types) })

            let encoded = codec.encode(ColumnBatch(rows, types))

            let decoded = try codec.decode(encoded).rows
            let isExact = zip(rows, decoded).allSatisfy { Bag([($0, 1)]) == Bag([($1, 1)]) }
            let isOrdered = rows.indices.dropFirst().allSatisfy { index in
                let (left, right) = (
                    encoded[index - 1].dropLast(codec.formBytes), encoded[index].dropLast(codec.formBytes)
                )
                return left.compare(right).signum()
                    == Self.compare(rows[index - 1], rows[index], types, Array(orders.enumerated()))
                    && codec.length(ofFirst: 3, in: encoded[index]) == right.count
            }
            #expect(isExact && isOrdered, "seed \(seed)")
        }
    }

    @Test func `a truncated row is an error, and a changed one never crashes`() throws {
        for seed in Seeds.first(60) {
            var source = RandomChanges(seed: seed)
            let types = source.types(4)
            let codec = RowCodec(types, orders: [KeyOrder(isDescending: true)])
            let encoded = codec.encode(ColumnBatch([source.row(types)], types))
            func decodes(_ bytes: [UInt8]) -> Bool {
                var rows = ByteRows()
                withExtendedLifetime(Buffer(copying: bytes)) { rows.append($0.bytes) }
                return codec.length(ofFirst: 4, in: rows[0]) <= bytes.count && (try? codec.decode(rows)) != nil
            }
            let bytes = withExtendedLifetime(encoded) { $0[0].array }

            for index in bytes.indices {
                var changed = bytes
                changed[index] = source.pick([0, 1, 0x77, 0x88, 0x89, 0xFE, 0xFF])
                _ = decodes(changed)
            }

            #expect(!bytes.indices.contains { decodes(Array(bytes[..<$0])) }, "seed \(seed)")
        }
    }

    @Test func `aggregates equal the batch result after every flush`() throws {
        for seed in Seeds.first(90) {
            var source = RandomChanges(seed: seed)
            let types =
                source.types(3) + [
                    source.pick([.integer, .bigint, .double, .wide, .interval]), .double, .bigint, .text, .boolean,
                ]
            let (keys, updates) = (source.pick([[], [0], [1, 0]]), source.number(3) > 0)
            let all = try Self.calls(types, updates: updates)
            let calls = (0..<source.number(7)).map { _ in
                var call = source.pick(source.pick(all))
                if source.number(3) == 0 { call.filter = .column(7, .boolean) }
                // It is unspecified which of the equal values DISTINCT keeps, and in which order.
                let isAmbiguous = call.type == .interval || call.function == "json_agg" || call.function == "string_agg"
                call.isDistinct =
                    source.number(3) == 0 && !call.arguments.isEmpty
                    && (!isAmbiguous || call.arguments[0].type == .text)
                if call.isDistinct, isAmbiguous || (call.function == "last" && call.order.isEmpty) {
                    call.order = [SortKey(call.arguments[0])]
                }
                return call
            }
            let output = keys.map { types[$0] } + calls.map(\.type)
            let stage = StreamQuery.Stage(.aggregate(keys: keys, calls: calls), [types], output, updates: [updates])
            func comparable(_ row: Row) -> Row {
                output.canonical(
                    row.map { if case .double(let value) = $0 { .double(Double(Float(value + 0.013))) } else { $0 } }
                )
            }

            try source.run(stage, comparable: comparable) { live in
                var groups = Dictionary(grouping: live[0]) { row in keys.map { types[$0].canonical(row[$0]) } }
                if keys.isEmpty { groups[[]] = live[0] }
                return try groups.values.map { rows in
                    try keys.map { rows[0][$0] } + calls.map { try Self.result($0, rows, types) }
                }
            }
        }
    }

    /// Returns the common calls, and calls of all other functions whose results are specified.
    private static func calls(_ types: [SQLType], updates: Bool) throws -> [[AggregateCall]] {
        let columns = types.enumerated().map { Expression.column($0, $1) }
        let (any, number, real, whole, text, flag) = (
            columns[2], columns[3], columns[4], columns[5], columns[6], columns[7]
        )
        var common = [try call("count"), try call("count_if", flag), try call("count", number)]
        common +=
            try ["count", "min", "max"].map { try call($0, any) }
            + ["sum", "avg", "min", "max"].map { try call($0, number) }
        var others = try ["mode", "approx_count_distinct"].map { try call($0, any) }
        others +=
            try ["bit_and", "bit_or", "bit_xor"].map { try call($0, whole) }
            + ["bool_and", "bool_or"].map { try call($0, flag) }
        others += try ["stddev_samp", "stddev_pop", "var_samp", "var_pop", "median"].map { try call($0, real) }
        others += try ["covar_samp", "covar_pop", "corr", "regr_count", "regr_avgx"].map { try call($0, real, real) }
        others += try ["quantile_cont", "quantile_disc"].map { try call($0, real, .literal(.double(0.25), .double)) }
        var ordered = try ["first", "last", "any_value", "string_agg", "json_agg"].map { try call($0, text) }
        // Without retractions, these functions follow the order of arrival.
        if !updates { others += ordered }
        ordered += try ["arg_min", "arg_max"].map { try call($0, text, any) }
        for index in ordered.indices { ordered[index].order = [SortKey(whole, isDescending: true), SortKey(text)] }
        return [common, others + ordered]
    }

    /// Computes a call from all rows of a group with the batch code.
    private static func result(_ call: AggregateCall, _ all: [Row], _ types: [SQLType]) throws -> Scalar {
        var (plain, seen) = (call, Set<Row>())
        (plain.isDistinct, plain.filter) = (false, nil)
        let columns = plain.expressions.compactMap(\.columnID)
        let rows = all.filter { row in
            (call.filter == nil || row[7] == .boolean(true))
                && (!call.isDistinct || seen.insert(columns.map { types[$0].canonical(row[$0]) }).inserted)
        }
        guard !rows.isEmpty else { return call.resultOfNoRows }
        let layout = AggregateLayout([plain])
        let states = GroupStates(layout, context: Harness.context())
        try states.merge(
            try StateEvaluator(layout).evaluate(ColumnBatch(rows, types)).columns,
            into: nil,
            groupCount: 1
        )
        return try states.results(groupCount: 1)()?.columns[0][0] ?? .null
    }

    @Test func `joins equal a nested loop after every flush`() throws {
        for seed in Seeds.first(112) {
            var source = RandomChanges(seed: seed)
            let kinds: [StreamJoinStep.Kind] = [.inner, .left, .right, .full, .semi, .anti, .mark]
            let (kind, types, isSelfJoin) = (kinds[Int(seed % 7)], source.types(3) + [.integer], source.number(5) == 0)
            let keys = source.pick([[], [0], [0], [1, 0]]).map {
                StreamJoinStep.Key(left: $0, right: $0, matchesNull: source.number(3) == 0)
            }
            let visible = kind == .mark ? [0, 1, 2, 3, 8] : Array(0..<(kind == .semi || kind == .anti ? 4 : 8))
            let step = StreamJoinStep(
                kind,
                keys: keys,
                residual: source.pick([nil, less(3, 7)]),
                output: visible.filter { _ in source.number(4) > 0 }
            )
            let updates =
                isSelfJoin
                ? [true, true]
                : source.pick([[true, true], [true, true], [false, false], [true, false], [false, true]])
            let output = step.output.map { (types + types + [.boolean])[$0] }

            try source.run(
                .init(.join(step), [types, types], output, updates: updates),
                batchLimit: 12,
                isSelfJoin: isSelfJoin
            ) { live in
                Self.join(step, live[0], live[1], types).map { row in step.output.map { row[$0] } }
            }
        }
    }

    private static func join(_ step: StreamJoinStep, _ lefts: [Row], _ rights: [Row], _ types: [SQLType]) -> [Row] {
        func matches(_ left: Row, _ right: Row) -> Bool {
            step.keys.allSatisfy {
                types[$0.left].compare(left[$0.left], right[$0.right]) == 0
                    && ($0.matchesNull || left[$0.left] != .null)
            } && (step.residual == nil || (right[3] != .null && types[3].compare(left[3], right[3]) < 0))
        }
        let nulls = Row(repeating: .null, count: 4)
        let result = lefts.flatMap { left -> [Row] in
            let pairs = rights.filter { matches(left, $0) }.map { left + $0 }
            return switch step.kind {
            case .inner, .right: pairs
            case .left, .full: pairs.isEmpty ? [left + nulls] : pairs
            case .semi, .anti: pairs.isEmpty == (step.kind == .anti) ? [left] : []
            case .mark: [left + nulls + [.boolean(!pairs.isEmpty)]]
            }
        }
        guard step.kind == .right || step.kind == .full else { return result }
        return result + rights.filter { right in !lefts.contains { matches($0, right) } }.map { nulls + $0 }
    }

    @Test func `ranks equal a sort after every flush`() throws {
        for seed in Seeds.first(120) {
            var source = RandomChanges(seed: seed)
            let types = source.types(4)
            let order = source.pick([[], [2], [2], [3, 0]]).map {
                SortKey(
                    .column($0, types[$0]),
                    isDescending: source.number(2) == 0,
                    areNullsFirst: source.number(2) == 0
                )
            }
            let step = RankStep(
                keys: source.pick([[], [0], [1, 0]]),
                order: order,
                function: source.pick([.rowNumber, .rowNumber, .rank, .denseRank]),
                ranks: source.pick([1...1, 1...1, 1...3, 2...2, 3...10, 4...Int.max]),
                outputsRank: source.number(2) == 0
            )
            let output = types + (step.outputsRank ? [.bigint] : [])
            let stage = StreamQuery.Stage(.rank(step), [types], output, updates: [source.number(2) == 0])

            try source.run(stage, batchLimit: 40, comparable: output.canonical) { live in
                Dictionary(grouping: live[0]) { row in step.keys.map { types[$0].canonical(row[$0]) } }.values
                    .flatMap { Self.ranked($0, step, types) }
            }
        }
    }

    private static func ranked(_ rows: [Row], _ step: RankStep, _ types: [SQLType]) -> [Row] {
        let orders = step.order.map { (offset: $0.expression.columnID ?? 0, element: $0.keyOrder) }
        let total = orders + types.indices.map { ($0, KeyOrder()) }
        let sorted = rows.sorted { self.compare($0, $1, types, total) < 0 }
        var rank = 0
        return sorted.enumerated().compactMap { index, row in
            if index == 0 || step.function == .rowNumber || self.compare(sorted[index - 1], row, types, orders) != 0 {
                rank = step.function == .denseRank ? rank + 1 : index + 1
            }
            return step.ranks.contains(rank) ? row + (step.outputsRank ? [.int64(Int64(rank))] : []) : nil
        }
    }

    private static func compare(
        _ left: Row,
        _ right: Row,
        _ types: [SQLType],
        _ orders: [(offset: Int, element: KeyOrder)]
    ) -> Int {
        for (column, order) in orders {
            let result = types[column].compare(left[column], right[column])
            let isReversed = left[column] == .null || right[column] == .null ? order.areNullsFirst : order.isDescending
            if result != 0 { return isReversed ? -result : result }
        }
        return 0
    }

    @Test func `unchecked changes are normalised to those of a table`() throws {
        for seed in Seeds.first(30) {
            var source = RandomChanges(seed: seed)
            let (types, replaces) = (source.types(3), seed % 2 == 0)
            let keys = replaces ? [2, 0] : [0, 1, 2]
            let harness = try source.harness(.init(.normalise(keys: keys, replaces: replaces), [types], types))
            var (table, actual) = ([Row: Change](), Bag())

            for _ in 0..<5 {
                let changes: [Change] = (0..<source.pick([1, 60])).map { _ in
                    (source.row(types), source.pick([1, 1, -1]))
                }
                try harness.send(changes)
                for (row, weight) in changes {
                    let key = keys.map { types[$0].canonical(row[$0]) }
                    let new: Change =
                        replaces ? (row, weight) : (table[key]?.row ?? row, (table[key]?.weight ?? 0) + weight)
                    table[key] = new.weight > 0 ? new : nil
                }
                for (row, weight) in try harness.flush() { actual.add(row, weight) }
                try harness.checkpoint(restoringAt: source.pick([nil, 1, 3]))
            }

            #expect(actual == Bag(Array(table.values)), "seed \(seed)")
        }
    }

    @Test func `a sink emits the net change of each key, however the changes are ordered`() throws {
        for seed in Seeds.first(30) {
            var source = RandomChanges(seed: seed)
            let (types, mode) = (
                source.types(3),
                source.pick([SinkMode.upsert(keys: [2, 0]), .changes(keys: [2, 0]), .changes(keys: nil)])
            )
            let harness = try source.harness(.init(.sink(0, mode), [types], types))
            func key(_ row: Row) -> Row { [2, 0].map { types[$0].canonical(row[$0]) } }
            var table: [Row: Row] = [:]
            for _ in 0..<4 {
                var changes: [Change] = []
                for row in (0..<source.pick([2, 150])).map({ _ in source.row(types) }) {
                    if let old = table.removeValue(forKey: key(row)) { changes.append((old, -1)) }
                    guard source.number(4) > 0 else { continue }
                    table[key(row)] = row
                    changes.append((row, 1))
                }
                changes.shuffle(using: &source.random)

                for start in stride(from: 0, to: changes.count, by: 20) {
                    try harness.send(Array(changes[start...].prefix(20)))
                }
                let output = try harness.flush()

                let net = Bag(changes)
                var expected = net
                for (row, _) in changes where mode == .upsert(keys: [2, 0]) && table[key(row)] != nil {
                    if expected.add(row, 0) < 0 { expected.add(row, 1) }
                }
                let isPaired = output.indices.allSatisfy { index in
                    output[index].weight > 0 || table[key(output[index].row)] == nil
                        || key(output[index + 1 < output.count ? index + 1 : 0].row) == key(output[index].row)
                }
                let isNet = Bag(output) == expected && output.count == expected.weights.count
                #expect(
                    isNet && (isPaired || mode == .changes(keys: nil)) && harness.spill.storedBytes == 0,
                    "seed \(seed)"
                )
            }
        }
    }
}
