import ConnectorKit
import CoreTypes
import Engine
import EngineTestKit
import Environment
import JobExecution
import JobPlan
import JobsCore
import Locks
import Platform
import Testing
import WorkerService

@Suite struct DistributedJobTests {
    private static let texts = (0..<12).map { text in
        (0..<200).map { "word-\($0 % 70) again text-\(text)\n" }.joined()
    }

    @Test(arguments: [1, 2, 3, 5])
    func `a job on several workers has the same output as in one process`(workerCount: Int) throws {
        let local = try LocalRun(.makeWordCount(), source: InMemorySource(Self.texts))

        let run = try DistributedRun(.makeWordCount(), source: InMemorySource(Self.texts), workerCount: workerCount)
        let summary = run.job.run()

        #expect(summary.state == .finished, "\(summary.failure)")
        #expect(run.sink.lines == local.sink.lines)
        #expect(summary.inputRecords == local.summary.inputRecords)
        #expect(summary.inputBytes == local.summary.inputBytes)
        #expect(summary.mappedPairs == local.summary.mappedPairs)
        #expect(summary.reducedKeys == local.summary.reducedKeys)
        #expect(summary.outputRecords == local.summary.outputRecords)
        #expect(summary.outputBytes == local.summary.outputBytes)
    }

    @Test(arguments: [true, false])
    func `workers that cannot access the output relay their writes through the manager`(hasReduce: Bool) throws {
        let program: JobProgram = hasReduce ? try .makeWordCount() : try .makeCopy()
        let local = try LocalRun(program, source: InMemorySource(Self.texts))
        let hook = Hook()
        let source = InMemorySource(Self.texts.map { Array($0.utf8) }, blockBytes: 256, onPoll: hook)
        let run = try DistributedRun(program, source: source, workerCount: 4, areHalfBlind: true)
        hook.set { [launcher = run.launcher] call in if call == 100 { launcher.workers[1].end() } }

        let summary = run.job.run()

        #expect(summary.state == .finished, "\(summary.failure)")
        #expect(run.sink.lines == local.sink.lines)
        #expect(run.sink.openWriterCount == 0)
        let noteCount = run.notes.lines.withLock { $0.count { $0.contains("not all nodes can access 'kept'") } }
        // Without a reduce, the other workers may have read everything before those without access started.
        #expect(noteCount == 1 || !hasReduce && noteCount == 0)
    }

    @Test func `a job without a reduce writes from all workers`() throws {
        let run = try DistributedRun(
            .makeCopy(),
            source: InMemorySource(["one\n", "two\n", "three\n"]),
            workerCount: 3
        )

        let summary = run.job.run()

        #expect(summary.state == .finished, "\(summary.failure)")
        #expect(run.sink.lines == ["0\tone", "0\tthree", "0\ttwo"])
    }

    @Test(arguments: [true, false])
    func `losing a worker during a job does not change its output`(hasReduce: Bool) throws {
        let program: JobProgram = hasReduce ? try .makeWordCount() : try .makeCopy()
        let undisturbed = try LocalRun(program, source: InMemorySource(Self.texts))
        let hook = Hook()
        let source = InMemorySource(Self.texts.map { Array($0.utf8) }, blockBytes: 256, onPoll: hook)
        let run = try DistributedRun(program, source: source, workerCount: 3)
        hook.set { [launcher = run.launcher] call in
            if call == 100 || call == 300 { launcher.workers[call == 100 ? 0 : 1].end() }
        }

        let summary = run.job.run()

        #expect(summary.state == .finished, "\(summary.failure)")
        #expect(run.sink.lines == undisturbed.sink.lines)
        #expect(run.launcher.workers.count > 3)
        #expect(summary.outputRecords == undisturbed.summary.outputRecords)
        #expect(run.job.snapshot().progress.restartCount >= 1)
    }

