import Columns
import Expressions
import SeedKit
import StreamQuery
import Testing

@Suite struct ModelTests {
    /// Returns the number of rows for a seed, which for some seeds is enough to split buckets and tables.
    private static func rowCount(_ seed: UInt64) -> Int { seed % 16 == 15 ? 9_000 : 150 }

    @Test func `window aggregates equal a recomputation`() throws {
        let shapes: [(Int64, Int64)] = [
            (2_000, 2_000), (1, 1), (4_000, 1_000), (3_500, 1_500), (700, 2_000), (8_100, 250), (50_000, 50_000),
        ]
        let lists: [[ModelCall]] = [
            [.count], [.sum, .leastNote, .filteredSum], [.distinctNotes, .sum, .distinctSum],
            [.median, .distinctNotes, .orderedNotes], [],
        ]
        for seed in Seeds.first(64) {
            var scenario = Scenario(seed: seed)
            let (size, slide) = seed % 16 == 15 ? shapes[[5, 6, 0, 2][Int(seed / 16 % 4)]] : scenario.pick(shapes)
            let window = TimeWindow(size: size, slide: slide, offset: scenario.pick([0, 1, -2_500]))
            let keys = scenario.pick([[0], [], [2, 0]])
            let calls = seed % 64 == 15 ? lists[1] : scenario.pick(lists)
            let types = keys.map { Scenario.types[$0] } + [.timestamp, .timestamp] + calls.map(\.call.type)
            let stage = Scenario.stage(
                .windowAggregate(keys: keys, time: 1, window, calls: calls.map(\.call)),
                keys: keys,
                types: types
            )

            try scenario.run(stage, rowCount: Self.rowCount(seed)) { arrivals, run, passed in
                var (groups, lateCount) = ([Row: [Row]](), 0)
                for arrival in arrivals {
                    let starts = arrival.time.map { Self.starts(of: window, containing: $0) }
                    let open = starts?.filter { $0 + size - 1 > arrival.passed } ?? []
                    if open.count != starts?.count { lateCount += 1 }
                    for start in open where start + size - 1 <= passed {
                        groups[keys.map { arrival.row[$0] } + [.int64(start), .int64(start + size)], default: []]
                            .append(arrival.row)
                    }
                }
                let expected = groups.map { key, rows in key + calls.map { $0.result(rows) } }
                run.expect(
                    expected,
                    lateCount: lateCount,
                    times: { [$0[keys.count + 1].integer.map { $0 - 1 }] },
                    seed: seed
                )
            }
        }
    }

    private static func starts(of window: TimeWindow, containing time: Int64) -> [Int64] {
        let last = time - ((time - window.offset) % window.slide + window.slide) % window.slide
        return Array(stride(from: last, to: time - window.size, by: -Int(window.slide)))
    }

    @Test func `sessions equal a recomputation`() throws {
        for seed in Seeds.first(30) {
            var scenario = Scenario(seed: seed)
            let gap = scenario.pick([Int64(1), 500, 1_000, 2_500, 20_000])
            let stage = Scenario.stage(
                .session(keys: [0], time: 1, gap: gap),
                keys: [0],
                types: Scenario.types + [.timestamp, .timestamp]
            )

            try scenario.run(stage) { arrivals, run, passed in
                var accepted: [Scalar: [Row]] = [:]
                for arrival in arrivals {
                    guard let time = arrival.time else { continue }
                    let sessions = Self.sessions(of: accepted[arrival.row[0]] ?? [], gap: gap).map(\.bounds)
                    let isInside = sessions.contains { $0.contains(time) && $0.upperBound - 1 > arrival.passed }
                    let overlapsClosed = sessions.contains {
                        $0.upperBound - 1 <= arrival.passed && time < $0.upperBound
                    }
                    guard isInside || (time + gap - 1 > arrival.passed && !overlapsClosed) else { continue }
                    accepted[arrival.row[0], default: []].append(arrival.row)
                }
                let closed = accepted.values.flatMap { Self.sessions(of: $0, gap: gap) }.filter {
                    $0.bounds.upperBound - 1 <= passed
                }
                let expected = closed.flatMap { bounds, rows in
                    rows.map { $0 + [.int64(bounds.lowerBound), .int64(bounds.upperBound)] }
                }
                let lateCount = arrivals.count - accepted.values.joined().count
                run.expect(expected, lateCount: lateCount, times: { [$0[5].integer.map { $0 - 1 }] }, seed: seed)
                #expect(passed < .max || run.keyCount == 0)
            }
        }
    }

