internal import Columns
internal import Expressions
internal import QueryEngine
internal import StreamQuery

/// The window function calls of an `OVER` operator, rewritten as counters and as aggregates over a small set of frames.
///
/// For example, `lag(x, 2)` becomes the first `x` in a frame that contains only the row two before the current one.
struct OverPlan {
    /// A window frame and the aggregates computed over it.
    struct Frame {
        let unit: WindowCall.FrameUnit
        let start: WindowCall.FrameBound
        let end: WindowCall.FrameBound
        var calls: [AggregateCall] = []

        /// Whether the aggregates support running states, so that each frame need not be recomputed from scratch.
        let isScannable: Bool
    }

    enum Result {
        case rowNumber
        case rank
        case denseRank
        case aggregate(frame: Int, call: Int)
        /// An aggregate that is replaced by a default value if the frame is empty.
        ///
        /// The call after it in the frame's list counts the frame's rows.
        case defaulted(frame: Int, call: Int, Evaluator)
    }

    private(set) var frames: [Frame] = []
    private(set) var results: [Result] = []

    init(_ calls: [WindowCall], time: Expression) throws(QueryError) {
        for var window in calls {
            try window.normalise(order: [SortKey(time)])
            self.results.append(try self.result(of: window))
        }
    }

    /// Whether a result depends on peer rows, which are later rows with the same key and timestamp.
    var needsPeers: Bool { self.frames.contains { $0.unit != .rows } }

    /// Whether the state of a key can be discarded after enough event time has passed.
    var expires: Bool {
        self.frames.allSatisfy { $0.unit == .range && $0.start != .unbounded }
            && self.results.allSatisfy { if case .aggregate = $0 { true } else { false } }
    }

    private mutating func result(of window: WindowCall) throws(QueryError) -> Result {
        var window = window
        switch window.call.function {
        case "row_number": return .rowNumber
        case "rank": return .rank
        case "dense_rank": return .denseRank
        case "lag": return try self.lag(window)
        case "first_value", "last_value":
            window.call = Self.pick(window.call.function == "first_value" ? "first" : "last", window)
        default: guard window.isAggregate else { throw Self.unsupported(window, "it is not implemented for streams") }
        }
        let (frame, call) = try self.add([window.call], over: window)
        return .aggregate(frame: frame, call: call)
    }

    private mutating func lag(_ original: WindowCall) throws(QueryError) -> Result {
        let arguments = original.call.arguments
        guard case .int64(let offset)? = arguments.count > 1 ? arguments[1].literalValue : .int64(1), offset >= 0 else {
            throw Self.unsupported(original, "its offset must be a non-negative constant")
        }
        guard !original.ignoresNulls || offset == 1 else {
            throw Self.unsupported(original, "with IGNORE NULLS, its offset must be 1")
        }
        var (window, count) = (original, AggregateCall("count", [], type: .bigint))
        (window.unit, window.end) = (.rows, .offset(-offset))
        window.start = original.ignoresNulls ? .unbounded : window.end
        let value = Self.pick("last", original)
        count.filter = value.filter
        let (frame, call) = try self.add(arguments.count > 2 ? [value, count] : [value], over: window)
        guard arguments.count > 2 else { return .aggregate(frame: frame, call: call) }
        return .defaulted(frame: frame, call: call, try Evaluator([arguments[2]]))
    }

    private static func pick(_ function: String, _ window: WindowCall) -> AggregateCall {
        var call = AggregateCall(function, [window.call.arguments[0]], type: window.call.type)
        if window.ignoresNulls { call.filter = window.call.arguments[0].isNullTest.negated }
        return call
    }

    /// Adds aggregate calls to a window call's frame, and returns the index of the first one.
    private mutating func add(_ calls: [AggregateCall], over window: WindowCall) throws(QueryError) -> (Int, Int) {
        var (unit, looksAhead) = (window.unit, window.end == .unbounded)
        for case .offset(let offset) in [window.start, window.end] {
            looksAhead = looksAhead || offset > 0
            if unit == .range { unit = .groups }
        }
        guard !looksAhead else { throw Self.unsupported(window, "its frame extends past the current row") }
        let isScannable = StateScanner(AggregateLayout(calls.map(FrameSweep.stored))) != nil
        let frame = Frame(unit: unit, start: window.start, end: window.end, isScannable: isScannable)
        // A distinct count has its own frame, because only a sweep can compute it.
        let known = self.frames.firstIndex {
            ($0.unit, $0.start, $0.end, $0.isScannable) == (frame.unit, frame.start, frame.end, isScannable)
                && $0.calls[0].isDistinct == calls[0].isDistinct
        }
        if known == nil { self.frames.append(frame) }
        let index = known ?? self.frames.count - 1
        guard index < OverFrame.countLimit else {
            throw Self.unsupported(window, "the query has too many different frames")
        }
        self.frames[index].calls += calls
        return (index, self.frames[index].calls.count - calls.count)
    }

    private static func unsupported(_ window: WindowCall, _ reason: String) -> QueryError {
        QueryError(
            "unsupported",
            "cannot compute \(window.call.function) over a stream: \(reason)",
            help: "use row_number, rank, dense_rank, lag, first_value, last_value or an aggregate over earlier rows",
            at: window.call.arguments.first?.range
        )
    }
}
