import Columns
import Counters
import Expressions
import QueryEngine
import RowState
import StreamQuery
import Testing

@testable import StreamOperators

/// Returns a change of a row of integers.
private func change(_ weight: Int64, _ values: Int64?...) -> Change {
    (values.map { $0.map(Scalar.int64) ?? .null }, weight)
}

extension Harness {
    /// Sends changes and flushes, and fails unless the output is exactly as expected.
    fileprivate func check(_ changes: [Change], input: Int = 0, emits expected: [Change], line: Int = #line) throws {
        try self.send(changes, input: input)
        let output = try self.flush()
        guard Bag(output) == Bag(expected), output.count == expected.count else {
            throw Failure("line \(line): the output is \(output.prefix(8))")
        }
    }

    /// Returns the error that some changes cause by the next flush.
    fileprivate func failure(_ changes: [Change]) -> QueryError? {
        do { try self.check(changes, emits: []) } catch { return error as? QueryError }
        return nil
    }
}

@Suite struct ScenarioTests {
    @Test func `a join emits only the last version of a row that changes between two flushes`() throws {
        let harness = try Harness(Self.join(.inner))
        try harness.send([change(1, 1, 7), change(1, 1, 8)])
        try harness.check([change(1, 1, 0)], input: 1, emits: [change(1, 7, 0), change(1, 8, 0)])

        for version in Int64(1)..<200 {
            try harness.send([change(-1, 1, version - 1), change(1, 1, version)], input: 1)
        }

        try harness.check([], emits: [change(-1, 7, 0), change(-1, 8, 0), change(1, 7, 199), change(1, 8, 199)])
    }

    private static let pair: [SQLType] = [.integer, .integer]
    private static let value = Expression.column(1, .integer)

    private static func aggregate(
        _ calls: [AggregateCall],
        of type: SQLType = .integer,
        timeToLive: Int64? = nil
    ) throws -> Harness {
        var stage = StreamQuery.Stage(
            .aggregate(keys: [0], calls: calls),
            [[.integer, type]],
            [.integer] + calls.map(\.type)
        )
        stage.timeToLive = timeToLive
        return try Harness(stage)
    }

    private static func join(
        _ kind: StreamJoinStep.Kind,
        residual: Expression? = nil,
        updates: Bool = true
    ) -> StreamQuery.Stage {
        let step = StreamJoinStep(
            kind,
            keys: [.init(left: 0, right: 0)],
            residual: residual,
            output: kind == .semi ? [0, 1] : [1, 3]
        )
        return .init(.join(step), [self.pair, self.pair], self.pair, updates: [updates, updates])
    }

    private static func rank(
        _ function: RankStep.Function,
        _ ranks: ClosedRange<Int>,
        updates: Bool = true
    ) -> StreamQuery.Stage {
        let step = RankStep(keys: [], order: [SortKey(self.value)], function: function, ranks: ranks, outputsRank: true)
        return .init(.rank(step), [self.pair], self.pair + [.bigint], updates: [updates])
    }

    @Test func `a result returns to NULL when its values are retracted, and the group then disappears`() throws {
        var filtered = try call("sum", Self.value)
        filtered.filter = less(0, 1)
        let harness = try Self.aggregate([filtered] + ["bit_and", "max"].map { try call($0, Self.value) })

        try harness.check([change(1, 1, nil), change(2, 1, 7), change(1, 1, 1)], emits: [change(1, 1, 14, 1, 7)])
        try harness.check([change(-1, 1, 7)], emits: [change(-1, 1, 14, 1, 7), change(1, 1, 7, 1, 7)])
        try harness.check([change(1, 1, nil), change(1, 1, 9), change(-1, 1, 9)], emits: [])
        try harness.check(
            [change(-1, 1, 7), change(-1, 1, 1)],
            emits: [change(-1, 1, 7, 1, 7), change(1, 1, nil, nil, nil)]
        )
        try harness.check([change(-2, 1, nil)], emits: [change(-1, 1, nil, nil, nil)])
    }

    @Test func `a sum of doubles is exact and forgets retracted values`() throws {
        let harness = try Self.aggregate([try call("sum", .column(1, .double))], of: .double)
        let (tiny, huge) = (Double.leastNonzeroMagnitude, Double.greatestFiniteMagnitude)
        let steps: [(value: Double, weight: Int64, sum: Double)] = [
            (0.1, 1, 0.1), (1e300, 1, 1e300), (.infinity, 1, .infinity), (-.infinity, 1, .nan),
            (.infinity, -1, -.infinity),
            (.nan, 1, .nan), (-.infinity, -1, .nan), (.nan, -1, 1e300), (1e300, -1, 0.1), (-huge, 1, -huge),
            (huge, 1, 0.1),
            (0.1, -1, 0), (-tiny, 3, -3 * tiny), (-1, 1 << 53, -0x1p53), (-1, 1, -0x1p53 - 2), (-tiny, -3, -0x1p53),
        ]
        var result = Bag()

        for (value, weight, sum) in steps {
            try harness.send([([.int64(1), .double(value)], weight)])
            for (row, weight) in try harness.flush() { result.add(row, weight) }

            #expect(result == Bag([([.int64(1), .double(sum)], 1)]), "after \(value) × \(weight)")
        }
    }

