import Columns
import CoreTypes
import Expressions
import QueryEngine
import QueryPlan
import Synchronization
import Testing

struct JoinTests {
    private static let keyTypes: [[SQLType]] = [
        [.bigint], [.bigint], [.bigint], [.text], [.double], [.boolean], [.decimal(precision: 30, scale: 0)],
        [.bigint, .bigint], [.text, .bigint], [],
    ]

    private static func key(_ number: Int, _ type: SQLType, stride: Int64) -> Scalar {
        switch type.storage {
        case .int64: .int64(Int64(number - 2) &* stride)
        case .int128: .int128(Int128(number) << 62)
        case .byte: .boolean(number % 2 == 1)
        case .double: .double(number < 4 ? [0.0, -0.0, .nan, -.nan][number] : Double(number) / 2)
        case .bytes: .text(number == 0 ? "" : number % 2 == 0 ? "k\(number)" : "a key with a long prefix \(number)")
        }
    }

    private static func randomCase(_ kind: JoinStep.Kind, seed: UInt64) -> JoinCase {
        var random = SplitMix64(seed: seed)
        func pick<Value>(_ values: [Value]) -> Value { values[random.next(in: 0..<values.count)] }
        var join = JoinCase(kind: kind, keyTypes: Self.keyTypes[Int(seed) % Self.keyTypes.count])
        join.matchesNull = join.keyTypes.map { _ in pick([false, false, true]) }
        join.residual = pick([nil, nil, .less, .equal])
        join.batchRows = pick([1, 3, 2_048])
        // The strides select the array, the ranked bitmap and the hash table.
        let stride: Int64 = pick([1, 1_000, 0x3333_3333_3333_3333])
        let (distinct, nullPercent, isUnique) = (pick([3, 12, 60]), pick([0, 0, 20, 20, 100]), pick([false, true]))
        func rows(_ count: Int, isUnique: Bool) -> [[Scalar]] {
            (0..<count).map { row in
                let keys = join.keyTypes.map { type in
                    let key = Self.key(isUnique ? row : random.next(in: 0..<distinct), type, stride: stride)
                    return random.next(in: 0..<100) < nullPercent ? Scalar.null : key
                }
                return keys + [random.next(in: 0..<10) == 0 ? .null : .int64(Int64(random.next(in: 0..<40)))]
            }
        }
        let probe = rows(pick([0, 1, 9, 25, 25]), isUnique: false)
        let build = rows(pick([0, 1, 9, 25, 25]), isUnique: isUnique)
        (join.probe, join.build) = (probe, build)
        return join
    }

    @Test(arguments: JoinCase.kinds)
    func `a join of random rows agrees with nested loops`(kind: JoinStep.Kind) {
        for seed in 0..<80 as Range<UInt64> {
            let faults = Self.randomCase(kind, seed: seed).faults(tableBytes: [nil, 64])

            #expect(faults == [], "seed \(seed)")
        }
    }

    @Test(arguments: JoinCase.kinds)
    func `a build side that is too large is split, and its frequent key is joined in blocks`(kind: JoinStep.Kind) {
        var join = JoinCase(kind: kind)
        let frequent: [[Scalar]] = (0..<2_300).map { [.int64(7), .int64($0)] }
        join.build = frequent + (0..<700).map { [$0 % 50 == 0 ? .null : .int64($0 + 10), .int64($0)] }
        join.probe = [[.int64(7), .int64(5)], [.int64(7), .int64(2_290)], [.int64(7), .null], [.null, .int64(0)]]
        join.probe += (0..<20).map { [.int64(40 * $0 + 11), .int64(40 * $0 + $0 % 2)] }

        for residual in [nil, Expression.Comparison.equal] {
            join.residual = residual
            let faults = join.faults(tableBytes: [64])

            #expect(faults == [])
        }
    }

    @Test(arguments: JoinCase.kinds)
    func `a probe row may have more matches than a batch has rows`(kind: JoinStep.Kind) {
        var join = JoinCase(kind: kind, residual: .less)
        join.build = (0..<4_500).map { [.int64(1), .int64($0)] }
        join.probe = [4_498, 100, 4_499].map { [.int64(1), .int64($0)] }

        let faults = join.faults(tableBytes: [nil])

        #expect(faults == [])
    }

