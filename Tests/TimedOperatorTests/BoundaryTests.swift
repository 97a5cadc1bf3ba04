import Columns
import CoreTypes
import Expressions
import StreamQuery
import Testing

@Suite struct BoundaryTests {
    private static func window(_ size: Int64, _ slide: Int64, _ calls: [ModelCall] = [.count]) -> StreamQuery.Stage {
        let operation = StreamOperation.windowAggregate(
            keys: [0],
            time: 1,
            TimeWindow(size: size, slide: slide),
            calls: calls.map(\.call)
        )
        return Scenario.stage(operation, keys: [0], types: [.text, .timestamp, .timestamp] + calls.map(\.call.type))
    }

    private static func join(_ kind: StreamJoinStep.Kind, _ range: ClosedRange<Int64>) -> StreamQuery.Stage {
        let step = StreamJoinStep(kind, keys: [.init(left: 0, right: 0)], output: kind == .semi ? [1] : [1, 5])
        let operation = StreamOperation.intervalJoin(step, left: EventTime(1), right: EventTime(1), difference: range)
        return Scenario.stage(operation, keys: [0], inputCount: 2, types: step.output.map { _ in .timestamp })
    }

    @Test func `subtasks with different watermarks fire each window once after rescaling`() throws {
        let rows = (0..<200).map { Scenario.row("k\($0 % 20)", 100 * $0) }
        let (run, plain) = (
            try TestStage(Self.window(4_000, 1_000), parallelism: 2), try TestStage(Self.window(4_000, 1_000))
        )
        try plain.send(rows)
        try plain.advance(to: .max)

        try run.send(rows)
        try run.advance(to: 4)
        try run.advance(to: 11, only: 1)
        try run.restart(parallelism: 1)
        try run.advance(to: .max)

        #expect(run.rows.differences(from: plain.rows).isEmpty)
    }

    @Test func `a gap of centuries between windows of a microsecond takes few steps`() throws {
        let run = try TestStage(Self.window(3, 1))

        try run.send([-(1 << 60), 0, 1 << 60].map { Scenario.row("a", $0) })
        try run.advance(to: .max)

        #expect(run.rows.count == 9 && run.stepCount < 20)
    }

    @Test func `a hop with 3,600 slices counts each row in all of its windows`() throws {
        let run = try TestStage(Self.window(3_600_000, 1_000))

        try run.send((0..<6_000).map { Scenario.row("a", 100 * $0) })
        try run.advance(to: 300)
        try run.send([Scenario.row("a", 0)])
        try run.advance(to: .max)

        #expect(run.rows.count == 4_199 && run.lateCount == 1)
        #expect(run.rows.reduce(0) { $0 + ($1[3].integer ?? 0) } == 6_000 * 3_600 + 3_299)
    }

