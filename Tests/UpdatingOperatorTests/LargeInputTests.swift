import Columns
import Expressions
import RowState
import StreamQuery
import Synchronization
import Testing

@testable import StreamOperators

/// A scratch file that is full after a number of writes.
private final class LimitedFile: ScratchFile {
    private let file = MemoryFile()
    private let remaining: Atomic<Int>

    init(writeLimit: Int) { self.remaining = Atomic(writeLimit) }

    func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int64) {
        unsafe self.file.read(into: bytes, at: offset)
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws {
        guard self.remaining.subtract(1, ordering: .relaxed).oldValue > 0 else { throw Failure("the disk is full") }
        unsafe self.file.write(bytes, at: offset)
    }
}

@Suite struct LargeInputTests {
    private static let pair: [SQLType] = [.bigint, .bigint]

    private static func change(_ key: Int, _ value: Int, weight: Int64 = 1) -> Change {
        ([.int64(Int64(key)), .int64(Int64(value))], weight)
    }

    @Test(arguments: [0, 100, 200, Int.max])
    func `a sink moves new rows to disk, and keeps them if the disk is full`(writeLimit: Int) throws {
        let stage = StreamQuery.Stage(.sink(0, .changes(keys: [0])), [Self.pair], Self.pair)
        let harness = try Harness(stage, memoryBytes: 1 << 18) { LimitedFile(writeLimit: writeLimit) }
        let changes =
            (0..<3_000).map { Self.change($0, 1) }
            + (0..<100).flatMap { [Self.change(30 * $0, 1, weight: -1), Self.change(30 * $0, 2)] }

        var peakBytes = 0
        for start in stride(from: 0, to: changes.count, by: 200) {
            try harness.send(Array(changes[start..<start + 200]))
            peakBytes = max(peakBytes, harness.sum(\.memoryBytes))
        }
        let output = try harness.flush()

        #expect(Bag(output) == Bag(changes) && output.count == 3_000)
        #expect((peakBytes <= 1 << 15) == (writeLimit == .max))
        #expect(try harness.flush().isEmpty)
    }

    @Test func `repeated join keys are paired correctly across several steps`() throws {
        let step = StreamJoinStep(.inner, keys: [.init(left: 0, right: 0)], residual: nil, output: [1, 3])
        let harness = try Harness(.init(.join(step), [Self.pair, Self.pair], Self.pair, updates: [false, false]))
        let null: Change = ([.null, .int64(0)], 1)
        let left = [null] + (0..<150).map { Self.change($0 % 3, $0 % 140) }
        let right = [null] + (0..<200).map { Self.change($0 % 4, $0 % 160) }

        try harness.send(left)
        try harness.send(right, input: 1)
        try harness.send(left)

        var expected = Bag()
        for (row, _) in left.dropFirst() {
            for (other, _) in right where other[0] == row[0] { expected.add([row[1], other[1]], 2) }
        }
        #expect(Bag(try harness.flush()) == expected)
    }

    @Test func `distinct values of all lengths are counted once, however far apart their changes are`() throws {
        var call = AggregateCall("count", [.column(1, .text)], type: .bigint)
        call.isDistinct = true
        let harness = try Harness(.init(.aggregate(keys: [0], calls: [call]), [[.bigint, .text]], Self.pair))
        let rows: [Row] = (0..<2_000).map { number in
            let text = String(repeating: "x", count: number % 11) + String(number)
            return [.int64(Int64(number % 2)), .text(text)]
        }

        for _ in 0..<2 { try harness.send(rows.map { ($0, 1) }) }
        try harness.send(rows.prefix(500).map { ($0, -2) })

        #expect(Bag(try harness.flush()) == Bag([Self.change(0, 750), Self.change(1, 750)]))
    }

    @Test func `a join that is far larger than its memory sorts its input and keeps the order of each key`() throws {
        let step = StreamJoinStep(.left, keys: [.init(left: 0, right: 0)], residual: nil, output: [0, 3])
        let harness = try Harness(.init(.join(step), [Self.pair, Self.pair], Self.pair), memoryBytes: 1 << 18)
        let (keys, matched) = (0..<40_000, 0..<4_000)

        try harness.send(keys.map { Self.change($0, 0) })
        try harness.send(matched.map { Self.change(10 * $0, 1) }, input: 1)
        try harness.send(matched.flatMap { [Self.change(10 * $0, 1, weight: -1), Self.change(10 * $0, 2)] }, input: 1)
        for target in harness.operators { try target.advance(to: 5) }
        #expect(harness.operators[0].watermark == .min)
        let output = try harness.flush()

        #expect(Bag(output) == Bag(keys.map { ([.int64(Int64($0)), $0 % 10 == 0 ? .int64(2) : .null], 1) }))
        #expect(harness.operators[0].watermark == 5)
    }
}
