package import ConnectorKit
internal import CoreTypes
package import FluentSyntax
package import JobPlan
internal import MemoryShare

/// A job graph together with its compiled lambdas.
///
/// It creates the stages that subtasks run.
///
/// Isolation: immutable; any thread may create stages.
package final class CompiledJob: Sendable {
    package let graph: JobGraph
    private let program: CompiledProgram
    private let map: MapCall
    private let combine: CombineStep.Method?
    private let reduce: ReduceCall?
    package let decode: DecodeStep
    private let output: RecordFormat
    private let isSorted: Bool
    private let valueOrder: ValueOrder?
    private let limits: MachineLimits
    private let columns: [IntegerColumn]?
    private let kernel: KernelPlan?
    private let routing: Routing?
    private let source: SourceFile?
    private let recordUse: RecordUse

    /// The maximum length of a line, in bytes.
    ///
    /// A longer line is an error.
    package static let lineBytesLimit = 16 << 20

    /// Whether the map function runs as vectorised kernels.
    ///
    /// If not, it runs entirely on the register machine.
    package var hasKernels: Bool { self.kernel != nil }

    /// Whether the map always produces the same output from the same records.
    package var isRepeatable: Bool { self.program.isRepeatable }

    package var warnings: DataWarnings? { self.limits.warnings }

    /// The lookup tables that the job's functions use, ordered by table number.
    package var tables: [ConnectorCall] { self.program.tables }

    /// The size in bytes of the batches that are sent through the shuffle.
    package static var batchBytes: Int { MapOutput.batchBytes }

    /// Compiles the lambdas of the given graph.
    ///
    /// `source` is the program's source file, which dead letters use to report where a lambda failed.
    package init(_ graph: JobGraph, limits: MachineLimits, source: SourceFile? = nil) throws(CompilationError) {
        let parts = GraphParts(graph)
        self.source = source
        self.recordUse = RecordUse(parts.map.whole)
        var compiler = ProgramCompiler()
        self.graph = graph
        self.limits = limits
        self.decode = parts.projects ? parts.decode : DecodeStep(format: parts.decode.format, lines: parts.decode.lines)
        self.output = parts.output
        self.isSorted = parts.isSorted
        self.valueOrder = parts.exchange?.valueOrder
        let whole = try compiler.add(parts.map.whole.closure.discardingResult)
        if parts.projects {
            let projected = try compiler.add(parts.map.closure.discardingResult)
            self.map = .fields(projected, whole: whole, takesKey: parts.map.takesKey)
        } else {
            self.map = parts.map.takesKey ? .keyAndRecord(whole) : .record(whole)
        }
        self.columns = parts.aggregateColumns
        self.combine = try parts.combine.flatMap { combine throws(CompilationError) in
            try Self.compile(combine, with: &compiler)
        }
        self.reduce = try parts.reduce.map { reduce throws(CompilationError) in
            try Self.compile(reduce, keepsStates: parts.aggregateColumns != nil, with: &compiler)
        }
        self.routing = parts.exchange.map { exchange in
            Routing(
                keyGroupCount: exchange.keyGroupCount,
                partitionCount: exchange.partitionCount,
                subtaskCount: graph.stages[graph.stages.count - 1].parallelism
            )
        }
        self.kernel = graph.kernelsEnabled ? Self.kernelPlan(parts, policy: graph.onError) : nil
        self.program = compiler.finish()
    }

    /// Returns the kernel plan for the map, or nil if kernels could change the visible result.
    ///
    /// A record that falls back to the register machine may already have emitted pairs, which would have to be
    /// retracted if the error policy then skipped the record. Such a record is also processed after the rest of its
    /// batch, and the pairs of a second `emit` follow all pairs of the first. This reordering is visible if pairs are
    /// written without a shuffle.
    private static func kernelPlan(_ parts: GraphParts, policy: ErrorPolicy) -> KernelPlan? {
        guard let plan = KernelPlan(parts.map, decode: parts.decode) else { return nil }
        let isWritten = parts.exchange == nil
        if isWritten, plan.canBail || plan.emitCount != 1 { return nil }
        guard case .fail = policy else { return plan.canBail ? nil : plan }
        return plan
    }

    private static func compile(
        _ reduce: ReduceFunction,
        keepsStates: Bool,
        with compiler: inout ProgramCompiler
    ) throws(CompilationError) -> ReduceCall {
        switch reduce {
        case .general(let closure):
            return .general(try compiler.add(closure.discardingResult))
        case .aggregates(let aggregates) where keepsStates:
            if let passed = aggregates.passedThrough { return .passThrough(passed) }
            return .aggregates(aggregates.aggregates, try compiler.add(aggregates.closure.discardingResult))
        case .aggregates(let aggregates):
            return .general(try compiler.add(aggregates.overValues.discardingResult))
        }
    }

    /// Compiles a combiner.
    ///
    /// Returns nil if the shuffle transfers partial aggregates instead of values.
    private static func compile(
        _ combine: CombineFunction,
        with compiler: inout ProgramCompiler
    ) throws(CompilationError) -> CombineStep.Method? {
        switch combine {
        case .partialStates: return nil
        case .builtin(.sum): return .aggregate(.sum)
        case .builtin(.min): return .aggregate(.min)
        case .builtin(.max): return .aggregate(.max)
        case .builtin(let builtin):
            let nowhere = SourceRange(start: 0, end: 0)
            return .function(try compiler.add(function: .builtin(builtin), argumentCount: 1, at: nowhere))
        case .closure(let closure): return .function(try compiler.add(closure))
        }
    }

    private var combineStep: CombineStep? {
        self.combine.map { method in
            CombineStep(
                method: method,
                program: self.program,
                limits: self.limits,
                policy: self.policy,
                tableBytes: MemoryShare.scaled(Int(self.graph.memory.combineTableBytes))
            )
        }
    }

    /// The framing that the source must use to deliver data.
    package var framing: Framing {
        switch self.decode.format {
        case .text, .json, .typed: .lines(lengthLimit: Self.lineBytesLimit)
        case .csv: .stream
        case .bytes, .stored: .whole(lengthLimit: self.limits.memoryBytes)
        }
    }

    /// The framing that the source must use to list splits.
    ///
    /// CSV files are split like line-oriented files, and ``TableParts`` finds the record boundaries.
    package var listingFraming: Framing {
        guard case .csv = self.decode.format else { return self.framing }
        return .lines(lengthLimit: Self.lineBytesLimit)
    }

    /// The scanner that finds record boundaries in splits of CSV files, or nil if the job does not read CSV.
    package var tableParts: TableParts? { TableParts(self.decode) }

    /// Returns the given source, wrapped in an adapter if the job's input format requires one.
    package func recordSource(_ source: any Source) -> any Source {
        guard case .json = self.decode.format else { return source }
        return JSONDocumentSource(source, use: self.recordUse)
    }

    private var policy: RecordPolicy {
        switch self.graph.onError {
        case .fail: .fail
        case .skip, .deadLetter: .skip
        }
    }

    /// Creates a stage that reads splits.
    ///
    /// It writes to `sink` if the job has no shuffle, and to `deadLetters` if the error policy requires it.
    package func makeMapStage(
        subtask: Int,
        attempt: Int,
        sink: any Sink,
        deadLetters: (any Sink)?,
        tables: [LookupTable] = []
    ) throws(EngineError) -> MapStage {
        do throws(ConnectorError) {
            let route = try self.route(subtask: subtask, attempt: attempt, sink: sink)
            let output = MapOutput(
                route,
                policy: self.policy,
                batchBytes: self.batchBytes,
                recordBytesLimit: self.limits.memoryBytes,
                context: RecordContext(tables: tables),
                warnings: self.warnings
            )
            let rejected = try self.rejectedWriter(subtask: subtask, attempt: attempt, sink: deadLetters, beside: route)
            let kernel = MapKernel(self.kernel, output: output)
            return MapStage(
                machine: Machine(program: self.program, limits: self.limits, host: output),
                function: self.map,
                kernel: kernel,
                decoder: RecordDecoder(self.decode, warnings: self.warnings),
                policy: self.policy,
                deadLetters: rejected
            )
        } catch {
            throw .connector(error)
        }
    }

    /// Creates the writer for skipped records.
    ///
    /// If creation fails, the output writer in `route` is discarded too.
    private func rejectedWriter(
        subtask: Int,
        attempt: Int,
        sink: (any Sink)?,
        beside route: MapOutput.Route
    ) throws(ConnectorError) -> (any SinkWriter)? {
        do {
            return try sink?.makeWriter(partition: subtask, attempt: attempt, contentType: .json)
        } catch {
            route.discard()
            throw error
        }
    }

    /// The size of a batch in bytes.
    ///
    /// It is capped at the hash table's memory limit, so that a single batch cannot overflow a small table.
    private var batchBytes: Int {
        Int(min(Int64(MapOutput.batchBytes), self.graph.memory.tableLimitBytes ?? .max))
    }

    private func route(subtask: Int, attempt: Int, sink: any Sink) throws(ConnectorError) -> MapOutput.Route {
        guard let routing = self.routing else {
            let content = PairFormatter(format: self.output).content
            return .write(
                self.output,
                try sink.makeWriter(partition: subtask, attempt: attempt, contentType: content)
            )
        }
        guard let columns = self.columns else {
            return self.combineStep.map { .combine($0, routing) } ?? .ship(routing)
        }
        return .aggregate(columns, tableBytes: Int(self.graph.memory.combineTableBytes), routing)
    }

    /// The minimum memory budget for tracking distinct values.
    ///
    /// Spilling a smaller amount to disk is not worthwhile.
    private static let distinctBytesMinimum = 4 << 20

    private func groupCombiner() -> GroupCombiner? {
        guard let step = self.combineStep else { return nil }
        return GroupCombiner(step)
    }

    /// The part of a reduce table's memory that is reserved for sorting the values of a key.
    private var sortBytes: Int { self.valueOrder == nil ? 0 : Int(self.graph.memory.reduceTableBytes) / 4 }

    private func sorter(store: any SpillStore) -> ValueSorter? {
        guard let order = self.valueOrder else { return nil }
        // A buffer that grows or is being sorted needs up to twice its size.
        return ValueSorter(
            order: order,
            bytesLimit: self.sortBytes / 2,
            valueBytesLimit: self.limits.memoryBytes,
            store: store
        )
    }

    /// Creates the reduce stage, which follows the shuffle.
    ///
    /// It writes to `deadLetters` if the error policy requires it.
    package func makeReduceStage(
        subtask: Int,
        attempt: Int,
        sink: any Sink,
        deadLetters: (any Sink)?,
        store: any SpillStore,
        tables known: [LookupTable] = []
    ) -> ReduceStage {
        guard let routing = self.routing, let reduce = self.reduce else {
            preconditionFailure("only a job with a shuffle has a reduce stage")
        }
        let tables = ReduceTables(
            kind: self.columns.map { .aggregates($0) } ?? .groups,
            combiner: self.groupCombiner(),
            routing: routing,
            bytesLimit: Int(self.graph.memory.reduceTableBytes) - self.sortBytes,
            store: store
        )
        let writer = PartitionWriter(
            sink: sink,
            attempt: attempt,
            partitions: self.graph.partitions(ofSubtask: subtask),
            format: self.output,
            warnings: self.warnings
        )
        let host = ReduceHost(
            output: writer,
            store: store,
            isStaging: self.policy != .fail,
            distinctBytesLimit: max(
                MemoryShare.scaled(Int(self.graph.memory.reduceTableBytes)) / 4,
                Self.distinctBytesMinimum
            ),
            sorter: self.sorter(store: store),
            context: RecordContext(tables: known)
        )
        let emitter = ReduceEmitter(
            call: reduce,
            machine: Machine(program: self.program, limits: self.limits, host: host),
            policy: self.policy,
            deadLetters: deadLetters.map { sink in
                // The map stage's dead-letter writers use the lower partition numbers.
                DeadLetterWriter(
                    sink: sink,
                    partition: self.graph.stages[0].parallelism + subtask,
                    attempt: attempt,
                    job: self.graph.name,
                    source: self.source
                )
            },
            knowsValueCounts: self.columns?.contains(.count) ?? true
        )
        return ReduceStage(tables: tables, emitter: emitter, isSorted: self.isSorted)
    }
}

