import APIClient
import ConnectorKit
import CoreTypes
import JobExecution
import JobManagement
import JobsCore
import ProgramRuntime

/// A human-readable report of a cluster job at the time `now`, in milliseconds since 1970.
struct JobDocumentReport {
    let job: JobDocument
    let now: Int64

    /// The full report.
    var text: MarkedText {
        var text = MarkedText(self.headline)
        if let reason = self.startupReason { text.add("  \(reason)") }
        text.add(self.restarts)
        text.add(self.health())
        for warning in self.job.health?.warnings ?? []
        where warning.severity == .note && [.lateRecords, .rejectedRecords].contains(warning.kind) {
            for line in Self.wrapped(PlainText.line(warning.text)) { text.add("  \(line)") }
        }
        if let workers = self.job.workers {
            let nodes = Set(workers).sorted().map(String.init)
            let count = workers.count == 1 ? "a worker" : "\(workers.count) workers"
            text.add("  \(count) on node\(nodes.count == 1 ? "" : "s") \(nodes.joined(separator: ", "))")
        }
        for status in self.job.progress?.statuses ?? [] {
            text.add("  \(Self.line(of: status))")
            for counter in JobReport.lines(of: status.counters) { text.add("    counter \(counter)") }
        }
        for batch in self.job.progress?.batches ?? [] {
            for line in StageTable(batch.status.operators)?.lines ?? [] { text.add(line) }
        }
        for checkpoint in self.job.checkpoints ?? [] {
            let nodes = checkpoint.nodes.sorted().map(String.init).joined(separator: ", ")
            let name = PlainText.line(checkpoint.stream)
            text.add("  \(name): checkpoint \(checkpoint.number) on nodes \(nodes)")
        }
        for line in self.job.result?.lines ?? [] { text.add("  \(PlainText.line(line))") }
        for job in self.job.result?.jobs ?? [] {
            text.add(Self.text(of: job))
            for line in StageTable(job.stages ?? [])?.lines ?? [] { text.add("  \(line)") }
        }
        for files in self.job.result?.files ?? [] {
            let count = "\(Quantity.exact(Int64(files.count))) \(files.count == 1 ? "file" : "files")"
            text.add(
                "  \(files.nodes.nodeList): \(count), \(Quantity.bytes(files.bytes)) in \(PlainText.line(files.input))"
            )
        }
        if let failure = self.job.result?.failure { text.add(failure) }
        return text
    }

    /// The job's ID, program, state and progress.
    var headline: String {
        var text = "\(self.job.id)  \(PlainText.line(self.job.program))  \(self.state)"
        if let progress = self.job.progress { text += "  (\(PlainText.line(progress.situation)))" }
        return text
    }

    /// The state to display.
    ///
    /// A job that restarts repeatedly is shown as running, not as starting, even though each restart repeats the
    /// startup phase.
    var state: String { self.startupReason == nil ? self.job.state.rawValue : "starting" }

    /// The state followed by the health, if the job has a problem.
    var stateAndHealth: String { self.state + (self.problem.map { ", \($0.status.rawValue)" } ?? "") }

    /// The verdict on a degraded or unhealthy job, or nil while it is starting, because that has its own reason.
    private var problem: JobHealth? {
        // The failure of a job that has ended is shown with its result.
        let final = self.job.result?.failure == nil ? self.job.result?.health : nil
        guard self.startupReason == nil, let health = self.job.health ?? final else { return nil }
        return health.hasProblem ? health : nil
    }

    /// The lines that explain why the job is degraded or unhealthy.
    func health(omitting omitted: [HealthWarning.Kind] = []) -> MarkedText {
        var text = MarkedText()
        for warning in self.problem?.warnings ?? [] where !omitted.contains(warning.kind) {
            let own = JobHealth([warning])
            guard own.hasProblem else { continue }
            for line in Self.wrapped(PlainText.line("\(own.status.rawValue): \(own.reason ?? "")")) {
                text.add("  \(line)", isProblem: own.status == .unhealthy)
            }
        }
        return text
    }