    private static func sessions(of rows: [Row], gap: Int64) -> [(bounds: Range<Int64>, rows: [Row])] {
        var sessions: [(bounds: Range<Int64>, rows: [Row])] = []
        for row in rows.sorted(by: [1]) {
            let time = row[1].integer ?? 0
            let last =
                sessions.last?.bounds.contains(time) == true ? sessions.removeLast() : (bounds: time..<time, rows: [])
            sessions.append((last.bounds.lowerBound..<time + gap, last.rows + [row]))
        }
        return sessions
    }

    @Test(arguments: [StreamJoinStep.Kind.inner, .left, .right, .full, .semi, .anti, .mark])
    func `interval and window joins equal a recomputation`(kind: StreamJoinStep.Kind) throws {
        let output = kind == .semi || kind == .anti ? [0, 1, 2, 3] : kind == .mark ? [0, 1, 2, 3, 8] : Array(0..<8)
        for seed in Seeds.first(16) {
            var scenario = Scenario(seed: seed &* 7 &+ UInt64("\(kind)".utf8.reduce(0, &+)))
            let range =
                seed % 3 == 0
                ? 0...0 : scenario.pick([-1_000...1_000, 0...2_499, -3_001 ... -500, 501...501, -9_000...Int64(0)])
            let shifts = scenario.pick([[0, 0], [-1, -1], [Int64(499), -1]])
            let (hasResidual, matchesNull) = (scenario.pick([false, true]), scenario.pick([false, true]))
            let keys = scenario.pick([[0], [0], []])
            let residual = hasResidual ? Scenario.value.compared(.less, Scenario.column(6)) : nil
            let step = StreamJoinStep(
                kind,
                keys: keys.map { .init(left: $0, right: $0, matchesNull: matchesNull) },
                residual: residual,
                output: output
            )
            let operation = StreamOperation.intervalJoin(
                step,
                left: EventTime(1, shift: shifts[0]),
                right: EventTime(1, shift: shifts[1]),
                difference: range
            )
            let stage = Scenario.stage(
                operation,
                keys: keys,
                inputCount: 2,
                types: output.map { $0 == 8 ? .boolean : Scenario.types[$0 % 4] }
            )
            func time(_ row: Row, _ side: Int) -> Int64 { (row[1].integer ?? 0) + shifts[side] }
            func matches(_ left: Row, _ right: Row) -> Bool {
                range.contains(time(right, 1) - time(left, 0))
                    && (keys.isEmpty || (left[0] == right[0] && (matchesNull || left[0] != .null)))
                    && (!hasResidual || (left[2].precedes(right[2]) && right[2] != .null))
            }

            try scenario.run(stage) { arrivals, run, passed in
                try Self.check(run, (kind, range, shifts), arrivals, passed: passed, seed: seed, matches)
            }
        }
    }

    /// Compares a join with a model in which a row matches the rows that had not expired when it arrived.
    private static func check(
        _ run: TestStage,
        _ join: (StreamJoinStep.Kind, ClosedRange<Int64>, shifts: [Int64]),
        _ arrivals: [Scenario.Arrival],
        passed: Int64,
        seed: UInt64,
        _ matches: (Row, Row) -> Bool
    ) throws {
        let (kind, range, shifts) = join
        func time(_ row: Row, _ side: Int) -> Int64 { (row[1].integer ?? 0) + shifts[side] }
        let timed = arrivals.filter { $0.time != nil }
        let isLate = { (arrival: Scenario.Arrival) in time(arrival.row, arrival.input) <= arrival.passed }
        let late = timed.filter(isLate).map(\.row)
        let expected = Self.join(kind, timed, isLate: isLate) { left, right in
            let (first, second) = (timed[min(left, right)], timed[max(left, right)])
            let expiry = time(first.row, first.input) + (left < right ? range.upperBound : -range.lowerBound)
            return expiry > second.passed && matches(timed[left].row, timed[right].row)
        }
        guard passed == .max else {
            // Every row whose interval has closed must be decided by now, and no decision may be wrong so far.
            let (emitted, all) = (Set(run.rows), Set(expected))
            let due = expected.filter { Self.isDecided($0, range, shifts: shifts, passed: passed) }
            return #expect(emitted.isSubset(of: all) && emitted.isSuperset(of: due), "seed \(seed)")
        }
        let times = { (row: Row) -> [Int64?] in
            let parts = (0..<row.count / 4).map { Array(row[4 * $0..<4 * $0 + 4]) }
            return zip(parts, shifts).map { part, shift in
                late.contains(part) ? nil : part[1].integer.map { $0 + shift }
            }
        }
        let whole = Self.join(kind, timed, isLate: { _ in false }, { matches(timed[$0].row, timed[$1].row) })
        let (least, untimed) = (whole == expected ? 0 : 1, arrivals.count - timed.count)
        let lateCount = untimed + min(max(run.lateCount - untimed, least), late.count)
        run.expect(expected, lateCount: lateCount, times: times, seed: seed)
        try run.checkpoint()
        #expect(run.keyCount == 0)
    }

