package import FluentSyntax

/// An evaluated and validated `define-streaming-job` or `define-stream-processor` form, which is the input to the
/// planner.
package struct StreamDefinition: Sendable {
    package let name: String
    package let kind: JobForm.Kind
    package let input: ConnectorCall

    /// The sink, or nil to write to standard output.
    package let output: ConnectorCall?

    /// The map function, which takes either a record or a key and a record.
    ///
    /// It emits a key and ``columnCount`` values. A single value is emitted directly, and multiple values as a list. If
    /// there are no values, nil is emitted.
    package let map: Closure
    package let columnCount: Int

    /// The combiner, which is a builtin or a closure that takes a list of values.
    ///
    /// It is not guaranteed to run.
    package let combiner: Constant?

    /// The keyed stages between ``map`` and the window or sink, in order.
    package let stages: [StreamStage]

    /// The function that computes the result for a key and window, or nil if there is no window.
    ///
    /// In a `define-stream-processor`, it emits the group (a list of keys, or nil) and the output record, a map that
    /// includes the group's fields.
    package let reduce: WindowReduce?

    /// The window, or nil if there is none.
    ///
    /// A stream without a window has at least one stage, and its last stage writes to the sink.
    package let window: WindowSpecification?

    /// A canonical description of the window's grouping key.
    ///
    /// Two streams with equal descriptions group records in the same way.
    package let grouping: String
    package let settings: Settings

    /// The source range of the whole form.
    package let range: SourceRange

    /// The evaluated options by name.
    ///
    /// Another process can rebuild the definition from these and the program source.
    package internal(set) var optionValues: [String: Constant] = [:]

    /// What determines each stateful operator's state, indexed by the operator's name in checkpoints.
    package internal(set) var stateInputs: [String: StateInputs] = [:]

    /// The step traces of a processor: one for the steps before the first keyed stage, and one after each stage.
    var traces: [StepTrace] = []

    /// The graph of a `define-dataflow`, or nil for the other forms.
    ///
    /// If it is set, ``stages`` and ``window`` are empty, and ``map`` is the first source's map function.
    package let dataflow: StreamGraph?

    /// The name of the window operator in checkpoints.
    package static let windowOperatorID = "window"

    package init(
        name: String,
        kind: JobForm.Kind,
        endpoints: (input: ConnectorCall, output: ConnectorCall?),
        map: (closure: Closure, columnCount: Int),
        combiner: Constant? = nil,
        stages: [StreamStage] = [],
        reduce: WindowReduce?,
        window: WindowSpecification?,
        grouping: String,
        settings: Settings,
        dataflow: StreamGraph? = nil,
        range: SourceRange
    ) {
        self.dataflow = dataflow
        self.name = name
        self.kind = kind
        self.input = endpoints.input
        self.output = endpoints.output
        self.map = map.closure
        self.columnCount = map.columnCount
        precondition(window != nil || !stages.isEmpty || dataflow != nil, "a stream must have at least one stage")
        self.combiner = combiner
        self.stages = stages
        self.reduce = reduce
        self.window = window
        self.grouping = grouping
        self.settings = settings
        self.range = range
    }

    /// The options that have defaults.
    package struct Settings: Sendable {
        /// The function that returns a record's event time in milliseconds since 1970.
        ///
        /// If nil, the source provides the time.
        package var time: Closure?

        /// The maximum out-of-orderness of event times, in milliseconds.
        ///
        /// If nil, the source's default applies.
        package var outOfOrdernessBound: Int64?

        /// The idle timeout in milliseconds, after which a split that has caught up no longer holds back the watermark.
        ///
        /// It is `Int64.max` if splits never become idle.
        package var idleAfter: Int64 = 10_000
        /// Whether a SQL table has set ``idleAfter``, and has thereby accepted that a pause makes rows late.
        package var hasIdleAfter: Bool = false

        /// Whether event time follows the clock while all splits are idle.
        package var advancesWhenIdle = false

        /// The maximum event-time drift in milliseconds between a split and the slowest split, or nil for no limit.
        package var driftLimit: Int64?

        /// How far a record's time may be ahead of the wall clock and still advance event time, in milliseconds.
        ///
        /// If nil, the limit depends on whether the source follows the clock.
        package var futureLimit: Int64?

        /// The allowed lateness in milliseconds.
        ///
        /// Late records still update a window's result for this long after the window ends.
        package var allowedLateness: Int64 = 0
        package var hasAllowedLateness: Bool = false

        /// The size up to which closed windows and past records are kept for late records.
        package var historyBytes: Int64 = 1 << 30
        package var trigger = TriggerSpecification()

        /// Whether the program omitted the window's slide, so that ``WindowSpecification/slideStandard(ofSize:)``
        /// applies.
        package var hasStandardSlide = false

        /// The sink for records that arrive too late.
        ///
        /// If nil, they are only counted.
        package var late: ConnectorCall?

        /// The sink for `alert`.
        ///
        /// If nil, alerts are written to standard output as JSON lines.
        package var alerts: ConnectorCall?
        /// The side outputs that functions and steps write to.
        package var sides: [SideOutput] = []
        package var format = RecordFormat.json
        package var sinkFormat = RecordFormat.text
        package var onError = ErrorPolicy.fail

        /// The memory budget, at least ``JobDefinition/memoryMinimumBytes``.
        ///
        /// If nil, the job runner chooses it.
        package var memoryBytes: Int64?

        package init() {}
    }
}

