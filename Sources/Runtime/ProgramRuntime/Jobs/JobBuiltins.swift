internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore

/// The handler for the builtins that submit jobs, wait for them and read their results.
struct JobBuiltins {
    private let context: ProgramContext
    private let handles: ProgramHandles
    private var results: [ResultReader] = []

    /// The error raised by the most recent wait for a job that failed.
    private(set) var failure: EvaluationError?

    init(context: ProgramContext, handles: ProgramHandles) {
        self.context = context
        self.handles = handles
    }

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        switch builtin {
        case .submitJob: return self.handles.add(.job(try self.submit(arguments[0], at: range)))
        case .jobWaitCompletion:
            _ = try self.job(arguments[0], builtin, at: range)
            return arguments[0]
        case .await: return try self.await(arguments[0], at: range)
        case .jobStatus:
            let state = try self.job(arguments[0], builtin, at: range).state
            return try arena.text(state.rawValue, tag: .keyword, at: range)
        case .jobID: return try arena.text(self.id(of: try self.job(arguments[0], builtin, at: range)), at: range)
        case .jobCancel:
            try self.job(arguments[0], builtin, at: range).cancel()
            return .nil
        case .jobGetResults: return try self.openResults(of: arguments[0], at: range)
        default: throw builtin.unavailableAtTopLevel(at: range)
        }
    }

    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? {
        guard self.results.indices.contains(stream) else { return nil }
        return try self.results[stream].next(in: &arena)
    }

    mutating func rewind(_ stream: Int) throws(EvaluationError) {
        guard self.results.indices.contains(stream) else { return }
        try self.results[stream].rewind()
    }

    private func submit(_ value: Value, at range: SourceRange) throws(EvaluationError) -> RunningJob {
        guard case .definition(let definition) = self.handles[value] else {
            throw EvaluationError(
                .typeMismatch(operation: "submit-job", expected: "a job", found: value.tag.typeName),
                at: range
            )
        }
        // Flush first, because the job may read data that the program has written.
        try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in try self.context.flushData() }
        return try self.context.start(definition, at: range)
    }

    private func job(_ value: Value, _ builtin: Builtin, at range: SourceRange) throws(EvaluationError) -> RunningJob {
        switch self.handles[value] {
        case .job(let job): return job
        case .connector, .raftNode, .data, nil: throw self.isNoJob(value, builtin, at: range)
        case .definition(let definition):
            let reason =
                "it needs a submitted job, but \(definition.name) is a job definition; submit it with (submit-job "
                + "\(definition.name)) and use the result"
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        }
    }

    /// Returns a job's ID, which on a cluster starts with that of the program, so that commands can find it.
    private func id(of job: RunningJob) -> String {
        let options = self.context.options
        guard !options.submitsJobs, let owner = options.clusterJob ?? options.cluster?.job,
            let index = self.context.jobs.all.firstIndex(where: { $0 === job })
        else { return job.id }
        return JobName.text(of: owner, part: index + 1)
    }

    private func isNoJob(_ value: Value, _ builtin: Builtin, at range: SourceRange) -> EvaluationError {
        EvaluationError(
            .typeMismatch(operation: builtin.name, expected: "a submitted job", found: value.tag.typeName),
            at: range
        )
    }

    private mutating func await(_ value: Value, at range: SourceRange) throws(EvaluationError) -> Value {
        try self.wait(for: try self.job(value, .await, at: range), at: range)
        return value
    }

    private mutating func wait(for job: RunningJob, at range: SourceRange) throws(EvaluationError) {
        defer { self.context.jobs.noteAwaited(job) }
        do {
            try job.succeed(at: range)
        } catch {
            self.failure = error
            throw error
        }
    }

    private mutating func openResults(of value: Value, at range: SourceRange) throws(EvaluationError) -> Value {
        let job = try self.job(value, .jobGetResults, at: range)
        try self.wait(for: job, at: range)
        guard case .job(let definition) = job.definition else {
            let reason = job.isBatch ? "a dataflow does not have a single result" : "a stream has no final results"
            throw EvaluationError(.host(message: "\(reason); read its output instead"), at: range)
        }
        for rebuilt in try self.context.rebuildOutputs(readBy: job.definition.resultInputs, at: range) {
            try self.wait(for: rebuilt, at: range)
        }
        self.results.append(try ResultReader(definition, connectors: self.context.connectors, at: range))
        return Value(.stream, bits: UInt64(self.results.count - 1))
    }
}