/// The steps of a job graph, grouped by kind.
private struct GraphParts {
    let decode: DecodeStep
    let map: MapFunction
    let output: RecordFormat
    let isSorted: Bool
    private(set) var combine: CombineFunction?
    private(set) var exchange: Exchange?
    private(set) var reduce: ReduceFunction?

    init(_ graph: JobGraph) {
        var decode: DecodeStep?
        var map: MapFunction?
        var output = (format: RecordFormat.text, isSorted: false)
        for step in graph.stages.flatMap(\.operators) {
            switch step.kind {
            case .decode(let found): decode = found
            case .map(let found): map = found
            case .combine(let found): self.combine = found
            case .shuffle(let found): self.exchange = found
            case .reduce(let found): self.reduce = found
            case .format(let format, let isSorted): output = (format, isSorted)
            case .source, .merge, .sink: break
            }
        }
        guard let decode, let map else { preconditionFailure("a job must have a decode step and a map step") }
        self.decode = decode
        self.map = map
        self.output = output.format
        self.isSorted = output.isSorted
    }

    /// Whether projection pushdown applies, so that only the fields used by the map function are decoded.
    ///
    /// This requires every field's default value to be a simple value.
    var projects: Bool {
        guard let fields = self.map.fields else { return false }
        var arena = Arena(limitBytes: 16 << 20)
        return fields.allSatisfy { $0.absentValue.simpleValue(in: &arena) != nil }
    }

