internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Storage

/// The place of a submitted job in the ledger of its program.
struct BatchSubmission: Sendable {
    /// The key of the job, or nil if it is not recorded.
    var key: String?

    var code: BatchLedger.Code?

    /// Whether an earlier run has written the output with other functions or other input.
    var hasChanged: Bool = false

    /// The record of the earlier run whose output is still valid.
    var finished: BatchLedger.Entry?

    /// Whether the job has finished, but a later job of an earlier run has replaced its output.
    var isStale = false

    /// The numbers of the commit markers of the job's sinks in the store.
    var storeSinks = 0..<0

    /// Whether a handler submitted the job, which happens at different times in each run.
    var isFromHandler = false
}

/// The batch jobs that this run has submitted so far.
struct BatchRuns {
    var isInHandler = false
    var storeSinkCount = 0

    /// Whether a job has run, instead of being found in the ledger.
    var hasRunJob: Bool = false
    var history = RoundHistory()

    /// The ``BatchLedger/Code/job`` of the last job that writes each output.
    var writers: [JobFootprint.Output: UInt64] = [:]
    var originalInputs = OriginalInputs()

    /// A hash of the arguments of all jobs so far, or nil before the first job with parameters.
    var argumentsHash: UInt64?

    /// The skipped jobs whose output consists of local directories that this machine does not have.
    var missing: [(definition: ProgramDefinition, key: String)] = []
}

extension Program {
    /// Whether the program may restart after one of its batch jobs has finished.
    var mayRepeatBatchJobs: Bool {
        self.submitsJobs
            && self.forms.contains { form in
                if case .defineJob(let job) = form.kind { !job.isStream } else { false }
            }
    }
}

extension ProgramDefinition {
    /// The files that `job:get-results` reads.
    var resultInputs: [JobFootprint.Input] {
        self.footprint(stopsWhenIdle: false).outputs.compactMap { output -> JobFootprint.Input? in
            if case .directory(let path) = output { .files(path, isRecursive: nil) } else { nil }
        }
    }
}

extension ProgramContext {
    /// The tickets of the output that the job being created may replace.
    var ownOutputs: Set<String> {
        let recorder: BatchRecorder? = self.options.streaming.batches
        // A round whose arguments have changed is a new job, which replaces the output of the old one.
        let rounds: Set<String> = self.program.jobsWithParameters.isEmpty ? [] : recorder?.earlierTickets ?? []
        return self.options.ownOutputs.union(rounds).subtracting(recorder?.skippedTickets ?? [])
            .union(BatchAttempt.current?.earlier?.tickets ?? [])
    }

    /// Looks up a job in the ledger, in the order in which the program submits its jobs.
    func submission(of definition: ProgramDefinition, arguments: Constant?) -> BatchSubmission {
        if case .stream = definition { return BatchSubmission() }
        var batch = self.batchRuns.withLock { runs in
            guard !runs.isInHandler else { return BatchSubmission(isFromHandler: true) }
            let first = runs.storeSinkCount + 1
            runs.storeSinkCount += definition.sinks.count { StoreConnector(rawValue: $0.name) != nil }
            return BatchSubmission(storeSinks: first..<runs.storeSinkCount + 1)
        }
        defer { if batch.finished == nil || batch.isStale { self.batchRuns.withLock { $0.hasRunJob = true } } }
        guard let recorder = self.options.streaming.batches, !batch.isFromHandler else { return batch }
        let names: [String] = [definition.name] + (definition.inputs + definition.sinks).flatMap(\.names)
        let footprint: JobFootprint = definition.footprint(stopsWhenIdle: false)
        let code: BatchLedger.Code = self.code(of: definition, footprint)
        let (key, hasChanged) = recorder.ledger.version(
            of: recorder.nextKey(names + self.identity(of: arguments)),
            with: code
        )
        (batch.key, batch.code, batch.hasChanged) = (key, code, hasChanged)
        let hasRounds: Bool = !self.program.jobsWithParameters.isEmpty
        self.batchRuns.withLock { $0.originalInputs.add(footprint, key: key, matchesWildcards: hasRounds) }
        guard let entry = recorder.ledger[key], entry.isFinished else { return batch }
        batch.isStale = self.isReplaced(definition, entry, recorder)
        guard batch.isStale || !self.hasLostOutput(definition, entry, recorder) else { return batch }
        batch.finished = entry
        guard !batch.isStale else { return batch }
        if self.lacksOutput(definition, entry) {
            self.batchRuns.withLock { $0.missing.append((definition, key)) }
        }
        for call in definition.sinks
        where call.outputDirectory.map({ JobOutput(directory: $0).isOf(entry.tickets) }) == true {
            // Creating the sink writes nothing, but makes the program ignore older output on other nodes.
            _ = try? self.connectors.makeSink(call.settings(overwriting: false))
        }
        return batch
    }

