import Columns
import ConnectorKit
import CoreTypes
import EngineTestKit
import Environment
import Expressions
import JobExecution
import JobsCore
import Platform
import QueryEngine
import QueryExecution
import QueryPlan
import Synchronization
import Testing
import WorkerService

/// An encoder that writes each row as a numbered line, with integers and the lengths of text values.
private final class NumberedLines: TableEncoder {
    private var count = 0

    static func line(_ number: Int, _ row: [Scalar]) -> String {
        row.reduce("\(100_000 + number)") { line, value in
            switch value {
            case .int64(let number): "\(line) \(number)"
            case .bytes(let bytes): "\(line) \(bytes.count)B"
            default: "\(line) \(value)"
            }
        }
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        let lines = (0..<batch.count).map { row in Self.line(self.count + row, batch.columns.map { $0[row] }) + "\n" }
        self.count += batch.count
        let buffer = Buffer(copying: Array(lines.joined().utf8))
        try output(buffer.bytes)
        withExtendedLifetime(buffer) {}
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) {}
}

/// The rows that a callback has received.
private final class ReceivedRows: Sendable {
    private let received = Mutex<[[Scalar]]>([])

    var rows: [[Scalar]] { self.received.withLock { $0 } }

    var destination: QueryDestination {
        .callback { batch in
            self.received.withLock { $0 += (0..<batch.count).map { row in batch.columns.map { $0[row] } } }
        }
    }
}

struct QueryJobTests {
    private static let types: [SQLType] = [.bigint, .bigint]
    private static let facts: [[Scalar]] = (0..<1_500).map { [.int64($0), .int64($0 % 50)] }
    private static let dimensions: [[Scalar]] = (0..<10).map { [.int64(7 * $0), .int64(-$0)] }

    /// The result of joining the second column of the facts with the first of the dimensions, in the facts' order.
    private static let joined: [[Scalar]] = (0..<1_500).filter { $0 % 50 % 7 == 0 }.map {
        [.int64($0), .int64(-($0 % 50 / 7))]
    }

    private static let join = JoinStep(.inner, keys: [.init(probe: 1, build: 0)], probeTypes: types, output: [0, 3])

    /// Returns a stage that scans rows in many small splits.
    private static func scan(_ rows: [[Scalar]], _ types: [SQLType] = types, hints: [KeyFilterStep] = []) -> QueryStage
    {
        let batches = stride(from: 0, to: rows.count, by: 5).map { start in
            let part = rows[start..<min(start + 5, rows.count)]
            let columns = types.indices.map { index in Column(types[index].storage, part.map { $0[index] }) }
            return ColumnBatch(columns, count: part.count)
        }
        let table = MemoryTable("rows", types.map { Field("value", $0) }, batches)
        let columns = Array(types.indices)
        var step = ScanStep(table: table, request: ScanRequest(columns: columns), output: columns)
        step.keyFilters = hints
        return QueryStage(.scan(step), types: types, parallelism: 3)
    }

    private static func edge(_ stages: Int..., partitions: Int = 1) -> Edge {
        Edge(stages: stages, types: Self.types, partitionCount: partitions)
    }

    private static func writer(_ edge: Edge) -> QueryStage {
        var stage = QueryStage(.rows(edge), types: edge.types, parallelism: 1)
        stage.output = .sink(0)
        return stage
    }

    /// A join with a shared table, followed by the dimensions once more.
    private static var broadcastJoin: QueryGraph {
        var probe = Self.scan(Self.facts, hints: [KeyFilterStep(position: 1, edge: Self.edge(0), key: 0)])
        probe.operators = [.probe(build: Self.edge(0), Self.join)]
        let again = QueryStage(.rows(Self.edge(0)), types: Self.types, parallelism: 1)
        return QueryGraph(stages: [Self.scan(Self.dimensions), probe, again, Self.writer(Self.edge(1, 2))])
    }

    private static var partitionedJoin: QueryGraph {
        var (build, probe) = (Self.scan(Self.dimensions), Self.scan(Self.facts))
        (build.output, probe.output) = (.hash(keys: [0], partitionCount: 8), .hash(keys: [1], partitionCount: 8))
        let edges = (Self.edge(0, partitions: 8), Self.edge(1, partitions: 8))
        let join = QueryStage(.join(probe: edges.1, build: edges.0, Self.join), types: Self.types, parallelism: 3)
        var sort = Self.writer(Self.edge(2))
        sort.source = .sort(Self.edge(2), keys: [SortKey(.column(0, .bigint))], limit: nil)
        return QueryGraph(stages: [build, probe, join, sort])
    }