    /// The columns that the shuffle aggregates, or nil if it transfers unaggregated values.
    var aggregateColumns: [IntegerColumn]? {
        guard case .partialStates(let calls) = self.exchange?.payload else { return nil }
        let isPlain = calls.allSatisfy { $0.input == nil && $0.kind != .countDistinct }
        return isPlain ? Aggregation.columns(for: calls.map(\.kind)) : nil
    }
}

extension Closure {
    /// A copy of the closure, rewritten to discard its result and return nil.
    ///
    /// A job uses only the pairs that its function emits, so a loop in the function need not build a result list.
    var discardingResult: Closure {
        let range = self.lambda.body.range
        let nothing = Expression(.constant(.nil), range: range)
        return Closure(
            lambda: Lambda(
                name: self.lambda.name,
                parameters: self.lambda.parameters,
                body: Expression(.sequence([self.lambda.body, nothing]), range: range),
                captured: self.lambda.captured,
                range: self.lambda.range
            ),
            captured: self.captured,
            globals: self.globals
        )
    }
}

extension AggregateReduce {
    /// The reduce function's aggregate if the function only emits one aggregate under the input key, and otherwise nil.
    fileprivate var passedThrough: AggregateCall? {
        let parameters = self.closure.lambda.parameters
        guard self.aggregates.count == 1,
            case .builtin(.emit, let arguments) = self.closure.lambda.body.kind,
            case .variable(parameters[0]) = arguments[0].kind,
            case .variable(parameters[1]) = arguments[1].kind
        else { return nil }
        return self.aggregates[0]
    }

