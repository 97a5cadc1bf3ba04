package import ConnectorKit
package import FluentSyntax
internal import CoreTypes
package import JobPlan

/// A compiled stream plan, which creates the stages that the stream's subtasks run.
///
/// Isolation: immutable; any thread may create stages.
package final class CompiledStream: Sendable {
    package let plan: StreamPlan

    /// The number of subtasks in each stage.
    package let parallelism: Int
    let program: CompiledProgram
    package let graph: StreamGraph
    /// The extension that implements the external sources, stages and edges in ``graph``, or nil if there are none.
    package let external: (any StreamExtension)?

    /// The compiled sources, stages and edges, in the same order as in ``graph``.
    ///
    /// An edge's entry is nil if the upstream operator applies the edge's function itself.
    private let sources: [CompiledSource]
    let stages: [CompiledStage]
    let edges: [CompiledEdge?]
    /// The edges whose records carry a ``MergePosition``.
    let mergedEdges: Set<Int>
    let limits: MachineLimits
    private let memoryBytes: Int64
    private let tableBytes: Int64?

    /// The event-time ordering that is assumed for all input, which defaults to that of the first source.
    package let order: TimeOrder
    package let routing: Routing

    /// The number of key groups, which are the units of state redistribution.
    ///
    /// It is fixed for the lifetime of a stream.
    package static let keyGroupCount = 128

    /// Compiles the functions of a plan.
    ///
    /// `parallelism` must be in 1…``keyGroupCount``. `memoryBytes` is the combined memory budget for all tables.
    /// `outOfOrdernessBound` is the source's default bound in milliseconds; `order` and the bound in the stream's
    /// definition override it. `sourceOrders`, which has one entry per source, overrides all of these. `tableBytes`, if
    /// set, is the size at which a subtask's windows or keyed state spill to disk. If `kernelsEnabled` is false, the
    /// virtual machine runs every function.
    ///
    /// - Throws: An error if a function cannot be compiled.
    package init(
        _ plan: StreamPlan,
        parallelism: Int,
        memoryBytes: Int64,
        outOfOrdernessBound: Int64,
        order: TimeOrder? = nil,
        sourceOrders: [TimeOrder]? = nil,
        tableBytes: Int64? = nil,
        kernelsEnabled: Bool = true,
        external: (any StreamExtension)? = nil,
        limits: MachineLimits
    ) throws(CompilationError) {
        precondition((1...Self.keyGroupCount).contains(parallelism), "every subtask must own a key group")
        var compiler = ProgramCompiler()
        self.plan = plan
        self.parallelism = parallelism
        self.memoryBytes = memoryBytes
        self.tableBytes = tableBytes
        self.limits = limits
        let graph = plan.graph
        self.graph = graph
        self.external = external
        var sources: [CompiledSource] = try graph.sources.indices.map { index throws(CompilationError) in
            let bound = graph.sources[index].settings.outOfOrdernessBound ?? outOfOrdernessBound
            let functions = try StreamFunctions(
                source: index,
                of: graph,
                kernelsEnabled: kernelsEnabled,
                &compiler
            )
            return CompiledSource(functions: functions, order: sourceOrders?[index] ?? order ?? .bounded(bound))
        }
        let lateness = graph.windows.map(\.allowedLateness).max() ?? plan.definition.settings.allowedLateness
        self.stages = try graph.stages.map { stage throws(CompilationError) in
            switch stage.kind {
            case .keyed(let keyed): .keyed(try ProcessOperation(keyed.operation, allowedLateness: lateness, &compiler))
            case .external: .external
            case .window(let window):
                .window(
                    try CompiledWindow(
                        window,
                        limits,
                        at: stage.range,
                        kernelsEnabled: kernelsEnabled,
                        &compiler
                    )
                )
            }
        }
        self.edges = try Self.edges(of: graph, &compiler)
        self.mergedEdges = ReleasedStreams.areRequired ? [] : plan.mergedEdges(of: graph)
        self.order = order ?? .bounded(graph.sources[0].settings.outOfOrdernessBound ?? outOfOrdernessBound)
        self.program = compiler.finish()
        let hasVersions: Bool = self.program.tables.contains {
            $0.name == TableDefinition.constructor && (try? TableDefinition($0))?.validFrom != nil
        }
        for index in sources.indices { sources[index].functions.needsTime = graph.needsTime || hasVersions }
        self.sources = sources
        self.routing = Self.routing(parallelism)
    }

    /// Creates a copy in which the windows with the given operator IDs store their gaps (``AggregateChange``).
    package init(_ other: CompiledStream, withGapsIn ids: Set<String>) {
        (self.plan, self.parallelism, self.program) = (other.plan, other.parallelism, other.program)
        (self.graph, self.external, self.sources, self.edges) = (
            other.graph, other.external, other.sources, other.edges
        )
        (self.limits, self.memoryBytes, self.tableBytes) = (other.limits, other.memoryBytes, other.tableBytes)
        (self.order, self.routing, self.mergedEdges) = (other.order, other.routing, other.mergedEdges)
        self.stages = zip(other.graph.stages, other.stages).map { stage, compiled in
            guard var window = compiled.window, stage.operatorID.map(ids.contains) == true else { return compiled }
            window.windows.layout = window.windows.layout.withGaps
            return .window(window)
        }
    }

    private static func edges(
        of graph: StreamGraph,
        _ compiler: inout ProgramCompiler
    ) throws(CompilationError) -> [CompiledEdge?] {
        try graph.edges.map { edge throws(CompilationError) in
            guard !edge.isExternal, case .stage(let stage) = edge.producer, graph.directOutput(of: stage) == nil else {
                return nil
            }
            return CompiledEdge(
                map: try compiler.add(edge.map.discardingResult),
                probe: try ProbeFunctions(edge.probe, &compiler)
            )
        }
    }

    private static func routing(_ parallelism: Int) -> Routing {
        Routing(keyGroupCount: self.keyGroupCount, partitionCount: parallelism, subtaskCount: parallelism)
    }

    /// The maximum size of a record, including its key.
    package var recordBytesLimit: Int { self.limits.memoryBytes }

    package var warnings: DataWarnings? { self.limits.warnings }

    /// The name of the stream in its program.
    package var name: String { self.plan.definition.name }

    /// The framing that a file source must use to divide its input.
    package func framing(of source: Int) -> Framing {
        if self.graph.sources[source].isExternal, let external { return external.framing(of: source) }
        return switch self.graph.sources[source].decode.format {
        case .text, .json, .typed: .lines(lengthLimit: CompiledJob.lineBytesLimit)
        case .csv: .stream
        case .bytes, .stored: .whole(lengthLimit: self.limits.memoryBytes)
        }
    }

    /// Adapts a file source to the stream's input format.
    package func recordSource(_ files: any Source, of source: Int) -> any Source {
        guard !self.graph.sources[source].isExternal, case .json = self.graph.sources[source].decode.format else {
            return files
        }
        return JSONDocumentSource(files, use: RecordUse(self.graph.sources[source].map.whole))
    }

    /// The lookup tables used by the stream's functions, in index order.
    package var tables: [ConnectorCall] { self.program.tables }

    /// The default size limit of each lookup table, which is a quarter of the memory budget.
    package var tableBytesLimit: Int64 { self.memoryBytes / 4 }

    /// Returns the kind of content that the given side output receives.
    ///
    /// Pass nil for the main output.
    package func content(ofSide side: Int?) -> SinkContent {
        side.flatMap { self.external?.content(ofSide: $0) } ?? PairFormatter(format: self.sink(side).format).content
    }

    func sink(_ side: Int?) -> (format: RecordFormat, options: MessageOptions, name: String) {
        let definition = self.plan.definition
        guard let side else {
            return (
                definition.settings.sinkFormat, definition.outputMessages, definition.output?.layoutName ?? "stdout"
            )
        }
        let output = definition.settings.sides[side]
        return (output.format, definition.messageOptions(of: output), output.sink.layoutName)
    }

    package var skipsErrors: Bool { self.plan.definition.settings.onError == .skip }

    /// Returns whether an edge leads to a topic.
    package func leadsToTopic(_ edge: Int) -> Bool { self.sinkCall(of: edge)?.traits.contains(.messages) == true }

    /// Returns the sink that an edge leads to, or nil if it leads to a stage or to standard output.
    package func sinkCall(of edge: Int) -> ConnectorCall? {
        guard case .sink(let side) = self.graph.edges[edge].consumer else { return nil }
        return side.map { self.plan.definition.settings.sides[$0].sink } ?? self.plan.definition.output
    }

    /// Whether the stream is a `define-dataflow`, whose checkpoints are aligned and store a watermark for each input
    /// port.
    package var isDataflow: Bool { self.plan.definition.dataflow != nil }

    /// The maximum distance in event time, in milliseconds, by which a split may run ahead of the slowest split, or nil
    /// for no limit.
    package var driftLimit: Int64? { self.plan.definition.settings.driftLimit }

    /// The shortest timer interval in the stream, in milliseconds, or nil if there is none.
    ///
    /// It covers early window firings and the clock ticks of external stages.
    package var earlyMilliseconds: Int64? {
        (self.graph.windows.map(\.trigger.earlyMilliseconds) + [self.external?.tickMilliseconds]).compactMap(\.self)
            .min()
    }

    var policy: RecordPolicy {
        switch self.plan.definition.settings.onError {
        case .fail: .fail
        case .skip, .deadLetter: .skip
        }
    }

    /// Creates a buffer for a stage's dead letters, or returns nil if there is no dead-letter sink.
    package func makeDeadLetters() -> OutputBlock? {
        if case .deadLetter = self.plan.definition.settings.onError { return OutputBlock() }
        return nil
    }

    /// The ratio of the memory budget to the memory reserved for the pre-aggregation tables of all subtasks.
    private static let mapShare: Int64 = 8

    /// Creates the stage that reads a source.
    ///
    /// `sideForms` lists the record form that the sink of each side output expects. The sources of one subtask can
    /// share `deadLetters`.
    package func makeMapStage(
        source: Int = 0,
        tables: [LookupTable] = [],
        sideForms: [OutputForm] = [],
        formatsRecords: Bool = false,
        deadLetters: OutputBlock? = nil
    ) -> StreamMapStage {
        let definition = self.plan.definition
        let sides = zip(definition.settings.sides, sideForms).map { side, form in
            SideStream(side, form: form, options: definition.messageOptions(of: side), warnings: self.warnings)
        }
        var functions = self.sources[source].functions
        functions.formatsRecords = formatsRecords
        functions.sendsPositions = self.sendsPositions(on: self.graph.outputs(of: .source(source))[0])
        return self.makeMapStage(
            functions,
            of: self.graph.edges[self.graph.outputs(of: .source(source))[0]],
            decode: self.graph.sources[source].decode,
            order: self.sources[source].order,
            context: RecordContext(tables: tables, sides: sides),
            deadLetters: deadLetters ?? self.makeDeadLetters()
        )
    }

    /// Returns the assumed ordering of the event times of a source.
    package func order(of source: Int) -> TimeOrder { self.sources[source].order }

    /// Returns the largest out-of-orderness bound among the sources upstream of a stage.
    func disorder(before stage: Int) -> Int64 {
        let bounds = self.graph.origins(of: .stage(stage)).map { source -> Int64 in
            if case .bounded(let bound) = self.sources[source].order { bound } else { 0 }
        }
        return bounds.max() ?? 0
    }

    private func windows(fedBy edge: StreamGraph.Edge) -> StreamWindows? {
        guard case .stage(let stage) = edge.consumer else { return nil }
        return self.stages[stage].window?.windows
    }

    func makeMapStage(
        _ functions: StreamFunctions,
        of edge: StreamGraph.Edge,
        decode: DecodeStep,
        order: TimeOrder,
        context: RecordContext,
        deadLetters: OutputBlock?
    ) -> StreamMapStage {
        let tableCount = max(self.graph.edges.count { self.windows(fedBy: $0) != nil }, 1) * self.parallelism
        let host = StreamMapHost(
            columnCount: edge.columnCount,
            recordBytesLimit: self.limits.memoryBytes,
            formatsRecords: functions.formatsRecords,
            context: context
        )
        return StreamMapStage(
            machine: Machine(program: self.program, limits: self.limits, host: host),
            functions: functions,
            decode: decode,
            policy: self.policy,
            windows: self.windows(fedBy: edge) ?? .records,
            routing: self.routing,
            limits: StreamLimits(
                order: order,
                tableBytes: Int(self.memoryBytes / Self.mapShare / Int64(tableCount)),
                batchBytes: CompiledJob.batchBytes
            ),
            deadLetters: deadLetters
        )
    }

    /// The memory limit for a subtask's window or keyed state, in bytes, if spilling to disk is available.
    ///
    /// Half of the memory budget is divided among the subtasks of all stateful stages.
    package var stateBytesLimit: Int {
        let stageCount = self.graph.stages.count { $0.operatorID != nil }
        return Int(self.tableBytes ?? self.memoryBytes / 2 / Int64(self.parallelism * max(stageCount, 1)))
    }

    /// Creates a window stage, which is the last stage unless `stage` is specified.
    ///
    /// `form` is the record form that the sink expects. `spill` receives windows that do not fit in memory, and `cold`
    /// does the same for per-key windows. If they are nil, all windows stay in memory. Without
    /// `corrections`, late records are dropped.
    package func makeWindowStage(
        _ stage: Int? = nil,
        subtask: Int,
        form: OutputForm,
        spill: (any SpillStore)? = nil,
        cold: (any ColdTier)? = nil,
        corrections: (stores: BlockStoreFactory, consumers: [ResultConsumer])? = nil
    ) -> WindowStage {
        let definition = self.plan.definition
        let stage = stage ?? self.stageCount - 1
        guard let compiled = self.stages[stage].window else { preconditionFailure("the stage is not a window") }
        let windows = compiled.windows
        let direct = self.graph.directOutput(of: stage)
        let sink = self.sink(direct.flatMap { self.side(of: $0) })
        let content: StreamFormatter.Content =
            self.isDataflow ? .records : definition.kind == .streamProcessor ? .groups : .pairs
        let host = WindowHost(
            formatter: StreamFormatter(
                form: form,
                format: sink.format,
                content: content,
                warnings: self.warnings,
                sink: sink.name
            ),
            options: sink.options,
            jobName: definition.name,
            emitted: direct == nil ? EmittedRecords() : nil,
            keepsKeys: form == .messages,
            marksCorrections: form == .messages && direct.map(self.leadsToTopic) == true
        )
        let emitter = WindowEmitter(
            call: compiled.call,
            template: compiled.template,
            layout: windows.layout,
            policy: self.policy,
            machine: Machine(program: self.program, limits: self.limits, host: host),
            deadLetters: self.makeDeadLetters()
        )
        return WindowStage(
            emitter: emitter,
            windows: windows,
            spill: spill.map { StateSpill($0, bytesLimit: self.stateBytesLimit) },
            cold: cold.map { KeyedSpill($0, bytesLimit: self.stateBytesLimit) },
            corrections: corrections.flatMap { stores, consumers in
                self.makeHistory(of: stage, stores).map {
                    WindowCorrections(history: $0, consumers: consumers, range: self.graph.stages[stage].range)
                }
            },
            waiting: self.makeWaitingInput(ofWindow: stage, corrections?.stores),
            routing: self.routing,
            subtask: subtask
        )
    }
}

