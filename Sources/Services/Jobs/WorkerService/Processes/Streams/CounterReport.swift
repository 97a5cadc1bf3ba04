internal import Counters
internal import Engine
internal import JobsCore
internal import Locks
internal import WireFormat

/// A metrics report from one process's subtasks, which the stream's manager merges into its counters.
package struct CounterReport: Hashable, Sendable {
    /// The totals, in the order of ``StreamCounters/sums``.
    var sums: [Int64]

    /// The source metrics of the subtasks in that process, by subtask number.
    var sources: [Int: StreamCounters.PerSubtask]

    /// The state size metrics, indexed by stage and subtask.
    var states: [Int: StreamCounters.State]

    /// The operator metrics, by the index of the subtask's meter.
    var meters: [Int: OperatorWork]
    var blocked: Set<StreamSubtaskID>

    /// The cells of the process's subtasks in the ``SourceBoard``, by index.
    var leastTimes: [Int: Int64]

    /// The diagnostic findings, by the index of the subtask's meter.
    ///
    /// They are encoded at the end of the message, and earlier versions do not send them.
    var findings: [Int: OperatorFindings] = [:]

    static let sumCount = 10
}

extension StreamCounters {
    /// Returns a report for the given range of local subtasks.
    func report(of subtasks: Range<Int>, leastTimes: [Int64]) -> CounterReport {
        let parallelism = self.perSubtask.withLock { $0.count }
        let sources = self.perSubtask.withLock { all in subtasks.map { ($0, all[$0]) } }
        let states = self.states.withLock { all in
            all.indices.filter { subtasks.contains($0 % parallelism) }.map { ($0, all[$0]) }
        }
        return CounterReport(
            sums: self.sums,
            sources: Dictionary(sources) { $1 },
            states: Dictionary(states) { $1 },
            meters: Dictionary(
                self.meters.indices.filter { subtasks.contains($0 % parallelism) }.map { ($0, self.meters[$0].metrics) }
            ) { $1 },
            blocked: self.blocked.withLock { $0 },
            leastTimes: Dictionary(
                leastTimes.indices.filter { subtasks.contains($0 % parallelism) }.map { ($0, leastTimes[$0]) }
            ) { $1 },
            findings: self.observed.withLock { all in
                Dictionary(all.indices.filter { subtasks.contains($0 % parallelism) }.map { ($0, all[$0]) }) { $1 }
            }.separatingSiblings
        )
    }

    /// Merges another process's report.
    ///
    /// `known` is the previous report from that process.
    package func merge(_ report: CounterReport, after known: CounterReport?) {
        self.add(report.sums.indices.map { report.sums[$0] - (known?.sums[$0] ?? 0) })
        self.perSubtask.withLock { all in
            for (subtask, metrics) in report.sources where all.indices.contains(subtask) { all[subtask] = metrics }
        }
        self.states.withLock { all in
            for (slot, state) in report.states where all.indices.contains(slot) { all[slot] = state }
        }
        for (place, metrics) in report.meters where self.meters.indices.contains(place) {
            self.meters[place].store(metrics)
        }
        self.observed.withLock { all in
            for (place, findings) in report.findings.mergingSiblings where all.indices.contains(place) {
                all[place] = findings
            }
        }
        self.blocked.withLock { $0 = $0.subtracting(known?.blocked ?? []).union(report.blocked) }
    }
}

extension CounterReport {
    func write(to writer: inout MessageWriter) {
        for sum in self.sums { writer.write(sum) }
        writer.write(self.sources.sorted { $0.key < $1.key }) { subtask, writer in
            writer.write(UInt32(subtask.key))
            subtask.value.source.write(to: &writer)
            writer.write(subtask.value.warning) { text, writer in writer.write(text) }
        }
        writer.write(self.states.sorted { $0.key < $1.key }) { state, writer in
            writer.write(UInt32(state.key))
            writer.write(Int64(state.value.bytes))
            writer.write(state.value.diskBytes)
            writer.write(Int64(state.value.keyCount))
        }
        writer.write(self.meters.sorted { $0.key < $1.key }) { meter, writer in
            writer.write(UInt32(meter.key))
            writer.write(meter.value.records)
            writer.write(meter.value.bytes)
            writer.write(meter.value.busyNanoseconds)
            writer.write(meter.value.watermark)
        }
        writer.write(self.blocked.sorted { "\($0)" < "\($1)" }) { subtask, writer in subtask.write(to: &writer) }
        writer.write(self.leastTimes.sorted { $0.key < $1.key }) { align, writer in
            writer.write(UInt32(align.key))
            writer.write(align.value)
        }
        guard !self.findings.isEmpty else { return }
        writer.write(self.findings.sorted { $0.key < $1.key }) { findings, writer in
            writer.write(UInt32(findings.key))
            findings.value.write(to: &writer)
        }
        // Appending these counters is compatible, because they occur only in streams that earlier versions cannot run.
        for (_, findings) in self.findings.sorted(by: { $0.key < $1.key }) {
            for counter in self.sentCounters { writer.write(Int64(findings.counts[counter])) }
        }
    }

