import CoreTypes
import Counters
import JobsCore
import JobExecution

/// A human-readable summary of a job that has ended.
struct JobReport: Sendable {
    let summary: JobSummary

    /// The resources that the process had used when the job ended.
    let usage: RunUsage

    /// The maximum number of rejected records that are shown with their reasons.
    private static let exampleLimit = 5

    /// The report, without a trailing newline.
    var text: String {
        let summary = self.summary
        let time = Quantity.duration(summary.elapsed)
        var lines: [String] = []
        switch summary.state {
        case .finished: lines.append("\(summary.name) finished in \(time)")
        case .cancelled where summary.stream != nil:
            lines.append("\(summary.name) was stopped after \(time); its output is kept, but open windows are lost")
        case .cancelled: lines.append("\(summary.name) was cancelled after \(time); it left no output")
        default: lines.append("\(summary.name) failed after \(time): \(summary.failure)")
        }
        lines.append(self.row("input", self.input))
        let hasOutput = summary.state == .finished || (summary.state == .cancelled && summary.stream != nil)
        if hasOutput { lines.append(self.row("output", self.output)) }
        lines.append(self.row("time", "\(time), \(Quantity.duration(self.usage.processorTime)) of CPU"))
        let resident = Quantity.memory(self.usage.residentBytesPeak)
        let anonymous = Quantity.memory(self.usage.anonymousBytesPeak)
        lines.append(self.row("memory", "peak \(resident) resident, \(anonymous) of it anonymous"))
        if summary.state != .failed, summary.health.hasProblem || self.hasEarlierLosses {
            lines.append(self.row("health", self.health))
        }
        if let stream = summary.stream { lines += self.rows(of: stream) }
        if summary.spilledRuns > 0 { lines.append(self.row("spilled", self.spilled)) }
        for (index, counter) in Self.lines(of: summary.stream?.status.counters ?? summary.counters).enumerated() {
            lines.append(self.row(index == 0 ? "counters" : "", counter))
        }
        if summary.rejectedRecords > 0 { lines += self.rejected }
        return lines.joined(separator: "\n")
    }

    /// Returns one line for each counter, sorted by name.
    static func lines(of counters: [String: Int64]) -> [String] {
        counters.sorted { $0.key < $1.key }.map { "\(PlainText.line($0.key)): \(Quantity.exact($0.value))" }
    }

    private var hasEarlierLosses: Bool {
        guard let status = self.summary.stream?.status else { return false }
        return status.totals.late > status.lateRecords ?? 0 || status.totals.rejected > self.summary.rejectedRecords
    }

    /// The verdict, together with any losses of earlier runs, which no other row or warning has reported.
    private var health: String {
        let verdict = self.summary.health.status.rawValue
        guard let status = self.summary.stream?.status, self.hasEarlierLosses else { return verdict }
        return "\(verdict): \(Self.counted(status.totals.late, "late record")) and "
            + "\(Self.counted(status.totals.rejected, "rejected record")), including earlier runs"
    }

    private var input: String {
        let summary = self.summary
        let seconds = summary.elapsed / .seconds(1)
        let rate = seconds > 0 ? Quantity.rate(bytesPerSecond: Double(summary.inputBytes) / seconds) : "0 B/s"
        let records = Self.counted(summary.inputRecords, "record")
        return "\(summary.input): \(records), \(Quantity.bytes(summary.inputBytes)), \(rate)"
    }

    private var output: String {
        let summary = self.summary
        let records = Self.counted(summary.outputRecords, "record")
        // A query that prints its rows has no sink.
        guard !summary.output.isEmpty else { return records }
        return "\(summary.output): \(records), \(Quantity.bytes(summary.outputBytes))"
    }

    private func rows(of stream: StreamMetrics) -> [String] {
        var lines = stream.firings > 0 ? [self.row("windows", Self.counted(stream.firings, "per-key result"))] : []
        let late = stream.status.lateRecords ?? 0
        if late > 0 {
            let cause = stream.status.lateCause.map { "; \($0)" } ?? ""
            lines.append(self.row("late", Self.counted(late, "record") + cause))
        }
        if let step = stream.status.droppingOperator { lines.append(self.row("note", step)) }
        if let problem = stream.status.retractionProblem { lines.append(self.row("dropped", problem)) }
        if let count = stream.status.queryCounts[.expiredKeys], count > 0 {
            lines.append(self.row("expired", Self.counted(count, "key")))
        }
        if stream.completedCheckpoints > 0 || stream.abandonedCheckpoints > 0 {
            var text = "\(Quantity.exact(stream.completedCheckpoints)) complete"
            if stream.abandonedCheckpoints > 0 { text += ", \(Quantity.exact(stream.abandonedCheckpoints)) aborted" }
            if let newest = stream.status.checkpoint { text += "; the newest is \(newest)" }
            lines.append(self.row("checkpoints", text))
        }
        if let problem = stream.checkpointProblem ?? stream.note { lines.append(self.row("note", problem)) }
        return lines
    }

    private var spilled: String {
        "\(Quantity.bytes(self.summary.spilledBytes)) in \(Self.counted(self.summary.spilledRuns, "run"))"
    }

    private var rejected: [String] {
        let summary = self.summary
        let shown = summary.rejectedExamples.prefix(Self.exampleLimit)
        let rest = summary.rejectedRecords - Int64(shown.count)
        var lines = [self.row("rejected", Self.counted(summary.rejectedRecords, "record") + (shown.isEmpty ? "" : ":"))]
        lines += shown.map { "            \($0)" }
        if rest > 0, !shown.isEmpty { lines.append("            and \(Quantity.exact(rest)) more") }
        return lines
    }

    private func row(_ name: String, _ value: String) -> String {
        "  \(name)\(String(repeating: " ", count: max(1, 10 - name.count)))\(value)"
    }

    private static func counted(_ count: Int64, _ noun: String) -> String {
        "\(Quantity.exact(count)) \(noun)\(count == 1 ? "" : "s")"
    }
}

/// The CPU time and memory that a process used.
struct RunUsage: Hashable, Sendable {
    let processorTime: Duration
    let residentBytesPeak: Int64
    let anonymousBytesPeak: Int64
}