private struct CompiledSource {
    var functions: StreamFunctions
    let order: TimeOrder
}

extension StreamFunctions {
    fileprivate init(
        source index: Int,
        of graph: StreamGraph,
        kernelsEnabled: Bool,
        _ compiler: inout ProgramCompiler
    ) throws(CompilationError) {
        let (source, edge) = (graph.sources[index], graph.edges[graph.outputs(of: .source(index))[0]])
        let whole = try compiler.add(source.map.whole.closure.discardingResult)
        let map: MapCall
        if source.map.fields != nil {
            let projected = try compiler.add(source.map.closure.discardingResult)
            map = .fields(projected, whole: whole, takesKey: source.map.takesKey)
        } else {
            map = source.map.takesKey ? .keyAndRecord(whole) : .record(whole)
        }
        let time = try source.time.map { time throws(CompilationError) in
            try StreamTimeCall(time, kernelsEnabled: kernelsEnabled, &compiler)
        }
        self.init(
            usesRecordContext: source.usesRecordContext,
            map: map,
            mapFieldCount: source.map.fields?.count ?? 0,
            emission: kernelsEnabled ? FieldEmission(source.map, columnCount: edge.columnCount) : nil,
            time: time,
            output: edge.messages,
            probe: try ProbeFunctions(edge.probe, &compiler)
        )
        if case .json = source.decode.format, !source.usesRecordContext, let field = time?.fieldName {
            self.lineProgram = LineProgram(source.map.whole.closure.lambda, timeField: field)
        }
    }
}

extension StreamTimeCall {
    fileprivate init(
        _ time: TimeFunction,
        kernelsEnabled: Bool,
        _ compiler: inout ProgramCompiler
    ) throws(CompilationError) {
        self.init(
            overFields: try time.overFields.map { closure throws(CompilationError) in
                (try compiler.add(closure), time.fieldCount)
            },
            whole: try compiler.add(time.whole),
            isField: kernelsEnabled && time.overFields?.isFirstParameter == true,
            fieldName: kernelsEnabled ? time.whole.returnedField : nil
        )
    }
}

extension Closure {
    /// Whether the function does nothing but return its first parameter.
    fileprivate var isFirstParameter: Bool {
        guard case .variable(let variable) = self.lambda.body.kind else { return false }
        return self.lambda.parameters.first == variable
    }

    /// The name of the field that the function returns, if it does nothing else.
    fileprivate var returnedField: [UInt8]? {
        guard case .builtin(.get, let arguments) = self.lambda.body.kind, arguments.count == 2,
            case .variable(self.lambda.parameters.first) = arguments[0].kind,
            case .constant(.keyword(let name)) = arguments[1].kind
        else { return nil }
        return Array(name.utf8)
    }
}
