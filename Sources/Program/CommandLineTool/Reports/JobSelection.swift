import APIClient
import CoreTypes
import Foundation
import JobExecution
import ProgramRuntime

/// Some of the jobs of a cluster, and how they are listed.
struct JobSelection {
    /// What `--state` takes: the states of jobs, and two kinds of running jobs.
    static let states = ["submitted", "running", "finished", "failed", "cancelled", "failing", "starting"]
    static var stateList: String { self.states.joined(separator: ", ") }

    /// Any where it is empty.
    var states: [String] = []

    /// The newest so many; nil: all.
    var last: Int?

    var isAll: Bool { self.states.isEmpty && self.last == nil }

    private func matches(_ job: JobDocument) -> Bool {
        self.states.isEmpty || self.states.contains(job.state.rawValue)
            || (job.isFailing && self.states.contains("failing"))
            || (job.isStarting && !job.isFailing && self.states.contains("starting"))
    }

    /// The places of those that are shown, in the order of the jobs.
    private func places(in jobs: [JobDocument]) -> (shown: ArraySlice<Int>, matching: Int) {
        let matching = jobs.indices.filter { self.matches(jobs[$0]) }
        return (matching.suffix(self.last ?? .max), matching.count)
    }

    /// The same of the answer that the jobs were read from, whose objects stay as they are.
    func json(of jobs: [JobDocument], in text: String) throws -> String {
        let all = try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [Any] ?? []
        let shown = self.places(in: jobs).shown.filter { all.indices.contains($0) }.map { all[$0] }
        let options: JSONSerialization.WritingOptions = [.sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try JSONSerialization.data(withJSONObject: shown, options: options), as: UTF8.self)
    }

    /// A line for each job, followed by the reason if it is starting or failing.
    func table(of jobs: [JobDocument], now: Int64) -> MarkedText {
        let (places, matching) = self.places(in: jobs)
        guard !places.isEmpty else {
            return MarkedText(jobs.isEmpty ? "no jobs" : "no jobs that are \(self.states.joined(separator: " or "))")
        }
        let shown = places.map { jobs[$0] }
        let head = ["JOB", "STATE", "RESTARTS", "SUBMITTED", "TOOK", "PROGRAM"]
        let rows = shown.map { job in
            [
                job.id, job.isFailing ? "\(job.state), failing" : JobDocumentReport(job: job, now: now).state,
                String(job.restarts?.count ?? 0),
                job.submittedAt.map { Timestamp.text($0 / 1_000 * 1_000) } ?? "",
                job.duration(at: now).map { Quantity.estimate(.milliseconds($0)) } ?? "",
                PlainText.line(job.program),
            ]
        }
        let lines = TextTable.text([head] + rows).split(separator: "\n").map { String($0) }
        var text = MarkedText()
        let hidden = matching - shown.count
        if hidden > 0 {
            text.add("\(hidden) older \(hidden == 1 ? "one is" : "ones are") left out: --last \(matching) shows all")
        }
        text.add(lines[0])
        for (job, line) in zip(shown, lines.dropFirst()) {
            text.add(line, isProblem: job.isFailing)
            let report = JobDocumentReport(job: job, now: now)
            if let reason = report.startupReason { text.add("  \(reason)") }
            for line in job.isFailing ? report.newestRestart : [] { text.add("  \(line)", isProblem: true) }
        }
        return text
    }
}

extension JobDocument {
    /// Milliseconds from its submission to its end, or until now; nil where nobody knows.
    func duration(at now: Int64) -> Int64? {
        guard let submittedAt, let end = self.hasEnded ? self.result?.endedAt : now else { return nil }
        return max(0, end - submittedAt)
    }
}