    /// Returns whether the watermark has passed both times of a joined row and the ends of their intervals.
    private static func isDecided(_ row: Row, _ range: ClosedRange<Int64>, shifts: [Int64], passed: Int64) -> Bool {
        let left = row[1].integer.map { $0 + shifts[0] + max(range.upperBound, 0) }
        let right = row.count < 8 ? nil : row[5].integer.map { $0 + shifts[1] - min(range.lowerBound, 0) }
        return max(left ?? .min, right ?? .min) <= passed
    }

    private static func join(
        _ kind: StreamJoinStep.Kind,
        _ arrivals: [Scenario.Arrival],
        isLate: (Scenario.Arrival) -> Bool,
        _ matches: (_ left: Int, _ right: Int) -> Bool
    ) -> [Row] {
        let sides = [0, 1].map { input in arrivals.indices.filter { arrivals[$0].input == input } }
        let nulls = Row(repeating: .null, count: 4)
        var rows = sides[0].flatMap { left -> [Row] in
            let (row, isLate) = (arrivals[left].row, isLate(arrivals[left]))
            // A mark join does not store a late row.
            let found = sides[1].filter { matches(left, $0) && (kind != .mark || !isLate || $0 < left) }
            let partners = found.map { arrivals[$0].row }
            guard !partners.isEmpty || !isLate else { return [] }
            return switch kind {
            case .semi: partners.isEmpty ? [] : [row]
            case .anti: partners.isEmpty ? [row] : []
            case .mark: [row + [.boolean(!partners.isEmpty)]]
            case .inner, .right: partners.map { row + $0 }
            case .left, .full: (partners.isEmpty ? [nulls] : partners).map { row + $0 }
            }
        }
        if kind == .right || kind == .full {
            let unmatched = sides[1].filter { right in !sides[0].contains { matches($0, right) } }.map { arrivals[$0] }
            rows += unmatched.filter { !isLate($0) }.map { nulls + $0.row }
        }
        return rows
    }

    @Test func `window ranks equal a recomputation`() throws {
        for seed in Seeds.first(32) {
            var scenario = Scenario(seed: seed)
            let (keys, function) = (
                scenario.pick([[0], []]), scenario.pick([RankStep.Function.rowNumber, .rank, .denseRank])
            )
            let step = RankStep(
                keys: keys,
                order: [SortKey(Scenario.value)],
                function: function,
                ranks: scenario.pick([1...1, 1...3, 2...4]),
                outputsRank: true
            )
            let stage = Scenario.stage(
                .windowRank(step, window: EventTime(1, shift: -1)),
                keys: keys,
                types: Scenario.types + [.bigint]
            )

            try scenario.run(stage, rowCount: Self.rowCount(seed)) { arrivals, run, passed in
                let timely = arrivals.timely(shift: -1)
                let groups = Dictionary(grouping: timely.filter { ($0[1].integer ?? 0) - 1 <= passed }) { row in
                    (keys + [1]).map { row[$0] }
                }
                let expected = groups.values.flatMap { group in
                    let sorted = group.sorted(by: [2, 0, 3])
                    return sorted.enumerated().compactMap { index, row -> Row? in
                        let better = sorted.prefix { $0[2] != row[2] }.map { $0[2] }
                        let rank =
                            1 + (function == .rowNumber ? index : function == .rank ? better.count : Set(better).count)
                        return step.ranks.contains(rank) ? row + [.int64(Int64(rank))] : nil
                    }
                }
                run.expect(
                    expected,
                    lateCount: arrivals.count - timely.count,
                    times: { [$0[1].integer.map { $0 - 1 }] },
                    seed: seed
                )
            }
        }
    }

    @Test func `first rows equal a recomputation`() throws {
        for seed in Seeds.first(24) {
            var scenario = Scenario(seed: seed)
            let (keys, hasTime) = seed % 4 == 0 ? ([0, 1, 2, 3], false) : (scenario.pick([[0], [0, 2], []]), true)
            let stage = Scenario.stage(
                .firstRow(keys: keys, time: hasTime ? EventTime(1) : nil),
                keys: keys,
                types: Scenario.types
            )

            try scenario.run(stage) { arrivals, run, passed in
                let timely = hasTime ? arrivals.timely() : arrivals.map(\.row)
                let groups = Dictionary(grouping: timely.filter { !hasTime || $0[1].integer ?? 0 <= passed }) { row in
                    keys.map { row[$0] }
                }
                let expected = groups.values.map { $0.sorted(by: [1, 0, 2, 3])[0] }
                run.expect(
                    expected,
                    lateCount: arrivals.count - timely.count,
                    times: { hasTime ? [$0[1].integer] : [] },
                    seed: seed
                )
            }
        }
    }
}
