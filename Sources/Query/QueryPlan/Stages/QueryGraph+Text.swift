internal import Expressions

/// The measurements of one executed stage, for `EXPLAIN ANALYZE`.
package struct StageMeasurement: Hashable, Sendable {
    /// The number of rows output by the source and by each operator.
    package var rowCounts: [Int64]
    package var busyNanoseconds: Int64
    package var spilledBytes: Int64

    package init(rowCounts: [Int64], busyNanoseconds: Int64, spilledBytes: Int64) {
        self.rowCounts = rowCounts
        self.busyNanoseconds = busyNanoseconds
        self.spilledBytes = spilledBytes
    }
}

extension Edge {
    /// The numbers of the producing stages as text, counting from 1.
    var text: String {
        (self.stages.count == 1 ? "stage " : "stages ") + self.stages.map { String($0 + 1) }.joined(separator: ", ")
    }
}

extension QueryGraph {
    /// Returns the plan as users see it, which marks the serial stages unless the whole job has one thread.
    package func explained(metrics: [StageMeasurement]? = nil) -> String {
        self.text(metrics: metrics, marksSerialStages: self.isParallel)
    }

    /// Returns the plan as text, with the measurements of each stage if it has run.
    ///
    /// If `marksSerialStages` is set, each stage that has one subtask states why.
    package func text(metrics: [StageMeasurement]? = nil, marksSerialStages: Bool = false) -> String {
        var lines: [String] = []
        for (index, stage) in self.stages.enumerated() {
            let measured = metrics.flatMap { index < $0.count ? $0[index] : nil }
            var heading = "stage \(index + 1): \(stage.parallelism) \(stage.parallelism == 1 ? "subtask" : "subtasks")"
            if marksSerialStages, let reason = stage.serialReason { heading += " (serial: \(reason))" }
            if let measured {
                let tenths = (measured.busyNanoseconds + 50_000) / 100_000
                heading += ", busy for \(tenths / 10).\(tenths % 10) ms"
                if measured.spilledBytes > 0 { heading += ", spilled \(measured.spilledBytes) bytes" }
            }
            lines.append(heading)
            for (step, label) in stage.labels.enumerated() {
                var rows = "estimated \(Int64(min(stage.estimates[step], Estimator.rowLimit).rounded()))"
                if let measured, step < measured.rowCounts.count { rows = "\(measured.rowCounts[step]), \(rows)" }
                lines.append("  \(label)\(stage.inputText(ofStep: step)) [rows: \(rows)]")
                if step == 0, case .recursion(let loop) = stage.source {
                    lines += QueryGraph(stages: loop.body).text().split(separator: "\n").map { "    \($0)" }
                }
            }
            lines.append("  \(stage.outputText)")
        }
        return lines.joined(separator: "\n") + "\n"
    }
}

extension QueryStage {
    /// Describes the edges that the source (step 0) or an operator reads.
    fileprivate func inputText(ofStep step: Int) -> String {
        guard step == 0 else {
            if case .probe(let build, _) = self.operators[step - 1] { return ", with a hash table of \(build.text)" }
            return ""
        }
        if case .join(let probe, let build, _) = self.source {
            return ", from \(probe.text), with hash tables of \(build.text)"
        }
        if self.partitionedInputs.first?.loopInput != nil { return "" }
        return self.partitionedInputs.first.map { ", from \($0.text)" } ?? ""
    }

    /// The reason why more workers cannot share the stage, or nil if it has several subtasks.
    package var serialReason: String? {
        guard self.parallelism == 1 else { return nil }
        if self.isSample { return "a sample of one partition" }
        let isSmall = self.estimates.first ?? 0 < StagePlanner.smallRowLimit
        switch self.source {
        case .sort(_, _, let limit): return limit == nil ? "one sort of all rows" : "the first rows of a sort"
        case .window(_, let window) where window.partition.isEmpty: return "a window without PARTITION BY"
        case .aggregate(_, let step) where step.keys.isEmpty: return "one group"
        case .join(_, _, let step) where step.keys.isEmpty: return "an outer join without an equality"
        case .recursion: return "a recursive query"
        case .scan where !isSmall, .rows where !isSmall: return "one output or limit"
        default: return "few rows"
        }
    }

    fileprivate var outputText: String {
        switch self.output {
        case .hash(_, let count): "hash into \(count) partitions" + (self.shardCount > 1 ? ", balanced by size" : "")
        case .ranges(let step): "divide into \(step.partitionCount) ranges"
        case .sample: "sample the keys"
        case .peerCount: "count the distinct keys"
        case .spread(let count): count == 1 ? "collect" : "spread over \(count) partitions"
        case .sink: "write the result"
        }
    }
}
