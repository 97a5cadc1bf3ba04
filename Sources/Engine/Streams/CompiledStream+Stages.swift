package import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The concrete type of the keyed stage that a stream's subtasks run.
package typealias KeyedStage = ProcessStage<TieredStateStore>

/// A compiled stage of a stream plan.
enum CompiledStage: Sendable {
    case keyed(ProcessOperation)
    case window(CompiledWindow)
    case external

    var window: CompiledWindow? {
        guard case .window(let window) = self else { return nil }
        return window
    }
}

/// The compiled function that is applied to records as they leave a stage along an edge.
struct CompiledEdge: Sendable {
    let map: FunctionIndex
    let probe: ProbeFunctions
}

/// The configuration of a window stage, and the function that is called for each window.
struct CompiledWindow: Sendable {
    var windows: StreamWindows
    let call: WindowCall
    let template: RecordTemplate?

    init(
        _ window: StreamGraph.Window,
        _ limits: MachineLimits,
        at range: SourceRange,
        kernelsEnabled: Bool,
        _ compiler: inout ProgramCompiler
    ) throws(CompilationError) {
        self.windows = try StreamWindows(window, limits, at: range)
        switch window.reduce {
        case .general(let closure):
            self.call = .general(try compiler.add(closure.discardingResult))
            self.template = nil
        case .aggregates(_, let result):
            self.call = .aggregates(try compiler.add(result.discardingResult))
            self.template = kernelsEnabled ? RecordTemplate(result) : nil
        }
    }
}

extension ProcessOperation {
    init(
        _ operation: StreamStage.Operation,
        allowedLateness: Int64,
        _ compiler: inout ProgramCompiler
    ) throws(CompilationError) {
        switch operation {
        case .pass: self = .pass
        case .deduplicate(let within):
            self = .deduplicate(within: within, kept: within + allowedLateness)
        case .join(let join):
            self = .join(
                JoinOperation(
                    from: join.from,
                    to: join.to,
                    lateness: allowedLateness,
                    function: try compiler.add(join.function),
                    range: join.range
                )
            )
        case .pattern(let pattern): self = .pattern(try CompiledPattern(pattern, &compiler))
        case .process(let functions):
            let onEvent = try compiler.add(functions.onEvent.discardingResult)
            let onTimer = try functions.onTimer.map { closure throws(CompilationError) in
                try compiler.add(closure.takingTimerName.discardingResult)
            }
            self = .process(onEvent: onEvent, onTimer: onTimer, timeToLive: functions.timeToLive)
        }
    }
}

extension Closure {
    /// A version of this `on-timer` function that takes two parameters: the time and the timer's name.
    ///
    /// If the function has only one parameter, the name is ignored.
    fileprivate var takingTimerName: Closure {
        guard self.lambda.parameters.count == 1 else { return self }
        return self.addingUnusedParameter(named: "name")
    }
}

extension ProcessOperation {
    /// Whether the operation's state in the ``KeyedStateStore`` expires.
    fileprivate var expires: Bool {
        switch self {
        case .pass, .process(_, _, nil), .join: false
        case .deduplicate, .process: true
        case .pattern(let pattern): !pattern.endsWithAbsence
        }
    }

    /// Whether the operation has keyed state.
    var keepsState: Bool {
        if case .pass = self { return false }
        return true
    }

    var hasTimers: Bool {
        switch self {
        case .process(_, let onTimer, _): onTimer != nil
        case .pattern(let pattern): pattern.endsWithAbsence
        case .pass, .deduplicate, .join: false
        }
    }

    /// Whether the operation has, or an earlier version of it may have stored, timers.
    var hasKeyedFunctions: Bool {
        switch self {
        case .process, .pattern: true
        case .pass, .deduplicate, .join: false
        }
    }

    /// The time after which the state that a record has written is no longer visible.
    var timeToLive: Int64? {
        switch self {
        case .process(_, _, let timeToLive): timeToLive
        case .pattern(let pattern): pattern.within + 1
        case .pass, .deduplicate, .join: nil
        }
    }
}

extension CompiledStream {
    /// The number of stages after the sources.
    package var stageCount: Int { self.stages.count }

    /// The window configuration of the last stage, or nil if that is not a window stage.
    package var windows: StreamWindows? { self.stages.last?.window?.windows }

