import CoreTypes
package import JobExecution
internal import JobManagement
package import JobsCore
import Platform

/// The JSON representation of a job in `/v1/jobs` responses.
///
/// Fields that older nodes do not send are optional.
package struct JobDocument: Codable, Sendable {
    package enum State: String, Codable, CaseIterable, Sendable, CustomStringConvertible {
        case submitted, running, finished, failed, cancelled

        init(_ state: JobCatalog.Job.State) {
            self =
                switch state {
                case .submitted: .submitted
                case .running: .running
                case .finished: .finished
                case .failed: .failed
                case .cancelled: .cancelled
                }
        }

        package var description: String { self.rawValue }
    }

    package let id: String
    package let program: String
    package let state: State
    package let runs: UInt32

    /// The node that manages the latest run, if any.
    package let manager: UInt32?

    /// The node of each worker process, by worker index.
    ///
    /// It is nil before workers are assigned and after the job has ended.
    package let workers: [UInt32]?
    package let checkpoints: [Checkpoint]?
    package let progress: Progress?

    /// The restart history, or nil if the job has never restarted.
    package let restarts: Restarts?

    /// The verdict on a job that has not ended, or that belongs to a failed view.
    ///
    /// The verdict on any other job is part of its result.
    package let health: JobHealth?

    /// The trace id, or nil if the job was submitted to an older version of Weir.
    package let trace: String?

    /// The submission time in milliseconds since 1970.
    package let submittedAt: Int64?

    /// Whether cancellation has been requested but the job has not ended yet.
    package let isStopping: Bool?

    /// The start-up state, which is nil once the job has registered its actors and its streams have connected to their
    /// sources.
    package var starting: JobStartup?

    /// The id of the job that this job is replacing.
    ///
    /// It is set until this job's streams are running or this job has ended.
    package let replacing: String?

    /// Whether a SQL job runs a stream, or nil if the job is not written in SQL.
    package let isStreamingSQL: Bool?

    /// The materialized view whose rows the job holds, if any.
    package let view: String?

    /// Warnings about the program and about inputs that some nodes cannot access, each a single sentence.
    ///
    /// They appear only in the response to a submission. The value is nil if there are no warnings.
    package var remarks: [String]?

    /// The result, or nil until the job has ended.
    ///
    /// The server leaves this property nil and instead appends the result's JSON directly from the job catalog.
    package private(set) var result: ProgramResult?

    package var hasEnded: Bool { self.state != .submitted && self.state != .running }

    package var isStarting: Bool { self.state == .running && self.starting != nil }

    /// Returns whether a name, with or without its directory and extension, is that of the job's program.
    package func isProgram(named name: String) -> Bool {
        guard let file = name.split(separator: "/").last else { return false }
        return [file, file + ".sql", file + ".fl"].contains(self.program.split(separator: "/").last)
    }

    /// Whether the job is restarting repeatedly.
    package var isFailing: Bool { self.restarts?.isFailing ?? false }

    package struct Checkpoint: Codable, Sendable {
        package let stream: String
        package let number: Int64
        package let nodes: [UInt32]
    }

    /// An explanation of why a stream is slow, lagging or stuck.
    package struct Diagnosis: Codable, Sendable {
        package let weight: String
        package let text: String

        init(_ verdict: StreamDiagnosis.Verdict) {
            self.weight = verdict.weight.rawValue
            self.text = "\(verdict)"
        }

        init(_ verdict: BatchDiagnosis.Verdict) {
            self.weight = verdict.weight.rawValue
            self.text = "\(verdict)"
        }
    }

    /// The metrics of a batch job, encoded together with a diagnosis of its bottleneck.
    package struct Batch: Codable, Sendable {
        package let status: BatchStatus

        private enum CodingKeys: String, CodingKey { case diagnosis }

        init(status: BatchStatus) { self.status = status }

        package init(from decoder: any Decoder) throws { self.status = try BatchStatus(from: decoder) }

        package func encode(to encoder: any Encoder) throws {
            try self.status.encode(to: encoder)
            var container = encoder.container(keyedBy: CodingKeys.self)
            let verdicts = BatchDiagnosis(self.status).verdicts
            try container.encode(verdicts.map { Diagnosis($0) }, forKey: .diagnosis)
        }
    }

    package struct Progress: Codable, Sendable {
        package let situation: String
        package let streams: [StreamStatusDocument]

        /// The operators of each stream.
        ///
        /// They are separate from `streams` because older clients accept only strings and numbers there.
        package let operators: [[OperatorStatus]]?
        package let diagnoses: [[Diagnosis]]?

        /// The warnings of each stream that cannot be derived from its metrics.
        package let warnings: [[HealthWarning]]?

        /// The sources and operators of each stream, with their inputs and record counts.
        package let graphs: [[StreamVertex]]?
        package let sinks: [[SinkVertex]]?
        package let counters: [[String: Int64]]?

        /// The running batch jobs.
        package let batches: [Batch]?

        /// The status of each stream, including its operators.
        package var statuses: [StreamStatus] {
            self.streams.enumerated().map { index, stream in
                var status = stream.status
                if let operators, operators.indices.contains(index) { status.operators = operators[index] }
                if let graphs, graphs.indices.contains(index) { status.graph = graphs[index] }
                if let counters, counters.indices.contains(index) { status.counters = counters[index] }
                if let warnings, warnings.indices.contains(index) { status.warnings = warnings[index] }
                return status
            }
        }
    }

    /// A job's restart count and its most recent restart reasons.
    package struct Restarts: Codable, Sendable {
        package struct Reason: Codable, Sendable {
            package let reason: String
            package let node: UInt32
            package let count: UInt32

            /// The time of the first occurrence, in milliseconds since 1970.
            package let firstAt: Int64
            package let lastAt: Int64

            /// Whether the restart was caused by a job failure, rather than by a node being lost or stopped.
            package let isFailure: Bool
        }

        package let count: UInt32

        /// Whether the job is still active and has failed within the last ten minutes.
        package let isFailing: Bool

        /// The reasons, newest first.
        package let reasons: [Reason]

        init(_ job: JobCatalog.Job, now: Int64) {
            let restarts = job.restarts
            self.count = restarts.count
            self.isFailing = !job.state.isTerminal && !restarts.trouble(at: now).isEmpty
            self.reasons = restarts.reasons.reversed().map { known in
                Reason(
                    reason: known.reason,
                    node: known.node.node,
                    count: known.count,
                    firstAt: known.firstAt,
                    lastAt: known.lastAt,
                    isFailure: known.cause == .failure
                )
            }
        }
    }

    /// Creates the document for a job.
    ///
    /// For a running job, `progress` is the report from the node that manages it. A list of jobs has only
    /// the `health` from that report. `warnings` concern the view that the job maintains.
    package init(
        _ job: JobCatalog.Job,
        _ progress: JobProgressReport?,
        health: JobHealth? = nil,
        ofView warnings: [HealthWarning] = []
    ) {
        let now = SystemWallClock().millisecondsSince1970
        self.id = JobName.text(of: job.id)
        self.program = job.program.name
        self.state = State(job.state)
        self.runs = job.runCount
        self.isStreamingSQL = job.program.isSQL ? job.program.isStreamingSQL : nil
        self.view = job.isCancelRequested ? nil : job.program.viewName
        self.manager = job.state.isTerminal ? nil : job.manager?.node
        self.workers = job.state.isTerminal || job.workers.isEmpty ? nil : job.workers.map(\.node)
        // A finished job has no checkpoints to resume from.
        let checkpoints = (job.state == .finished && !job.program.isView ? [] : job.checkpoints).map { checkpoint in
            Checkpoint(stream: checkpoint.stream, number: checkpoint.number, nodes: checkpoint.nodes.map(\.node))
        }
        self.checkpoints = checkpoints.isEmpty ? nil : checkpoints
        let health = progress.map { job.health($0, now: now) } ?? job.health(reported: health, now: now)
        self.progress = progress.map { Progress($0, health, ofView: warnings, now: now) }
        self.health = job.hasHealth || !warnings.isEmpty ? health.adding(warnings) : nil
        let restarts = Restarts(job, now: now)
        self.restarts = restarts.count == 0 ? nil : restarts
        self.trace = job.program.trace?.trace.text
        self.submittedAt = job.program.submittedAt
        self.isStopping = job.isCancelRequested && !job.state.isTerminal
        self.replacing = job.handover.map { _ in JobName.text(of: job.program.predecessor) }
    }
}

