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
    private let functions: StreamFunctions

    /// The stages between the source stage and the window or sink.
    let stages: [CompiledStage]

    /// The function that is called for each window, or nil if the stream has no window.
    private let call: WindowCall?
    private let template: RecordTemplate?
    package let windows: StreamWindows?
    let limits: MachineLimits
    private let memoryBytes: Int64
    private let tableBytes: Int64?

    /// The assumed ordering of event times in the input.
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
    /// definition take precedence over it. `tableBytes`, if set, is the size at which a subtask's windows or keyed
    /// state spill to disk. If `kernelsEnabled` is false, the virtual machine runs every function.
    ///
    /// - Throws: An error if a function cannot be compiled.
    package init(
        _ plan: StreamPlan,
        parallelism: Int,
        memoryBytes: Int64,
        outOfOrdernessBound: Int64,
        order: TimeOrder? = nil,
        tableBytes: Int64? = nil,
        kernelsEnabled: Bool = true,
        limits: MachineLimits
    ) throws(CompilationError) {
        precondition((1...Self.keyGroupCount).contains(parallelism), "every subtask must own a key group")
        var compiler = ProgramCompiler()
        self.plan = plan
        self.parallelism = parallelism
        self.memoryBytes = memoryBytes
        self.tableBytes = tableBytes
        self.limits = limits
        self.order = order ?? .bounded(plan.definition.settings.outOfOrdernessBound ?? outOfOrdernessBound)
        self.windows = try StreamWindows(plan, limits.timeZones)
        let whole = try compiler.add(plan.map.whole.closure.discardingResult)
        let map: MapCall
        if plan.map.fields != nil {
            let projected = try compiler.add(plan.map.closure.discardingResult)
            map = .fields(projected, whole: whole, takesKey: plan.map.takesKey)
        } else {
            map = plan.map.takesKey ? .keyAndRecord(whole) : .record(whole)
        }
        let time = try plan.time.map { time throws(CompilationError) in
            try StreamTimeCall(time, kernelsEnabled: kernelsEnabled, &compiler)
        }
        self.functions = StreamFunctions(
            usesRecordContext: plan.usesRecordContext,
            map: map,
            mapFieldCount: plan.map.fields?.count ?? 0,
            emission: kernelsEnabled ? FieldEmission(plan.map, columnCount: plan.columnCount) : nil,
            time: time,
            output: plan.definition.outputMessages,
            probe: try ProbeFunctions(plan.probes.first, &compiler)
        )
        let lateness = plan.definition.settings.allowedLateness
        self.stages = try plan.stages.enumerated().map { index, stage throws(CompilationError) in
            let probe = try ProbeFunctions(plan.probes.dropFirst(index + 1).first, &compiler)
            return try CompiledStage(stage, probe: probe, allowedLateness: lateness, &compiler)
        }
        switch plan.reduce {
        case nil:
            (self.call, self.template) = (nil, nil)
        case .general(let closure):
            self.call = .general(try compiler.add(closure.discardingResult))
            self.template = nil
        case .aggregates(_, let result):
            self.call = .aggregates(try compiler.add(result.discardingResult))
            self.template = kernelsEnabled ? RecordTemplate(result) : nil
        }
        self.program = compiler.finish()
        self.routing = Self.routing(parallelism)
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
    package var framing: Framing {
        switch self.plan.decode.format {
        case .text, .json: .lines(lengthLimit: CompiledJob.lineBytesLimit)
        case .csv: .stream
        case .bytes, .stored: .whole(lengthLimit: self.limits.memoryBytes)
        }
    }

    /// Adapts a file source to the stream's input format.
    package func recordSource(_ source: any Source) -> any Source {
        guard case .json = self.plan.decode.format else { return source }
        return JSONDocumentSource(source, use: RecordUse(self.plan.map.whole))
    }

    /// The kind of content that the stream passes to its sink.
    package var sinkContent: SinkContent { PairFormatter(format: self.plan.definition.settings.sinkFormat).content }

    /// The lookup tables used by the stream's functions, in index order.
    package var tables: [ConnectorCall] { self.program.tables }

    /// The default size limit of each lookup table, which is a quarter of the memory budget.
    package var tableBytesLimit: Int64 { self.memoryBytes / 4 }

    /// Returns the kind of content that is passed to the sink of a side output.
    package func sideContent(_ side: SideOutput) -> SinkContent { PairFormatter(format: side.format).content }

    /// The idle timeout in milliseconds.
    ///
    /// A split that produces no records for this long no longer holds back the watermark.
    package var idleAfter: Int64 { self.plan.definition.settings.idleAfter }

    /// The maximum event-time drift of a split ahead of the slowest split, in milliseconds, or nil for no limit.
    package var driftLimit: Int64? { self.plan.definition.settings.driftLimit }

    /// The maximum number of milliseconds that a record's timestamp may be ahead of the wall clock and still advance
    /// event time.
    package var futureLimit: Int64 { self.plan.definition.settings.futureLimit }

    /// The interval in milliseconds between early firings of windows, or nil if there are no early firings.
    package var earlyMilliseconds: Int64? { self.plan.definition.settings.trigger.earlyMilliseconds }

    /// The ID of the window operator in checkpoints.
    package static let windowOperatorID = StreamDefinition.windowOperatorID

    /// A description of each stateful operator's state.
    ///
    /// Two states are compatible if and only if their descriptions are equal.
    package var operatorShapes: [String: String] {
        var shapes = self.stageShapes
        guard let windows = self.windows else { return shapes }
        var parts = ["by \(self.plan.definition.grouping)"]
        switch windows.kind {
        case .sliced where windows.layout.span != nil: parts.append("global")
        case .sliced(let grid): parts.append(grid.shape)
        case .session(let gap): parts.append("session \(gap)")
        case .count(let count, let slide): parts.append("count \(count) every \(slide)")
        case .global: parts.append("global")
        }
        for column in windows.layout.results {
            let place = column.aggregate.column.map { " of value \($0)" } ?? ""
            parts.append("\(column.aggregate.function)\(column.aggregate.input.map { " of \($0)" } ?? place)")
        }
        shapes[Self.windowOperatorID] = parts.joined(separator: ", ")
        return shapes
    }

    var policy: RecordPolicy {
        switch self.plan.definition.settings.onError {
        case .fail: .fail
        case .skip, .deadLetter: .skip
        }
    }

    /// Creates a buffer for a stage's dead letters, or returns nil if there is no dead-letter sink.
    func makeDeadLetters() -> OutputBlock? {
        if case .deadLetter = self.plan.definition.settings.onError { return OutputBlock() }
        return nil
    }

    /// The fraction of the memory budget, given as a divisor, that all subtasks share for their pre-aggregation tables.
    private static let mapShare: Int64 = 8

    /// Creates the source stage.
    ///
    /// `sideForms` lists the record form that the sink of each side output expects.
    package func makeMapStage(tables: [LookupTable] = [], sideForms: [OutputForm] = []) -> StreamMapStage {
        self.warnings?.setComparedFields(self.plan.map.whole.closure.comparedFields)
        let definition = self.plan.definition
        let sides = zip(definition.settings.sides, sideForms).map { side, form in
            SideStream(side, form: form, options: definition.messageOptions(of: side), warnings: self.warnings)
        }
        return self.makeMapStage(
            self.functions,
            columnCount: self.plan.columnCount,
            decode: self.plan.decode,
            feeding: 0,
            context: RecordContext(tables: tables, sides: sides),
            deadLetters: self.makeDeadLetters()
        )
    }

    func makeMapStage(
        _ functions: StreamFunctions,
        columnCount: Int,
        decode: DecodeStep,
        feeding stage: Int,
        context: RecordContext,
        deadLetters: OutputBlock?
    ) -> StreamMapStage {
        let feedsWindow = stage == self.stages.count
        let host = StreamMapHost(
            columnCount: columnCount,
            recordBytesLimit: self.limits.memoryBytes,
            context: context
        )
        return StreamMapStage(
            machine: Machine(program: self.program, limits: self.limits, host: host),
            functions: functions,
            decode: decode,
            policy: self.policy,
            windows: feedsWindow ? self.windows ?? .records : .records,
            routing: self.routing,
            limits: StreamLimits(
                order: self.order,
                tableBytes: Int(self.memoryBytes / Self.mapShare / Int64(self.parallelism)),
                batchBytes: CompiledJob.batchBytes
            ),
            deadLetters: deadLetters
        )
    }

    /// The memory limit for a subtask's window or keyed state, in bytes, if spilling to disk is available.
    ///
    /// Half of the memory budget is divided among the subtasks of all stateful stages.
    var stateBytesLimit: Int {
        let stageCount = self.stages.count { $0.operation.keepsState } + (self.windows == nil ? 0 : 1)
        return Int(self.tableBytes ?? self.memoryBytes / 2 / Int64(self.parallelism * max(stageCount, 1)))
    }

    /// Creates the window stage.
    ///
    /// `form` is the record form that the sink expects. `spill` receives windows that do not fit in memory, and `cold`
    /// does the same for per-key windows. If they are nil, all windows stay in memory.
    package func makeWindowStage(
        subtask: Int,
        form: OutputForm,
        spill: (any SpillStore)? = nil,
        cold: (any ColdTier)? = nil
    ) -> WindowStage {
        let definition = self.plan.definition
        guard let windows = self.windows, let call = self.call else { preconditionFailure("the stream has no window") }
        let host = WindowHost(
            formatter: StreamFormatter(
                form: form,
                format: definition.settings.sinkFormat,
                content: definition.kind == .streamProcessor ? .groups : .pairs,
                warnings: self.warnings
            ),
            options: definition.outputMessages,
            jobName: definition.name
        )
        let emitter = WindowEmitter(
            call: call,
            template: self.template,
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
            routing: self.routing,
            subtask: subtask
        )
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
            isField: kernelsEnabled && time.overFields?.isFirstParameter == true
        )
    }
}

extension Closure {
    /// Whether the function only returns its first parameter.
    fileprivate var isFirstParameter: Bool {
        guard case .variable(let variable) = self.lambda.body.kind else { return false }
        return self.lambda.parameters.first == variable
    }
}