    /// Returns the version of a job, which includes those of the earlier jobs whose output it reads.
    private func code(of definition: ProgramDefinition, _ footprint: JobFootprint) -> BatchLedger.Code {
        let own: UInt64 = CodeFingerprint.batchJob(definition.optionValues, parameters: self.options.parameters)
        let job: UInt64 = self.batchRuns.withLock { runs in
            let upstream: [UInt64] = runs.writers.filter { footprint.reads($0.key) }.values.sorted()
            let hash: UInt64 = CheckpointManifest.hash("\([own] + upstream)".utf8)
            for output in footprint.outputs { runs.writers[output] = hash }
            return hash
        }
        let program: UInt64 = CheckpointManifest.hash(self.source.bytes) ^ RunOrigin.hash(of: self.options.parameters)
        return BatchLedger.Code(program: program, job: job)
    }

    /// Refuses a job that would add its output to that of an earlier run.
    func checkCanRun(
        _ definition: ProgramDefinition,
        as batch: BatchSubmission,
        at range: SourceRange
    ) throws(EvaluationError) {
        let doubt: String? = batch.key.flatMap { self.options.streaming.batches?.doubt(about: $0) }
        guard batch.hasChanged || doubt != nil,
            let kept = definition.footprint(stopsWhenIdle: false).outputs.first(where: { !$0.isDirectory })
        else { return }
        let change: String =
            "has changed since an earlier run wrote \(kept.summary), which keeps that output; undo the change, or rename "
            + "the job to run it again"
        throw EvaluationError(.host(message: "job \(definition.name) \(doubt ?? change)"), at: range)
    }

    /// Returns whether all outputs of a finished job are local directories that do not have its files.
    private func lacksOutput(_ definition: ProgramDefinition, _ entry: BatchLedger.Entry) -> Bool {
        // A job that follows a stream has output without a recorded ticket.
        let checksTickets: Bool = !self.program.jobsWithParameters.isEmpty && entry.upstream == nil
        return definition.sinks.allSatisfy { call in
            guard let output = call.outputDirectory.map({ JobOutput(directory: $0) }) else { return false }
            return output.isMissing || checksTickets && output.isDirectory && !output.isOf(entry.tickets)
        }
    }

    /// Returns the part of a key that depends on arguments, including those of earlier jobs, whose output may be read.
    private func identity(of arguments: Constant?) -> [String] {
        // Arguments that cannot be encoded match no earlier run.
        let bytes: [UInt8]? = arguments.map {
            (try? OptionValues(self.lambdaIndex).encode(["": $0])) ?? Array(self.uuid().utf8)
        }
        return self.batchRuns.withLock { runs in
            if let bytes { runs.argumentsHash = CheckpointManifest.hash("\(runs.argumentsHash ?? 0) ".utf8 + bytes) }
            return runs.argumentsHash.map { [String($0)] } ?? []
        }
    }

    private func hasLostOutput(
        _ definition: ProgramDefinition,
        _ entry: BatchLedger.Entry,
        _ recorder: BatchRecorder
    ) -> Bool {
        guard recorder.hasStreams else {
            // The results of a program that ends must be on the node that manages its last run.
            return definition.sinks.contains { $0.name == "stdout" }
                || definition.outputDirectories.contains {
                    !$0.contains("://") && !JobOutput(directory: $0).isOf(entry.tickets)
                }
        }
        // A savepoint does not include the store.
        return self.options.streaming.beginning != nil
            && definition.sinks.allSatisfy { call in
                guard call.name == StoreConnector.map.rawValue else { return false }
                return SinkTarget(.map, call.settings(overwriting: false), in: self.jobStore).hasEntries == false
            }
    }