    @Test func `a window with more groups than fit in memory spills and fires in parts`() throws {
        let run = try TestStage(Self.window(1_000, 1_000, [.count, .distinctSum]), memoryBytes: 64 << 10)

        try run.send((0..<12_000).map { Scenario.row("k\($0 % 4_000)", 5, 1 + $0 / 8_000) })
        try run.restart(parallelism: 2)
        try run.advance(to: 0)

        #expect(
            run.hasSpilled && run.rows.count == 4_000 && run.rows.allSatisfy { $0[3...] == [.int64(3), .int64(3)] }
        )
    }

    @Test func `the rows of a large window are pruned and merged as they arrive`() throws {
        let step = RankStep(
            keys: [],
            order: [SortKey(Scenario.value)],
            function: .rowNumber,
            ranks: 2...2,
            outputsRank: false
        )
        let ranks = try TestStage(
            Scenario.stage(.windowRank(step, window: EventTime(1)), keys: [], types: Scenario.types)
        )
        let counts = try TestStage(Self.window(1_000, 1_000))

        for round in 0..<Int64(20) {
            for run in [ranks, counts] {
                try run.send((0..<1_000).map { Scenario.row("k\($0)", 5, 1_000 * round + $0) })
                try run.advance(to: -1)
                try run.checkpoint()
            }
        }
        let storedCount = max(ranks.keyCount, counts.keyCount)
        for run in [ranks, counts] {
            try run.restart(parallelism: 1)
            try run.advance(to: 0)
        }

        #expect(storedCount < 10_000 && ranks.rows == [Scenario.row("k1", 5, 1)])
        #expect(counts.rows.count == 1_000 && counts.rows.allSatisfy { $0[3] == .int64(20) })
    }

    @Test func `a checkpoint writes only the new states of a window`() throws {
        let run = try TestStage(Self.window(1_000, 1_000))
        try run.send((0..<2_000).map { Scenario.row("k\($0)", 5) })
        try run.checkpoint()

        try run.send([Scenario.row("k1", 6)])
        try run.checkpoint()

        #expect(run.writtenBytes < 300)
    }

    @Test(arguments: 1...4)
    func `only the fourth attempt in a row rewrites the waiting rows`(abortCount: Int) throws {
        let run = try TestStage(Self.window(1_000, 1_000))
        try run.send((0..<2_000).map { Scenario.row("k\($0)", 5) })
        try run.checkpoint()

        for attempt in 0..<abortCount {
            try run.send([Scenario.row("new\(attempt)", 6)])
            try run.checkpoint(isStored: false)
        }
        try run.restart(parallelism: 2)
        try run.advance(to: .max)

        #expect((run.writtenBytes > 1_000) == (abortCount == 3) && run.rows.count == 2_000 + abortCount)
    }

    @Test(arguments: 0..<UInt64(2))
    func `a large window is swept in small steps, across aborted checkpoints and a restart`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let (run, keyCount, roundCount) = (try TestStage(Self.window(1_000, 1_000)), 20_000, 9)
        let rows = (0..<keyCount).map { Scenario.row("k\($0)", 5) }
        try run.send(rows)
        try run.checkpoint()
        var (fullBytes, worstBytes, hasRestarted) = (run.writtenBytes, 0, seed == 0)

        for step in 0..<40 * (roundCount - 1) {
            try run.send(Array(rows[(step % 40 * 500)...].prefix(500)))
            try run.checkpoint(isStored: step % 2 == 0 || random.chance(percent: 80))
            worstBytes = max(worstBytes, run.writtenBytes)
            guard run.pendingCount > 2, !exchange(&hasRestarted, with: true) else { continue }
            try run.restart(parallelism: 1)
        }
        let storedCount = run.storedCount
        try run.restart(parallelism: 2)
        try run.advance(to: .max)

        #expect(hasRestarted && worstBytes < fullBytes / 2 && storedCount < (roundCount - 2) * keyCount)
        #expect(run.rows.count == keyCount && run.rows.allSatisfy { $0[3] == .int64(Int64(roundCount)) })
    }

    @Test func `a restart keeps the pieces of waiting rows, and their removed rows stay removed`() throws {
        let run = try TestStage(Self.window(1_000, 1_000))
        try run.send((0..<2_000).map { Scenario.row("k\($0)", $0 < 500 ? 5 : 5_000_000) })
        try run.checkpoint()
        try run.advance(to: 2_000)

        try run.restart(parallelism: 1)
        try run.restart(parallelism: 1)

        #expect(run.writtenBytes < 300 && run.keyCount == 1_500)
    }

    @Test func `a hot key is joined in bounded batches, and a semi join reads each row about once`() throws {
        let rows = (0..<150).map { _ in Scenario.row("a", 5) }
        for (kind, range, count) in [
            (StreamJoinStep.Kind.inner, 0...Int64(0), 22_500), (.full, -1...1, 22_500), (.semi, -1...1, 150),
        ] {
            let run = try TestStage(Self.join(kind, range))

            for input in 0..<2 { try run.send(rows, input: input) }
            try run.advance(to: .max)

            #expect(run.rows.count == count && (kind != .semi || run.stepCount < 5))
        }
    }

    @Test func `a window join whose sides exceed the memory is partitioned`() throws {
        let run = try TestStage(Self.join(.full, 0...0), memoryBytes: 32 << 10)

        for input in 0..<2 { try run.send((0..<5_000).map { Scenario.row("k\($0 + 1_000 * input)", 5) }, input: input) }
        try run.advance(to: 0)

        #expect(run.hasSpilled && run.rows.count == 6_000 && run.rows.count { $0[0] == $0[1] } == 4_000)
    }

    @Test func `an outer join waits until the last microsecond of the interval has passed`() throws {
        let run = try TestStage(Self.join(.left, 0...1_000))
        try run.send([Scenario.row("a", 0), Scenario.row("b", 0), Scenario.row("c", -1)])

        try run.advance(to: 0)
        let early = run.rows
        try run.send([Scenario.row("a", 1_000), Scenario.row("c", 999)], input: 1)
        try run.advance(to: 1)

        #expect(early == [[.int64(-1), .null]] && run.lateCount == 1)
        #expect(run.rows.differences(from: early + [[.int64(0), .int64(1_000)], [.int64(0), .null]]).isEmpty)
    }

    @Test func `a key is output again after its time to live`() throws {
        var stage = Scenario.stage(.firstRow(keys: [0], time: EventTime(1)), keys: [0], types: Scenario.types)
        stage.timeToLive = 100
        let run = try TestStage(stage)

        for (index, now) in [Int64(1_000), 1_050, 1_500].enumerated() {
            try run.expire(now: now)
            try run.send([Scenario.row("a", 1_000 * Int64(index))])
            try run.advance(to: Int64(index))
        }

        #expect(run.rows.map { $0[1] } == [.int64(0), .int64(2_000)])
    }

    @Test func `a time that no window can represent is an error`() throws {
        let run = try TestStage(Self.window(1_000, 1_000))

        #expect(throws: QueryError.self) { try run.send([Scenario.row("a", .max)]) }
    }

    @Test func `a truncated chunk or an unknown version is an error`() throws {
        let changes: [([UInt8]) -> [UInt8]] = [{ $0.dropLast() }, { [9] + $0.dropFirst() }, { _ in [] }]
        for change in changes {
            let run = try TestStage(Self.window(1_000, 1_000))
            try run.send([Scenario.row("a", 5)])

            #expect(throws: QueryError.self) { try run.restart(parallelism: 1, change) }
        }
    }
}
