import CoreTypes
import EngineTestKit
import Environment
import JobExecution
import JobsCore
import Locks
import Platform
import Testing
import WorkerService

/// Graph jobs in one process, on worker processes and in the simulation.
struct GraphJobTests {
    private static let id = JobID(rawValue: "job-1")

    @Test(arguments: [(1, 1), (3, 1), (3, 2), (2, 4)])
    func `a graph in one process computes all of its sinks`(parallelism: Int, threadCount: Int) {
        let graph = SalesGraph(parallelism: parallelism)

        let summary = LocalJob(id: Self.id, graph: graph, threadCount: threadCount).run()

        #expect(summary.state == .finished, "\(summary.failure)")
        #expect(graph.results == SalesGraph.expected)
        #expect(graph.released.withLock { $0.sorted() } == [0, 1, 2, 3, 4, 6])
    }

    @Test func `the rows of a stage are released before the stage after its last consumer starts`() {
        let graph = Mutex<SalesGraph?>(nil)
        let seen = Mutex<[Int]>([])
        let job = SalesGraph(parallelism: 2) { stage in
            guard stage == .counts, let graph = graph.withLock({ $0.take() }) else { return }
            seen.withLock { $0 = graph.released.withLock { $0.sorted() } }
        }
        graph.withLock { $0 = job }

        _ = LocalJob(id: Self.id, graph: job, threadCount: 2).run()

        #expect(seen.withLock { $0 } == [0, 1, 3, 4])
    }

    @Test func `the summary and the status describe each stage`() {
        let job = LocalJob(id: Self.id, graph: SalesGraph(parallelism: 2), threadCount: 2)

        let operators = job.run().operators

        #expect(operators.map(\.name) == SalesGraph.Stage.allCases.map { "\($0)" })
        #expect(operators[3].inputs == [0, 2])
        #expect([operators[3].records, operators[3].outputRecords, operators[5].outputRecords] == [300, 240, 7])
        #expect(operators[3].busyMicroseconds ?? 0 > 0)
        #expect(job.snapshot().batch?.operators.map(\.records) == operators.map(\.records))
    }

    @Test(arguments: [SalesGraph.Stage.customers, .ordersByRegion, .bonuses, .positions])
    func `a failure in any stage aborts all sinks and releases all rows`(failing: SalesGraph.Stage) {
        let graph = SalesGraph(parallelism: 3) { stage throws(JobFailure) in
            if stage == failing { throw JobFailure(.userError, message: "division by zero") }
        }

        let summary = LocalJob(id: Self.id, graph: graph, threadCount: 2).run()

        #expect(summary.state == .failed && summary.failure == "division by zero")
        #expect(graph.outputs.map(\.commitCount) == [0, 0, 0])
        #expect(graph.outputs.map(\.abortCount) == [1, 1, 1])
        #expect(graph.kept.withLock { $0.isEmpty })
    }

    @Test(arguments: [SalesGraph.Stage.orders, .sums, .positions])
    func `a cancelled graph commits nothing`(cancelling: SalesGraph.Stage) {
        let running = Mutex<LocalJob?>(nil)
        let graph = SalesGraph(parallelism: 3) { stage in
            if stage == cancelling { running.withLock { $0.take() }?.cancel() }
        }
        let job = LocalJob(id: Self.id, graph: graph, threadCount: 2)
        running.withLock { $0 = job }

        let summary = job.run()

        #expect(summary.state == .cancelled)
        #expect(graph.outputs.map(\.commitCount) == [0, 0, 0])
    }

    @Test func `if one sink fails to commit, all sinks are aborted`() {
        let graph = SalesGraph(parallelism: 2, lastSinkFault: .committing)

        let summary = LocalJob(id: Self.id, graph: graph, threadCount: 2).run()

        #expect(summary.state == .failed)
        #expect(graph.outputs.map(\.abortCount) == [1, 1, 1])
    }

    @Test(arguments: [true, false])
    func `a simulated graph has the same results under any losses`(isRepeatable: Bool) throws {
        var lost = (workers: 0, disks: 0)

        for seed in 0..<UInt64(25) {
            let graph = SalesGraph(parallelism: 1 + Int(seed % 4), isRepeatable: isRepeatable)
            let outcome = try Self.simulate(graph, seed: seed)

            #expect(outcome.summary.state == .finished, "seed \(seed): \(outcome.summary.failure)")
            #expect(graph.results == SalesGraph.expected, "seed \(seed)")
            lost = (lost.workers + outcome.lostWorkers, lost.disks + outcome.lostDisks)
        }

        #expect(lost.workers > 50 && lost.disks > 10, "\(lost)")
    }

    @Test(arguments: [nil, SalesGraph.Stage.ordersByRegion, .bonuses, .counts])
    func `a graph on worker processes survives their loss, and relays its output`(losing: SalesGraph.Stage?) throws {
        let victims = Mutex<ThreadLauncher?>(nil)
        let graph = SalesGraph(parallelism: 3) { stage in
            guard stage == losing else { return }
            for worker in victims.withLock({ $0.take() })?.workers ?? [] { worker.end() }
        }
        let scratch = try LocalScratchSpace().makeDirectory(in: "/tmp")
        let launcher = ThreadLauncher(Self.prepare(graph, in: scratch.path, SystemEntropy()), areHalfBlind: true)
        victims.withLock { $0 = launcher }
        var settings = DistributedJob.Settings()
        settings.workerCount = 2
        settings.coordination.outputWeightBytes = 1
        let job = DistributedJob(
            id: Self.id,
            graph: graph,
            spill: InMemorySpillStore(),
            description: JobDescription(),
            settings: settings,
            launcher: launcher
        )

        let summary = withExtendedLifetime(scratch) { job.run() }

        #expect(summary.state == .finished, "\(summary.failure)")
        #expect(graph.results == SalesGraph.expected)
        #expect((launcher.workers.count > 2) == (losing != nil))
        #expect(summary.operators[5].outputRecords == 7)
    }

    private static func prepare(_ graph: SalesGraph, in directory: String, _ entropy: any Entropy) -> PreparedJob {
        let outputs = OutputStore(disk: LocalDisk(), directory: directory, key: "job", entropy: entropy)
        return PreparedJob(graph: graph, outputs: outputs, threadCount: 1, recordBytesLimit: 1 << 20)
    }

    private static func simulate(_ graph: SalesGraph, seed: UInt64) throws -> SimulatedJob.Outcome {
        let scratch = try LocalScratchSpace().makeDirectory(in: "/tmp")
        let entropy = CountingEntropy()
        var settings = SimulatedJob.Settings()
        settings.seed = seed
        settings.workerCount = 1 + Int(seed % 3)
        let job = SimulatedJob(
            graph: graph,
            settings: settings,
            prepare: { Self.prepare(graph, in: "\(scratch.path)/\($0.place)", entropy) },
            wipe: { LocalDisk().removeTree("\(scratch.path)/\($0.place)") }
        )
        return job.run()
    }
}

/// A source of distinct output IDs that are the same in every run.
private final class CountingEntropy: Entropy {
    private let count = Atomic<UInt64>(0)

    func next() -> UInt64 { self.count.add(1, ordering: .relaxed).newValue }
}