    @Test func `a sum is an error only if its result is out of range`() throws {
        let large: Int128 = 99_999_999_999_999_999_999_999_999_999_999_999_999
        let cases: [(SQLType, Scalar, Scalar)] = [
            (.wide, .int128(large), .int128(-large)), (.double, .double(1e308), .double(-1e308)),
        ]
        for (type, positive, negative) in cases {
            for weight: Int64 in [1, 3] {
                let harness = try Self.aggregate([try call("sum", .column(1, type))], of: type)
                let (first, second): (Row, Row) = ([.int64(1), positive], [.int64(1), negative])

                try harness.check([(first, 1)], emits: [(first, 1)])
                try harness.check([(first, -1), (second, 1)], emits: [(first, -1), (second, 1)])

                #expect(harness.failure([(second, weight)])?.code == "overflow")
            }
        }
    }

    @Test func `an aggregate without keys emits its row for no input once`() throws {
        var stage = StreamQuery.Stage(.aggregate(keys: [], calls: [try call("count")]), [Self.pair], [.bigint])
        stage.timeToLive = 10
        let harness = try Harness(stage, parallelism: 3)

        try harness.check([], emits: [change(1, 0)])
        for parallelism in [3, 1, 4] {
            try harness.checkpoint(restoringAt: parallelism)
            try harness.expire(now: 100 * Int64(parallelism))
            try harness.check([], emits: [])
        }
        try harness.check([change(1, 1, 1)], emits: [change(-1, 0), change(1, 1)])
        try harness.check([change(-1, 1, 1)], emits: [change(-1, 1), change(1, 0)])
    }

    @Test func `more groups and values than one batch holds are all emitted`() throws {
        let harness = try Self.aggregate([try call("quantile_disc", Self.value, .literal(.double(1), .double))])
        let rows = (0..<Int64(2_500)).map { change(1, $0, $0) }

        try harness.check(rows + (1...2_500).map { change(1, 0, -$0) }, emits: rows)
    }

    @Test func `an outer join pads a row whose only match was retracted before it arrived`() throws {
        let harness = try Harness(Self.join(.full))

        try harness.check([change(1, 3, 4)], input: 1, emits: [change(1, nil, 4)])
        try harness.check([change(-1, 3, 4)], input: 1, emits: [change(-1, nil, 4)])
        try harness.check([change(1, 3, 5)], emits: [change(1, 5, nil)])
    }

    @Test func `the matches of one row are emitted in steps and counted across them`() throws {
        let harness = try Harness(Self.join(.left, residual: less(1, 3)))
        try harness.check((0..<2_500).map { change(1, 1, $0) }, input: 1, emits: [])

        try harness.check(
            [change(1, 1, 2_497), change(1, 1, 2_499)],
            emits: [change(1, 2_497, 2_498), change(1, 2_497, 2_499), change(1, 2_499, nil)]
        )
        try harness.checkpoint(restoringAt: 2)
        try harness.check([change(-1, 1, 2_498)], input: 1, emits: [change(-1, 2_497, 2_498)])
        try harness.check([change(-1, 1, 2_499)], input: 1, emits: [change(-1, 2_497, 2_499), change(1, 2_497, nil)])
    }

    @Test func `a join of appended rows repeats duplicates instead of weighting them`() throws {
        for kind in [StreamJoinStep.Kind.inner, .semi] {
            let harness = try Harness(Self.join(kind, updates: false))
            let rows = Array(repeating: change(1, 1, 1), count: 2_100)

            try harness.check(rows + [change(1, nil, 1)], emits: [])
            try harness.check([change(1, 1, 1), change(1, nil, 1)], input: 1, emits: rows)
        }
    }

    @Test func `an update of the only match does not flip the rows of a semi join`() throws {
        let harness = try Harness(Self.join(.semi))
        try harness.check([change(1, 1, 1)], input: 1, emits: [])
        try harness.check([change(1, 1, 5)], emits: [change(1, 1, 5)])

        try harness.check([change(-1, 1, 1), change(1, 1, 2)], input: 1, emits: [])
    }

    @Test func `ties beyond the limit enter and leave together`() throws {
        let harness = try Harness(Self.rank(.rank, 1...2))
        let ties = (1...3).map { change(1, $0, 5, 2) }

        try harness.check(
            [change(1, 0, 1), change(1, 3, 5), change(1, 1, 5), change(1, 2, 5)],
            emits: [change(1, 0, 1, 1)] + ties
        )
        try harness.check([change(1, 9, 2)], emits: [change(1, 9, 2, 2)] + ties.map { ($0.row, -1) })
        try harness.check([change(-1, 9, 2)], emits: [change(-1, 9, 2, 2)] + ties)
    }

