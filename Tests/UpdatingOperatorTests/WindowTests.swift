import Columns
import Expressions
import SeedKit
import StreamQuery
import Testing

@Suite struct WindowTests {
    /// Returns a stage for `count(*) OVER (PARTITION BY first ORDER BY second)`.
    private static func runningCount(_ types: [SQLType]) throws -> StreamQuery.Stage {
        let window = WindowSpecification(
            partition: [.column(0, types[0])],
            order: [SortKey(.column(1, types[1]))],
            calls: [WindowCall(try call("count"))]
        )
        return StreamQuery.Stage(.recomputedWindow(window), [types], types + [.bigint])
    }

    @Test func `a running count equals the model after every flush`() throws {
        for seed in Seeds.first(40) {
            var source = RandomChanges(seed: seed)
            let types = source.types(3)

            try source.run(Self.runningCount(types)) { live in
                live[0].map { row in
                    let count = live[0].count {
                        types[0].compare($0[0], row[0]) == 0 && types[1].compare($0[1], row[1]) <= 0
                    }
                    return row + [.int64(Int64(count))]
                }
            }
        }
    }

    @Test func `small partitions may together exceed the memory`() throws {
        let harness = try Harness(Self.runningCount([.bigint, .bigint]), memoryBytes: 1 << 18)
        let rows: [Row] = (0..<Int64(100)).map { [.int64($0), .int64(0)] }

        try harness.send(rows.map { ($0, 1_000) })

        #expect(Bag(try harness.flush()) == Bag(rows.map { ($0 + [.int64(1_000)], 1_000) }))
    }

    @Test func `a partition above the size limit is refused before it is loaded`() throws {
        let harness = try Harness(Self.runningCount([.bigint, .bigint]), memoryBytes: 1 << 28)

        try harness.send([([.int64(1), .int64(0)], 1 << 40)])

        let error = #expect(throws: QueryError.self) { try harness.flush() }
        #expect(error?.message == "a partition of a window function is larger than 16 MiB")
    }
}