    /// Repeats the skipped jobs whose missing directories are about to be read.
    func rebuildOutputs(
        readBy inputs: [JobFootprint.Input],
        at range: SourceRange
    ) throws(EvaluationError) -> [RunningJob] {
        try self.repeatRounds(readBy: inputs, at: range)
        var started: [RunningJob] = []
        while let (definition, key) = self.takeMissing(readBy: inputs) {
            self.warning(ofJob: definition.name)("it runs again, because its output is needed and no longer exists")
            started.append(try self.start(definition, as: BatchSubmission(key: key), at: range))
        }
        return started
    }

    private func takeMissing(readBy inputs: [JobFootprint.Input]) -> (definition: ProgramDefinition, key: String)? {
        self.batchRuns.withLock { runs in
            let index = runs.missing.firstIndex {
                $0.definition.footprint(stopsWhenIdle: false).output(readBy: inputs) != nil
            }
            return index.map { runs.missing.remove(at: $0) }
        }
    }

    /// Creates the driver of a job whose prerequisites have ended, which does nothing if the job has already finished.
    func makeRecorded(
        _ definition: ProgramDefinition,
        as batch: BatchSubmission,
        id: JobID,
        after earlier: [RunningJob],
        _ create: () throws(EvaluationError) -> any JobDriver
    ) throws(EvaluationError) -> any JobDriver {
        let (recorder, warn) = (self.options.streaming.batches, self.warning(ofJob: definition.name))
        // A job that follows a stream with new input has new input itself.
        var upstream = UpstreamInput()
        for job in earlier where !job.isBatch && job.hasEnded { upstream.add(job.wait().stream?.status) }
        let repetition = BatchRepetition(of: batch.finished, after: upstream)
        if case .skip(let entry) = repetition, let recorder {
            self.observer.log(.info, "job \(definition.name) finished in an earlier run; rename it to run it again")
            let output =
                definition.outputDirectories.first ?? definition.footprint(stopsWhenIdle: false).outputs.first?.summary
            return EndedJob(summary: recorder.skip(entry, id: id, name: definition.name, output: output ?? ""))
        }
        let isNewWork = batch.isFromHandler || repetition == .runForNewInput
        let proposed = isNewWork ? nil : self.options.cluster?.outputID.map { "\($0)-\(earlier.count)" }
        var attempt = isNewWork ? nil : batch.key.flatMap { recorder?.attempt([$0], outputID: proposed, warn: warn) }
        let directories: [String] = definition.directories
        attempt?.directories = directories
        attempt?.entry.code = batch.code
        attempt?.entry.overwrittenReaders = self.batchRuns.withLock { $0.originalInputs.readers(of: directories) }
        let caller = ConnectorCaller(
            outputID: attempt?.entry.outputID ?? proposed,
            warn: warn,
            isCancelled: { [weak self] in self?.wasCancelled == true }
        )
        self.jobStore.reserveBatchSinks(batch.storeSinks, for: caller.outputID)
        guard let recorder, let key = batch.key else { return try caller.run(create) }
        let driver =
            if let attempt {
                try attempt.run { () throws(EvaluationError) in try caller.run(create) }
            } else {
                try caller.run(create)
            }
        return RecordedJob(driver: driver, attempt: attempt) { [upstream] in
            recorder.note(upstream, of: key, after: $0)
        }
    }
}

private struct RecordedJob: JobDriver {
    let driver: any JobDriver
    let attempt: BatchAttempt?
    let didEnd: @Sendable (JobSummary) -> Void

    var id: JobID { self.driver.id }
    func snapshot() -> JobSnapshot { self.driver.snapshot() }
    func cancel() { self.driver.cancel() }

    func run() -> JobSummary {
        let summary = self.attempt?.run { self.driver.run() } ?? self.driver.run()
        self.attempt?.end(summary)
        self.didEnd(summary)
        return summary
    }
}
