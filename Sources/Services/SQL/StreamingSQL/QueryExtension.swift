internal import Columns
internal import ConnectorKit
internal import Engine
internal import Pieces
internal import Platform
internal import QueryEngine
internal import QueryExecution
internal import QueryPlan
internal import Storage
internal import StreamFormats
internal import StreamOperators
internal import StreamPlanning
internal import StreamQuery
internal import ViewSnapshots
internal import WorkerService

/// A factory that creates a streaming query's sources and operators in one process.
struct QueryExtension: StreamExtension, JoiningExtension, SpillingExtension {
    /// The destination of a sink stage.
    struct Output: Sendable {
        /// The connector and the encoding, or nil if the rows are returned to the session.
        let destination: StreamDestination?
        var columnNames: [String] = []
    }

    let lowered: LoweredQuery
    let outputs: [Output]
    let lookups: StreamLookups
    let resources: StreamResources
    let memory: MemoryShares
    let errors: QueryErrors
    let spill: any BatchSpillStore

    /// The stage of each output, if the stream maintains a materialized view or a capture.
    var views: [ViewStage] = []
    private var view: ViewStage? { self.views.first }
    var clock = BarrierClock()
    var aggregateShapes: [String: AggregateShape] = [:]
    let rowErrors = RowErrors()

    /// The conversions between a dataflow's records and rows, keyed by stage index.
    var inputs: [Int: RecordColumns] = [:]
    var results: [Int: RecordResult] = [:]

    /// The materialized views that the stages of a dataflow read, by the names of the stages.
    var viewInputs: [String: (source: ViewSource, fields: [Field])] = [:]

    /// The flush interval for edges, and also for operators if the stream takes no checkpoints.
    private static let flushMilliseconds: Int64 = 1_000
    /// The flush interval for a result that is displayed interactively.
    private static let watchedMilliseconds: Int64 = 200

    var tickMilliseconds: Int64? {
        self.view == nil && self.outputs.contains { $0.destination == nil }
            ? Self.watchedMilliseconds : Self.flushMilliseconds
    }

    var alignsTicks: Bool {
        !self.resources.hasCheckpoints && self.hasUpdates
    }

    var hasUpdates: Bool { self.lowered.query.stages.contains { $0.edges.contains(where: \.updates) } }

    var unmatchedDelay: Int64 {
        self.lowered.query.stages.reduce(0) { total, stage in
            guard case .intervalJoin(let join, _, _, let difference) = stage.operation,
                join.kind != .inner
            else { return total }
            return total + Int64(max(difference.lowerBound.magnitude, difference.upperBound.magnitude) / 1_000)
        }
    }

    func usesHistory(_ stage: Int) -> Bool {
        guard case .intervalJoin(_, _, _, let difference) = self.lowered.query.stages[stage].operation else {
            return false
        }
        return difference != 0...0
    }

    var repeatsTicks: Bool { !self.promptStages.isEmpty }

    /// The stages that compute running totals or write them to at-least-once sinks, without waiting for a checkpoint.
    private var promptStages: [Int] {
        let query = self.lowered.query
        return query.stages.enumerated().flatMap { index, stage -> [Int] in
            guard self.view == nil, case .sink(let side, _) = stage.operation, self.outputs.indices.contains(side),
                self.outputs[side].destination?.writesRecordsAtLeastOnce == true,
                let totals = query.runningTotals(before: stage)
            else { return [] }
            return [totals, index]
        }
    }

    var spillDirectory: String { self.resources.spillDirectory }

    var skipAdvice: String { "set the table option on_error = 'skip' to skip such records" }

    func joinsByTime(_ stage: Int) -> Bool {
        switch self.lowered.query.stages[stage].operation {
        case .intervalJoin, .temporalJoin: true
        default: false
        }
    }

    func keepsLag(ofPort port: Int, of stage: Int) -> Bool {
        guard case .temporalJoin = self.lowered.query.stages[stage].operation else { return true }
        return self.lowered.query.stages[stage].edges[port].input == 0
    }

    func isWindow(stageNamed name: String) -> Bool {
        self.lowered.query.windowColumns.values.contains { $0.stage == name }
    }

