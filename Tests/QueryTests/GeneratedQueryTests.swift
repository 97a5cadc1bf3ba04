import Columns
import ConnectorKit
import CoreTypes
import Environment
import JobExecution
import JobsCore
import Platform
import QueryEngine
import QueryExecution
import QueryPlan
import SQLBinder
import SeedKit
import Storage
import Synchronization
import Testing
import WorkerService

@Suite struct GeneratedQueryTests {
    /// A way to plan and run a query that must not change its result.
    struct Variant: Sendable, CustomTestStringConvertible {
        var parallelism = 1
        var optimises = true
        var estimateScale = 1.0
        var memoryBytes = 256 << 20
        var tableBytes: Int?
        var breaksTies = false

        var testDescription: String {
            "parallelism \(self.parallelism), optimised \(self.optimises), scale \(self.estimateScale), tables \(self.tableBytes ?? 0)"
        }

        var options: PlannerOptions {
            var options = PlannerOptions(parallelism: self.parallelism, memoryBytes: self.memoryBytes)
            (options.optimises, options.estimateScale) = (self.optimises, self.estimateScale)
            options.breaksTies = self.breaksTies
            return options
        }
    }

    @Test func `the reference evaluator agrees with DuckDB`() throws {
        for query in try RecordedQuery.all.get() {
            let bound = try query.bound()
            let rows = try ReferenceEvaluator().result(of: bound.plan)

            let lines = RecordedQuery.lines(RecordedQuery.batch(rows, bound.fields), bound.fields).sorted()
            #expect(lines == query.expected, "\(query.text)")
        }
    }

    @Test(arguments: [
        Variant(), Variant(optimises: false), Variant(parallelism: 3, estimateScale: 1e4),
        Variant(parallelism: 2, estimateScale: 1e7, tableBytes: 64), Variant(tableBytes: 64),
        Variant(breaksTies: true),
    ])
    func `the engine returns the recorded result`(variant: Variant) throws {
        let scratch = try LocalScratchSpace().makeDirectory(in: "/tmp")
        for query in try RecordedQuery.all.get() {
            let sink = KeptSink(insteadOf: "result")
            let job = try Self.job(query, variant, sink: sink, spill: scratch.path, isDistributed: false)

            let summary = LocalJob(id: JobID(rawValue: "query"), graph: job, threadCount: variant.parallelism).run()

            #expect(summary.failure + "\(sink.lines.sorted())" == "\(query.expected)", "\(query.text)")
        }
    }

    @Test(arguments: Seeds.first(2).map { Int($0) })
    func `a query that loses workers and their disks returns the recorded result`(share: Int) throws {
        var lostCount = 0
        for (seed, query) in try RecordedQuery.share(share % 12, of: 12).enumerated() {
            let variant = Variant(parallelism: 3, estimateScale: share % 2 == 0 ? 1e4 : 1e7)
            let (sink, entropy) = (KeptSink(insteadOf: "result"), CountingEntropy())
            let scratch = try LocalScratchSpace().makeDirectory(in: "/tmp")
            func makeJob() -> QueryJob? {
                try? Self.job(query, variant, sink: sink, spill: scratch.path, isDistributed: true)
            }
            let manager = try #require(makeJob())
            var settings = SimulatedJob.Settings()
            (settings.seed, settings.lossLimit) = (UInt64(seed), 4)

            let outcome = SimulatedJob(
                graph: manager,
                settings: settings,
                prepare: { worker in
                    let outputs = OutputStore(
                        disk: LocalDisk(),
                        directory: "\(scratch.path)/\(worker.place)",
                        key: "job",
                        entropy: entropy
                    )
                    return PreparedJob(
                        graph: makeJob() ?? manager,
                        outputs: outputs,
                        threadCount: 1,
                        recordBytesLimit: 16 << 20
                    )
                },
                wipe: { LocalDisk().removeTree("\(scratch.path)/\($0.place)") }
            ).run()

            lostCount += outcome.lostWorkers
            #expect(
                outcome.summary.failure + "\(sink.lines.sorted())" == "\(query.expected)",
                "seed \(seed): \(query.text)"
            )
        }
        #expect(lostCount > 0)
    }

    static func job(
        _ query: RecordedQuery,
        _ variant: Variant,
        sink: KeptSink,
        spill: String,
        isDistributed: Bool
    ) throws -> QueryJob {
        let fields = try query.bound().fields
        return QueryJob(
            name: "query",
            graph: try query.graph(variant.options),
            destinations: [.sink(sink, content: .text) { _ in LineEncoder(fields) }],
            memory: MemoryBudget(
                limitBytes: variant.memoryBytes,
                threadCount: variant.parallelism,
                tableBytes: variant.tableBytes
            ),
            spill: DiskSpillStore(disk: LocalDisk(), directory: spill),
            isDistributed: isDistributed
        )
    }
}

private final class LineEncoder: TableEncoder {
    private let fields: [Field]

    init(_ fields: [Field]) {
        self.fields = fields
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        let text = Buffer(copying: Array(RecordedQuery.lines(batch, self.fields).map { $0 + "\n" }.joined().utf8))
        defer { withExtendedLifetime(text) {} }
        try output(text.bytes)
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) {}
}

/// A source of distinct output identifiers that are the same in every run.
private final class CountingEntropy: Entropy {
    private let count = Atomic<UInt64>(0)

    func next() -> UInt64 { self.count.add(1, ordering: .relaxed).newValue }
}