    /// Whether any stage has keyed state or per-key windows.
    package var keepsKeys: Bool {
        self.stages.contains { stage in
            switch stage {
            case .keyed(let operation): operation.keepsState
            case .external: false
            case .window(let window): if case .sliced = window.windows.kind { false } else { true }
            }
        }
    }

    /// Returns whether a stage's input is partitioned by key.
    ///
    /// Otherwise each upstream subtask feeds the subtask with the same index.
    package func isKeyed(_ stage: Int) -> Bool {
        self.graph.stages[stage].keyed?.isKeyed ?? self.graph.stages[stage].external?.isKeyed ?? true
    }

    /// Returns the operator ID that identifies the given stage in checkpoints, or nil if the stage is stateless.
    package func operatorID(of stage: Int) -> String? { self.graph.stages[stage].operatorID }

    /// Returns the index of the side output that an edge leads to, or nil if the edge leads to the main output or to
    /// another stage.
    package func side(of edge: Int) -> Int? {
        guard case .sink(let side) = self.graph.edges[edge].consumer else { return nil }
        return side
    }

    /// Returns the ID under which unaligned checkpoints store the in-flight input of a stage.
    package func channelsID(before stage: Int) -> String {
        "\(Self.channelsPrefix)\(stage + 1)/\(self.operatorID(of: stage) ?? "records")"
    }

    /// Returns the ID under which checkpoints store the watermark of a stage's input edge.
    package func portID(of edge: Int) -> String {
        let edge = self.graph.edges[edge]
        guard case .stage(let stage) = edge.consumer else { preconditionFailure("a sink has no watermark") }
        guard self.isDataflow else { return self.channelsID(before: stage) }
        return "\(self.graph.stages[stage].name)<\(self.graph.name(of: edge.producer))"
    }

    /// The prefix of the IDs that ``channelsID(before:)`` returns.
    package static let channelsPrefix = "channels/"

    /// Returns whether the functions of a keyed stage may call `alert`.
    package func alerts(in stage: Int) -> Bool {
        switch self.graph.stages[stage].keyed?.operation {
        case .process, .join, .pattern: true
        case .pass, .deduplicate, nil: false
        }
    }

    /// The ratio of the memory for a subtask's states to the additional memory for its clock timers.
    private static let clockTimerShare: Int = 4

    /// The same ratio for the records that wait to be sorted.
    static let sorterShare: Int = 2

    /// Creates a keyed stage.
    ///
    /// `form` is the record form that the sink expects. `cold` receives state that does not fit in memory; if it is
    /// nil, all state stays in memory. Without `stores`, records are not sorted, and late ones are dropped.
    /// `makeJoinStore` is called if the stage is a join. `clock` returns the
    /// milliseconds since 1970, and is called only if the stage's functions use the wall clock.
    package func makeKeyedStage(
        _ stage: Int,
        subtask: Int,
        form: OutputForm,
        tables: [LookupTable] = [],
        cold: (any ColdTier)? = nil,
        stores: BlockStoreFactory? = nil,
        makeJoinStore: () -> any JoinStore,
        clock: @escaping () -> Int64 = { 0 }
    ) -> KeyedStage {
        guard case .keyed(let operation) = self.stages[stage], let keyed = self.graph.stages[stage].keyed else {
            preconditionFailure("the stage is not a keyed stage")
        }
        let writes = self.graph.edges.contains { edge in
            if case .sink = edge.consumer { edge.producer == .stage(stage) } else { false }
        }
        let keepsKeys = writes && form == .messages && keyed.isKeyed
        let host = ProcessHost(
            jobName: self.name,
            keepsKeys: keepsKeys,
            hasTimers: operation.hasTimers,
            recordBytesLimit: self.limits.memoryBytes,
            context: RecordContext(tables: tables, lacksOrigins: true),
            clock: clock
        )
        var sorter: RecordSorter?
        if let stores, operation.keepsState {
            let budget: Int = self.stateBytesLimit / Self.sorterShare
            sorter = RecordSorter(
                by: keyed.operation.isOrdered ? .eventTime : .position,
                budgetBytes: budget,
                makeStore: stores
            )
        }
        return ProcessStage(
            operation,
            policy: self.policy,
            settings: self.settings(of: stage, keyed, keepsKeys: keepsKeys, cold: cold),
            machine: Machine(program: self.program, limits: self.limits, host: host),
            store: TieredStateStore(
                expires: operation.expires,
                spill: cold.map { KeyedSpill($0, bytesLimit: self.stateBytesLimit) }
            ),
            joinStore: { if case .join = operation { makeJoinStore() } else { nil } }(),
            sorter: sorter,
            history: self.makeHistory(of: stage, stores),
            routing: self.routing,
            subtask: subtask,
            deadLetters: self.makeDeadLetters()
        )
    }

