internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore

/// The handler for the builtins that submit jobs, wait for them and read their results.
struct JobBuiltins {
    private let context: ProgramContext
    private let handles: ProgramHandles
    private var results: [(reader: ResultReader, job: RunningJob)] = []

    /// The job that the program has last submitted for each directory.
    private var writers: [String: RunningJob] = [:]

    /// The calls of jobs with parameters that definitions have made while the program was being planned.
    private(set) var plannedCalls: [ProgramDefinition] = []

    /// The number of calls above which no more are planned.
    private static let plannedCallsLimit: Int = 64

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
        case .jobCounters:
            return try self.counters(of: try self.job(arguments[0], builtin, at: range), &arena, at: range)
        case .jobGetResults: return try self.openResults(of: arguments[0], at: range)
        default: throw builtin.unavailableAtTopLevel(at: range)
        }
    }

    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? {
        guard self.results.indices.contains(stream) else { return nil }
        let (reader, job) = self.results[stream]
        try self.checkIsCurrent(job, at: reader.range)
        return try reader.next(in: &arena)
    }

    mutating func rewind(_ stream: Int) throws(EvaluationError) {
        guard self.results.indices.contains(stream) else { return }
        try self.results[stream].reader.rewind()
    }

    /// Validates the options of a call of a job with parameters, and returns the handle of its definition.
    mutating func define(
        _ name: String,
        arguments: Constant,
        options: [Constant],
        isPlanning: Bool,
        at range: SourceRange
    ) throws(EvaluationError) -> Value {
        for case .defineJob(let form) in self.context.program.forms.lazy.map(\.kind) where form.name == name {
            do {
                let definition = try ProgramDefinition(
                    form: form,
                    values: Dictionary(zip(form.options.map(\.name), options)) { $1 },
                    range: range,
                    program: self.context.source,
                    parameters: self.context.options.parameters
                )
                if isPlanning, self.plannedCalls.count < Self.plannedCallsLimit { self.plannedCalls.append(definition) }
                return self.handles.add(.definition(definition, arguments: arguments))
            } catch {
                let problems: [String] = error.problems.map { $0.message + ($0.help.isEmpty ? "" : "; \($0.help)") }
                throw EvaluationError(
                    .invalidArgument(operation: name, reason: problems.joined(separator: "; ")),
                    at: range
                )
            }
        }
        throw EvaluationError(.undefined(name: name), at: range)
    }

    /// Refuses to read the results of a job whose directory now belongs to a later job.
    private func checkIsCurrent(_ job: RunningJob, at range: SourceRange) throws(EvaluationError) {
        guard let directory = job.resultDirectory, let writer = self.writers[directory], writer !== job else { return }
        let message: String =
            "the results of job \(job.name) cannot be read, because a later job (\(writer.name)) replaces "
            + "'\(directory)'; give each job its own directory"
        throw EvaluationError(.host(message: message), at: range)
    }

    private mutating func submit(_ value: Value, at range: SourceRange) throws(EvaluationError) -> RunningJob {
        guard case .definition(let definition, let arguments) = self.handles[value] else {
            throw EvaluationError(
                .typeMismatch(operation: "submit-job", expected: "a job", found: value.tag.typeName),
                at: range
            )
        }
        // Flush first, because the job may read data that the program has written.
        try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in try self.context.flushData() }
        let job: RunningJob = try self.context.start(definition, arguments: arguments, at: range)
        for directory in definition.directories { self.writers[directory] = job }
        return job
    }

    private func job(_ value: Value, _ builtin: Builtin, at range: SourceRange) throws(EvaluationError) -> RunningJob {
        switch self.handles[value] {
        case .job(let job): return job
        case .connector, .raftNode, .data, nil: throw self.isNoJob(value, builtin, at: range)
        case .definition(let definition, _):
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

    private mutating func counters(
        of job: RunningJob,
        _ arena: inout Arena,
        at range: SourceRange
    ) throws(EvaluationError) -> Value {
        try self.wait(for: job, at: range)
        let counters: [(key: String, value: Int64)] = job.wait().counters.sorted { $0.key < $1.key }
        guard let pairs = arena.makeElements(2 * counters.count) else { throw arena.limitError(at: range) }
        for (index, counter) in counters.enumerated() {
            (pairs[2 * index], pairs[2 * index + 1]) = (try arena.text(counter.key, at: range), Value(counter.value))
        }
        return Value(.map, of: pairs)
    }

    private mutating func openResults(of value: Value, at range: SourceRange) throws(EvaluationError) -> Value {
        let job = try self.job(value, .jobGetResults, at: range)
        try self.wait(for: job, at: range)
        guard case .job(let definition) = job.definition else {
            let reason = job.isBatch ? "a dataflow does not have a single result" : "a stream has no final results"
            throw EvaluationError(.host(message: "\(reason); read its output instead"), at: range)
        }
        try self.checkIsCurrent(job, at: range)
        for rebuilt in try self.context.rebuildOutputs(readBy: job.definition.resultInputs, at: range) {
            try self.wait(for: rebuilt, at: range)
        }
        self.results.append((try ResultReader(definition, connectors: self.context.connectors, at: range), job))
        return Value(.stream, bits: UInt64(self.results.count - 1))
    }
}
