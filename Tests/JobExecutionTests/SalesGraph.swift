import ConnectorKit
import CoreTypes
import EngineTestKit
import JobsCore
import Locks
import WireFormat
import WorkerService

/// A graph job that joins orders with customers and regions, and sums the amounts by region.
///
/// It has a shared output, a broadcast, a reader with a side input, a reader without splits, and three sinks.
final class SalesGraph: GraphJob {
    enum Stage: Int, CaseIterable {
        case customers, regions, orders, ordersByRegion, bonuses, sums, nothing, counts, positions
    }

    struct Row {
        let key: Int
        let value: Int
    }

    struct Edge: Hashable {
        let producer: Int
        let channel: Int
    }

    let name = "sales"
    let inputSummary = "generated tables"
    let exchangeBytes: Int64 = 1 << 20
    let isRepeatable: Bool
    let parallelism: Int
    let outputs: [InMemorySink]

    /// A function that is called before each step of a task, and may fail it.
    let onStep: @Sendable (Stage) throws(JobFailure) -> Void

    /// The rows of the edges that stay in this process.
    let kept = Mutex<[Edge: [Row]]>([:])
    let released = Mutex<[Int]>([])

    private static let rowsPerSplit = 20
    private static let splitCounts: [Stage: Int] = [
        .customers: 3, .regions: 1, .orders: 12, .bonuses: 5, .positions: 6,
    ]

    init(
        parallelism: Int,
        isRepeatable: Bool = true,
        lastSinkFault: InMemorySink.Fault? = nil,
        onStep: @escaping @Sendable (Stage) throws(JobFailure) -> Void = { _ in }
    ) {
        self.parallelism = parallelism
        self.isRepeatable = isRepeatable
        self.outputs = [InMemorySink(), InMemorySink(), InMemorySink(fault: lastSinkFault)]
        self.onStep = onStep
    }

    var sinks: [any Sink] { self.outputs }

    var stages: [StageShape] {
        let inputs: [Stage: [Stage]] = [
            .ordersByRegion: [.customers, .orders], .bonuses: [.regions], .sums: [.regions, .ordersByRegion, .bonuses],
            .counts: [.orders, .nothing],
        ]
        let sinks: [Stage: Int] = [.sums: 0, .counts: 1, .positions: 2]
        return Stage.allCases.map { stage in
            StageShape(
                parallelism: stage == .counts || stage == .positions ? 1 : self.parallelism,
                readsSplits: Self.splitCounts[stage] != nil || stage == .nothing,
                inputs: inputs[stage, default: []].map(\.rawValue),
                sink: sinks[stage],
                title: "\(stage)"
            )
        }
    }

    func splits(ofStage stage: Int) throws(JobFailure) -> [Split] {
        // The weights increase, so the order of the largest first differs from the order of the list.
        (0..<Int64(Self.splitCounts[Stage.allCases[stage]] ?? 0)).map { index in
            Split(
                id: SplitID(stage: stage, position: Int(index)),
                resource: "table",
                start: index,
                end: nil,
                weightBytes: 1_000 + index
            )
        }
    }

    func channels(ofStage stage: Int, directive: [UInt8]) -> ChannelMap {
        { subtask, producer in
            if producer == Stage.regions.rawValue { return [0] }
            return stage == Stage.counts.rawValue ? Array(0..<self.parallelism) : [subtask]
        }
    }

    func makeTask(_ attempt: SubtaskAttempt, context: StageContext) throws(JobFailure) -> any StageTask {
        SalesTask(self, attempt, context)
    }

    func release(stage: Int) {
        self.kept.withLock { $0 = $0.filter { $0.key.producer != stage } }
        self.released.withLock { $0.append(stage) }
    }

    static func rows(of stage: Stage, split: Int) -> [Row] {
        (split * Self.rowsPerSplit..<(split + 1) * Self.rowsPerSplit).map { number in
            switch stage {
            case .customers: Row(key: number, value: number % 7)
            case .regions: Row(key: number, value: number + 2)
            case .orders: Row(key: number * 13 % 60, value: number)
            default: Row(key: number % 7, value: number * number)
            }
        }
    }

    /// The lines that each sink has committed, sorted except for those of the last one.
    var results: [[String]] {
        let ordered = InMemorySink.lines(of: self.outputs[2].partitions?.first ?? [])
        return [self.outputs[0].lines, self.outputs[1].lines, ordered]
    }

    /// The expected ``results``, computed without stages.
    static var expected: [[String]] {
        var sums = [Int](repeating: 0, count: 7)
        for order in 0..<240 { sums[order * 13 % 60 % 7] += order }
        for bonus in 0..<100 { sums[bonus % 7] += bonus * bonus }
        let regions = sums.enumerated().map { "\($0) \($1 * ($0 + 2))" }
        return [regions, ["240 orders", "partial counts [0]"], (0..<6).map { "\($0) at \($0)" }]
    }
}

private final class SalesTask: StageTask {
    private typealias Row = SalesGraph.Row

