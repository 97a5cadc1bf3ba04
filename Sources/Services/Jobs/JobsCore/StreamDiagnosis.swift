/// Why a stream is slow, late or stuck: a pure judgement of its figures.
package struct StreamDiagnosis: Hashable, Sendable {
    package enum Verdict: Hashable, Sendable {
        /// Nobody has written the figures for so many milliseconds: it doesn't run, or hangs.
        case notRunning(age: Int64)
        case ended(state: String)
        /// It reads nothing yet: it waits for its source or its sink.
        case starting(reason: String?)
        /// So many keys wait in windows, the first of which closes with a record of this event time; so many splits have been
        /// silent for so many milliseconds.
        case windowsOpen(keys: Int64, closingTime: Int64, silentCount: Int64, milliseconds: Int64)
        /// It takes its last checkpoint, or fires its windows.
        case stopping
        case brokerAway(reason: String)
        case checkpointsFailing(reason: String)
        /// The newest is so many milliseconds old; nil: there is none yet.
        case checkpointOverdue(age: Int64?)
        /// The sink takes less than the windows write.
        case slowSink(percent: Int64)
        /// The output of a checkpoint has been under way for so many milliseconds.
        case slowDelivery(milliseconds: Int64)
        /// The windows take less than is read.
        case slowWindows(percent: Int64)
        /// So does one subtask of so many, which gets this share of the records.
        case slowSubtask(operator: String, subtask: Int64, count: Int64, percent: Int64)
        /// Splits wait for the one that is furthest behind.
        case driftLimit(held: Int64, split: String?)
        /// Records come, and event time doesn't move: this split holds it back.
        case splitHoldsTime(String, milliseconds: Int64)
        /// Some splits are silent, and no longer hold time back.
        case idleSplits(Int64, of: Int64)
        /// Nothing came for so many milliseconds, and nothing is there.
        case noData(milliseconds: Int64)
        /// Records are there, and none was read for so many milliseconds.
        case readingStands(milliseconds: Int64, lag: Int64)
        /// So many records wait to be read; about so many seconds at the present rate.
        case lag(records: Int64, seconds: Int64?)
        /// An operator has passed no record on, which is normal for one that looks for rare events.
        case dropsEverything(String)
        /// The program does not fit its records, as the text explains.
        case finding(String)
        case nothingAmiss
    }

    /// The most important first; never empty.
    package let verdicts: [Verdict]

    /// Figures older than this are nobody's any more.
    package static let staleMilliseconds: Int64 = 10_000
    private static let silenceMilliseconds: Int64 = 10_000
    private static let stillMilliseconds: Int64 = 10_000

    /// Whoever asks so long after the last record wants to know what is to come.
    private static let quietMilliseconds: Int64 = 3_000
    private static let deliveryMilliseconds: Int64 = 10_000

    /// Percent of the time for which somebody waits from which on it matters.
    private static let pressureLimit: Int64 = 30

    /// Checkpoints may be late by so many intervals.
    private static let overdueIntervals: Int64 = 3

    /// A lag of less than this many seconds of input is none.
    private static let lagSeconds: Int64 = 5

    /// Judges a status at a moment, in milliseconds since 1970.
    package init(_ status: StreamStatus, now: Int64) {
        let isStarting = ["created", "planned"].contains(status.state)
        guard isStarting || ["running", "stopping"].contains(status.state) else {
            self.verdicts = [.ended(state: status.state)] + Self.findings(status)
            return
        }
        let age = now - (status.writtenAt ?? 0)
        guard age <= Self.staleMilliseconds else {
            self.verdicts = [.notRunning(age: age)]
            return
        }
        guard !isStarting else {
            self.verdicts = [.starting(reason: status.warning)]
            return
        }
        var found: [Verdict] = status.state == "stopping" ? [.stopping] : []
        if let warning = status.warning { found.append(.brokerAway(reason: warning)) }
        found += Self.checkpoints(status)
        found += Self.findings(status)
        found += Self.pressure(status)
        if let waiting = Self.openWindows(status) {
            // Who is silent is said with it.
            found += [waiting] + (Self.time(status) + Self.input(status)).filter { !$0.isOfSilence }
        } else {
            found += Self.time(status) + Self.input(status)
        }
        self.verdicts = found.isEmpty ? [.nothingAmiss] : found
    }

    private static func findings(_ status: StreamStatus) -> [Verdict] {
        let texts = [status.missingFields, status.eventTimeHint, status.nilKeys, status.changedDefinitions]
        let findings = texts.compactMap { $0.map(Verdict.finding) }
        return status.droppingOperator.map { [.dropsEverything($0)] + findings } ?? findings
    }

    /// What whoever misses results wants to know: where nothing came out yet, or nothing comes in.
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
            age > self.overdueIntervals * interval + (status.checkpointMilliseconds ?? 0)
        else { return [] }
        return [.checkpointOverdue(age: status.checkpoint == nil ? nil : age)]
    }

    private static func pressure(_ status: StreamStatus) -> [Verdict] {
        var found: [Verdict] = []
        if let milliseconds = status.delivering, milliseconds > self.deliveryMilliseconds {
            found.append(.slowDelivery(milliseconds: milliseconds))
        }
        if let percent = status.windowPressure, percent >= self.pressureLimit {
            found.append(.slowSink(percent: percent))
        } else if let percent = status.sourcePressure, percent >= self.pressureLimit {
            found.append(self.slowSubtask(status) ?? .slowWindows(percent: percent))
        }
        return found
    }

    /// Which split a subtask reads doesn't depend on keys: only those behind it can be slow for that.
    private static func slowSubtask(_ status: StreamStatus) -> Verdict? {
        for known in status.operators.dropFirst() {
            guard let uneven = known.uneven, let count = known.subtaskCount else { continue }
            return .slowSubtask(operator: known.name, subtask: uneven.subtask, count: count, percent: uneven.percent)
        }
        return nil
    }

    private static func time(_ status: StreamStatus) -> [Verdict] {
        if let held = status.heldCount, held > 0 { return [.driftLimit(held: held, split: status.slowestSplit)] }
        let hasInput = (status.inputPerSecond ?? 0) > 0
        if hasInput, let split = status.slowestSplit, let still = status.watermarkStill, still > self.stillMilliseconds
        {
            return [.splitHoldsTime(split, milliseconds: still)]
        }
        guard let idle = status.idleCount, let count = status.splitCount, idle > 0 else { return [] }
        return [.idleSplits(idle, of: count)]
    }

    private static func input(_ status: StreamStatus) -> [Verdict] {
        let lag = status.lagRecords ?? 0
        if let silence = status.silence, silence > self.silenceMilliseconds {
            return lag > 0 ? [.readingStands(milliseconds: silence, lag: lag)] : [.noData(milliseconds: silence)]
        }
        let rate = status.inputPerSecond ?? 0
        guard lag > self.lagSeconds * max(rate, 1) else { return [] }
        return [.lag(records: lag, seconds: rate > 0 ? lag / rate : nil)]
    }
}
