import Columns
import CoreTypes
import Expressions
import StreamQuery
import Testing

/// A seeded input with disorder, ties, NULLs and late rows, which is interrupted by checkpoints and restarts.
struct Scenario {
    /// A row with the last microsecond that the watermark had passed when it arrived.
    struct Arrival {
        let row: Row
        let input: Int
        let passed: Int64

        var time: Int64? { self.row[1].integer }
    }

    /// A key, a time, a value and a note.
    static let types: [SQLType] = [.text, .timestamp, .bigint, .text]
    static let (key, time, value, note) = (column(0), column(1), column(2), column(3))

    static func column(_ index: Int) -> Expressions.Expression { .column(index, self.types[index % 4]) }

    static func stage(
        _ operation: StreamOperation,
        keys: [Int],
        inputCount: Int = 1,
        types: [SQLType]
    ) -> StreamQuery.Stage {
        let edges = (0..<inputCount).map { input in
            var edge = StreamQuery.Edge(from: .source(input))
            (edge.input, edge.routing) = (input, .hash(keys))
            return edge
        }
        return .init(name: "test", operation, edges: edges, inputTypes: edges.map { _ in self.types }, types: types)
    }

    static func row(_ key: String?, _ time: Int64?, _ value: Int64? = 0, _ note: String = "") -> Row {
        [key.map(Scalar.text) ?? .null, time.map(Scalar.int64) ?? .null, value.map(Scalar.int64) ?? .null, .text(note)]
    }

    let seed: UInt64
    private var random: SplitMix64
    private(set) var arrivals: [Arrival] = []

    init(seed: UInt64) {
        self.seed = seed
        self.random = SplitMix64(seed: seed)
    }

    mutating func pick<Value>(_ values: [Value]) -> Value { values[Int(self.number(0..<Int64(values.count)))] }

    mutating func number(_ range: Range<Int64>) -> Int64 { Int64.random(in: range, using: &self.random) }

    /// Runs a stage to the end of its input, and calls `check` after some watermarks and after the last one.
    mutating func run(
        _ stage: StreamQuery.Stage,
        rowCount: Int = 150,
        check: ([Arrival], TestStage, _ passed: Int64) throws -> Void
    ) throws {
        let run = try TestStage(
            stage,
            parallelism: self.pick([1, 2, 3]),
            memoryBytes: self.pick([64, 8 << 10, 64 << 20])
        )
        let keyCount = self.pick([1, 3, Int64(rowCount) / 4])
        let sizes = rowCount > 1_000 ? [700, 2_048] : self.pick([[1], [1, 3, 9], [40]])
        var (now, watermark, producer) = (self.pick([Int64(-15_000), 1_700_000_000_000_000]), Int64.min, 0)
        while self.arrivals.count < rowCount {
            let input = self.pick(Array(stage.edges.indices))
            let rows = (0..<self.pick(sizes)).map { _ in self.row(near: now, keyCount: keyCount) }
            let passed = watermark == .min ? .min : watermark * 1_000 + 999
            self.arrivals += rows.map { Arrival(row: $0, input: input, passed: passed) }
            try run.send(rows, input: input, from: producer)
            now += self.number(0..<40) == 0 ? 10_000_000_000 : 500 * self.number(0..<4)
            let event = self.number(0..<16)
            if event < 3 { try run.checkpoint(isStored: event > 0) }
            if event == 3 { try run.restart(parallelism: self.pick([1, 2, 5])) }
            guard self.number(0..<2) == 0 else { continue }
            (watermark, producer) = (max(watermark, now / 1_000 - self.number(0..<5)), producer + 1)
            try run.advance(to: watermark)
            if self.number(0..<16) == 0 { try check(self.arrivals, run, watermark * 1_000 + 999) }
        }
        try run.advance(to: .max)
        try check(self.arrivals, run, .max)
    }

    private mutating func row(near now: Int64, keyCount: Int64) -> Row {
        let key = self.number(0..<keyCount + 1)
        let time = now + 500 * self.number(-8..<5) + self.pick([0, 0, 0, -1, 1])
        return Self.row(
            key == keyCount ? nil : key == 1 ? "" : "\(key % 2 == 0 ? "a key that is not inline " : "k")\(key)",
            self.number(0..<60) == 0 ? nil : time,
            self.number(0..<8) == 0 ? nil : self.number(-3..<9),
            self.pick(["a", "b", "a note that is not inline"])
        )
    }
}

