/// A diagnosis of why a stream is slow, late or stuck, computed only from its metrics.
package struct StreamDiagnosis: Hashable, Sendable {
    package enum Verdict: Hashable, Sendable {
        /// The metrics have not been updated for `age` milliseconds, so the stream is not running or is hung.
        case notRunning(age: Int64)
        case ended(state: String)
        /// The stream is not reading yet because it is waiting for its source or sink.
        case starting(reason: String?)
        /// Results are pending in open windows, the first of which closes at event time `closingTime`.
        ///
        /// `silentCount` splits have had no records for `milliseconds`.
        case windowsOpen(keys: Int64, closingTime: Int64, silentCount: Int64, milliseconds: Int64)
        /// The stream is taking its final checkpoint or firing its windows.
        case stopping
        case sourceUnavailable(reason: String)
        case sinkUnavailable(reason: String)
        case restarting(String)
        /// Requests to an external system are being retried.
        case retrying(String)
        /// Records were dropped as late, in this run or before a restart.
        case lateRecords(Int64, cause: String?)
        /// The given sources and operators skipped records because of errors, in this run or before a restart.
        case rejectedRecords(Int64, by: [String])
        case checkpointsFailing(reason: String)
        /// The newest checkpoint is `age` milliseconds old.
        ///
        /// `age` is nil if there is no checkpoint yet.
        case checkpointOverdue(age: Int64?)
        /// The sink cannot keep up with the window operators.
        case slowSink(percent: Int64)
        /// The delivery of a checkpoint's output has been in progress for the given number of milliseconds.
        case slowDelivery(milliseconds: Int64)
        /// The window operators cannot keep up with the source.
        case slowWindows(percent: Int64)
        /// One of `count` subtasks receives the given percentage of the records and cannot keep up with the source.
        case slowSubtask(operator: String, subtask: Int64, count: Int64, percent: Int64)
        /// Some splits are paused until the split with the earliest event time catches up.
        case driftLimit(held: Int64, split: String?)
        /// Records are arriving, but this split is holding back the watermark.
        case splitHoldsTime(String, milliseconds: Int64)
        /// Some splits are idle and no longer hold back the watermark.
        case idleSplits(Int64, of: Int64)
        /// No input has arrived for the given number of milliseconds, and none is available.
        case noData(milliseconds: Int64)
        /// Records are available, but none has been read for the given number of milliseconds.
        case readingStalled(milliseconds: Int64, lag: Int64)
        /// The source has a backlog of `records`, which takes about `seconds` to read at the current rate.
        case lag(records: Int64, seconds: Int64?)
        /// An operator has not emitted any record, which is normal for one that filters for rare events.
        case dropsEverything(String)
        /// The stream has reported this warning, for example because the program does not match its records.
        case finding(HealthWarning)
        /// The text names the function and line that take the most time.
        case slowFunction(String)
        case noProblems
    }

    /// The findings, most important first.
    ///
    /// The list is never empty.
    package let verdicts: [Verdict]

    /// The age at which metrics are considered stale.
    package static let staleMilliseconds: Int64 = 10_000
    private static let silenceMilliseconds: Int64 = 10_000
    private static let stillMilliseconds: Int64 = 10_000
    private static let slowRecordsPerSecond: Int64 = 1_000

    /// The time without input after which the diagnosis reports the open windows.
    private static let quietMilliseconds: Int64 = 3_000
    private static let deliveryMilliseconds: Int64 = 10_000

    /// The minimum percentage of time spent waiting that is reported as backpressure.
    private static let pressureLimit: Int64 = 30

    /// The number of intervals after which a checkpoint is overdue.
    private static let overdueIntervals: Int64 = 3

    /// The minimum lag that is reported, in seconds of input.
    private static let lagSeconds: Int64 = 5

    /// Evaluates a status at time `now`, in milliseconds since 1970.
    package init(_ status: StreamStatus, now: Int64) {
        let restart = status.warnings.contains(where: \.isAboutRestart) ? nil : status.restartProblem
        let reported = status.warnings.filter { $0.severity != .note }
        var found: [Verdict] = restart.map { [.restarting($0)] } ?? []
        found += reported.filter { $0.isAboutRestart || $0.kind == .failed }.map(Verdict.finding)
        found += Self.evaluate(status, now: now)
        found += reported.filter { !$0.isAboutRestart && $0.kind != .failed }.map(Verdict.finding)
        var notes = status.warnings.filter { $0.severity == .note }.map(Verdict.finding)
        // Files do not report how far behind the stream is.
        if found.isEmpty, status.lagRecords == nil { notes += Self.readingLimit(status) }
        if status.state == "running", let text = status.slowFunction { notes.append(.slowFunction(text)) }
        self.verdicts = (found.isEmpty ? [.noProblems] : found) + notes
    }

    private static func evaluate(_ status: StreamStatus, now: Int64) -> [Verdict] {
        let isStarting = ["created", "planned", "restarting"].contains(status.state)
        guard isStarting || ["running", "stopping"].contains(status.state) else {
            let kind: HealthWarning.Kind = ["failing", "failed"].contains(status.state) ? .failed : .source
            let warnings = status.warning.map { [Verdict.finding(HealthWarning(kind, .problem, $0))] } ?? []
            return [.ended(state: status.state)] + Self.findings(status) + Self.losses(status) + warnings
        }
        let age = now - (status.writtenAt ?? 0)
        guard age <= Self.staleMilliseconds else { return [.notRunning(age: age)] + Self.losses(status) }
        let retries: [Verdict] = status.retryProblem.map { [.retrying($0)] } ?? []
        let staleness = Self.staleness(status, isStarting: isStarting)
        guard !isStarting else {
            return retries + [.starting(reason: status.warning)] + staleness + Self.losses(status)
        }
        var found: [Verdict] = status.state == "stopping" ? [.stopping] : []
        if status.retryProblem != status.warning { found += retries }
        if let warning = status.warning, warning != status.deliveryProblem {
            found.append(.sourceUnavailable(reason: warning))
        }
        if let problem = status.deliveryProblem { found.append(.sinkUnavailable(reason: problem)) }
        found += Self.checkpoints(status) + staleness
        found += Self.findings(status)
        found += Self.losses(status)
        found += Self.pressure(status)
        if let waiting = Self.openWindows(status) {
            // The finding about open windows already mentions the splits without records.
            found += [waiting] + (Self.time(status) + Self.input(status)).filter { !$0.isAboutSilence }
        } else {
            let isBehind = status.lagRecords ?? 0 > Self.lagSeconds * max(status.inputPerSecond ?? 0, 1)
            found += Self.time(status) + Self.input(status) + (isBehind ? Self.readingLimit(status) : [])
        }
        // A source that reports a problem may have records that the stream cannot see.
        return status.warning == nil && retries.isEmpty ? found : found.filter { !$0.isAboutSilence }
    }

    private static func losses(_ status: StreamStatus) -> [Verdict] {
        let total = status.totals
        // Workers of earlier releases report only the totals of the current run.
        let late = max(total.late, status.lateRecords ?? 0)
        let rejected = max(total.rejected, status.rejectedRecords ?? 0)
        let names = status.graph.filter { $0.counts.rejected > 0 }.map(\.name)
        return (late > 0 ? [.lateRecords(late, cause: status.lateCause)] : [])
            + (rejected > 0 ? [.rejectedRecords(rejected, by: names)] : [])
    }

    private static func findings(_ status: StreamStatus) -> [Verdict] {
        let texts = [status.missingFields, status.eventTimeHint, status.retractionProblem]
        var findings = texts.compactMap(\.self).map { Verdict.finding(HealthWarning(.mismatch, .problem, $0)) }
        // Workers of earlier releases have no list of warnings.
        if let text = status.changedDefinitions, !status.warnings.contains(where: \.isAboutDefinitions) {
            findings.append(.finding(HealthWarning(.changedDefinitions, .problem, text)))
        }
        return status.droppingOperator.map { [.dropsEverything($0)] + findings } ?? findings
    }

    /// Returns a finding about open windows if the stream has no output yet or no recent input, to explain why results
    /// are missing.
    private static func openWindows(_ status: StreamStatus) -> Verdict? {
        guard let keys = status.waitingKeys, keys > 0, let time = status.closingTime,
            (status.outputRecords ?? 0) == 0 || (status.silence ?? 0) > self.quietMilliseconds
        else { return nil }
        return .windowsOpen(
            keys: keys,
            closingTime: time,
            silentCount: status.silentCount ?? 0,
            milliseconds: status.splitSilence ?? 0
        )
    }

    private static func checkpoints(_ status: StreamStatus) -> [Verdict] {
        if let problem = status.checkpointProblem { return [.checkpointsFailing(reason: problem)] }
        guard let interval = status.checkpointInterval, let age = status.checkpointAge,
            min(age, status.uptime ?? age) > self.overdueIntervals * interval + (status.checkpointMilliseconds ?? 0)
        else { return [] }
        return [.checkpointOverdue(age: status.checkpoint ?? status.restoredCheckpoint == nil ? nil : age)]
    }

    private static func staleness(_ status: StreamStatus, isStarting: Bool) -> [Verdict] {
        guard status.checkpointAt != nil, let age = status.checkpointAge else { return [] }
        let warning = HealthWarning(checkpointAge: age, freshness: status.freshness)
        return isStarting || warning.severity != .note ? [.finding(warning)] : []
    }

    private static let overloadedPercent: Int64 = 90

    private static func pressure(_ status: StreamStatus) -> [Verdict] {
        var found: [Verdict] = []
        if let milliseconds = status.delivering, milliseconds > self.deliveryMilliseconds {
            found.append(.slowDelivery(milliseconds: milliseconds))
        }
        if let percent = status.windowPressure, percent >= self.pressureLimit {
            found.append(.slowSink(percent: percent))
        } else if let percent = status.sourcePressure, percent >= self.pressureLimit {
            found.append(self.slowSubtask(status) ?? .slowWindows(percent: percent))
        } else if let verdict = self.slowSubtask(status, busyPercent: self.overloadedPercent) {
            // The pressure is a mean over all source subtasks, some of which may have no split.
            found.append(verdict)
        }
        return found
    }

    /// Returns a note if the sources are busy and nothing holds them back, so that reading is the limit.
    private static func readingLimit(_ status: StreamStatus) -> [Verdict] {
        guard let source = status.operators.first, let count = source.subtaskCount, let splits = status.splitCount,
            splits > 0, status.sourcePressure ?? 0 < self.pressureLimit,
            source.busiestPercent >= OperatorStatus.saturatedPercent
        else { return [] }
        let advice =
            splits > count
            ? "more workers or a higher --parallelism should help, up to \(splits) subtasks"
            : "each split is read by one subtask, so more workers will not help unless the input has more than \(splits)"
        let limit: String = status.slowFunction == nil ? "reading is" : "reading and the functions that follow it are"
        let text =
            "\(limit) the limit: a subtask of \(source.name) is busy \(source.busiestPercent) % of the time; \(advice)"
        return [.finding(HealthWarning(.slow, .note, text))]
    }

    /// Returns a subtask that is slow because of key skew.
    ///
    /// The first operator is skipped because splits are not assigned by key.
    private static func slowSubtask(_ status: StreamStatus, busyPercent: Int64 = 0) -> Verdict? {
        for known in status.operators.dropFirst() where known.busiestPercent >= busyPercent {
            guard let uneven = known.unevenLoad, let count = known.subtaskCount else { continue }
            return .slowSubtask(operator: known.name, subtask: uneven.subtask, count: count, percent: uneven.percent)
        }
        return nil
    }

    private static func time(_ status: StreamStatus) -> [Verdict] {
        if let held = status.heldCount, held > 0 { return [.driftLimit(held: held, split: status.slowestSplit)] }
        // The rate of a slow source is rounded to zero.
        let hasRecentInput = (status.inputRecords ?? 0) > 0 && (status.silence ?? .max) <= self.silenceMilliseconds
        let hasInput = (status.inputPerSecond ?? 0) > 0 || (hasRecentInput && status.watermark == nil)
        // A slow function can need longer than that for one batch, after which the watermark advances.
        let isSlow: Bool = status.slowFunction != nil && status.inputPerSecond ?? 0 < self.slowRecordsPerSecond
        if hasInput, !isSlow, let split = status.slowestSplit, let still = status.watermarkStill,
            still > self.stillMilliseconds
        {
            return [.splitHoldsTime(split, milliseconds: still)]
        }
        guard let idle = status.idleCount, let count = status.splitCount, idle > 0 else { return [] }
        return [.idleSplits(idle, of: count)]
    }

    private static func input(_ status: StreamStatus) -> [Verdict] {
        let lag = status.lagRecords ?? 0
        if let silence = status.silence, silence > self.silenceMilliseconds {
            let busy = status.operators.filter { $0.busiestPercent >= OperatorStatus.saturatedPercent }.map { known in
                let text =
                    "\(known.name) is still working on earlier records: a subtask is busy \(known.busiestPercent) % of the time"
                return Verdict.finding(HealthWarning(.slow, .note, text))
            }
            guard lag == 0 else { return [.readingStalled(milliseconds: silence, lag: lag)] + busy }
            return busy.isEmpty ? [.noData(milliseconds: silence)] : busy
        }
        let rate = status.inputPerSecond ?? 0
        guard lag > self.lagSeconds * max(rate, 1) else { return [] }
        return [.lag(records: lag, seconds: rate > 0 ? lag / rate : nil)]
    }
}