    func appendsRows(toSide side: Int) -> Bool {
        self.view == nil
            && self.lowered.query.stages.allSatisfy { stage in
                if case .sink(side, let mode) = stage.operation, self.outputs.indices.contains(side) {
                    mode == .append
                } else {
                    true
                }
            }
    }

    func hasEventTime(atSide side: Int) -> Bool {
        self.outputs.isEmpty || self.appendsRows(toSide: side) && self.timeColumn(ofSide: side) != nil
    }

    private func timeColumn(ofSide side: Int) -> Int? {
        self.lowered.query.resultTimes[side]?.column
            ?? self.outputs[side].destination?.sourceTimeColumn(from: self.lowered.tables)
    }

    func expectedFields(of source: Int) -> [String] {
        self.lowered.tables[source].expectedNames(of: self.lowered.query.sources[source].fields)
    }

    func framing(of source: Int) -> Framing { self.lowered.tables[source].framing }

    func content(ofSide side: Int) -> SinkContent? {
        self.outputs.isEmpty ? nil : self.outputs[side].destination?.content ?? .bytes
    }

    func makeSource(
        _ source: Int,
        subtask: Int,
        channel: ExternalChannel,
        tap: RecordTap
    ) throws(EngineError) -> any ExternalSource {
        try self.errors.catching { () throws(QueryError) -> any ExternalSource in
            let edge = try self.makeEdges(from: .source(source), subtask, [channel])[0]
            guard !self.lowered.tables[source].streaming.isView else { return ViewSignals(edge: edge) }
            let steps = self.lowered.query.stages.flatMap(\.edges).filter { $0.producer == .source(source) }.flatMap(
                \.steps
            )
            return try QuerySource(
                self.lowered.tables[source],
                fields: self.lowered.query.sources[source].fields,
                isVersioned: self.lowered.stages(after: source).contains(where: \.isVersioned),
                isPaced: steps.flatMap(\.expressions).contains(where: \.callsUserFunction),
                edge: edge,
                tap: tap,
                errors: self.errors
            )
        }
    }

    func makeOperator(
        _ index: Int,
        subtask: Int,
        outputs: ExternalOutputs,
        aggregates: RestoredAggregates,
        history: LateHistory?
    ) throws(EngineError) -> any ExternalOperator {
        try self.errors.catching { () throws(QueryError) in
            let stage = self.lowered.query.stages[index]
            let ports = try stage.edges.map { edge throws(QueryError) in
                let types = try EdgeOperator(
                    edge,
                    into: stage,
                    self.context(subtask, self.memory.edgeBytes),
                    self.lookups
                ).types
                return QueryStageOperator.Port(input: edge.input, storages: types.map(\.storage))
            }
            let failures = self.makeFailedRows(of: index, outputs)
            var context = self.context(subtask, self.memory.stageBytes[index])
            (context.withheld, context.skip) = (failures.withheld, failures.skipped?.add)
            (context.hasLargeBuffers, context.aggregates) = (self.view != nil, aggregates)
            context.isPrompt = self.promptStages.contains(index)
            let expired: StoredRowHistory? = history.map(StoredRowHistory.init)
            context.history = expired
            return QueryStageOperator(
                stage,
                try self.makeOperation(of: index, failures, context),
                holders: context.holders,
                history: expired,
                ports: ports,
                edges: try self.makeEdges(from: .stage(index), subtask, outputs.channels, failures),
                failures: failures,
                intake: self.inputs[index]?.makeIntake(stage: stage.name, deadLetters: outputs.deadLetters),
                write: try self.makeWriter(of: index, outputs),
                tap: self.makeTap(outputs.tap, of: index),
                flushesOnTicks: !self.resources.hasCheckpoints,
                isPrompt: context.isPrompt,
                reachBarrier: self.agreement(of: stage),
                errors: self.errors
            )
        }
    }

