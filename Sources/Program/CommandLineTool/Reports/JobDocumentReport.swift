import APIClient
import CoreTypes
import JobExecution
import JobsCore
import ProgramRuntime

/// What a node says of a job, for people, at a moment in milliseconds since 1970.
struct JobDocumentReport {
    let job: JobDocument
    let now: Int64

    /// Everything about the job.
    var text: MarkedText {
        var text = MarkedText(self.headline)
        text.add(self.restarts)
        if let workers = self.job.workers {
            let nodes = Set(workers).sorted().map(String.init)
            let count = workers.count == 1 ? "a worker" : "\(workers.count) workers"
            text.add("  \(count) on node\(nodes.count == 1 ? "" : "s") \(nodes.joined(separator: ", "))")
        }
        for stream in self.job.progress?.streams ?? [] { text.add("  \(Self.line(of: stream.status))") }
        for checkpoint in self.job.checkpoints ?? [] {
            let nodes = checkpoint.nodes.sorted().map(String.init).joined(separator: ", ")
            let name = PlainText.line(checkpoint.stream)
            text.add("  \(name): checkpoint \(checkpoint.number) on nodes \(nodes)")
        }
        for line in self.job.result?.lines ?? [] { text.add("  \(PlainText.line(line))") }
        for job in self.job.result?.jobs ?? [] { text.add(Self.text(of: job)) }
        if let failure = self.job.result?.failure { text.add(failure) }
        return text
    }

    /// Its id, program and state, and how far it is.
    var headline: String {
        var text = "\(self.job.id)  \(PlainText.line(self.job.program))  \(self.job.state)"
        if self.job.runs > 1 { text += "  (run \(self.job.runs) times)" }
        if let progress = self.job.progress { text += "  (\(PlainText.line(progress.situation)))" }
        return text
    }

    // MARK: Restarts

    /// Why it was begun again, the newest reason first; marked as a problem where it fails at present.
    var restarts: MarkedText {
        var text = MarkedText()
        for (place, reason) in (self.job.restarts?.reasons ?? []).enumerated() {
            let isProblem = reason.isFailure && self.job.isFailing && place == 0
            text.add("  " + self.text(of: reason).replacingLineEnds(by: "\n    "), isProblem: isProblem)
        }
        return text
    }

    /// The newest reason on one line; nil where it was never begun again.
    var newestRestart: String? {
        self.job.restarts?.reasons.first.map { reason in
            let text = PlainText.line(self.text(of: reason).replacingLineEnds(by: " "))
            return text.count <= Self.lineLimit ? text : "\(text.prefix(Self.lineLimit - 1))…"
        }
    }

    /// Longer reasons are cut in lists.
    private static let lineLimit = 500

    private func text(of reason: JobDocument.Restarts.Reason) -> String {
        let age = Quantity.estimate(.milliseconds(max(0, self.now - reason.lastAt)))
        guard reason.count > 1 else { return "begun again once, \(age) ago on node \(reason.node): \(reason.reason)" }
        let start = Timestamp.text(reason.firstAt / 1_000 * 1_000)
        return "begun again \(reason.count) times since \(start), the last time \(age) ago "
            + "on node \(reason.node): \(reason.reason)"
    }

    // MARK: Jobs and streams

    private static func text(of job: ProgramResult.Job) -> String {
        let name = PlainText.line(job.name)
        let output = PlainText.line(job.output)
        var text = "  \(name): \(job.state), \(job.outputRecords) records in \(output), \(job.seconds) s"
        guard let count = job.rejectedRecords, count > 0 else { return text }
        text += "\n  \(name): \(count) records were rejected, such as"
        for example in job.rejectedExamples ?? [] { text += "\n    \(PlainText.line(example))" }
        return text
    }

    private static func line(of status: StreamStatus) -> String {
        let records = Quantity.exact(status.inputRecords ?? 0)
        let results = Quantity.exact(status.outputRecords ?? 0)
        let rate = status.inputPerSecond.map { ", \(Quantity.exact($0)) records/s" } ?? ""
        return "\(PlainText.line(status.job)): \(status.state), \(records) records in, \(results) out\(rate)"
    }
}

extension String {
    fileprivate func replacingLineEnds(by separator: String) -> String {
        self.split(separator: "\n").joined(separator: separator)
    }
}

extension JobDocument {
    /// The human-readable report.
    var text: String { self.report.text.text() }

    /// The exit status of a command that waited for the job.
    var status: CommandStatus { self.hasEnded && self.state != .finished ? .failed : .done }
}