    /// The counters up to the last one in use, but at least the two that every version expects.
    private var sentCounters: ArraySlice<QueryCounter> {
        let last = QueryCounter.allCases.last { counter in self.findings.values.contains { $0.counts[counter] != 0 } }
        return QueryCounter.allCases.prefix(last.map { max($0.rawValue + 1, 2) } ?? 0)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.sums = []
        for _ in 0..<Self.sumCount { self.sums.append(try reader.read()) }
        let sources = try reader.readArray { reader throws(MessageError) in
            let subtask = Int(try reader.read(UInt32.self))
            let source = try SourceMetrics(from: &reader)
            let warning = try reader.readOptional { reader throws(MessageError) in try reader.readText() }
            return (subtask, StreamCounters.PerSubtask(source: source, warning: warning))
        }
        self.sources = Dictionary(sources) { $1 }
        let states = try reader.readArray { reader throws(MessageError) in
            let slot = Int(try reader.read(UInt32.self))
            let (bytes, diskBytes) = (try reader.readCount(), try reader.read(Int64.self))
            return (slot, StreamCounters.State(bytes: bytes, diskBytes: diskBytes, keyCount: try reader.readCount()))
        }
        self.states = Dictionary(states) { $1 }
        let meters = try reader.readArray { reader throws(MessageError) in
            let place = Int(try reader.read(UInt32.self))
            let metrics = OperatorWork(
                records: try reader.read(),
                bytes: try reader.read(),
                busyNanoseconds: try reader.read(),
                watermark: try reader.read()
            )
            return (place, metrics)
        }
        self.meters = Dictionary(meters) { $1 }
        self.blocked = Set(
            try reader.readArray { reader throws(MessageError) in try StreamSubtaskID(from: &reader) }
        )
        let leastTimes = try reader.readArray { reader throws(MessageError) in
            (Int(try reader.read(UInt32.self)), try reader.read(Int64.self))
        }
        self.leastTimes = Dictionary(leastTimes) { $1 }
        guard reader.count > 0 else { return }
        let findings = try reader.readArray { reader throws(MessageError) in
            (Int(try reader.read(UInt32.self)), try OperatorFindings(from: &reader))
        }
        guard !findings.isEmpty else { throw .invalid("the list of operator diagnostics", offset: reader.position) }
        self.findings = Dictionary(findings) { $1 }
        guard reader.count > 0 else { return }
        let counters = QueryCounter.allCases.prefix(reader.count / (8 * self.findings.count))
        for place in self.findings.keys.sorted() {
            for counter in counters { self.findings[place]?.counts[counter] = Int(try reader.read(Int64.self)) }
        }
        guard !counters.isEmpty, counters == self.sentCounters else {
            throw .invalid("the state counters", offset: reader.position)
        }
    }
}

extension SourceMetrics {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.watermark)
        writer.write(self.slowest) { name, writer in writer.write(name) }
        writer.write(Int64(self.splitCount))
        writer.write(Int64(self.idleCount))
        writer.write(Int64(self.heldCount))
        writer.write(self.lagRecords) { count, writer in writer.write(count) }
        writer.write(Int64(self.advances.replyCount))
        writer.write(Int64(self.advances.caughtUpCount))
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.init()
        self.watermark = try reader.read()
        self.slowest = try reader.readOptional { reader throws(MessageError) in try reader.readText() }
        self.splitCount = try reader.readCount()
        self.idleCount = try reader.readCount()
        self.heldCount = try reader.readCount()
        self.lagRecords = try reader.readOptional { reader throws(MessageError) in try reader.read() }
        self.advances.replyCount = try reader.readCount()
        self.advances.caughtUpCount = try reader.readCount()
    }
}