    private let memory = MemoryBudget(limitBytes: 64 << 20, threadCount: 2)
    private let tinyMemory = MemoryBudget(limitBytes: 64 << 20, threadCount: 2, tableBytes: 64)
    private let received = ReceivedRows()

    private func run(
        _ graph: QueryGraph,
        _ memory: MemoryBudget,
        spill: InMemorySpillStore = InMemorySpillStore()
    ) -> (job: QueryJob, summary: JobSummary) {
        let job = QueryJob(
            name: "test",
            graph: graph,
            destinations: [self.received.destination],
            memory: memory,
            spill: spill
        )
        return (job, LocalJob(id: JobID(rawValue: "test"), graph: job, threadCount: 2).run())
    }

    /// Runs a graph on three simulated workers, some of which are lost, and returns the lines that it has written.
    private static func simulate(_ graph: QueryGraph, seed: UInt64) throws -> [String] {
        let scratch = try LocalScratchSpace().makeDirectory(in: "/tmp")
        let sink = KeptSink(insteadOf: "result")
        func makeJob() -> QueryJob {
            QueryJob(
                name: "test",
                graph: graph,
                destinations: [.sink(sink, content: .text) { _ in NumberedLines() }],
                memory: MemoryBudget(limitBytes: 64 << 20, threadCount: 1),
                spill: InMemorySpillStore(),
                isDistributed: true
            )
        }
        var settings = SimulatedJob.Settings()
        (settings.seed, settings.lossLimit) = (seed, Int(seed % 4))
        let simulation = SimulatedJob(
            graph: makeJob(),
            settings: settings,
            prepare: { worker in
                let directory = "\(scratch.path)/\(worker.place)"
                let outputs = OutputStore(disk: LocalDisk(), directory: directory, key: "job", entropy: SystemEntropy())
                return PreparedJob(graph: makeJob(), outputs: outputs, threadCount: 1, recordBytesLimit: 1 << 20)
            },
            wipe: { LocalDisk().removeTree("\(scratch.path)/\($0.place)") }
        )
        let failure = simulation.run().summary.failure
        return failure.isEmpty ? sink.lines : [failure]
    }

    @Test func `the rows of an edge with one partition keep the order of stages and splits`() {
        let (job, summary) = self.run(Self.broadcastJoin, self.memory)

        #expect(summary.failure == "")
        #expect(self.received.rows == Self.joined + Self.dimensions)
        #expect(job.metrics.map(\.rowCounts) == [[10], [240, 240], [10], [250]])
        #expect(self.memory.reservedBytes == 0)
    }

    @Test func `a callback receives the rows of several subtasks in order`() {
        var stage = Self.scan(Self.facts)
        stage.output = .sink(0)

        _ = self.run(QueryGraph(stages: [stage]), self.memory)

        #expect(self.received.rows == Self.facts)
    }

    @Test func `a query without memory spills its edges and frees them`() {
        let spill = InMemorySpillStore()

        let (job, summary) = self.run(Self.partitionedJoin, self.tinyMemory, spill: spill)

        #expect(self.received.rows == Self.joined)
        #expect(job.metrics[1].spilledBytes > 0 && summary.spilledBytes >= job.metrics[1].spilledBytes)
        #expect([spill.calls.alive, self.tinyMemory.reservedBytes] == [0, 0])
    }

    @Test func `a key filter passes all keys of a build side that has spilled`() {
        let rows: [[Scalar]] = (0..<6_000).map { [.int64($0 % 25), .int64($0)] }
        let semi = JoinStep(.probeSemi, keys: [.init(probe: 1, build: 0)], probeTypes: Self.types, output: [0, 1])
        var probe = Self.scan(Self.facts, hints: [KeyFilterStep(position: 1, edge: Self.edge(0), key: 0)])
        probe.operators = [.probe(build: Self.edge(0), semi)]
        let graph = QueryGraph(stages: [Self.scan(rows), probe, Self.writer(Self.edge(1))])

        let (job, _) = self.run(graph, MemoryBudget(limitBytes: 64 << 20, threadCount: 2, tableBytes: 20_000))

        let expected = (0..<1_500).filter { $0 % 50 < 25 }.map { Self.facts[$0] }
        #expect(Set(self.received.rows) == Set(expected))
        // The filter is left out after batches that it passes whole, so it drops only some of the other rows.
        let counts = job.metrics[1].rowCounts
        #expect(counts[0] < 1_500 && counts[1] == 750, "\(counts)")
        #expect(job.metrics[1].spilledBytes > 0)
    }