    private func makeTap(_ tap: RecordTap, of index: Int) -> (rows: RowTap, isOfInput: Bool) {
        let stage: StreamQuery.Stage = self.lowered.query.stages[index]
        var names: [String] = self.inputs[index]?.fields.map(\.name) ?? stage.columnNames
        if case .sink(let side, _) = stage.operation, self.outputs.indices.contains(side) {
            names = self.outputs[side].columnNames
        } else if names.isEmpty, let source = self.lowered.source(of: .stage(index)), !self.lowered.tables.isEmpty {
            names = self.lowered.query.sources[source].fields.map { self.lowered.tables[source].fields[$0].name }
        }
        // A join has the same name on both sides, and a record cannot have a field twice.
        let fields: [Field] = stage.types.enumerated().map { column, type in
            guard column < names.count else { return Field("column\(column + 1)", type) }
            let isRepeated: Bool = (names[..<column] + [RowTap.weightName]).contains(names[column])
            return Field(isRepeated ? "\(names[column])_\(column + 1)" : names[column], type)
        }
        let isView: Bool = if case .sink = stage.operation { !self.views.isEmpty } else { false }
        return (RowTap(tap: tap, fields: fields, showsWeights: !stage.isVersioned), isView)
    }

    private func makeOperation(
        of index: Int,
        _ failures: FailedRows,
        _ context: StreamContext
    ) throws(QueryError) -> any StreamOperator {
        let (stage, directory) = (self.lowered.query.stages[index], self.resources.spillDirectory)
        if case .sink(let side, _) = stage.operation, !self.views.isEmpty {
            let stages = self.lowered.query.stages
            let skipping = Set(
                stages.indices.filter { self.lowered.skipsErrors(after: .stage($0)) }.map { stages[$0].name }
            )
            return try ViewOperator(
                self.views[side],
                errors: (self.rowErrors, skipping),
                context,
                spillDirectory: directory
            )
        }
        if case .lifespan(let step) = stage.operation {
            let types: [SQLType] = stage.inputTypes[0]
            return try LifespanOperator(step, types: types, self.clock, context, spillDirectory: directory)
        }
        if let (source, fields) = self.viewInput(of: stage) {
            return try DifferenceOperator(
                source,
                reading: fields,
                // A job may resume with another filter, whereas a view is then rebuilt.
                where: self.view == nil ? nil : self.lowered.leadingCondition(after: index),
                isInView: self.view != nil,
                failures: failures,
                context,
                spillDirectory: directory
            )
        }
        return try StreamOperators.make(stage, context)
    }

    /// Returns the function by which a stage advances to the same time or transaction as the others of its kind.
    private func agreement(of stage: StreamQuery.Stage) -> ((Int64) -> Void)? {
        if case .lifespan = stage.operation { return self.clock.microseconds.reach }
        return self.viewInput(of: stage)?.source.feed?.inputs.reach
    }

    private func viewInput(of stage: StreamQuery.Stage) -> (source: ViewSource, fields: [Field])? {
        guard case .differences(let index) = stage.operation, !self.lowered.tables.isEmpty else {
            return self.viewInputs[stage.name]
        }
        let (table, fields) = (self.lowered.tables[index], self.lowered.query.sources[index].fields)
        return (table.ownSource as? ViewSource).map { ($0, fields.map { table.fields[$0] }) }
    }

    private func makeFailedRows(of index: Int, _ outputs: ExternalOutputs) -> FailedRows {
        let (stage, source) = (self.lowered.query.stages[index], self.lowered.source(of: .stage(index)))
        let read = source.map { (table: self.lowered.tables[$0], fields: self.lowered.query.sources[$0].fields) }
        // The weights of versions are times, and earlier releases cannot read stored errors.
        let isStorable = self.view != nil && !stage.isVersioned && ViewFormat.current == .divided
        let keepsErrors = isStorable && read?.table.streaming.changes != .appends
        // A view warns of a captured row for as long as it is skipped, whereas a rejected record would count for ever.
        let counts = { (table: StreamInputTable) in
            table.onError != .fail && !(keepsErrors && table.streaming.isView && table.onError == .skip)
        }
        return FailedRows(
            skipped: read.flatMap {
                counts($0.table) ? SkippedRows(of: $0.table, fields: $0.fields, deadLetters: outputs.deadLetters) : nil
            },
            errors: keepsErrors ? self.rowErrors : nil,
            stage: stage.name,
            fields: read.map { read in read.fields.map { read.table.fields[$0] } } ?? stage.types.map { Field("", $0) },
            table: read?.table.streaming.name
        )
    }