    /// An equivalent reduce function that takes a sequence of values.
    ///
    /// It is used when the shuffle sends values instead of partial aggregates.
    fileprivate var overValues: Closure {
        let lambda = self.closure.lambda
        // A program's own variables never have negative IDs.
        let values = Variable(id: -1_000, name: "values")
        let bindings = zip(lambda.parameters.dropFirst(), self.aggregates).map { parameter, call in
            var argument = Expression(.variable(values), range: call.range)
            if let input = call.input {
                let function = Expression(.constant(.function(input)), range: call.range)
                argument = Expression(.builtin(.map, arguments: [function, argument]), range: call.range)
            }
            return Binding(parameter, Expression(.builtin(call.kind.builtin, arguments: [argument]), range: call.range))
        }
        let body = Expression(.let(bindings, body: lambda.body), range: lambda.body.range)
        return Closure(
            lambda: Lambda(
                name: lambda.name,
                parameters: [lambda.parameters[0], values],
                body: body,
                captured: lambda.captured,
                range: lambda.range
            ),
            captured: self.closure.captured,
            globals: self.closure.globals
        )
    }
}

extension AggregateKind {
    fileprivate var builtin: Builtin {
        switch self {
        case .sum: .sum
        case .count: .count
        case .min: .min
        case .max: .max
        case .mean: .mean
        case .countDistinct: .countDistinct
        }
    }
}
