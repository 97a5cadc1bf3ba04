internal import Columns
internal import QueryEngine
internal import QueryPlan
internal import WireFormat

/// What a task reports to the job's manager about one of its stored outputs.
struct StageSummary {
    /// The number of rows in each channel that has any.
    var rowCounts: [Int: Int] = [:]
    var sample = KeySample()

    /// The encoded ``RangeTotals`` of each running aggregate.
    var totals: [[UInt8]] = []

    /// The range of a subtask that counts distinct keys, and their number.
    var peers = (range: 0, count: 0)

    init() {}

    var bytes: [UInt8] {
        var writer = MessageWriter()
        writer.write(numbers: self.rowCounts.sorted { $0.key < $1.key }.flatMap { [$0.key, $0.value] })
        writer.write(self.sample.keys) { key, writer in writer.write(key) }
        writer.write(self.totals) { totals, writer in writer.write(totals) }
        for number in [self.sample.weight, self.peers.range, self.peers.count] { writer.write(Int64(number)) }
        return writer.bytes
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        let numbers = try reader.readNumbers()
        for index in stride(from: 1, to: numbers.count, by: 2) { self.rowCounts[numbers[index - 1]] = numbers[index] }
        self.sample.keys = try reader.readArray { reader throws(MessageError) in try reader.readBytes() }
        self.totals = try reader.readArray { reader throws(MessageError) in try reader.readBytes() }
        self.sample.weight = try reader.readCount(limit: MessageReader.numberLimit)
        self.peers = (try reader.readCount(), try reader.readCount(limit: MessageReader.numberLimit))
        try reader.end()
    }
}

/// What the job's manager has decided for a stage, from the summaries of its inputs.
struct StageDirective {
    /// The first key of each range of the stage's output after the first one.
    var boundaries: [[UInt8]] = []
    var balance: JoinBalance?

    /// For a window, the rows and the distinct keys in each range, and the accumulated totals of each aggregate.
    var rowCounts: [Int] = []
    var peerCounts: [Int] = []
    var totals: [[UInt8]] = []

    /// Decides how a stage runs.
    ///
    /// A stage that runs again keeps its boundaries and its balance, because its other subtasks' outputs depend on them.
    init(
        of stage: QueryStage,
        in graph: QueryGraph,
        summaries: [Int: [StageSummary]],
        previous: StageDirective?
    ) throws(QueryError) {
        func rowCounts(of edge: Edge) -> [Int] {
            var counts = Array(repeating: 0, count: edge.partitionCount * edge.shardCount)
            for summary in edge.stages.flatMap({ summaries[$0] ?? [] }) {
                for (channel, count) in summary.rowCounts where channel < counts.count { counts[channel] += count }
            }
            return counts
        }
        let observed = stage.observedStages.flatMap { summaries[$0] ?? [] }
        if case .ranges(let step) = stage.output {
            self.boundaries =
                previous?.boundaries
                ?? KeySample.boundaries(of: observed.map(\.sample), rangeCount: step.partitionCount)
        }
        if stage.isBalanced, case .join(let probe, let build, let step) = stage.source {
            let (left, right, count) = (rowCounts(of: probe), rowCounts(of: build), probe.partitionCount)
            let balance =
                stage.isSample
                ? JoinBalance(sampling: step.kind, probe: left, build: right, partitionCount: count)
                : JoinBalance(
                    step.kind,
                    probe: left,
                    build: right,
                    partitionCount: count,
                    subtaskCount: stage.parallelism
                )
            self.balance = previous?.balance ?? balance
        }
        guard case .window(let edge, _) = stage.source, let step = graph.rangeStep(of: edge) else { return }
        self.rowCounts = rowCounts(of: edge)
        self.peerCounts = self.rowCounts.indices.map { range in
            observed.reduce(0) { $0 + ($1.peers.range == range ? $1.peers.count : 0) }
        }
        for (index, call) in step.running.enumerated() {
            let storages = try RangeTotals.storages(of: call, step)
            let parts = try edge.stages.flatMap { summaries[$0] ?? [] }.filter { index < $0.totals.count }
                .map { summary throws(QueryError) in try ColumnBatch(decoding: summary.totals[index], as: storages) }
            self.totals.append(try RangeTotals.accumulate(parts, of: call, step).encoded)
        }
    }

