import Columns
import Expressions
import QueryEngine
import SeedKit
import StreamOperators
import StreamQuery
import Testing

@Suite struct OverTests {
    private typealias Frame = (unit: WindowCall.FrameUnit, start: WindowCall.FrameBound, end: WindowCall.FrameBound)

    /// A consumer that keeps the rows of the batch operator.
    private final class Collector: BatchConsumer {
        var rows: [Row] = []
        var isSatisfied: Bool { false }

        func consume(_ batch: ColumnBatch) { self.rows += batch.rows }
        func flush() {}
    }

    private static func before(_ microseconds: Int64) -> WindowCall.FrameBound {
        let length = Scalar.int128(Interval(months: 0, days: 0, microseconds: microseconds)?.packed ?? 0)
        return .value(
            Expression(.arithmetic(.subtract), [Scenario.time, .literal(length, .interval)], type: .timestamp)
        )
    }

    private static let frames: [Frame] = [
        (.range, .unbounded, .currentRow), (.rows, .unbounded, .currentRow), (.rows, .unbounded, .offset(-2)),
        (.rows, .offset(-1), .currentRow), (.rows, .offset(-7), .currentRow), (.rows, .offset(-5), .offset(-3)),
        (.rows, .offset(-1), .offset(-4)), (.rows, .currentRow, .currentRow), (.range, .currentRow, .currentRow),
        (.range, before(1_000), .currentRow), (.range, before(9_999), before(1_500)), (.range, .unbounded, before(500)),
        (.groups, .offset(-2), .currentRow), (.groups, .offset(-3), .offset(-1)),
    ]

    private static func call(_ call: AggregateCall, _ frame: Frame, ignoresNulls: Bool = false) -> WindowCall {
        var window = WindowCall(call)
        (window.unit, window.start, window.end, window.ignoresNulls) = (
            frame.unit, frame.start, frame.end, ignoresNulls
        )
        return window
    }

    private static func randomCall(_ scenario: inout Scenario, isSmall: Bool) -> WindowCall {
        let (frame, ignoresNulls) = (scenario.pick(self.frames), scenario.pick([false, true]))
        let offset = Expression.literal(.int64(ignoresNulls ? 1 : scenario.pick([0, 1, 3])), .bigint)
        switch scenario.number(0..<7) {
        case 0:
            return WindowCall(AggregateCall(scenario.pick(["row_number", "rank", "dense_rank"]), [], type: .bigint))
        case 1:
            let arguments = [Scenario.value, offset, .literal(.int64(-99), .bigint)].prefix(scenario.pick([2, 3]))
            return self.call(
                AggregateCall("lag", Array(arguments), type: .bigint),
                self.frames[0],
                ignoresNulls: ignoresNulls
            )
        case 2:
            let call = AggregateCall(scenario.pick(["first_value", "last_value"]), [Scenario.value], type: .bigint)
            return self.call(call, frame, ignoresNulls: ignoresNulls)
        case 3 where isSmall: return self.call(scenario.pick([ModelCall.median, .orderedNotes]).call, frame)
        default: return self.call(scenario.pick([ModelCall.count, .sum, .filteredSum, .leastNote]).call, frame)
        }
    }

    private static func stage(_ calls: [WindowCall], keys: [Int] = [0]) -> StreamQuery.Stage {
        Scenario.stage(
            .over(keys: keys, time: EventTime(1), calls: calls),
            keys: keys,
            types: Scenario.types + calls.map(\.call.type)
        )
    }

    private static func batchResult(_ calls: [WindowCall], keys: [Int], of rows: [Row]) throws -> [Row] {
        guard !rows.isEmpty else { return [] }
        let (context, collector) = (StreamContext(subtask: 0, of: 1).batch, Collector())
        let writer = HeldRowsWriter(Scenario.types.map(\.storage), context)
        try writer.append(ColumnBatch(rows.sorted(by: [0, 2, 3]), Scenario.types))
        let window = WindowSpecification(
            partition: keys.map(Scenario.column),
            order: [SortKey(Scenario.time)],
            calls: calls
        )
        try WindowOperator(window, Scenario.types, context).run([writer.finish()], into: collector)
        return collector.rows
    }

    @Test func `window functions equal those of a batch query`() throws {
        for seed in Seeds.first(64) {
            var scenario = Scenario(seed: seed)
            let (keys, isSmall) = (scenario.pick([[0], [0], []]), seed % 32 != 31)
            let calls = (0..<scenario.pick([1, 1, 4])).map { _ in Self.randomCall(&scenario, isSmall: isSmall) }

            try scenario.run(Self.stage(calls, keys: keys), rowCount: isSmall ? 150 : 7_000) { arrivals, run, passed in
                let timely = arrivals.timely()
                let expected = try? Self.batchResult(
                    calls,
                    keys: keys,
                    of: timely.filter { $0[1].integer ?? 0 <= passed }
                )
                run.expect(
                    expected ?? [[]],
                    lateCount: arrivals.count - timely.count,
                    times: { [$0[1].integer] },
                    seed: seed
                )
            }
        }
    }

    @Test func `peers that fill several batches all get the result of their whole group`() throws {
        let calls = [Self.call(ModelCall.count.call, Self.frames[0]), Self.call(ModelCall.sum.call, Self.frames[4])]
        let rows = (0..<5_000).map { Scenario.row($0 < 100 ? "a" : $0 < 4_900 ? "b" : "c", 7, Int64($0 % 5)) }
        let run = try TestStage(Self.stage(calls))

        try run.send(rows)
        try run.advance(to: .max)

        #expect(try run.rows.differences(from: Self.batchResult(calls, keys: [0], of: rows)).isEmpty)
    }

    @Test func `an unbounded frame keeps one running state, and a range frame none for an idle key`() throws {
        let running = try TestStage(Self.stage([Self.call(ModelCall.sum.call, Self.frames[0])]))
        let sliding = try TestStage(Self.stage([Self.call(ModelCall.sum.call, Self.frames[9])]))

        for run in [running, sliding] {
            try run.send((0..<500).map { Scenario.row("a", $0, 1) })
            try run.advance(to: 10)
            try run.checkpoint()
        }

        #expect(running.keyCount == 1 && running.writtenBytes < 1_000 && sliding.keyCount == 0)
    }

    @Test func `calls that need later rows are refused`() {
        let calls = [
            WindowCall(AggregateCall("lead", [Scenario.value], type: .bigint)),
            WindowCall(AggregateCall("lag", [Scenario.value, Scenario.value], type: .bigint)),
            Self.call(ModelCall.sum.call, (.rows, .unbounded, .offset(1))),
            Self.call(ModelCall.sum.call, (.range, .unbounded, .unbounded)),
        ]

        for call in calls { #expect(throws: QueryError.self) { try TestStage(Self.stage([call])) } }
    }
}
