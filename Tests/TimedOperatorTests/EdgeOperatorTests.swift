import Columns
import QueryPlan
import RowState
import StreamOperators
import StreamQuery
import Testing

@testable import Expressions

@Suite struct EdgeOperatorTests {
    private static func stage(
        _ steps: [StreamQuery.Step],
        keys: [Int],
        updates: Bool,
        types: [SQLType]
    ) -> StreamQuery.Stage {
        var edge = StreamQuery.Edge(from: .source(0))
        (edge.steps, edge.routing, edge.updates) = (steps, .hash(keys), updates)
        return StreamQuery.Stage(name: "test", .pass, edges: [edge], inputTypes: [types], types: types)
    }

    private static func output(of edge: EdgeOperator) throws -> [(subtask: Int, changes: ChangeBatch)] {
        var output: [(subtask: Int, changes: ChangeBatch)] = []
        while let routed = try edge.next() { if routed.changes.count > 0 { output.append(routed) } }
        return output
    }

    @Test func `steps keep the weight of each row`() throws {
        let (number, array) = (Expression.column(0, .bigint), Expression.column(1, .json))
        let steps: [StreamQuery.Step] = [
            .filter([number.compared(.greater, .literal(.int64(1), .bigint))], output: [0, 1]),
            .unnest(array, keepsEmpty: false, output: [0]), .project([.column(2, .bigint), number]),
        ]
        let stage = Self.stage(steps, keys: [1], updates: true, types: [.bigint, .bigint])
        let edge = try EdgeOperator(stage.edges[0], into: stage, StreamContext(subtask: 0, of: 3))
        let rows = ColumnBatch((1...3).map { [.int64($0), .text("[7,8]")] }, [.bigint, .json])

        try edge.take(ChangeBatch(rows, weights: Column(.int64, [.int64(1), .int64(-2), .int64(3)])))
        var output = try Self.output(of: edge)
        try edge.flush()
        output += try Self.output(of: edge)

        let weighted = output.flatMap { zip($0.changes.rows.rows, $0.changes.weights?.scalars ?? []).map { $0 + [$1] } }
        let expected: [[Int64]] = [[1, 2, -2], [2, 2, -2], [1, 3, 3], [2, 3, 3]]
        #expect(weighted.differences(from: expected.map { $0.map(Scalar.int64) }).isEmpty)
    }

    @Test func `rows go to the owner of their key in full batches that keep no input block alive`() throws {
        let stage = Self.stage([], keys: [0], updates: false, types: [.text])
        let edge = try EdgeOperator(stage.edges[0], into: stage, StreamContext(subtask: 0, of: 2))
        var rows = ColumnBatch((0..<500).map { [.text("a key that is not inline \($0)")] }, [.text])
        rows.columns[0].owners.append(Buffer(byteCount: 8 << 20))

        let output = try (0..<16).flatMap { _ in
            try edge.take(ChangeBatch(rows))
            return try Self.output(of: edge)
        }

        let areRouted = output.allSatisfy { subtask, changes in
            let hashes = RowHashes(of: changes.rows.columns, count: changes.count)
            defer { extendLifetime(hashes) }
            return (0..<changes.count).allSatisfy { KeyGroups.owner(of: hashes.values[$0], parallelism: 2) == subtask }
        }
        #expect(areRouted && output.count >= 3)
        #expect(output.allSatisfy { $0.changes.count >= 1_024 && $0.changes.rows.byteCount < 1 << 20 })
    }

    /// Returns the batches in which an edge sends `count` numbered rows twice, after it has computed text for each.
    private static func widened(count: Int, textBytes: Int64) throws -> [ColumnBatch] {
        let arguments: [Expression] = [.column(1, .text), .literal(.int64(textBytes / 10), .bigint)]
        let values: [Expression] = [.column(0, .bigint), try ScalarFunctions.resolve("repeat", arguments, at: nil)]
        let stage = Self.stage([.project(values)], keys: [], updates: false, types: [.bigint, .text])
        let edge = try EdgeOperator(stage.edges[0], into: stage, StreamContext(subtask: 0, of: 1))
        let rows = ColumnBatch((0..<Int64(count)).map { [.int64($0), .text("0123456789")] }, [.bigint, .text])
        return try (0..<2).flatMap { _ in
            try edge.take(ChangeBatch(rows))
            let output = try Self.output(of: edge)
            try edge.flush()
            return try (output + Self.output(of: edge)).map(\.changes.rows)
        }
    }

    @Test func `wide computed rows are sent in order in batches of a bounded size`() throws {
        let batches = try Self.widened(count: 300, textBytes: 50_000)

        let numbers: [Scalar] = (0..<300).map(Scalar.int64)
        #expect(batches.flatMap { $0.columns[0].scalars } == numbers + numbers)
        #expect(batches.allSatisfy { $0.byteCount < 5 << 20 })
    }

    @Test func `narrow computed rows are sent in full batches after the first input`() throws {
        let batches = try Self.widened(count: ColumnBatch.rowLimit, textBytes: 100)

        #expect(batches.last?.count == ColumnBatch.rowLimit)
    }

    @Test func `a lookup with many matches for each row is output in bounded batches`() throws {
        let join = JoinStep(.probeOuter, keys: [.init(probe: 0, build: 0)], probeTypes: [.bigint], output: [0, 1])
        let stage = Self.stage([.lookup(0, join)], keys: [], updates: false, types: [.bigint, .bigint])
        var query = StreamQuery()
        query.stages = [stage]
        query.lookups = [LogicalPlan(.values([]), [], columns: [PlanIdentifiers().makeColumn("id", .bigint)])]
        let results = [[ColumnBatch([Column(.int64, repeating: .int64(1), count: 1_000)], count: 1_000)]]
        let edge = try EdgeOperator(
            stage.edges[0],
            into: stage,
            StreamContext(subtask: 0, of: 1),
            StreamLookups(query, results: results)
        )

        try edge.take(ChangeBatch(ColumnBatch((0..<100).map { [.int64($0 % 2)] }, [.bigint])))
        var counts = try Self.output(of: edge).map(\.changes.count)
        try edge.advance(to: 0)
        counts += try Self.output(of: edge).map(\.changes.count)

        #expect(counts.reduce(0, +) == 50_050 && counts.allSatisfy { $0 <= ColumnBatch.rowLimit })
        #expect(throws: QueryError.self) { try StreamLookups(query, results: results, limitBytes: 100) }
    }
}