    @Test func `each copy of a row has its own row number`() throws {
        let harness = try Harness(Self.rank(.rowNumber, 2...Int.max))

        try harness.check([change(2_500, 1, 5)], emits: (2...2_500).map { change(1, 1, 5, $0) })
        try harness.check([change(1, 1, 4)], emits: [change(1, 1, 5, 2_501)])
    }

    @Test func `a rank of appended rows stores only those that can be in the result`() throws {
        let harness = try Harness(Self.rank(.rowNumber, 1...3, updates: false))
        for round in 0..<Int64(5) {
            try harness.send((0..<50).map { change(1, $0, -round) })
            try harness.flush()
        }
        guard let rank = harness.operators[0] as? UpdatingRank else { throw Failure("the operator is not a rank") }
        var keys = StreamKeys([], of: [])
        keys.load(ColumnBatch([], count: 1))
        let cursor = RowState.RowCursor(rank.state.store)
        var count = 0

        withExtendedLifetime(keys) { cursor.start($0.key(0)) }
        while try cursor.step() { count += 1 }

        #expect(count == 3)
    }

    @Test func `an old row and its new row are in the same batch, also after a spill`() throws {
        for memoryBytes in [1 << 16, 1 << 24] {
            let harness = try Harness(
                .init(.sink(0, .changes(keys: [0])), [Self.pair], Self.pair),
                memoryBytes: memoryBytes
            )

            try harness.send((0..<1_500).map { change(1, $0, 1) } + (1..<1_500).map { change(-1, $0, 2) })
            let batches = try harness.flushBatches()

            let isWhole =
                batches.count > 1 && batches.allSatisfy { $0.last?.weight == 1 } && batches.joined().count == 2_999
            #expect(isWhole && (harness.spill.writtenBytes > 0) == (memoryBytes == 1 << 16))
        }
    }

    @Test func `two rows with one upsert key are an error only if both remain`() throws {
        let stage = StreamQuery.Stage(.sink(0, .upsert(keys: [0])), [Self.pair], Self.pair)

        try Harness(stage).check(
            [change(1, 7, 2), change(1, 7, 3), change(-1, 7, 1), change(-1, 7, 2)],
            emits: [change(1, 7, 3)]
        )

        for changes in [[change(1, 7, 1), change(1, 7, 2)], [change(2, 7, 1)]] {
            #expect(
                try Harness(stage).failure(changes)?.message.hasSuffix("more than one row with the key (7)") == true
            )
        }
    }

    @Test func `the latest row of an upsert key wins if state can expire`() throws {
        var stage = StreamQuery.Stage(.sink(0, .upsert(keys: [0])), [Self.pair], Self.pair)
        stage.timeToLive = 10
        for memoryBytes in [64, 1 << 24] {
            let changes = [change(1, 7, 1), change(1, 7, 3), change(2, 7, 2), change(-1, 8, 1), change(-1, 8, 1)]

            try Harness(stage, memoryBytes: memoryBytes).check(changes, emits: [change(1, 7, 2), change(-1, 8, 1)])
        }
    }

    @Test func `an expired key starts afresh, and its retractions are counted and dropped`() throws {
        let aggregate = StreamOperation.aggregate(
            keys: [0],
            calls: [try call("sum", Self.value), try call("min", Self.value)]
        )
        let cases: [(stage: StreamQuery.Stage, output: Change)] = [
            (.init(aggregate, [Self.pair], [.integer, .bigint, .integer]), change(1, 1, 6, 6)),
            (Self.join(.left), change(1, 6, nil)),
            (Self.rank(.rowNumber, 1...1), change(1, 1, 6, 1)),
            (.init(.normalise(keys: [0], replaces: true), [Self.pair], Self.pair), change(1, 1, 6)),
        ]
        for (var stage, output) in cases {
            stage.timeToLive = 10_000
            let harness = try Harness(stage)
            try harness.expire(now: 100_000)
            try harness.send([change(1, 1, 5)])
            try harness.flush()
            try harness.expire(now: 109_000)
            let keptCount = harness.sum(\.keyCount)

            try harness.expire(now: 120_000)
            try harness.check([change(-1, 1, 5), change(1, 1, 6)], emits: [output])

            #expect(
                [keptCount, harness.sum(\.counts[.expiredKeys]), harness.sum(\.counts[.unknownRetractions])] == [
                    1, 1, 1,
                ]
            )
        }
    }

    @Test func `a group with buffered changes does not expire`() throws {
        let harness = try Self.aggregate([try call("count")], timeToLive: 10)
        try harness.check([change(1, 1, 1)], emits: [change(1, 1, 1)])
        try harness.send([change(1, 1, 1)])

        try harness.expire(now: 100_000)

        try harness.check([], emits: [change(-1, 1, 1), change(1, 1, 2)])
    }
}
