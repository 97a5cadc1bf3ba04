package import ConnectorKit
internal import CoreTypes
internal import FoundationEssentials
package import JobsCore
internal import Locks
internal import Platform

/// A record of a submitted program's output and jobs, kept to serve later status requests.
package final class ProgramReport: RunObserver {
    private struct State {
        var jobs: [JobSummary] = []
        var lines: [String] = []
        var actors: [String] = []
        var topLevelFailure: String?
        var outage: String?

        /// The cause of a failure outside the jobs.
        var fault = JobFault.other

        /// The latest warnings in the log.
        var warnings: [String] = []

        /// The warnings about files that the program has not read.
        var omissions: [String] = []
        var files: [ProgramResult.Files] = []
        var isEvaluated = false
        var isDeployed = false
        var running: [(name: String, snapshot: @Sendable () -> JobSnapshot)] = []
    }

    private let state = Mutex(State())

    /// The callback that receives each line immediately.
    private let echo: @Sendable (String) -> Void

    package init(echo: @escaping @Sendable (String) -> Void = { _ in }) { self.echo = echo }

    /// The maximum number of printed and logged lines to retain.
    ///
    /// Later lines are dropped.
    private static let linesLimit = 200
    private static let lineBytesLimit = 200

    /// The number of logged warnings that the health of a program without streams lists, as that of a stream does.
    private static let warningLimit = 4

    /// The maximum length of an echoed log message.
    ///
    /// It is higher than the limit for retained lines so that the advice at the end of a warning is not cut off.
    private static let echoedLengthLimit = 2_000

    package func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {
        self.state.withLock { $0.running.append((name, snapshot)) }
    }

    package func jobEnded(_ summary: JobSummary) {
        self.state.withLock { state in
            state.jobs.append(summary)
            if summary.isOutage { state.outage = summary.failure }
            state.running.removeAll { $0.name == summary.name }
        }
    }

    /// Whether a job or a stream has failed.
    package var hasFailure: Bool { self.state.withLock { $0.jobs.contains { $0.state == .failed } } }

    /// The serialised ``StreamStatus`` of each running stream.
    package var streams: [String] {
        self.state.withLock { $0.running }.compactMap { $0.snapshot().stream?.status.text }
    }

    /// A description of the first job that has failed.
    package var firstFailure: String? {
        self.state.withLock { $0.jobs.first { $0.state == .failed } }.map { "job \($0.name) failed: \($0.failure)" }
    }

    /// A serialised ``StreamStatus`` for each failed job, and for the program's top-level code if it failed.
    package var failures: [String] {
        let (jobs, topLevel) = self.state.withLock { ($0.jobs, $0.topLevelFailure) }
        let failed = jobs.filter { $0.state == .failed }.map { ($0.name, $0.failure) }
        return (failed + (topLevel.map { [("top level", $0)] } ?? [])).map { name, reason in
            var status = StreamStatus()
            (status.job, status.state, status.warning) = (name, JobState.failed.rawValue, reason)
            return status.text
        }
    }

    package func topLevelFailed(_ reason: String) { self.state.withLock { $0.topLevelFailure = reason } }

    package func foundOutage(_ cause: String) { self.state.withLock { $0.outage = cause } }

    package func lostChild() { self.state.withLock { $0.fault = .childLost } }

    /// The refusal or outage that has made the program fail, or the outage that delays the planning of a job.
    package var notice: ProgramNotice? {
        // In a mixed cluster, a node of another release may accept the checkpoint.
        if CheckpointFormats.hasSections, let refused = self.state.withLock({ $0.jobs.first(where: \.isRefusal) }) {
            return .refusal(refused.failure)
        }
        let (outage, isPlanning) = self.state.withLock { ($0.outage, $0.running.isEmpty) }
        if let outage { return .outage(outage) }
        return isPlanning ? RetryBoard.process.problem.map { .waiting($0) } : nil
    }

    package func topLevelEvaluated() { self.state.withLock { $0.isEvaluated = true } }

    /// Whether all top-level forms have been evaluated without an error.
    package var isEvaluated: Bool { self.state.withLock { $0.isEvaluated } }

    /// Whether the nodes are running the program's actors and services, and no top-level form has failed.
    package var isDeployed: Bool { self.state.withLock { $0.isDeployed && $0.topLevelFailure == nil } }

    /// A description of the running actor types, or nil if there are none.
    package var actorActivity: String? {
        self.state.withLock { $0.actors.isEmpty ? nil : "runs actors: \($0.actors.joined(separator: ", "))" }
    }

    /// Whether a batch job may lack a route to an external system, for which a query restarts its subtasks.
    package var doubtsRoutes: Bool {
        self.state.withLock { $0.outage != nil || $0.jobs.contains { $0.state == .failed && $0.hasRestartedSubtasks } }
            || self.batches.contains { $0.retryProblem != nil || $0.restartCount > 0 }
    }

    /// The running batch jobs.
    package var batches: [BatchStatus] { self.state.withLock { $0.running }.compactMap { $0.snapshot().batch } }

    /// A human-readable summary of the progress of the running batch jobs.
    package var situation: String {
        let running = self.state.withLock { $0.running }
        guard !running.isEmpty else { return self.actorActivity ?? "is evaluating its program" }
        return running.map { $0.snapshot().situation }.joined(separator: "; ")
    }

    package func actorsRun(_ types: [String]) { self.state.withLock { ($0.actors, $0.isDeployed) = (types, true) } }

    package func printLine(_ line: [UInt8]) {
        self.add(String(decoding: line.prefix(Self.lineBytesLimit), as: UTF8.self))
    }

    package func log(_ level: LogLevel, _ message: String) {
        if level == .warning {
            self.state.withLock { $0.warnings = $0.warnings.suffix(Self.warningLimit - 1) + [message] }
        }
        self.add(
            "\(level.rawValue): \(message.prefix(Self.lineBytesLimit))",
            echoed: "\(level.rawValue): \(message.prefix(Self.echoedLengthLimit))"
        )
    }

    /// Logs once that the input may lack some files, which also degrades the program's health.
    package func warnOfInput(_ text: String) {
        let isNew = self.state.withLock { state in
            guard !state.omissions.contains(text) else { return false }
            state.omissions = state.omissions.suffix(Self.warningLimit - 1) + [text]
            return true
        }
        if isNew { self.add("warning: \(text.prefix(Self.echoedLengthLimit))") }
    }

    /// The number of groups of files above which the result omits the earliest.
    private static let filesLimit: Int = 128

    /// Replaces the totals of an input's files.
    package func note(_ totals: [FileTotals], of input: String) {
        let name = String(input.prefix(Self.lineBytesLimit))
        let files = totals.map {
            ProgramResult.Files(input: name, nodes: $0.nodes, count: $0.fileCount, bytes: $0.byteCount)
        }
        self.state.withLock { $0.files = ($0.files.filter { $0.input != name } + files).suffix(Self.filesLimit) }
    }

    private var inputWarnings: [HealthWarning] {
        self.state.withLock { $0.omissions }.map { HealthWarning(.input, .warning, $0) }
    }

    private func add(_ line: String, echoed: String? = nil) {
        self.echo(echoed ?? line)
        self.state.withLock { state in
            if state.lines.count < Self.linesLimit { state.lines.append(line) }
        }
    }

    /// Returns the result as JSON of at most `limit` bytes.
    ///
    /// To fit the limit, it first omits the stages and the files, then omits the output lines and truncates the failure message, and
    /// finally omits the jobs.
    package func text(failure: String?, limit: Int) -> String {
        let (summaries, lines, logged, fault) = self.state.withLock { ($0.jobs, $0.lines, $0.warnings, $0.fault) }
        let notes = summaries.contains { $0.stream != nil } ? [] : logged.map { HealthWarning(.other, .note, $0) }
        let health = JobHealth(summaries.flatMap(\.health.warnings) + self.inputWarnings + notes).abridged(to: .max)
        let jobs = summaries.map(Self.document)
        var detailed = jobs
        for (index, summary) in summaries.enumerated() where !summary.operators.isEmpty {
            detailed[index].stages = summary.operators
        }
        let files = self.state.withLock { $0.files.isEmpty ? nil : $0.files }
        let short = failure.map { String($0.prefix(4_000)) }
        let candidates = [
            ProgramResult(failure: failure, jobs: detailed, lines: lines, files: files),
            ProgramResult(failure: failure, jobs: jobs, lines: lines, files: files),
            ProgramResult(failure: failure, jobs: jobs, lines: lines),
            ProgramResult(failure: short, jobs: jobs, lines: []),
            ProgramResult(failure: short, jobs: [], lines: []),
        ]
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let now = SystemWallClock().millisecondsSince1970
        for var candidate in candidates {
            candidate.endedAt = now
            if failure != nil { candidate.fault = summaries.first { $0.state == .failed }?.fault ?? fault }
            candidate.health = failure.map { JobHealth([.init(.failed, .problem, $0)]).abridged(to: 1) } ?? health
            guard let data = try? encoder.encode(candidate), data.count <= limit else { continue }
            return String(decoding: data, as: UTF8.self)
        }
        return "{}"
    }

    private static func document(_ summary: JobSummary) -> ProgramResult.Job {
        ProgramResult.Job(
            name: summary.name,
            state: summary.state.rawValue,
            failure: summary.failure,
            input: summary.input,
            output: summary.output,
            inputBytes: summary.inputBytes,
            inputRecords: summary.inputRecords,
            outputRecords: summary.outputRecords,
            outputBytes: summary.outputBytes,
            seconds: (summary.elapsed / .milliseconds(1)).rounded() / 1_000,
            rejectedRecords: summary.rejectedRecords,
            rejectedExamples: summary.rejectedExamples.map { String($0.prefix(Self.lineBytesLimit)) },
            counters: summary.counters.isEmpty ? nil : summary.counters
        )
    }
}

extension ProgramResult {
    /// Decodes the output of ``ProgramReport/text(failure:limit:)``.
    package init?(json: String) {
        guard let result = try? JSONDecoder().decode(ProgramResult.self, from: Data(json.utf8)) else { return nil }
        self = result
    }
}

extension JobSnapshot {
    fileprivate var situation: String {
        let progress = self.progress
        let restarts =
            progress.restartCount == 0
            ? "" : ", subtasks restarted \(progress.restartCount == 1 ? "once" : "\(progress.restartCount) times")"
        guard progress.finishedSplitCount == progress.splitCount, let last = progress.stages.last else {
            let percent = 100 * progress.finishedWeightBytes / max(1, progress.weightBytes)
            return "\(self.name) has read \(percent) % of its input\(restarts)"
        }
        let subtasks = "\(last.finishedCount) of \(last.subtaskCount) subtasks of the last stage"
        return "\(self.name) has read its input and finished \(subtasks)\(restarts)"
    }
}