    private func settings(
        of stage: Int,
        _ keyed: StreamGraph.Keyed,
        keepsKeys: Bool,
        cold: (any ColdTier)?
    ) -> ProcessSettings {
        ProcessSettings(
            keepsKeys: keepsKeys,
            carriesMetadata: self.graph.inputs(of: .stage(stage)).contains { self.graph.edges[$0].messages.usesSource },
            nilKeys: keyed.nilKeys,
            disorder: self.disorder(before: stage),
            keyCheck: JoinKeyCheck(join: self.graph.stages[stage].name, warnings: self.warnings),
            stateBytes: self.stateBytesLimit,
            clockSpill: cold.map { KeyedSpill($0, bytesLimit: self.stateBytesLimit / Self.clockTimerShare) },
            isOrdered: keyed.operation.isOrdered,
            merges: self.receivesPositions(stage),
            range: self.graph.stages[stage].range
        )
    }

    /// Creates the map stage for an edge between two stages.
    ///
    /// It shares the dead-letter buffer of the upstream stage.
    package func makeMapStage(
        edge: Int,
        tables: [LookupTable] = [],
        deadLetters: OutputBlock? = nil
    ) -> StreamMapStage {
        guard let compiled = self.edges[edge], case .stage(let stage) = self.graph.edges[edge].producer else {
            preconditionFailure("this edge has no separate stage")
        }
        var functions = StreamFunctions(
            usesRecordContext: tables.contains(where: \.hasVersions),
            map: .record(compiled.map),
            mapFieldCount: 0,
            emission: nil,
            time: nil,
            output: self.graph.edges[edge].messages,
            probe: compiled.probe
        )
        functions.sendsPositions = self.sendsPositions(on: edge)
        var map = self.makeMapStage(
            functions,
            of: self.graph.edges[edge],
            decode: DecodeStep(format: .json),
            order: self.order,
            context: RecordContext(tables: tables, lacksOrigins: true),
            deadLetters: deadLetters
        )
        let name = self.isDataflow ? self.graph.stages[stage].name : self.operatorID(of: stage) ?? "stage \(stage + 1)"
        _ = map.addSplit(named: name, latest: WatermarkTracker.none)
        return map
    }

    /// Creates the sink stage for an edge that leads to a sink.
    ///
    /// It shares the dead-letter buffer of the upstream stage.
    package func makeSinkStage(
        edge: Int,
        form: OutputForm,
        tables: [LookupTable] = [],
        deadLetters: OutputBlock? = nil
    ) -> SinkStage {
        guard let compiled = self.edges[edge] else { preconditionFailure("this edge has no separate stage") }
        let ((format, _, name), options) = (self.sink(self.side(of: edge)), self.graph.edges[edge].messages)
        let formatter = StreamFormatter(
            form: form,
            format: format,
            content: .records,
            warnings: self.warnings,
            sink: name
        )
        let host = SinkHost(
            formatter: MessageFormatter(formatter, options: options),
            marksCorrections: form == .messages && self.leadsToTopic(edge),
            context: RecordContext(tables: tables, lacksOrigins: true)
        )
        return SinkStage(
            machine: Machine(program: self.program, limits: self.limits, host: host),
            function: compiled.map,
            edge: edge,
            probe: compiled.probe,
            messages: options,
            policy: self.policy,
            name: "the end of \(self.name)",
            deadLetters: deadLetters
        )
    }
}

extension StreamWindows {
    /// The window configuration that sends records to a keyed stage individually, without pre-aggregation.
    static let records = StreamWindows(recordsOf: .values)

    private init(recordsOf layout: WindowLayout) {
        self.kind = .global
        self.layout = layout
        self.takesAggregates = false
        self.allowedLateness = 0
        self.trigger = TriggerSpecification()
        self.isOfRecords = true
    }
}
