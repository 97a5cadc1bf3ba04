package import Columns
package import ConnectorKit
internal import CoreTypes
package import Engine
package import JobsCore
internal import Locks
package import QueryEngine
package import QueryPlan
package import WorkerService

/// The destination of one of a query's results.
package enum QueryDestination: Sendable {
    /// A sink to which each subtask writes one part, using an encoder that has access to the subtask's resources.
    case sink(
        any Sink,
        content: SinkContent,
        makeEncoder: @Sendable (OperatorContext) throws(QueryError) -> any TableEncoder
    )

    /// A callback that receives the batches in order, on one thread at a time.
    ///
    /// It is available only if the job runs in a single process.
    case callback(@Sendable (ColumnBatch) throws(QueryError) -> Void)
}

/// The batch job that runs the stages of a query.
///
/// An instance runs once. Each process of a distributed job creates its own instance from the same graph.
package final class QueryJob: GraphJob {
    private struct State {
        var firstError: QueryError?
        var metrics: [StageMeasurement]

        /// The shared state of each stage that still has tasks to create, with the number of remaining tasks.
        var starting: [Int: (shared: SharedStage, remaining: Int)] = [:]
    }

    private static let exchangeBytesRange: ClosedRange<Int64> = 4 << 20...32 << 20

    package let name: String
    package let stages: [StageShape]
    package let sinks: [any Sink]
    package let warnings: DataWarnings?
    let graph: QueryGraph
    let destinations: [QueryDestination]
    let memory: MemoryBudget
    let spill: any SpillStore
    let trimmer: HeapTrimmer

    /// The intermediate rows between stages, if the job runs in a single process.
    let edges: EdgeStore
    private let isDistributed: Bool
    private let render: @Sendable (QueryError) -> JobFailure
    private let state: Mutex<State>

    /// Creates a job.
    ///
    /// - Parameters:
    ///   - name: The name of the job in statuses and messages.
    ///   - graph: The stage graph, which must have at least one stage.
    ///   - destinations: The destinations, indexed by `QueryStage.Output.sink`.
    ///   - memory: The memory budget of this process.
    ///   - spill: The store for rows that do not fit in the budget.
    ///   - isDistributed: Whether the job runs on worker processes, which store their intermediate output.
    ///   - warnings: The collector of warnings about the job's records.
    ///   - render: A function that converts an error to a job failure.
    package init(
        name: String,
        graph: QueryGraph,
        destinations: [QueryDestination],
        memory: MemoryBudget,
        spill: any SpillStore,
        isDistributed: Bool = false,
        warnings: DataWarnings? = nil,
        render: @escaping @Sendable (QueryError) -> JobFailure = { JobFailure($0, message: $0.description) }
    ) {
        let graph = isDistributed ? graph.keepingKeyFiltersForWorkers : graph
        var sinks: [any Sink] = []
        let sinkIndexes = destinations.map { destination -> Int? in
            guard case .sink(let sink, _, _) = destination else {
                precondition(!isDistributed, "a callback can receive the result of only one process")
                return nil
            }
            sinks.append(sink)
            return sinks.count - 1
        }
        let inputs = graph.stages.map(\.inputs)
        self.stages = zip(graph.stages, inputs).map { stage, inputs in
            StageShape(
                parallelism: stage.parallelism,
                readsSplits: stage.scan != nil,
                inputs: inputs.flatMap(\.stages) + stage.observedStages,
                sink: stage.destination.flatMap { sinkIndexes[$0] },
                title: stage.title
            )
        }
        self.name = name
        self.sinks = sinks
        self.graph = graph
        self.destinations = destinations
        self.memory = memory
        self.spill = spill
        self.trimmer = HeapTrimmer(memory)
        self.edges = EdgeStore(readers: inputs.flatMap(\.self))
        self.isDistributed = isDistributed
        self.warnings = warnings
        self.render = render
        let metrics = graph.stages.map { stage in
            let counts = [Int64](repeating: 0, count: stage.operators.count + 1)
            return StageMeasurement(rowCounts: counts, busyNanoseconds: 0, spilledBytes: 0)
        }
        self.state = Mutex(State(metrics: metrics))
    }

    /// The first error, other than a cancellation, that has caused a task in this process to fail.
    package var firstError: QueryError? { self.state.withLock { $0.firstError } }

    /// The runtime metrics of each stage, collected from the subtasks that have finished in this process.
    package var metrics: [StageMeasurement] { self.state.withLock { $0.metrics } }

    package var isRepeatable: Bool {
        // With `spread` partitioning, the partition of a row depends on the preceding batches.
        self.graph.isRepeatable
            && !self.graph.stages.contains { if case .spread(let count) = $0.output { count > 1 } else { false } }
    }

    package var inputSummary: String {
        var seen: Set<String> = []
        return self.graph.stages.compactMap { $0.scan?.table.summary }.filter { seen.insert($0).inserted }
            .joined(separator: ", ")
    }

    package var memoryBytes: Int64 { Int64(self.memory.poolBytes) }

    package var exchangeBytes: Int64 {
        let range = Self.exchangeBytesRange
        return min(max(Int64(self.memory.poolBytes / 8), range.lowerBound), range.upperBound)
    }

    package func splits(ofStage stage: Int) throws(JobFailure) -> [Split] {
        guard let scan = self.graph.stages[stage].scan else { return [] }
        do {
            let splits: [(position: Int, split: TableSplit)]
            if self.graph.stages[stage].isSample {
                let rangeCount = self.graph.stages.first { $0.observedStages.contains(stage) }?.partitionCount ?? 1
                splits = try scan.sampledSplits(forRanges: rangeCount).enumerated().map { ($0, $1) }
            } else {
                splits = try scan.orderedSplits()
            }
            return splits.map { position, split in
                Split(
                    id: SplitID(stage: stage, position: position),
                    resource: split.resource,
                    start: split.start,
                    end: split.end,
                    weightBytes: split.weightBytes
                ).with(version: split.version)
            }
        } catch {
            throw self.failure(error)
        }
    }

    package func directive(
        forStage index: Int,
        summaries: [Int: [[UInt8]]],
        previous: [UInt8]?
    ) throws(JobFailure) -> [UInt8] {
        let stage = self.graph.stages[index]
        guard stage.needsDirective else { return [] }
        do {
            return try StageDirective(
                of: stage,
                in: self.graph,
                summaries: summaries.mapValues { try $0.filter { !$0.isEmpty }.map { try StageSummary($0) } },
                previous: previous.map { try StageDirective($0) }
            ).bytes
        } catch {
            throw self.failure(error as? QueryError ?? StageDirective.damaged)
        }
    }

    /// Returns the exchange channels that each subtask reads, which are the shards of its partitions.
    package func channels(ofStage index: Int, directive: [UInt8]) -> ChannelMap {
        let (stage, balance) = (self.graph.stages[index], (try? StageDirective(directive))?.balance)
        return { subtask, producer in
            if let edge = stage.wholeInputs.first(where: { $0.stages.contains(producer) }) {
                return Array(0..<edge.partitionCount * edge.shardCount)
            }
            guard let edge = stage.partitionedInputs.first(where: { $0.stages.contains(producer) }) else { return [] }
            if stage.isBalanced {
                // Without its directive, the subtask fails.
                guard let share = balance?.shares.dropFirst(subtask).first else { return [] }
                return edge == stage.partitionedInputs.first ? share.probe : share.build
            }
            return stage.partitions(ofSubtask: subtask).flatMap { partition in
                (0..<edge.shardCount).map { partition + $0 * edge.partitionCount }
            }
        }
    }

    package func makeTask(_ attempt: SubtaskAttempt, context: StageContext) throws(JobFailure) -> any StageTask {
        precondition(context.storesEdges == self.isDistributed, "the job was created for a different execution mode")
        let index = attempt.subtask.stage.rawValue
        let stage = self.graph.stages[index]
        guard !self.isDistributed else {
            return QueryTask(self, attempt, context, shared: context.group.shared { SharedStage(stage) })
        }
        let shared = self.state.withLock { state in
            let (shared, remaining) = state.starting[index] ?? (SharedStage(stage), stage.parallelism)
            state.starting[index] = remaining > 1 ? (shared, remaining - 1) : nil
            return shared
        }
        return QueryTask(self, attempt, context, shared: shared)
    }

    package func release(stage: Int) { self.edges.release(stage: stage) }

    /// Records an error and converts it to a job failure.
    func failure(_ error: QueryError) -> JobFailure {
        if error.cause != .cancelled { self.state.withLock { $0.firstError = $0.firstError ?? error } }
        return self.render(error)
    }

    func add(_ measurement: StageMeasurement, toStage stage: Int) {
        self.state.withLock { state in
            for (step, count) in measurement.rowCounts.enumerated() { state.metrics[stage].rowCounts[step] += count }
            state.metrics[stage].busyNanoseconds += measurement.busyNanoseconds
            state.metrics[stage].spilledBytes += measurement.spilledBytes
        }
    }
}