    private func makeEdges(
        from producer: StreamQuery.Producer,
        _ subtask: Int,
        _ channels: [ExternalChannel],
        _ failures: FailedRows? = nil
    ) throws(QueryError) -> [OutgoingEdge] {
        var context = self.context(subtask, self.memory.edgeBytes)
        context.withheld = failures?.withheld
        return try zip(self.lowered.edges(from: producer), channels).map { target, channel throws(QueryError) in
            try OutgoingEdge(
                target.edge,
                into: target.stage,
                context,
                self.lookups,
                channel: channel,
                skipsErrors: self.lowered.skipsErrors(after: producer),
                namesFailedRows: failures?.errors != nil
            )
        }
    }

    private func makeWriter(
        of index: Int,
        _ outputs: ExternalOutputs
    ) throws(QueryError) -> ((ChangeBatch) throws(QueryError) -> Void)? {
        if let records = outputs.records { return self.results[index]?.makeWriter(to: records).write }
        guard case .sink(let side, let mode) = self.lowered.query.stages[index].operation,
            let (block, form) = outputs.sinks.first
        else {
            return nil
        }
        let time = self.timeColumn(ofSide: side)
        let encoder = try self.outputs[side].destination?.makeEncoder(mode: mode, form: form, timeColumn: time)
        return { changes throws(QueryError) in
            guard let encoder else { return ResultSink.append(changes, to: block) }
            try encoder.encode(changes, to: block)
        }
    }

    private func context(_ subtask: Int, _ memoryBytes: Int) -> StreamContext {
        StreamContext(
            subtask: subtask,
            parallelism: self.resources.parallelism,
            memoryBytes: memoryBytes,
            batch: OperatorContext(memory: MemoryBudget(limitBytes: memoryBytes, threadCount: 1), spill: self.spill)
        ) { [directory = self.resources.spillDirectory] in try DiskScratchFile(disk: LocalDisk(), directory: directory)
        }
    }
}

extension StreamLookups {
    /// Loads a query's lookup tables, using the given function to run each plan within a memory limit.
    init(
        _ query: StreamQuery,
        _ resources: StreamResources,
        rows: (QueryPlan.LogicalPlan, _ limitBytes: Int) throws(QueryError) -> [ColumnBatch]
    ) throws(QueryError) {
        var results: [[ColumnBatch]] = []
        for plan in query.lookups {
            results.append(try rows(plan, resources.lookupBytes - results.joined().reduce(0) { $0 + $1.byteCount }))
        }
        try self.init(query, results: results, limitBytes: resources.lookupBytes)
    }
}

/// The allocation of a stream's memory limit within one subtask.
///
/// The edges share one eighth, and lookup tables may use up to a quarter. The stages share three quarters minus the
/// size of the lookup tables. The remaining eighth is for channels, input blocks and state that is being checkpointed.
struct MemoryShares: Sendable {
    let edgeBytes: Int
    /// The memory budget of each stage.
    let stageBytes: [Int]

    /// The relative memory shares of unbounded state, bounded state, and the buffer of a sink.
    private static let weights = (unbounded: 16, bounded: 4, buffer: 2)
    /// The minimum memory budget, below which an operator would spill after every batch.
    private static let minimumBytes = 256 << 10

    /// Divides the memory.
    ///
    /// `lookupBytes` is the memory used by this process's lookup tables.
    init(_ query: StreamQuery, _ resources: StreamResources, lookupBytes: Int) {
        let total = resources.processBytes / resources.threadCount
        let weights = query.stages.map { stage in
            switch stage.operation {
            case .pass, .clock, .sink(_, .append): 0
            case .sink: Self.weights.buffer
            default: stage.growth != nil || stage.timeToLive != nil ? Self.weights.unbounded : Self.weights.bounded
            }
        }
        let unit = (total / 4 * 3 - lookupBytes / resources.threadCount) / max(weights.reduce(0, +), 1)
        let fixed = resources.tableBytes.map { Int($0) }
        self.stageBytes = weights.map { fixed ?? max(unit * $0, Self.minimumBytes) }
        let edgeCount = query.stages.reduce(0) { $0 + $1.edges.count }
        self.edgeBytes = max(total / 8 / max(edgeCount, 1), Self.minimumBytes)
    }
}