    @Test(arguments: [JoinStep.Kind.probeSemi, .probeAnti, .mark, .buildSemi, .buildAnti])
    func `a test for existence takes linear time if all rows have one key`(kind: JoinStep.Kind) throws {
        // Testing all 400 million pairs would exceed the time limit of a test.
        var join = JoinCase(kind: kind)
        join.probe = Array(repeating: [.int64(1), .int64(1)], count: 20_000)
        join.build = Array(repeating: [.int64(1), .int64(2)], count: 20_000)

        for residual in [nil, Expression.Comparison.less] {
            join.residual = residual
            let count = try join.run(StageResources(), isBroadcast: false).count

            #expect(count == (kind == .probeAnti || kind == .buildAnti ? 0 : 20_000))
        }
    }

    @Test(arguments: [SQLType.double, .text], [false, true])
    func `equal keys stay together when both sides are split`(type: SQLType, matchesNull: Bool) {
        var join = JoinCase(kind: .full, keyTypes: [type], matchesNull: [matchesNull])
        join.build = (0..<600).map { [$0 % 100 == 99 ? .null : Self.key($0, type, stride: 1), .int64(Int64($0))] }
        join.probe = [0, 1, 2, 3, 4, 77, 700].map { [Self.key($0, type, stride: 1), .null] } + [[.null, .null]]

        let faults = join.faults(tableBytes: [64])

        #expect(faults == [])
    }

    @Test func `rows with a NULL key are not written again for each block of an outer join`() throws {
        var join = JoinCase(kind: .full)
        join.probe = Array(repeating: [.null, .int64(1)], count: 20_000)
        join.build = join.probe
        let resources = StageResources(tableBytes: 64)

        let count = try join.run(resources, isBroadcast: false).count

        // Each side has 17 bytes in a row, and is written as an input and once more when it is split.
        #expect(count == 40_000)
        #expect(resources.spill.writtenBytes < 5 * 17 * 20_000)
    }

    @Test func `keys at both ends of the integers are told apart`() {
        let ends: [[Int64]] = [[.min, .min + 1], [.max - 1, .max], [.min, .max], [.max - 100_000, .max]]
        for keys in ends {
            var join = JoinCase(kind: .full)
            join.build = keys.map { [.int64($0), .null] }
            join.probe = [Int64.min, .min + 1, .min + 2, -1, 0, .max - 1, .max].map { [.int64($0), .null] }

            let faults = join.faults(tableBytes: [nil])

            #expect(faults == [], "\(keys)")
        }
    }

    @Test func `an inner join keeps the order of the probe rows and of their matches`() throws {
        var join = JoinCase(kind: .inner)
        join.probe = (0..<30).map { [.int64($0 % 4 * 1_000_000_007), .int64($0)] }
        join.build = (0..<12).map { [.int64($0 % 3 * 1_000_000_007), .int64($0)] }

        let rows = try join.run(StageResources(), isBroadcast: true)

        #expect(rows == join.expected())
    }

    @Test(arguments: [false, true])
    func `a disk that fills during a split fails the join and is left empty`(isBroadcast: Bool) throws {
        var join = JoinCase(kind: .inner)
        join.build = (0..<1_000).map { [.int64($0), .int64($0)] }
        join.probe = [[.int64(1), .null]]
        let resources = StageResources(tableBytes: 64, diskBytes: 20_000)

        let error = #expect(throws: QueryError.self) { try join.run(resources, isBroadcast: isBroadcast) }

        #expect(error?.description == "cannot spill: the disk is full; free disk space, or give the query more memory")
        #expect(resources.isReleased)
    }

    @Test func `a nested loop stops when the query is cancelled`() throws {
        let join = JoinCase(kind: .inner, keyTypes: [], matchesNull: [])
        let resources = StageResources()
        let rows: [[Scalar]] = (0..<100).map { [.int64($0)] }
        let edge = Edge(stages: [0], types: join.types, partitionCount: 1)
        var stage = QueryStage(.values(ColumnBatch.batches(ofScalars: rows, join.types)), types: [], parallelism: 1)
        stage.operators = [.probe(build: edge, join.step)]
        let held = try resources.hold(rows, join.types)
        let inputs = StageInputs(builds: [try BroadcastBuild(held, join.step, resources.context)]) { _, _ in held }
        let polls = PollCounter()
        let context = OperatorContext(memory: resources.memory, spill: resources.spill) { polls.next() > 2 }
        let output = StageRows()
        let runner = try StageRunner(stage, subtask: 0, inputs: inputs, output: output, context)

        #expect(throws: QueryError.cancelled) { try runner.step() }

        #expect(output.rows.count == ColumnBatch.rowLimit)
    }
}

/// A counter of the times that cancellation has been polled.
private final class PollCounter: Sendable {
    private let count = Atomic<Int>(0)

    func next() -> Int { self.count.add(1, ordering: .relaxed).newValue }
}