extension JobFailure {
    /// Creates a job failure from a query error and its rendered message.
    package init(_ error: QueryError, message: String) {
        let cause: Cause =
            switch error.cause {
            case .query: .userError
            case .transient, .childLost, .cancelled: .transient
            case .permanent: .permanent
            case .readerGone: .readerGone
            }
        self.init(cause, message: message)
    }
}

extension QueryStage {
    private static let titleLimit = 60

    // The Swift 6.3 optimiser crashes on some callers if these are inlined.
    @inline(never) var scan: ScanStep? { if case .scan(let step) = self.source { step } else { nil } }
    @inline(never) var destination: Int? { if case .sink(let index) = self.output { index } else { nil } }

    /// The edges that the stage reads.
    ///
    /// An edge that is used several times is listed once per use.
    var inputs: [Edge] { self.partitionedInputs + self.wholeInputs }

    /// The input edges from which join hash tables and key filters are built.
    var wholeInputs: [Edge] { self.broadcastInputs + (self.scan?.keyFilters.map(\.edge) ?? []) }

    fileprivate var title: String {
        let action = self.operators.contains { if case .probe = $0 { true } else { false } } ? "scan and join" : "scan"
        let label = self.scan.map { "\(action) \($0.table.summary)" } ?? self.labels.first ?? "query"
        return label.count > Self.titleLimit ? label.prefix(Self.titleLimit - 1) + "…" : label
    }
}