    @Test func `spilled batches of about one or two blocks are read back whole`() {
        // A batch with one long value takes 26 more bytes than the value.
        let lengths = [(1 << 20) - 27, (1 << 20) - 26, (1 << 20) - 25, (2 << 20) - 28, (2 << 20) - 27]
        let rows: [[Scalar]] = lengths.map { [.bytes([1] + Array(repeating: 7, count: $0 - 2) + [2])] }
        let edge = Edge(stages: [0], types: [.bytea], partitionCount: 1)
        var values = QueryStage(.values([]), types: [.bytea], parallelism: 1)
        values.source = .values(rows.map { ColumnBatch([Column(.bytes, $0)], count: 1) })

        _ = self.run(QueryGraph(stages: [values, Self.writer(edge)]), self.tinyMemory)

        let isEqual = self.received.rows == rows
        #expect(isEqual)
    }

    @Test func `a full disk fails the job with the error of the spill store`() {
        let spill = InMemorySpillStore(fault: .appending(call: 3))

        let (job, summary) = self.run(Self.partitionedJoin, self.tinyMemory, spill: spill)

        #expect(job.firstError?.code == "disk-full")
        #expect(summary.failure == "cannot spill: injected failure; change the test")
        #expect([spill.calls.alive, self.received.rows.count] == [0, 0])
    }

    @Test(arguments: 0..<8 as Range<UInt64>)
    func `joins give the same rows in the same order on workers that may be lost`(seed: UInt64) throws {
        let lines = (Self.joined + Self.dimensions).enumerated().map { NumberedLines.line($0, $1) }

        let results = [
            try Self.simulate(Self.broadcastJoin, seed: seed), try Self.simulate(Self.partitionedJoin, seed: seed),
        ]

        #expect(results == [lines, Array(lines.prefix(Self.joined.count))])
    }

    /// The partitioned join with a key filter, whose build side has the given estimate.
    private static func filteredJoin(buildRows: Double) -> QueryGraph {
        var graph = Self.partitionedJoin
        let hint = KeyFilterStep(position: 1, edge: Self.edge(0, partitions: 8), key: 0)
        graph.stages[1].source = Self.scan(Self.facts, hints: [hint]).source
        (graph.stages[0].estimates, graph.stages[1].estimates) = ([buildRows], [1_500])
        return graph
    }

    @Test(arguments: 0..<8 as Range<UInt64>)
    func `a key filter from a partitioned edge is used on workers that may be lost`(seed: UInt64) throws {
        var graph = Self.filteredJoin(buildRows: 10)
        let lines = Self.joined.enumerated().map { NumberedLines.line($0, $1) }
        #expect(try Self.simulate(graph, seed: seed) == lines)

        // Without the join, only the filter drops rows.
        graph.stages[1].output = .spread(partitionCount: 1)
        graph.stages[2...] = [Self.writer(Self.edge(1))]
        #expect((Self.joined.count..<Self.facts.count).contains(try Self.simulate(graph, seed: seed).count))
    }

    @Test func `workers are not sent keys that are numerous or that may change after a failure`() {
        var unstable = Self.filteredJoin(buildRows: 10)
        unstable.stages[0].operators = [.limit(count: 5, offset: 0)]
        let graphs = [
            Self.filteredJoin(buildRows: 10), Self.filteredJoin(buildRows: 1_000), unstable, Self.broadcastJoin,
        ]

        let counts = graphs.map { graph in
            if case .scan(let scan) = graph.keepingKeyFiltersForWorkers.stages[1].source {
                scan.keyFilters.count
            } else {
                -1
            }
        }

        #expect(counts == [1, 0, 0, 1])
    }

    @Test(arguments: [true, false])
    func `workers are sent numerous keys if the output that they may filter is much larger`(isWeighed: Bool) {
        var graph = Self.filteredJoin(buildRows: 1_000)
        graph.weighsKeyFilters = isWeighed
        graph.stages[1].estimates = [1_500, 100_000]

        let source = graph.keepingKeyFiltersForWorkers.stages[1].source

        let count = if case .scan(let scan) = source { scan.keyFilters.count } else { -1 }
        #expect(count == (isWeighed ? 1 : 0))
    }

    @Test func `a batch that is too large for another process is divided`() throws {
        let rows: [[Scalar]] = (0..<12).map { [.int64($0), .bytes(Array(repeating: 7, count: 200_000 + Int($0)))] }
        let edge = Edge(stages: [0], types: [.bigint, .bytea], partitionCount: 1)

        let lines = try Self.simulate(QueryGraph(stages: [Self.scan(rows, edge.types), Self.writer(edge)]), seed: 0)

        #expect(lines == rows.enumerated().map { NumberedLines.line($0, $1) })
    }
}