    /// Returns what a subtask of a window needs to know about the other ranges.
    func carry(ofRange range: Int, _ step: RangeStep) throws(QueryError) -> WindowCarry {
        guard self.rowCounts.count == step.partitionCount, self.totals.count == step.running.count else {
            throw Self.damaged
        }
        var carry = WindowCarry()
        (carry.rowsBefore, carry.rowCount) = (self.rowCounts.prefix(range).reduce(0, +), self.rowCounts.reduce(0, +))
        carry.peersBefore = self.peerCounts.prefix(range).reduce(0, +)
        carry.states = try zip(step.running, self.totals).map { call, totals throws(QueryError) in
            RangeTotals.state(
                before: range,
                in: try ColumnBatch(decoding: totals, as: RangeTotals.storages(of: call, step))
            )
        }
        return carry
    }

    static let damaged = QueryError(
        "damaged-rows",
        "cannot read the summary of a stage",
        help: "use the same version of Weir on all nodes",
        cause: .permanent
    )

    var bytes: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.boundaries) { key, writer in writer.write(key) }
        writer.write(self.balance?.shares ?? []) { share, writer in
            writer.write(numbers: share.probe)
            writer.write(numbers: share.build)
        }
        writer.write(numbers: self.rowCounts)
        writer.write(numbers: self.peerCounts)
        writer.write(self.totals) { totals, writer in writer.write(totals) }
        return writer.bytes
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        self.boundaries = try reader.readArray { reader throws(MessageError) in try reader.readBytes() }
        let shares = try reader.readArray { reader throws(MessageError) in
            var share = JoinBalance.Share()
            (share.probe, share.build) = (try reader.readNumbers(), try reader.readNumbers())
            return share
        }
        self.balance = shares.isEmpty ? nil : JoinBalance(shares: shares)
        (self.rowCounts, self.peerCounts) = (try reader.readNumbers(), try reader.readNumbers())
        self.totals = try reader.readArray { reader throws(MessageError) in try reader.readBytes() }
        try reader.end()
    }
}

extension QueryGraph {
    /// Returns the step by which the rows of an edge were divided into ranges, if they were.
    func rangeStep(of edge: Edge) -> RangeStep? {
        if case .ranges(let step)? = edge.stages.first.map({ self.stages[$0].output }) { step } else { nil }
    }
}

extension QueryStage {
    /// Whether the stage cannot run without a ``StageDirective``.
    var needsDirective: Bool {
        if case .ranges = self.output { return true }
        if case .window = self.source, self.readsRanges { return true }
        return self.isBalanced
    }
}

extension ColumnBatch {
    var encoded: [UInt8] {
        let buffer = BatchCodec.encode(self)
        defer { extendLifetime(buffer) }
        return unsafe Array(UnsafeRawBufferPointer(start: buffer.base, count: buffer.byteCount))
    }

    fileprivate init(decoding bytes: [UInt8], as storages: [Storage]) throws(QueryError) {
        let buffer = Buffer(copying: bytes)
        defer { extendLifetime(buffer) }
        self = try BatchCodec.decode(buffer.bytes, as: storages)
    }
}

extension MessageWriter {
    fileprivate mutating func write(numbers: [Int]) {
        self.write(numbers) { number, writer in writer.write(Int64(number)) }
    }
}

extension MessageReader {
    /// A bound on counts of rows, below which their sums cannot overflow.
    fileprivate static let numberLimit = 1 << 44

    fileprivate mutating func readNumbers() throws(MessageError) -> [Int] {
        try self.readArray { reader throws(MessageError) in try reader.readCount(limit: Self.numberLimit) }
    }
}
