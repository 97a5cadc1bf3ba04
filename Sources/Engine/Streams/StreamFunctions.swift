internal import FluentSyntax
package import JobPlan

/// The window configuration of a stream.
package struct StreamWindows: Sendable {
    package enum Kind: Hashable, Sendable {
        /// Tumbling and sliding windows, which consist of slices.
        case sliced(SliceGrid)
        case session(gap: Int64)
        case count(count: Int64, slide: Int64)
        /// A global window with early firings.
        ///
        /// A global window without early firings is a single slice instead; see ``SliceGrid/everything``.
        case global
    }

    package let kind: Kind
    package internal(set) var layout: WindowLayout

    /// Whether the reduce function operates on aggregates, which are then pre-computed upstream.
    package let takesAggregates: Bool
    package let allowedLateness: Int64
    package let trigger: TriggerSpecification

    /// Whether the consumer is a keyed stage instead of a window.
    var isOfRecords = false

    /// Whether records are pre-aggregated by time slice and key instead of being sent individually.
    ///
    /// This is false with a count trigger, which must receive each record.
    var isAggregated: Bool {
        if case .sliced = self.kind { return self.trigger.earlyCount == nil }
        return false
    }

    /// Whether windows can fire before their end.
    var firesEarly: Bool { self.trigger.earlyCount != nil || self.trigger.earlyMilliseconds != nil }

    /// Creates the configuration, or throws if the window's time zone is unknown or an aggregate cannot be compiled.
    init(_ planned: StreamGraph.Window, _ limits: MachineLimits, at range: SourceRange) throws(CompilationError) {
        let (window, reduce, trigger) = (planned.specification, planned.reduce, planned.trigger)
        let firesEarly = trigger.earlyCount != nil || trigger.earlyMilliseconds != nil
        let isOneSlice = window == .global && !firesEarly
        self.kind =
            switch window {
            case .tumbling(let size, let offset): .sliced(SliceGrid(size: size, slide: size, offset: offset))
            case .clock(let window): .sliced(try window.grid(limits.timeZones, at: range))
            case .sliding(let size, let slide): .sliced(SliceGrid(size: size, slide: slide))
            case .session(let gap): .session(gap: gap)
            case .count(let count, let slide): .count(count: count, slide: slide)
            case .global: firesEarly ? .global : .sliced(.everything)
            }
        let collectsTimes: Bool = !ReleasedStreams.areRequired
        switch reduce {
        case .general:
            let aggregates: [WindowAggregate] = WindowLayout.values.columns.map(\.aggregate)
            self.layout = WindowLayout(aggregates, keepsSpan: isOneSlice, collectsTimes: collectsTimes)
            self.takesAggregates = false
        case .aggregates(let aggregates, _):
            var layout = WindowLayout(aggregates, keepsSpan: isOneSlice, collectsTimes: collectsTimes)
            for aggregate in aggregates {
                guard let accumulator = aggregate.accumulator else { continue }
                layout.accumulators.append(try CompiledAccumulator(accumulator, limits, at: aggregate.range))
            }
            self.layout = layout
            self.takesAggregates = true
        }
        self.allowedLateness = planned.allowedLateness
        self.trigger = trigger
    }
}

/// The out-of-orderness and size limits of a stream subtask.
package struct StreamLimits: Sendable {
    /// The assumed ordering of event times within a split.
    package let order: TimeOrder

    /// The size limit in bytes for the pre-aggregation tables.
    package let tableBytes: Int
    package let batchBytes: Int

    package init(order: TimeOrder, tableBytes: Int, batchBytes: Int) {
        self.order = order
        self.tableBytes = tableBytes
        self.batchBytes = batchBytes
    }
}

/// The compiled functions of a stream that are called for each record.
struct StreamFunctions: Sendable {
    /// Whether the functions access any context besides the record itself.
    let usesRecordContext: Bool
    let map: MapCall
    let mapFieldCount: Int

    /// The fast path for the map function, or nil if the virtual machine must run it.
    let emission: FieldEmission?
    let time: StreamTimeCall?

    /// Whether a stage uses event time, so that every record must have one.
    var needsTime = true

    /// The options that control which parts of source messages are preserved in the stream's output.
    var output = MessageOptions()
    var probe = ProbeFunctions()

    /// Whether emitted records are written unchanged to a sink of JSON lines; see ``FormattedRecords``.
    var formatsRecords = false

    /// Whether each record carries its ``MergePosition``.
    var sendsPositions = false

    /// The map function in the form that runs on JSON lines if ``formatsRecords`` is set, or nil if it has none.
    var lineProgram: LineProgram?

    /// Calls the map function with the decoder's current record.
    @inline(__always)
    func callMap(_ machine: inout Machine<StreamMapHost>, _ box: SplitDecoder) throws(EvaluationError) {
        if box.hasFields, let emission = self.emission {
            if unsafe machine.host.emit(emission, of: box.fieldStart) { return }
            machine.host.truncateToMark()
        }
        try self.runMap(&machine, box)
    }

    private func runMap(_ machine: inout Machine<StreamMapHost>, _ box: SplitDecoder) throws(EvaluationError) {
        switch self.map {
        case .record(let function):
            _ = try machine.call(function, box.record)
        case .keyAndRecord(let function):
            _ = try machine.call(function, box.key, box.record)
        case .fields(let function, let whole, let takesKey):
            if box.hasFields {
                try self.callFields(function, takesKey: takesKey, &machine, box)
            } else if takesKey {
                _ = try machine.call(whole, box.key, box.record)
            } else {
                _ = try machine.call(whole, box.record)
            }
        }
    }

    @inline(__always)
    private func callFields(
        _ function: FunctionIndex,
        takesKey: Bool,
        _ machine: inout Machine<StreamMapHost>,
        _ box: SplitDecoder
    ) throws(EvaluationError) {
        if takesKey {
            let fields = (0..<self.mapFieldCount).map { box.field($0) }
            _ = try machine.call(function, [box.key] + fields)
            return
        }
        _ = try machine.call(function, with: unsafe Elements(start: box.fieldStart, count: self.mapFieldCount))
    }
}

/// The compiled `:time` function.
struct StreamTimeCall: Sendable {
    /// A variant of the function that takes individual fields, and the number of those fields, or nil if it needs the
    /// whole record.
    let overFields: (function: FunctionIndex, count: Int)?
    let whole: FunctionIndex

    /// Whether the function returns a field unchanged.
    let isField: Bool

    /// The field that the function returns from a whole record, or nil if it does anything else.
    let fieldName: [UInt8]?

    @inline(__always)
    func call(
        _ machine: inout Machine<StreamMapHost>,
        _ box: SplitDecoder,
        fieldStart: Int
    ) throws(EvaluationError) -> Value {
        if self.isField, box.hasFields { return box.field(fieldStart) }
        guard let (function, count) = self.overFields, box.hasFields else {
            if let name = self.fieldName, let time = box.record.field(named: name), time.has(.integer) { return time }
            return try machine.call(self.whole, box.record)
        }
        if count == 1 { return try machine.call(function, box.field(fieldStart)) }
        return try machine.call(function, (0..<count).map { box.field(fieldStart + $0) })
    }
}
