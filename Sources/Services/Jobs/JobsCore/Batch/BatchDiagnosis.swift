internal import CoreTypes

/// A diagnosis of a batch job's bottlenecks, computed only from its metrics.
package struct BatchDiagnosis: Hashable, Sendable {
    package enum Verdict: Hashable, Sendable {
        /// No record has been read yet.
        case starting
        /// The input is skewed, because one of `count` subtasks received `percent` per cent of the records.
        case uneven(operator: String, subtask: Int64, count: Int64, percent: Int64)
        /// The map stage is waiting for input.
        case slowInput(busyPercent: Int64)
        /// The given number of bytes did not fit in memory and spilled to disk.
        case spilling(bytes: Int64)
        /// The running stage has one subtask.
        case serial(operator: String)
        /// All of the `count` subtasks of the running stage are busy.
        case saturated(operator: String, count: Int64)
        /// Some subtasks of the running stage are idle, because only `count` splits are left.
        case fewSplits(operator: String, count: Int64)
        case rejectedRecords(Int64)
        case retrying(String)
        /// The text names the function and line that take the most time.
        case slowFunction(String)
        case noProblems
    }

    /// The findings, most important first.
    ///
    /// The list is never empty.
    package let verdicts: [Verdict]

    /// The utilisation percentage below which the map stage is considered to be waiting for input.
    private static let busyLimit: Int64 = 50

    /// The warm-up period during which utilisation is not evaluated.
    private static let warmingMilliseconds: Int64 = 5_000

    package init(_ status: BatchStatus) {
        var found: [Verdict] = status.retryProblem.map { [.retrying($0)] } ?? []
        let functions: [Verdict] = status.slowFunction.map { [.slowFunction($0)] } ?? []
        guard status.inputRecords > 0 || status.rejectedRecords > 0 else {
            self.verdicts = found + (functions.isEmpty ? [.starting] : functions)
            return
        }
        if status.rejectedRecords > 0 { found.append(.rejectedRecords(status.rejectedRecords)) }
        // Do not check the readers for skew: splits are assigned dynamically, whereas each key is bound to one subtask.
        for known in status.operators.dropFirst() where known.readsSplits != true {
            guard let uneven = known.uneven, let count = known.subtaskCount else { continue }
            found.append(
                .uneven(operator: known.name, subtask: uneven.subtask, count: count, percent: uneven.percent)
            )
        }
        // If there are fewer splits than subtasks, some subtasks are idle anyway.
        // The stages of a graph run one at a time, so the busiest one is the current one.
        let isGraph = status.operators.first?.inputs != nil
        let current = isGraph ? status.operators.max { $0.busyPercent < $1.busyPercent } : status.operators.first
        if let map = current, map.readsSplits != false, map.busyPercent < Self.busyLimit,
            status.elapsedMilliseconds >= Self.warmingMilliseconds,
            status.splitCount - status.finishedSplitCount >= map.subtaskCount ?? .max
        {
            found.append(.slowInput(busyPercent: map.busyPercent))
        }
        if status.spilledBytes > 0 { found.append(.spilling(bytes: status.spilledBytes)) }
        let isExplained = found.contains { $0.weight == .warning }
        let limit = isExplained ? [] : Self.limit(of: status)
        let leavesSubtasksIdle = limit.contains { if case .saturated = $0 { false } else { true } }
        self.verdicts = (found.isEmpty && !leavesSubtasksIdle ? [.noProblems] : found) + limit + functions
    }

    /// Returns whether more workers would speed up the stage that is running.
    private static func limit(of status: BatchStatus) -> [Verdict] {
        guard let busiest = status.operators.max(by: { $0.busyPercent < $1.busyPercent }),
            let count = busiest.subtaskCount, busiest.busiestPercent >= OperatorStatus.saturatedPercent
        else { return [] }
        guard busiest.busyPercent >= OperatorStatus.saturatedPercent else {
            let left = status.splitCount - status.finishedSplitCount
            return busiest.readsSplits != false && left > 0 && left < count
                ? [.fewSplits(operator: busiest.name, count: left)] : []
        }
        let hasOthers = status.operators.contains { $0.subtaskCount ?? 0 > 1 }
        return [
            count == 1 && hasOthers ? .serial(operator: busiest.name) : .saturated(operator: busiest.name, count: count)
        ]
    }
}

extension BatchDiagnosis.Verdict: CustomStringConvertible {
    package var weight: HealthWarning.Severity {
        switch self {
        case .noProblems: .none
        case .starting, .spilling, .serial, .saturated, .fewSplits, .slowFunction: .note
        case .uneven, .slowInput, .retrying: .warning
        case .rejectedRecords: .note
        }
    }

    /// A description of the finding, its consequence and a possible remedy.
    package var description: String {
        switch self {
        case .starting: "the job has not read anything yet: its workers are starting, or its input is being listed"
        case .uneven(let name, let subtask, let count, let percent):
            "subtask \(subtask) of \(name) received \(percent) % of the records of all \(count) subtasks: a few keys "
                + "account for most of the records, so more workers will not help; "
                // Only a map-reduce job has an operator with this name, and only map-reduce jobs support a combiner.
                + (name == "reduce"
                    ? "add a :combiner to reduce them before the shuffle"
                    : "filter or aggregate the records with those keys at an earlier step")
        case .slowInput(let percent):
            "the input is slow: the map stage was busy only \(percent) % of the time, so more workers help only if they "
                + "read faster together"
        case .serial(let name):
            "the job is waiting for \(name), which runs in one subtask, so more workers will not help; weir explain shows why"
        case .saturated(let name, 1):
            "processing is the limit: the one subtask of \(name) is busy; more workers will not help if "
                + "weir explain --workers 2 marks its stage as serial"
        case .saturated(let name, let count):
            "processing is the limit: the \(count) subtasks of \(name) are busy, so more workers or a higher "
                + "--parallelism should help"
        case .fewSplits(let name, let count):
            "\(name) has only \(count == 1 ? "1 split" : "\(count) splits") left, and one subtask reads each, so more "
                + "workers will not help; divide compressed input into more files"
        case .spilling(let bytes):
            "\(Quantity.bytes(bytes)) did not fit in memory and spilled to disk; increase :memory to speed the job up"
        case .rejectedRecords(let count): StreamDiagnosis.Verdict.text(ofRejected: count, by: [])
        case .retrying(let reason), .slowFunction(let reason): reason
        case .noProblems: "no problems found"
        }
    }
}