    @Test func `a second run of the job reads only the input whose shuffle output was not stored`() throws {
        let undisturbed = try LocalRun(.makeWordCount(), source: InMemorySource(Self.texts))
        let hook = Hook()
        let source = InMemorySource(Self.texts.map { Array($0.utf8) }, blockBytes: 256, onPoll: hook)
        let first = try DistributedRun(.makeWordCount(), source: source, workerCount: 2)
        hook.set { [job = first.job, scratch = first.scratch] _ in
            let names = (try? LocalDisk().list(scratch.path)) ?? []
            if names.count(where: { $0.hasSuffix(".shuffle") }) > 1 { job.cancel() }
        }
        let cancelled = first.job.run()

        let rest = InMemorySource(Self.texts)
        let second = try DistributedRun(.makeWordCount(), source: rest, workerCount: 2, scratch: first.scratch)
        let summary = second.job.run()

        #expect(cancelled.state == .cancelled)
        #expect(summary.state == .finished, "\(summary.failure)")
        #expect(second.sink.lines == undisturbed.sink.lines)
        #expect(summary.inputRecords == undisturbed.summary.inputRecords)
        #expect(summary.mappedPairs == undisturbed.summary.mappedPairs)
        #expect(rest.calls.opened < Self.texts.count)
    }

    @Test func `input on which workers are lost repeatedly fails the job and is reported`() throws {
        let hook = Hook()
        let source = InMemorySource([Array("poison\n".utf8)], onPoll: hook)
        let run = try DistributedRun(.makeWordCount(), source: source, workerCount: 2)
        hook.set { [launcher = run.launcher] _ in launcher.workers.forEach { $0.end() } }

        let summary = run.job.run()

        #expect(summary.state == .failed)
        #expect(summary.failure.contains("3 worker processes were lost while processing the same input: text-0"))
        #expect(run.sink.partitions == nil)
        #expect(run.sink.events.last == .aborted)
    }

    @Test func `an error in the program fails the job immediately with its message`() throws {
        let program = try JobProgram.make(map: "(lambda (line) (emit line (/ 1 0)))")
        let run = try DistributedRun(program, source: InMemorySource(["a\n"]), workerCount: 2)

        let summary = run.job.run()

        #expect(summary.state == .failed)
        #expect(summary.failure.contains("text-0"))
        #expect(run.launcher.workers.count == 2)
    }

    @Test func `a cancelled job leaves no output and no worker`() throws {
        let hook = Hook()
        let source = InMemorySource(Self.texts.map { Array($0.utf8) }, blockBytes: 256, onPoll: hook)
        let run = try DistributedRun(.makeWordCount(), source: source, workerCount: 2)
        hook.set { [job = run.job] call in if call == 50 { job.cancel() } }

        let summary = run.job.run()

        #expect(summary.state == .cancelled)
        #expect(run.sink.partitions == nil)
        #expect(run.sink.openWriterCount == 0)
    }
}

/// The log messages of a job.
private final class SharedNotes: Sendable {
    let lines = Mutex<[String]>([])
}

/// One job with in-memory connectors and workers that run as threads.
private struct DistributedRun {
    let job: DistributedJob
    let sink = InMemorySink()
    let launcher: ThreadLauncher
    let notes = SharedNotes()

    /// The directory in which workers store their shuffle output.
    let scratch: any ScratchDirectory

    init(
        _ program: JobProgram,
        source: InMemorySource,
        workerCount: Int,
        scratch: (any ScratchDirectory)? = nil,
        areHalfBlind: Bool = false
    ) throws {
        let compiled = try program.compiled(PlanOptions(parallelism: max(workerCount, 2)))
        let endpoints = WorkerEndpoints(
            source: source,
            sink: self.sink,
            deadLetters: nil,
            spill: InMemorySpillStore()
        )
        self.scratch = try scratch ?? LocalScratchSpace().makeDirectory(in: "/tmp")
        let text = FailureText(source: program.source)
        self.launcher = ThreadLauncher(
            PreparedJob(
                job: compiled,
                endpoints: endpoints,
                outputs: OutputStore(
                    disk: LocalDisk(),
                    directory: self.scratch.path,
                    key: "job",
                    entropy: SystemEntropy()
                ),
                threadCount: 1,
                recordBytesLimit: 1 << 20,
                failure: { text.failure(of: $0) }
            ),
            areHalfBlind: areHalfBlind
        )
        var settings = DistributedJob.Settings()
        settings.workerCount = workerCount
        settings.keepsOutput = { true }
        settings.coordination.outputWeightBytes = 1
        self.job = DistributedJob(
            id: JobID(rawValue: "job-1"),
            job: compiled,
            endpoints: endpoints,
            description: JobDescription(),
            settings: settings,
            launcher: self.launcher,
            note: { [notes] note in notes.lines.withLock { $0.append(note) } }
        )
    }
}
