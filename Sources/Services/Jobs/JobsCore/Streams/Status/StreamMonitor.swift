/// The rates and load of a stream over the last few seconds, computed from samples of its counters.
///
/// It performs no I/O, and all of its times are in milliseconds on a monotonic clock.
package struct StreamMonitor: Sendable {
    struct Sample {
        var now: Int64
        var inputRecords: Int64
        var outputRecords: Int64
        var watermark: Int64?

        /// The fraction of source subtasks that are currently blocked, from 0 to 1.
        ///
        /// `blockedWriters` is the corresponding fraction for sink writers.
        var blockedSources: Double
        var blockedWriters: Double

        /// The sample of each operator, starting with the source.
        var operators: [Operator] = []
    }

    struct Operator: Hashable {
        /// The total busy time of the operator's subtasks since they started.
        var busyNanoseconds: Int64

        /// The fraction of the subtasks that are currently blocked by the next operator or a sink.
        var blocked: Double
    }

    /// The period over which averages are computed, in milliseconds.
    private static let span: Int64 = 5_000
    private static let sampleLimit = 128

    private var samples: [Sample] = []
    private var inputAt: Int64?
    private var movedAt: Int64?
    private var loads = SubtaskLoads()

    /// The time of the first sample that had a record.
    package private(set) var firstRecordAt: Int64?

    package init() {}

    /// Takes a sample, given the work of each operator's subtasks and how many of them are blocked.
    package mutating func add(
        _ work: [[OperatorWork]],
        blockedCounts: [Int],
        records: (input: Int64, output: Int64),
        watermark: Int64?,
        now: Int64
    ) {
        precondition(!work.isEmpty && work.count == blockedCounts.count, "every operator is sampled")
        let parallelism = Double(work[0].count)
        let operators = zip(work, blockedCounts).map {
            Operator(busyNanoseconds: OperatorWork(sumOf: $0).busyNanoseconds, blocked: Double($1) / parallelism)
        }
        self.add(
            Sample(
                now: now,
                inputRecords: records.input,
                outputRecords: records.output,
                watermark: watermark,
                blockedSources: operators[0].blocked,
                blockedWriters: Double(blockedCounts.dropFirst().reduce(0, +)) / parallelism,
                operators: operators
            )
        )
        self.loads.take(work.joined().map(\.busyNanoseconds), at: now)
        if self.firstRecordAt == nil, records.input > 0 { self.firstRecordAt = now }
    }

    /// Adds the rates, the pressure and the operators to a status.
    package func describe(_ work: [[OperatorWork]], stageNames: [String], in status: inout StreamStatus) {
        (status.inputPerSecond, status.outputPerSecond) = (self.inputPerSecond, self.outputPerSecond)
        (status.silence, status.watermarkStill) = (self.silence, self.watermarkStill)
        (status.sourcePressure, status.windowPressure) = (Int64(self.sourcePressure), Int64(self.windowPressure))
        status.recoveryMilliseconds = self.firstRecordAt
        status.operators = self.operators(work, stageNames)
    }

    private func operators(_ work: [[OperatorWork]], _ stageNames: [String]) -> [OperatorStatus] {
        work.enumerated().map { place, subtasks in
            let metrics = OperatorWork(sumOf: subtasks)
            let load = self.load(ofOperator: place, subtaskCount: subtasks.count)
            let hasTime = ![Int64.min, .max].contains(metrics.watermark)
            var status = OperatorStatus(
                name: place == 0 ? "read" : stageNames[place - 1],
                records: metrics.records,
                bytes: metrics.bytes,
                busyPercent: Int64(load.busy),
                pressurePercent: Int64(load.pressure),
                watermark: hasTime ? metrics.watermark : nil
            )
            status.record(
                subtasks.enumerated().map { index, work in
                    SubtaskStatus(
                        number: Int64(index),
                        records: work.records,
                        bytes: work.bytes,
                        busyPercent: self.loads.percent(of: place * subtasks.count + index)
                    )
                }
            )
            return status
        }
    }

    mutating func add(_ sample: Sample) {
        if self.samples.last?.inputRecords != sample.inputRecords || self.inputAt == nil { self.inputAt = sample.now }
        if self.samples.last?.watermark != sample.watermark || self.movedAt == nil { self.movedAt = sample.now }
        self.samples.append(sample)
        while self.samples.count > 2, self.isOld(self.samples[1]) { self.samples.removeFirst() }
    }

    /// Returns whether the given sample is old enough that all earlier samples can be discarded.
    private func isOld(_ sample: Sample) -> Bool {
        guard let last = self.samples.last else { return false }
        return last.now - sample.now >= Self.span || self.samples.count > Self.sampleLimit
    }

    var inputPerSecond: Int64 { self.perSecond(\.inputRecords) }
    var outputPerSecond: Int64 { self.perSecond(\.outputRecords) }

    /// The time in milliseconds since input last arrived, as of the latest sample.
    ///
    /// `watermarkStill` is the time since event time last advanced.
    var silence: Int64 { self.since(self.inputAt) }
    var watermarkStill: Int64 { self.since(self.movedAt) }

    /// The average percentage of source subtasks that were blocked.
    var sourcePressure: Int { self.percent(\.blockedSources) }
    var windowPressure: Int { self.percent(\.blockedWriters) }

    /// Returns the percentage of time that an operator's subtasks were busy, and the percentage of time that they were
    /// blocked by the next operator or a sink.
    func load(ofOperator place: Int, subtaskCount: Int) -> (busy: Int, pressure: Int) {
        let known = self.samples.filter { $0.operators.indices.contains(place) }
        guard let first = known.first, let last = known.last else { return (0, 0) }
        let blocked = known.reduce(0) { $0 + $1.operators[place].blocked } / Double(known.count)
        let time = Double(last.now - first.now) * 1_000_000 * Double(subtaskCount)
        let busy = Double(last.operators[place].busyNanoseconds - first.operators[place].busyNanoseconds)
        let share = time > 0 ? min(max(busy / time, 0), 1) : 0
        return (Int((100 * share).rounded()), Int((100 * blocked).rounded()))
    }

    private func perSecond(_ count: KeyPath<Sample, Int64>) -> Int64 {
        guard let first = self.samples.first, let last = self.samples.last, last.now > first.now else { return 0 }
        return max(0, last[keyPath: count] - first[keyPath: count]) * 1_000 / (last.now - first.now)
    }

    private func since(_ moment: Int64?) -> Int64 {
        guard let last = self.samples.last, let moment else { return 0 }
        return last.now - moment
    }

    private func percent(_ share: KeyPath<Sample, Double>) -> Int {
        guard !self.samples.isEmpty else { return 0 }
        let sum = self.samples.reduce(0) { $0 + $1[keyPath: share] }
        return Int((100 * sum / Double(self.samples.count)).rounded())
    }
}