    private let job: SalesGraph
    private let attempt: SubtaskAttempt
    private let stage: SalesGraph.Stage
    private let context: StageContext
    private var inputs: [Int: [Row]] = [:]
    private var pending: [Row] = []
    private var lines: [String] = []
    private var split = (start: 0, position: 0)
    private var writer: (any SinkWriter)?

    init(_ job: SalesGraph, _ attempt: SubtaskAttempt, _ context: StageContext) {
        self.job = job
        self.attempt = attempt
        self.stage = SalesGraph.Stage.allCases[attempt.subtask.stage.rawValue]
        self.context = context
    }

    func receive(_ batch: RecordBatch) throws(JobFailure) {
        var offset = 0
        while offset < batch.count {
            let row = unsafe RecordRow(batch.base + offset)
            self.inputs[Int(row.a >> 32), default: []].append(Row(key: Int(row.a & 0xFFFF_FFFF), value: Int(row.b)))
            offset += row.size
        }
    }

    func endInput() throws(JobFailure) {
        for producer in self.job.stages[self.stage.rawValue].inputs where !self.context.storesEdges {
            let channels = self.job.channels(ofStage: self.stage.rawValue, directive: [])
            self.inputs[producer] = channels(self.attempt.subtask.index, producer).flatMap { channel in
                self.job.kept.withLock { $0[SalesGraph.Edge(producer: producer, channel: channel)] ?? [] }
            }
        }
        self.context.counters.addReceived(rows: Int64(self.inputs.values.joined().count), bytes: 0)
    }

    func open(_ split: Split, position: Int) throws(JobFailure) { self.split = (Int(split.start), position) }

    private func input(_ stage: SalesGraph.Stage) -> [Row] { self.inputs[stage.rawValue] ?? [] }

    /// Joins rows with an input, without assuming that its keys are unique, so that duplicates change the result.
    private func join(_ rows: [Row], _ stage: SalesGraph.Stage, _ combine: (Row, Row) -> Row) -> [Row] {
        rows.flatMap { row in self.input(stage).filter { $0.key == row.key }.map { combine(row, $0) } }
    }

    func step() throws(JobFailure) -> Bool {
        try self.job.onStep(self.stage)
        let read = SalesGraph.rows(of: self.stage, split: self.split.position)
        let scale = { (row: Row, region: Row) in Row(key: row.key, value: row.value * region.value) }
        switch self.stage {
        case .customers, .regions, .orders:
            self.pending += read
            self.context.counters.addInput(bytes: 1, records: Int64(read.count))
        case .bonuses: self.pending += self.join(read, .regions, scale)
        case .ordersByRegion:
            self.pending = self.join(self.input(.orders), .customers) { Row(key: $1.value, value: $0.value) }
        case .sums:
            let rows = self.join(self.input(.ordersByRegion), .regions, scale) + self.input(.bonuses)
            self.lines = Dictionary(rows.map { ($0.key, $0.value) }, uniquingKeysWith: +).map { "\($0) \($1)" }
        case .nothing: throw JobFailure(.permanent, message: "a stage without splits has opened one")
        case .counts:
            self.lines = ["\(self.input(.orders).count) orders", "partial counts \(self.input(.nothing).map(\.value))"]
        case .positions: self.lines.append("\(self.split.start) at \(self.split.position)")
        }
        return false
    }

    func flush() throws(JobFailure) {
        if self.stage == .nothing { self.pending = [Row(key: 0, value: 0)] }
        self.context.counters.addShuffled(rows: Int64(self.pending.count), bytes: 0)
        let channels = Dictionary(grouping: self.pending) { self.stage == .regions ? 0 : $0.key % self.job.parallelism }
        self.pending = []
        for (channel, rows) in channels.sorted(by: { $0.key < $1.key }) {
            guard let output = self.context.output else {
                let edge = SalesGraph.Edge(producer: self.stage.rawValue, channel: channel)
                self.job.kept.withLock { $0[edge, default: []] += rows }
                continue
            }
            let batch = RecordBatch(form: .value, capacity: RecordBatch.headerBytes * rows.count)
            for row in rows {
                let key = UInt64(self.stage.rawValue << 32 | row.key)
                _ = unsafe batch.append(key, UInt64(row.value), key: nil, keyBytes: 0, payloadBytes: 0)
            }
            try output.append(batch, to: channel)
        }
    }

    func finish() throws(JobFailure) -> [SinkPart] {
        guard let sink = self.context.sink else { return [] }
        do {
            let (partition, attempt) = (self.attempt.subtask.index, self.attempt.attempt.rawValue)
            let writer = try sink.makeWriter(partition: partition, attempt: attempt, contentType: .text)
            self.writer = writer
            try unsafe Array(self.lines.map { "\($0)\n" }.joined().utf8).withUnsafeBytes { try unsafe writer.write($0) }
            self.context.counters.addOutput(records: Int64(self.lines.count))
            return [try writer.finish()]
        } catch {
            throw JobFailure(.transient, message: "\(error)")
        }
    }

    func discard() { self.writer?.discard() }
}
