package import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The concrete type of the keyed stage that a stream's subtasks run.
package typealias KeyedStage = ProcessStage<TieredStateStore>

/// A compiled stage of a stream plan.
struct CompiledStage: Sendable {
    let operation: ProcessOperation
    /// The function that is applied to the stage's output records.
    let map: FunctionIndex
    let probe: ProbeFunctions

    init(
        _ stage: StreamStage,
        probe: ProbeFunctions,
        allowedLateness: Int64,
        _ compiler: inout ProgramCompiler
    ) throws(CompilationError) {
        self.probe = probe
        switch stage.operation {
        case .pass: self.operation = .pass
        case .deduplicate(let within):
            self.operation = .deduplicate(within: within, kept: within + allowedLateness)
        case .join(let join):
            self.operation = .join(
                JoinOperation(
                    from: join.from,
                    to: join.to,
                    lateness: allowedLateness,
                    function: try compiler.add(join.function),
                    range: join.range
                )
            )
        case .process(let functions):
            let onEvent = try compiler.add(functions.onEvent.discardingResult)
            let onTimer = try functions.onTimer.map { closure throws(CompilationError) in
                try compiler.add(closure.takingTimerName.discardingResult)
            }
            self.operation = .process(onEvent: onEvent, onTimer: onTimer, timeToLive: functions.timeToLive)
        }
        self.map = try compiler.add(stage.map.discardingResult)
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
    /// Whether the operation's state expires.
    fileprivate var expires: Bool {
        switch self {
        case .pass, .process(_, _, nil): false
        case .deduplicate, .process, .join: true
        }
    }

    /// Whether the operation has keyed state.
    var keepsState: Bool {
        if case .pass = self { return false }
        return true
    }

    fileprivate var hasTimers: Bool {
        guard case .process(_, .some, _) = self else { return false }
        return true
    }
}

extension CompiledStream {
    /// The number of stages after the source stage: the keyed stages, plus the window stage if there is one.
    package var stageCount: Int { self.stages.count + (self.windows == nil ? 0 : 1) }

    /// Whether any stage has keyed state or per-key windows.
    package var keepsKeys: Bool {
        let hasOwnWindows =
            switch self.windows?.kind {
            case nil, .sliced: false
            case .session, .count, .global: true
            }
        return hasOwnWindows || self.stages.contains { $0.operation.keepsState }
    }

    /// Returns whether a stage's input is partitioned by key.
    ///
    /// Otherwise each upstream subtask feeds the subtask with the same index.
    package func isKeyed(_ stage: Int) -> Bool { stage >= self.plan.stages.count || self.plan.stages[stage].isKeyed }

    /// Returns the operator ID that identifies the given stage in checkpoints, or nil if the stage is stateless.
    package func operatorID(of stage: Int) -> String? {
        stage < self.plan.stages.count ? self.plan.stages[stage].operatorID : Self.windowOperatorID
    }

    /// Returns the ID under which unaligned checkpoints store the in-flight input of a stage.
    package func channelsID(before stage: Int) -> String {
        "\(Self.channelsPrefix)\(stage + 1)/\(self.operatorID(of: stage) ?? "records")"
    }

    /// The prefix of the IDs that ``channelsID(before:)`` returns.
    package static let channelsPrefix = "channels/"

    /// Returns whether the functions of a keyed stage may call `alert`.
    package func alerts(in stage: Int) -> Bool {
        switch self.plan.stages[stage].operation {
        case .process, .join: true
        case .pass, .deduplicate: false
        }
    }

    /// The state schema of each keyed stage, keyed by operator ID.
    var stageShapes: [String: String] {
        var shapes: [String: String] = [:]
        for stage in self.plan.stages {
            if let id = stage.operatorID { shapes[id] = stage.shape }
        }
        return shapes
    }

    /// Creates a keyed stage.
    ///
    /// `form` is the record form that the sink expects. `cold` receives state that does not fit in memory; if it is
    /// nil, all state stays in memory.
    package func makeKeyedStage(
        _ stage: Int,
        subtask: Int,
        form: OutputForm,
        tables: [LookupTable] = [],
        cold: (any ColdTier)? = nil
    ) -> KeyedStage {
        let operation = self.stages[stage].operation
        let isLast = stage + 1 == self.stageCount
        let keepsKeys = isLast && form == .messages && self.isKeyed(stage)
        let disorder: Int64 = if case .bounded(let bound) = self.order { bound } else { 0 }
        let host = ProcessHost(
            jobName: self.name,
            keepsKeys: keepsKeys,
            hasTimers: operation.hasTimers,
            recordBytesLimit: self.limits.memoryBytes,
            context: RecordContext(tables: tables)
        )
        return ProcessStage(
            operation,
            policy: self.policy,
            settings: ProcessSettings(
                keepsKeys: keepsKeys,
                carriesMetadata: self.plan.definition.outputMessages.usesSource,
                nilKeys: self.plan.stages[stage].nilKeys,
                disorder: disorder
            ),
            machine: Machine(program: self.program, limits: self.limits, host: host),
            store: TieredStateStore(
                expires: operation.expires,
                spill: cold.map { KeyedSpill($0, bytesLimit: self.stateBytesLimit) }
            ),
            routing: self.routing,
            subtask: subtask,
            deadLetters: self.makeDeadLetters()
        )
    }

    /// Creates the map stage between the given keyed stage and the next stage.
    ///
    /// It writes to the same dead-letter buffer as the keyed stage.
    package func makeMapStage(
        after stage: Int,
        tables: [LookupTable] = [],
        deadLetters: OutputBlock? = nil
    ) -> StreamMapStage {
        var map = self.makeMapStage(
            StreamFunctions(
                usesRecordContext: false,
                map: .record(self.stages[stage].map),
                mapFieldCount: 0,
                emission: nil,
                time: nil,
                output: self.plan.definition.outputMessages,
                probe: self.stages[stage].probe
            ),
            columnCount: self.plan.stages[stage].columnCount,
            decode: DecodeStep(format: .json),
            feeding: stage + 1,
            context: RecordContext(tables: tables),
            deadLetters: deadLetters
        )
        let name = self.plan.stages[stage].operatorID ?? "stage \(stage + 1)"
        _ = map.addSplit(named: name, latest: WatermarkTracker.none)
        return map
    }

    /// Creates the final stage of a stream that has no window.
    ///
    /// It writes to the same dead-letter buffer as the preceding keyed stage.
    package func makeSinkStage(
        form: OutputForm,
        tables: [LookupTable] = [],
        deadLetters: OutputBlock? = nil
    ) -> SinkStage {
        guard let last = self.stages.last else { preconditionFailure("a stream without a window must have a stage") }
        let formatter = StreamFormatter(
            form: form,
            format: self.plan.definition.settings.sinkFormat,
            content: .records,
            warnings: self.warnings
        )
        let options = self.plan.definition.outputMessages
        let host = SinkHost(
            formatter: MessageFormatter(formatter, options: options),
            context: RecordContext(tables: tables)
        )
        return SinkStage(
            machine: Machine(program: self.program, limits: self.limits, host: host),
            function: last.map,
            probe: last.probe,
            usesSource: options.usesSource,
            policy: self.policy,
            name: "the records of \(self.name)",
            deadLetters: deadLetters
        )
    }
}

extension StreamWindows {
    /// The configuration for records that are sent to a keyed stage individually.
    static let records = StreamWindows(recordsOf: .values)

    private init(recordsOf layout: WindowLayout) {
        self.kind = .global
        self.layout = layout
        self.takesAggregates = false
        self.allowedLateness = 0
        self.trigger = TriggerSpecification()
    }
}