    var startupReason: String? {
        self.job.isStarting && !self.job.isFailing && self.job.health?.has(.restarting, .failed) != true
            ? self.job.starting.map { PlainText.line($0.reason) } : nil
    }

    // MARK: Restarts

    /// The restart count and the reasons for the restarts, newest first.
    ///
    /// An ongoing failure is marked as a problem.
    var restarts: MarkedText {
        guard let restarts = self.job.restarts else { return MarkedText() }
        var text = MarkedText("  \(restarts.count) \(restarts.count == 1 ? "restart" : "restarts")")
        for (place, reason) in restarts.reasons.enumerated() {
            let isShare = reason.count > 1 && reason.count < restarts.count
            let share = isShare ? "\(reason.count) of them, most recently " : reason.count > 1 ? "most recently " : ""
            let lines = "\(share)\(self.occasion(of: reason)): \(reason.reason)".split(separator: "\n")
            let isProblem = reason.isFailure && self.job.isFailing && place == 0
            text.add("    " + lines.joined(separator: "\n      "), isProblem: isProblem)
        }
        return text
    }

    /// The lines that describe the most recent restart, without the source excerpt.
    ///
    /// The array is empty if the job has not restarted.
    var newestRestart: [String] {
        guard let reason = self.job.restarts?.reasons.first else { return [] }
        let lines = reason.reason.split(separator: "\n").map(String.init)
        let isMarker = { (index: Int) in
            lines.indices.contains(index) && lines[index].contains("^")
                && lines[index].allSatisfy { $0 == "^" || $0.isWhitespace }
        }
        let kept = lines.indices.filter { !isMarker($0) && !isMarker($0 + 1) }.prefix(Self.linesLimit)
        return ["restarted \(self.occasion(of: reason)):"]
            + kept.flatMap { Self.wrapped(PlainText.line(lines[$0])) }.map { "  \($0)" }
    }

    /// The maximum number of lines shown for a restart reason in a job list.
    ///
    /// Long lines are wrapped.
    private static let linesLimit = 4
    private static let lineWidth = 116

    private static func wrapped(_ text: String) -> [String] {
        text.split(separator: " ").reduce(into: []) { (lines: inout [String], word) in
            guard let last = lines.last, last.count + word.count < Self.lineWidth else {
                return lines.append(String(word))
            }
            lines[lines.count - 1] += " \(word)"
        }
    }

    private func occasion(of reason: JobDocument.Restarts.Reason) -> String {
        "\(Quantity.estimate(.milliseconds(max(0, self.now - reason.lastAt)))) ago on node \(reason.node)"
    }

    // MARK: Jobs and streams

    private static func text(of job: ProgramResult.Job) -> String {
        let name = PlainText.line(job.name)
        let output = PlainText.line(job.output)
        let records = "\(job.outputRecords) \(job.outputRecords == 1 ? "record" : "records")"
        // The records of a failed job may not have been committed.
        let place = output.isEmpty ? "" : (job.state == "failed" ? " for " : " in ") + output
        var text = "  \(name): \(job.state), \(records)\(place), \(job.seconds) s"
        for counter in JobReport.lines(of: job.counters ?? [:]) { text += "\n    counter \(counter)" }
        guard let count = job.rejectedRecords, count > 0 else { return text }
        text += "\n  \(name): \(count) \(count == 1 ? "record was" : "records were") rejected, for example:"
        for example in job.rejectedExamples ?? [] { text += "\n    \(PlainText.line(example))" }
        return text
    }

    private static func line(of status: StreamStatus) -> String {
        let count = status.inputRecords ?? 0
        let records = "\(Quantity.exact(count)) \(count == 1 ? "record" : "records")"
        let results = Quantity.exact(status.outputRecords ?? 0)
        let rate = status.inputPerSecond.map { ", \(Quantity.exact($0)) records/s" } ?? ""
        return "\(PlainText.line(status.job)): \(status.state), \(records) in, \(results) out\(rate)"
    }
}

extension JobDocument {
    /// The human-readable report.
    var text: String { self.report.text.text() }

    /// The exit status of a command that waited for the job.
    var status: CommandStatus { self.hasEnded && self.state != .finished ? .failed : .done }
}