/// The specification of a stream's windows.
///
/// Times are in milliseconds.
package enum WindowSpecification: Hashable, Sendable {
    /// Windows that start at multiples of a positive `size`, shifted by an `offset` in `0 ..< size`.
    case tumbling(size: Int64, offset: Int64)
    /// Windows that are aligned to the wall clock of a time zone.
    case clock(ClockWindow)
    /// Windows of length `size` that start every `slide` milliseconds.
    ///
    /// `slide` is positive and may exceed `size`.
    case sliding(size: Int64, slide: Int64)
    /// A session window, which ends when no record has arrived for its key within `gap` milliseconds.
    ///
    /// `gap` is positive.
    case session(gap: Int64)
    /// A window that contains a key's last `count` records and fires after every `slide` records.
    case count(count: Int64, slide: Int64)
    /// A single window that lasts until the end of the input.
    case global

    /// Returns the default slide, which is a tenth of the size but at least one millisecond.
    package static func slideStandard(ofSize size: Int64) -> Int64 { max(size / 10, 1) }
}

/// The conditions under which a window fires before and after the watermark passes its end.
package struct TriggerSpecification: Hashable, Sendable {
    /// The wall-clock interval in milliseconds between early firings.
    ///
    /// Early firings occur only while records are arriving.
    package var earlyMilliseconds: Int64?

    /// The number of records per key and window between early firings.
    package var earlyCount: Int64?

    /// Whether each accepted late record fires its window again immediately.
    ///
    /// Otherwise late records are batched until the watermark advances.
    package var firesOnEachLateRecord = true

    package init() {}
}

/// The function that computes a result from the values of a key and window.
package enum WindowReduce: Sendable {
    /// A function of the key and the sequence of its values in the order of their event times.
    case general(Closure)
    /// One or more aggregates, and a function that takes the key and the result of each aggregate.
    case aggregates([WindowAggregate], result: Closure)
}

/// An aggregate over one column of the map function's output.
package struct WindowAggregate: Hashable, Sendable {
    package enum Function: Hashable, Sendable {
        case count
        case countDistinct
        /// An approximate distinct count that uses HyperLogLog.
        case countDistinctApproximate
        case sum
        case min
        case max
        case mean
        /// The value with the earliest event time.
        ///
        /// Both `first` and `last` break ties by arrival order.
        case first
        case last
        /// A list of the values in the order of their event times.
        case collect
        /// The N largest values, in descending order.
        case top(Int)
        /// The top N records in a sort order, with ties broken by comparing the records themselves.
        ///
        /// Each input is a list of the sort keys followed by the record.
        case leading(Int, descending: [Bool])
        /// The given quantile, expressed as a fraction from 0 to 1.
        case quantile(Double)
        indirect case accumulate(Accumulator)
    }

    package let function: Function

    /// The index of the input column, or nil if `count` counts the records themselves.
    package let column: Int?

    /// The source text of the input function, or nil if the whole record or emitted value is aggregated.
    package let input: String?

    /// A hash of the values that the input function has captured, which ``input`` does not show.
    var captures: UInt64?

    /// The field of the result that holds the aggregate, if the program names one.
    package internal(set) var field: String?

    /// Whether nil values, such as those of missing fields, are ignored instead of being aggregated.
    package let skipsNil: Bool

    /// The source range of the call, at which its errors are reported.
    package let range: SourceRange

    package init(_ function: Function, column: Int?, input: String? = nil, skipsNil: Bool, range: SourceRange) {
        self.function = function
        self.column = column
        self.input = input
        self.skipsNil = skipsNil
        self.range = range
    }

    /// The function and its input, as the signatures in checkpoints have them.
    package var name: String {
        let accumulator: String? = self.accumulator.map { "accumulate #\(String($0.fingerprint, radix: 16))" }
        return (accumulator ?? "\(self.function)") + (self.input.map { " of \($0)" } ?? "")
    }

    /// The text that identifies the aggregate in every version of a program.
    package var identity: String { self.name + (self.captures.map { " #" + String($0, radix: 16) } ?? "") }
}