extension JobDocument.Progress {
    fileprivate init(_ report: JobProgressReport, _ health: JobHealth, ofView warnings: [HealthWarning], now: Int64) {
        var streams = report.streams.compactMap { StreamStatus(parsing: $0) }
        for index in streams.indices { streams[index].warnings += warnings }
        // A failure concerns all streams of the program.
        if let failure = health.warnings.first, [.failed, .restarting, .restarted].contains(failure.kind) {
            for index in streams.indices {
                streams[index].restartProblem = failure.kind == .failed ? nil : failure.text
                streams[index].warnings.append(failure)
            }
        }
        self.warnings = streams.map(\.warnings)
        self.graphs = streams.map(\.graph)
        self.sinks = streams.map(\.sinks)
        self.counters = streams.map(\.counters)
        self.situation = report.situation
        self.streams = streams.map { StreamStatusDocument($0) }
        self.operators = streams.map(\.operators)
        self.batches = report.batches.map { JobDocument.Batch(status: $0) }
        self.diagnoses = streams.map { stream in
            StreamDiagnosis(stream, now: now).verdicts.map { JobDocument.Diagnosis($0) }
        }
    }
}

extension [JobDocument] {
    /// Returns the job of a view's current generation, which is older than that of a pending one.
    package func job(ofView name: String) -> JobDocument? {
        self.first { job in
            job.view.map { [$0, "public." + $0].contains { $0 == name || $0 == name.lowercased() } } ?? false
        }
    }

    /// Returns the jobs of the view, program, stream or batch job with the given name, oldest first.
    ///
    /// Of the jobs that have ended, only the newest is returned, and only if no other job has that name.
    package func jobs(named name: String) -> [JobDocument] {
        if let job = self.job(ofView: name) { return [job] }
        var named = self.filter { $0.isProgram(named: name) }
        if named.isEmpty {
            named = self.filter { job in
                job.checkpoints?.contains { $0.stream == name } == true
                    || job.result?.jobs.contains { $0.name == name } == true
            }
        }
        return named.allSatisfy(\.hasEnded) ? named.suffix(1).map(\.self) : named.filter { !$0.hasEnded }
    }
}
