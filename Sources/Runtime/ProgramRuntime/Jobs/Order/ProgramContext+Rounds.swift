internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import Locks

/// The jobs of this run that write only directories, which can be repeated without duplicating anything.
///
/// A restart skips a finished round even if a later round has reused its directory. If that output is needed after all,
/// the rounds are repeated in their order.
struct RoundHistory {
    struct Round {
        let definition: ProgramDefinition
        let key: String
    }

    private(set) var rounds: [Round] = []

    /// The directories that do not have the output of the last job that this run has submitted for them.
    private(set) var stale = JobFootprint()

    mutating func add(_ definition: ProgramDefinition, key: String, isStale: Bool) {
        let outputs: [JobFootprint.Output] = definition.footprint(stopsWhenIdle: false).outputs
        self.stale.outputs = self.stale.outputs.filter { !outputs.contains($0) } + (isStale ? outputs : [])
        if definition.writesOnlyDirectories { self.rounds.append(Round(definition: definition, key: key)) }
    }

    mutating func noteRepeated() { self.stale.outputs = [] }
}

extension ProgramDefinition {
    var writesOnlyDirectories: Bool { self.sinks.allSatisfy { $0.outputDirectory != nil } }

    /// The canonical paths of the directories that the job writes.
    var directories: [String] {
        self.footprint(stopsWhenIdle: false).outputs.compactMap {
            if case .directory(let path) = $0 { path } else { nil }
        }
    }
}

extension ProgramContext {
    /// Returns whether another job of the program may have replaced the output of a finished job.
    func isReplaced(_ definition: ProgramDefinition, _ entry: BatchLedger.Entry, _ recorder: BatchRecorder) -> Bool {
        guard definition.writesOnlyDirectories else { return false }
        // A full ledger does not know what later jobs have written.
        return recorder.ledger.isReplaced(entry)
            || recorder.isFull && definition.sinks.contains(where: self.overwrites)
                && !definition.outputDirectories.allSatisfy { JobOutput(directory: $0).isOf(entry.tickets) }
    }

    /// Repeats the skipped rounds if `inputs` read a stale directory, or if `inputs` is nil and any is stale.
    func repeatRounds(readBy inputs: [JobFootprint.Input]?, at range: SourceRange) throws(EvaluationError) {
        let history: RoundHistory = self.batchRuns.withLock { $0.history }
        guard let recorder = self.options.streaming.batches,
            let needed = inputs.map({ history.stale.output(readBy: $0) }) ?? history.stale.outputs.first
        else { return }
        self.batchRuns.withLock { $0.history.noteRepeated() }
        let rounds = history.rounds.drop { round in
            recorder.ledger[round.key].map { !self.isReplaced(round.definition, $0, recorder) } ?? true
        }
        self.observer.log(
            .warning,
            "\(rounds.count) finished jobs run again, because an earlier run has replaced the output in "
                + "\(needed.summary), which is needed; give each round its own directory to avoid this"
        )
        for round in rounds {
            try self.checkInputs(of: round.definition, key: round.key, at: range)
            let job: RunningJob = try self.start(round.definition, as: BatchSubmission(key: round.key), at: range)
            defer { self.jobs.noteAwaited(job) }
            try job.succeed(at: range)
        }
    }

    /// Refuses to repeat a job whose input has been overwritten by the program, and cannot be computed again.
    func checkInputs(of definition: ProgramDefinition, key: String, at range: SourceRange) throws(EvaluationError) {
        guard self.options.streaming.batches?.ledger.overwrittenReaders.contains(key) == true else { return }
        let patterns: [String] = definition.footprint(stopsWhenIdle: false).snapshots.compactMap {
            if case .files(let pattern, _) = $0 { "'\(pattern)'" } else { nil }
        }
        let message: String =
            "job \(definition.name) must run again, but the program has overwritten its input "
            + "\(patterns.joined(separator: " or ")); restore that input, write the rounds to other directories, and "
            + "submit the program again"
        throw EvaluationError(.host(message: message), at: range)
    }
}
