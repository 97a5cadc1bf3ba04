package import CoreTypes
package import Engine
internal import JobPlan
package import JobsCore
internal import Locks

/// Counters of the work that a stream's subtasks have done so far, for display.
///
/// Isolation: subtasks write the counters, and any thread may read them. The values are not an exact snapshot.
package final class StreamCounters: Sendable {
    private let records = Atomic<Int64>(0)
    private let bytes = Atomic<Int64>(0)
    private let pairs = Atomic<Int64>(0)
    private let fired = Atomic<Int64>(0)
    private let written = Atomic<Int64>(0)
    private let late = Atomic<Int64>(0)
    private let rejected = Atomic<Int64>(0)
    private let writtenBytes = Atomic<Int64>(0)
    private let spillCount = Atomic<Int64>(0)
    private let spillBytes = Atomic<Int64>(0)
    let perSubtask: Mutex<[PerSubtask]>
    package let ledger = RecordLedger()
    package let coverage = InputCoverage()
    package let taps = StreamTaps()

    /// The subtasks that are blocked by a downstream subtask or a sink.
    let blocked = Mutex<Set<StreamSubtaskID>>([])

    /// The problems that currently delay the writers of this process's subtasks.
    let sinkWarnings = Mutex<[StreamSubtaskID: String]>([:])
    let states: Mutex<[State]>

    /// The meters of all subtasks, with the source's first, followed by those of each downstream stage.
    let meters: [SubtaskMeter]

    /// The diagnostic observations of each subtask, in the same order as ``meters``.
    let observed: Mutex<[OperatorFindings]>

    /// The size of the state of one stateful subtask.
    struct State: Hashable, Sendable {
        var bytes = 0
        var diskBytes: Int64 = 0
        var keyCount = 0

        /// The end time of the earliest open window.
        ///
        /// It is not known for subtasks in other processes.
        var nextOpenEnd: Int64?
    }

    struct PerSubtask: Hashable, Sendable {
        var source = SourceMetrics()
        var warning: String?

        /// The subtask's current watermark, which is recorded even if all of its splits are idle or finished.
        var reached = WatermarkTracker.none
        var findings = TimeFindings()

        /// The metrics for the subtask's unsent data and for its silent splits.
        ///
        /// Neither is available for subtasks in other processes.
        var gathered = GatheredMetrics()
        var silent = SilentSplits()
    }

    /// Creates counters for a stream with `stageCount` stages downstream of the source.
    package init(parallelism: Int, stageCount: Int) {
        self.states = Mutex(Array(repeating: State(), count: parallelism * stageCount))
        self.perSubtask = Mutex(Array(repeating: PerSubtask(), count: parallelism))
        self.meters = (0..<parallelism * (1 + stageCount)).map { _ in SubtaskMeter() }
        self.observed = Mutex(Array(repeating: OperatorFindings(), count: parallelism * (1 + stageCount)))
    }

    /// The diagnostic observations of each operator, merged across its subtasks.
    ///
    /// The source comes first.
    package var operatorFindings: [OperatorFindings] {
        let parallelism = self.perSubtask.withLock { $0.count }
        let all = self.observed.withLock { $0 }
        return stride(from: 0, to: all.count, by: parallelism).map { first in
            all[first..<first + parallelism].reduce(into: OperatorFindings()) { $0.add($1) }
        }
    }

    /// The work metrics of each operator, summed over its subtasks.
    ///
    /// The source comes first.
    package var operators: [OperatorWork] { self.subtasks.map(OperatorWork.init(sumOf:)) }

    /// The work metrics, indexed by operator and then by subtask.
    package var subtasks: [[OperatorWork]] {
        let parallelism = self.perSubtask.withLock { $0.count }
        return stride(from: 0, to: self.meters.count, by: parallelism).map { first in
            self.meters[first..<first + parallelism].map(\.metrics)
        }
    }

    package var inputRecords: Int64 { self.records.load(ordering: .relaxed) }
    package var inputBytes: Int64 { self.bytes.load(ordering: .relaxed) }
    package var mappedPairs: Int64 { self.pairs.load(ordering: .relaxed) }

    /// The number of window firings, counted per key.
    package var firings: Int64 { self.fired.load(ordering: .relaxed) }
    package var outputRecords: Int64 { self.written.load(ordering: .relaxed) }
    package var outputBytes: Int64 { self.writtenBytes.load(ordering: .relaxed) }
    package var lateRecords: Int64 { self.late.load(ordering: .relaxed) }
    package var rejectedRecords: Int64 { self.rejected.load(ordering: .relaxed) }

    /// The lowest watermark of the active source subtasks, or the highest if all are idle.
    ///
    /// It is nil if no watermark is known.
    package var watermark: Int64? {
        let reached = self.perSubtask.withLock { subtasks in
            let least = subtasks.map(\.source.watermark).min() ?? WatermarkTracker.none
            guard least == WatermarkTracker.end else { return least }
            return subtasks.map(\.reached).filter { $0 != WatermarkTracker.end }.max() ?? least
        }
        return reached == WatermarkTracker.none || reached == WatermarkTracker.end ? nil : reached
    }

    /// The anomalies in event times that each source subtask has found.
    ///
    /// They are not known for subtasks in other processes.
    package var findings: [TimeFindings] { self.perSubtask.withLock { $0.map(\.findings) } }

    /// The name of the split that is holding back the watermark, if any.
    package var slowestSplit: String? {
        self.perSubtask.withLock { subtasks in
            subtasks.map(\.source).filter { $0.slowest != nil }.min { $0.watermark < $1.watermark }?.slowest
        }
    }

    /// A human-readable description of a problem that currently blocks a source subtask, or nil if there is none.
    package var warning: String? { self.perSubtask.withLock { $0.lazy.compactMap(\.warning).first } }
    package var sinkWarning: String? { self.sinkWarnings.withLock { $0.values.min() } }

    /// The total state size across all stages, as bytes in memory, bytes on disk and number of keys.
    ///
    /// It includes the data that source subtasks have buffered but not yet sent.
    package var state: (bytes: Int, diskBytes: Int64, keyCount: Int) {
        let gathered = self.perSubtask.withLock { subtasks in
            subtasks.reduce((0, 0)) { ($0.0 + $1.gathered.bytes, $0.1 + $1.gathered.keyCount) }
        }
        return self.states.withLock { states in
            states.reduce((gathered.0, 0, gathered.1)) {
                ($0.0 + $1.bytes, $0.1 + $1.diskBytes, $0.2 + $1.keyCount)
            }
        }
    }

    /// Returns the number of keys without those of keyed stages, which wait for no window.
    package func waitingKeyCount(in stream: CompiledStream) -> Int {
        let gathered: Int = self.perSubtask.withLock { $0.reduce(0) { $0 + $1.gathered.keyCount } }
        return self.states.withLock { $0 }.enumerated().reduce(gathered) { sum, state in
            sum + (stream.graph.stages[state.offset / stream.parallelism].keyed == nil ? state.element.keyCount : 0)
        }
    }

    /// The event time that closes the first non-empty window, or nil if it is unknown.
    package var closingTime: Int64? {
        let (ends, bound) = self.perSubtask.withLock { subtasks in
            (subtasks.compactMap(\.gathered.firstEnd), subtasks.map(\.gathered.bound).max() ?? 0)
        }
        let end = (ends + self.states.withLock { $0.compactMap(\.nextOpenEnd) }).min()
        // A global window closes only at the end of the input.
        return end.flatMap { $0 < SliceGrid.timeLimit ? $0 + bound : nil }
    }

    /// The splits that have been read to the end and have received no recent records.
    package var silentSplits: SilentSplits {
        self.perSubtask.withLock { $0.reduce(SilentSplits()) { $0 + $1.silent } }
    }

    /// The number of spill runs that the stages have written to disk because memory was full.
    package var spilledRuns: Int64 { self.spillCount.load(ordering: .relaxed) }
    package var spilledBytes: Int64 { self.spillBytes.load(ordering: .relaxed) }

    /// Returns, for each operator, the number of subtasks that are blocked by the next stage or a sink.
    ///
    /// The source comes first.
    package func blockedCounts(in stream: CompiledStream) -> [Int] {
        var counts = Array(repeating: 0, count: 1 + stream.stageCount)
        for subtask in self.blocked.withLock({ $0 }) { counts[subtask.position(in: stream)] += 1 }
        return counts
    }

    /// The total number of splits, the number that are idle, and the number that are paused for watermark alignment.
    package var splits: (count: Int, idle: Int, held: Int) {
        self.perSubtask.withLock { subtasks in
            subtasks.reduce((0, 0, 0)) { sum, subtask in
                let source = subtask.source
                return (sum.0 + source.splitCount, sum.1 + source.idleCount, sum.2 + source.heldCount)
            }
        }
    }

    /// The number of records that are available but have not been read yet, or nil if it is unknown.
    package var lagRecords: Int64? {
        self.perSubtask.withLock { subtasks in
            let known = subtasks.compactMap(\.source.lagRecords)
            return known.isEmpty ? nil : known.reduce(0, +)
        }
    }

    /// Returns the read progress of a source with `splitCount` assigned splits.
    ///
    /// The slowest split determines the result.
    package func advance(ofSplits splitCount: Int) -> SplitAdvance {
        self.perSubtask.withLock { $0.reduce(SplitAdvances()) { $0 + $1.source.advances } }.slowest(of: splitCount)
    }

    func addInput(records: Int, bytes: Int64, pairs: Int, rejected: Int) {
        self.records.wrappingAdd(Int64(records), ordering: .relaxed)
        self.bytes.wrappingAdd(bytes, ordering: .relaxed)
        self.pairs.wrappingAdd(Int64(pairs), ordering: .relaxed)
        if rejected > 0 { self.rejected.wrappingAdd(Int64(rejected), ordering: .relaxed) }
    }

    func addOutput(firings: Int, records: Int, late: Int, rejected: Int) {
        self.fired.wrappingAdd(Int64(firings), ordering: .relaxed)
        self.written.wrappingAdd(Int64(records), ordering: .relaxed)
        if late > 0 { self.late.wrappingAdd(Int64(late), ordering: .relaxed) }
        if rejected > 0 { self.rejected.wrappingAdd(Int64(rejected), ordering: .relaxed) }
    }

    func addOutputBytes(_ count: Int) { self.writtenBytes.wrappingAdd(Int64(count), ordering: .relaxed) }

    func setSource(_ subtask: Int, _ metrics: SourceMetrics) {
        self.perSubtask.withLock { $0[subtask].source = metrics }
    }

    func setWaiting(_ subtask: Int, _ gathered: GatheredMetrics, _ silent: SilentSplits) {
        self.perSubtask.withLock { subtasks in
            subtasks[subtask].gathered = gathered
            subtasks[subtask].silent = silent
        }
    }

    func setFlow(_ subtask: Int, _ flow: StepFlow) { self.observed.withLock { $0[subtask].steps = flow } }

    func setTimes(_ subtask: Int, reached: Int64, _ findings: TimeFindings) {
        if findings.unit != nil { self.observed.withLock { $0[subtask].oddTime = findings.unitExample } }
        self.perSubtask.withLock { subtasks in
            subtasks[subtask].reached = reached
            subtasks[subtask].findings = findings
        }
    }

    /// Records whether a source subtask is blocked by the next stage, or another subtask by its sink.
    func setBlocked(_ subtask: StreamSubtaskID, _ isBlocked: Bool) {
        self.blocked.withLock { blocked in
            if isBlocked { blocked.insert(subtask) } else { blocked.remove(subtask) }
        }
    }

    func setWarning(_ subtask: Int, _ warning: String?) {
        self.perSubtask.withLock { $0[subtask].warning = warning }
    }

    /// Returns the meter of a subtask.
    ///
    /// `slot` is its index among the subtasks of all downstream stages.
    func meter(slot: Int) -> SubtaskMeter { self.meters[self.perSubtask.withLock { $0.count } + slot] }

    func setFindings(_ findings: OperatorFindings, slot: Int) {
        let place = self.perSubtask.withLock { $0.count } + slot
        self.observed.withLock { $0[place] = findings }
    }

    func setState(_ slot: Int, bytes: (memory: Int, disk: Int64), keyCount: Int, nextOpenEnd: Int64? = nil) {
        let state = State(
            bytes: bytes.memory,
            diskBytes: bytes.disk,
            keyCount: keyCount,
            nextOpenEnd: nextOpenEnd
        )
        self.states.withLock { $0[slot] = state }
    }

    /// All additive counters, in a fixed order.
    var sums: [Int64] {
        [
            self.inputRecords, self.inputBytes, self.mappedPairs, self.firings, self.outputRecords, self.lateRecords,
            self.rejectedRecords, self.outputBytes, self.spilledRuns, self.spilledBytes,
        ]
    }

    /// Adds another process's counter values to ``sums``.
    func add(_ sums: [Int64]) {
        self.records.wrappingAdd(sums[0], ordering: .relaxed)
        self.bytes.wrappingAdd(sums[1], ordering: .relaxed)
        self.pairs.wrappingAdd(sums[2], ordering: .relaxed)
        self.fired.wrappingAdd(sums[3], ordering: .relaxed)
        self.written.wrappingAdd(sums[4], ordering: .relaxed)
        self.late.wrappingAdd(sums[5], ordering: .relaxed)
        self.rejected.wrappingAdd(sums[6], ordering: .relaxed)
        self.writtenBytes.wrappingAdd(sums[7], ordering: .relaxed)
        self.spillCount.wrappingAdd(sums[8], ordering: .relaxed)
        self.spillBytes.wrappingAdd(sums[9], ordering: .relaxed)
    }

    func addSpills(_ runs: Int, _ bytes: Int64) {
        guard runs > 0 || bytes > 0 else { return }
        self.spillCount.wrappingAdd(Int64(runs), ordering: .relaxed)
        self.spillBytes.wrappingAdd(bytes, ordering: .relaxed)
    }
}

/// The metrics that a source subtask reports about itself.
struct SourceMetrics: Hashable, Sendable {
    /// The subtask's watermark, or ``WatermarkTracker/end`` if all of its splits are idle or finished.
    var watermark = WatermarkTracker.none

    /// The name of the split that is holding back the watermark.
    var slowest: String?
    var splitCount = 0
    var idleCount = 0

    /// The number of splits that are paused because they are ahead of the others.
    var heldCount = 0

    /// The number of records that are available but have not been read yet, or nil if it is unknown.
    var lagRecords: Int64?
    var advances = SplitAdvances()
}
