import APIClient
import CoreTypes
import Foundation
import JobExecution
import JobsCore
import ProgramRuntime

/// A filter that selects cluster jobs and formats the matching jobs for display.
struct JobSelection {
    /// The values that `--state` accepts: the job states, plus `failing` and `starting`, which select subsets of the
    /// running jobs.
    static let states = ["submitted", "running", "finished", "failed", "cancelled", "failing", "starting"]
    static var stateList: String { self.states.joined(separator: ", ") }

    /// The states to match.
    ///
    /// An empty array matches all jobs.
    var states: [String] = []

    /// The number of most recent jobs to show, or nil for all.
    var last: Int?

    var isAll: Bool { self.states.isEmpty && self.last == nil }

    private func matches(_ job: JobDocument) -> Bool {
        self.states.isEmpty || self.states.contains(job.state.rawValue)
            || (job.isFailing && self.states.contains("failing"))
            || (job.isStarting && !job.isFailing && self.states.contains("starting"))
    }

    /// Returns the indices of the jobs to show, in order, and the total number of matching jobs.
    private func places(in jobs: [JobDocument]) -> (shown: ArraySlice<Int>, matching: Int) {
        let matching = jobs.indices.filter { self.matches(jobs[$0]) }
        return (matching.suffix(self.last ?? .max), matching.count)
    }

    /// Returns the selected jobs as JSON.
    ///
    /// The objects are copied unchanged from `text`, the response from which `jobs` was decoded.
    func json(of jobs: [JobDocument], in text: String) throws -> String {
        let all = try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [Any] ?? []
        let shown = self.places(in: jobs).shown.filter { all.indices.contains($0) }.map { all[$0] }
        let options: JSONSerialization.WritingOptions = [.sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try JSONSerialization.data(withJSONObject: shown, options: options), as: UTF8.self)
    }

    /// Returns a table with a line for each job, followed by the reason if the job is starting or failing.
    func table(of jobs: [JobDocument], now: Int64) -> MarkedText {
        let (places, matching) = self.places(in: jobs)
        guard !places.isEmpty else {
            return MarkedText(jobs.isEmpty ? "no jobs" : "no jobs are \(self.states.joined(separator: " or "))")
        }
        let shown = places.map { jobs[$0] }
        let head = ["JOB", "STATE", "RESTARTS", "SUBMITTED", "TOOK", "PROGRAM"]
        let rows = shown.map { job in
            [
                job.id, job.isFailing ? "\(job.state), failing" : JobDocumentReport(job: job, now: now).stateAndHealth,
                String(job.restarts?.count ?? 0),
                job.submittedAt.map { Timestamp.text($0 / 1_000 * 1_000) } ?? "",
                job.duration(at: now).map { Quantity.estimate(.milliseconds($0)) } ?? "",
                PlainText.line(job.view ?? job.program),
            ]
        }
        let lines = TextTable.text([head] + rows).split(separator: "\n").map { String($0) }
        var text = MarkedText()
        let hidden = matching - shown.count
        if hidden > 0 {
            text.add(
                "\(hidden) older \(hidden == 1 ? "job is" : "jobs are") not shown; use --last \(matching) to show all"
            )
        }
        text.add(lines[0])
        for (job, line) in zip(shown, lines.dropFirst()) {
            text.add(line, isProblem: job.isFailing)
            let report = JobDocumentReport(job: job, now: now)
            if let reason = report.startupReason { text.add("  \(reason)") }
            text.add(report.health(omitting: job.isFailing ? [.restarting, .restarted] : []))
            for line in job.isFailing ? report.newestRestart : [] { text.add("  \(line)", isProblem: true) }
        }
        return text
    }
}

extension JobDocument {
    /// Returns the time in milliseconds from the job's submission to its end, or to `now` if it has not ended.
    ///
    /// Returns nil if the submission or end time is unknown.
    func duration(at now: Int64) -> Int64? {
        guard let submittedAt, let end = self.hasEnded ? self.result?.endedAt : now else { return nil }
        return max(0, end - submittedAt)
    }
}