extension TestStage {
    /// Compares the output with a model's, and checks that no output row was late for the output watermark.
    func expect(_ rows: [Row], lateCount: Int, times: (Row) -> [Int64?], seed: UInt64) {
        var problems = self.rows.differences(from: rows)
        if self.lateCount != lateCount { problems.append("\(self.lateCount) late rows instead of \(lateCount)") }
        let late = self.output.first { row, watermark in
            times(row).contains { $0.map { Int128($0) <= Int128(watermark) * 1_000 + 999 } ?? false }
        }
        if let late { problems.append("the output \(late) is late") }
        #expect(problems.isEmpty, "seed \(seed): \(problems)")
    }
}

extension [Scenario.Arrival] {
    /// Returns the rows of an input that have a time, and that were not late with a shift of that time.
    func timely(input: Int = 0, shift: Int64 = 0) -> [Row] {
        self.filter { arrival in arrival.input == input && arrival.time.map { $0 + shift > arrival.passed } ?? false }
            .map(\.row)
    }
}

extension Expressions.Expression {
    func compared(_ comparison: Comparison, _ other: Self) -> Self {
        Self(.compare(comparison), [self, other], type: .boolean)
    }
}

extension AggregateCall {
    func with(_ change: (inout AggregateCall) -> Void) -> AggregateCall {
        var copy = self
        change(&copy)
        return copy
    }
}

/// An aggregate call with a naive computation of its result.
struct ModelCall {
    let call: AggregateCall
    let result: ([Row]) -> Scalar

    private static let isPositive = Scenario.value.compared(.greater, .literal(.int64(0), .bigint))

    private static func values(_ rows: [Row]) -> [Int64] { rows.compactMap { $0[2].integer } }

    private static func total(_ values: some Collection<Int64>) -> Scalar {
        values.isEmpty ? .null : .int64(values.reduce(0, +))
    }

    static var count: ModelCall {
        ModelCall(call: AggregateCall("count", [], type: .bigint)) { .int64(Int64($0.count)) }
    }
    static var sum: ModelCall {
        ModelCall(call: AggregateCall("sum", [Scenario.value], type: .bigint)) { total(values($0)) }
    }

    static var filteredSum: ModelCall {
        ModelCall(call: sum.call.with { $0.filter = isPositive }) { total(values($0).filter { $0 > 0 }) }
    }

    static var leastNote: ModelCall {
        ModelCall(call: AggregateCall("min", [Scenario.note], type: .text)) {
            $0.map { $0[3] }.min { $0.precedes($1) } ?? .null
        }
    }

    static var distinctNotes: ModelCall {
        let call = AggregateCall("count", [Scenario.note], type: .bigint).with { $0.isDistinct = true }
        return ModelCall(call: call) { .int64(Int64(Set($0.map { $0[3] }).count)) }
    }

    static var distinctSum: ModelCall {
        ModelCall(call: filteredSum.call.with { $0.isDistinct = true }) { total(Set(values($0).filter { $0 > 0 })) }
    }

    static var median: ModelCall {
        let call = AggregateCall("quantile_disc", [Scenario.value, .literal(.double(0.5), .double)], type: .bigint)
        return ModelCall(call: call) { rows in
            let sorted = values(rows).sorted()
            return sorted.isEmpty ? .null : .int64(sorted[(sorted.count - 1) / 2])
        }
    }

    static var orderedNotes: ModelCall {
        var call = AggregateCall("string_agg", [Scenario.note, .literal(.text(""), .text)], type: .text)
        call.order = [SortKey(Scenario.time), SortKey(Scenario.note)]
        return ModelCall(call: call) { rows in
            let pieces = rows.sorted(by: [1, 3]).map { if case .bytes(let bytes) = $0[3] { bytes } else { [UInt8]() } }
            return rows.isEmpty ? .null : .bytes(Array(pieces.joined()))
        }
    }
}
