internal import Columns
internal import Expressions
internal import QueryEngine

/// The stored state slots that a list of aggregate calls needs, and the logic that computes the results from them.
///
/// The order of the slots and the IDs of their multisets are part of the checkpoint format.
struct SlotLayout {
    private enum Method {
        /// One slot for each state of the call.
        case states
        case extreme
        case distinct
        case recomputed
    }

    /// The functions whose result does not depend on duplicates.
    private static let idempotent: Set<String> = [
        "min", "max", "bool_and", "bool_or", "bit_and", "bit_or", "any_value", "first", "last", "arg_min", "arg_max",
        "approx_count_distinct",
    ]

    /// The states that are evaluated for each input row.
    let inputs: AggregateLayout
    private(set) var slots: [any GroupSlot] = []

    /// For each call, the indexes of its states in the combined list of all slots' states, and whether they are already
    /// the final result.
    private var outputs: [(call: AggregateCall, states: [Int], isResult: Bool)] = []

    /// The position of each shared slot's first state, keyed by method and by input state index.
    private var shared: [Method: [Int: Int]] = [:]
    private var stateCount = 0

    init(_ original: [AggregateCall], isAppending: Bool, _ context: OperatorContext) throws(QueryError) {
        let calls = original.map { call in
            var call = call
            call.isDistinct = call.isDistinct && !Self.idempotent.contains(call.function)
            return call
        }
        let methods = calls.map { Self.method(of: $0, isAppending: isAppending) }
        let probes = zip(calls, methods).map { Self.probes(of: $0, $1) }
        self.inputs = AggregateLayout(Array(probes.joined()))
        var start = 0
        for (call, (method, own)) in zip(calls, zip(methods, probes)) {
            guard self.slots.count < ValueMultiset.numberLimit else {
                throw QueryError(
                    "too-large",
                    "cannot compute more than \(ValueMultiset.numberLimit) aggregates in one grouping"
                )
            }
            let states = Array(self.inputs.inputs[start..<start + own.count])
            start += own.count
            let positions: [Int] =
                switch method {
                case .states: states[0].flatMap { self.addState($0, isAppending: isAppending) }
                case .extreme: self.addExtreme(call, states[0][0], among: calls)
                case .distinct: self.addDistinct(call, states[0][0], among: calls)
                case .recomputed: self.addRecomputed(own, states, call.isDistinct, isAppending: isAppending, context)
                }
            self.outputs.append((call, positions, method == .recomputed))
        }
    }

    /// Computes the aggregate results from the slots' stored columns.
    func results(from stored: [Column]) throws(QueryError) -> [Column] {
        var (states, results, start) = ([Column](), [Column](), 0)
        for slot in self.slots {
            states += slot.states(from: Array(stored[start..<start + slot.types.count]))
            start += slot.types.count
        }
        for (call, positions, isResult) in self.outputs {
            results.append(isResult ? states[positions[0]] : try call.result(from: positions.map { states[$0] }))
        }
        return results
    }

    private static func method(of call: AggregateCall, isAppending: Bool) -> Method {
        guard !call.isDistinct else {
            let isSum = ["sum", "avg"].contains(call.function) && call.type != .interval
            return isSum || (call.function == "count" && call.arguments.count == 1) ? .distinct : .recomputed
        }
        let states = AggregateLayout([call]).states
        guard !isAppending else { return states.contains(where: \.isHolistic) ? .recomputed : .states }
        return switch states.first?.kind {
        case .count, .exactSum, .doubleSum, .intervalSum: .states
        case .value: .extreme
        default: .recomputed
        }
    }

    /// Returns the auxiliary aggregate calls whose per-row states are the input to a call's slot.
    private static func probes(of call: AggregateCall, _ method: Method) -> [AggregateCall] {
        func value(_ expression: Expression) -> AggregateCall {
            var probe = AggregateCall("any_value", [expression], type: expression.type)
            probe.filter = call.filter
            return probe
        }
        guard method != .extreme, method != .distinct else { return [value(call.arguments[0])] }
        var plain = call
        plain.isDistinct = false
        let distinct = call.isDistinct ? call.arguments + call.order.map(\.expression) : []
        return [plain] + distinct.filter { $0.literalValue == nil }.map(value)
    }

    /// Adds a slot, unless one for the same method and input exists, and returns the position of its first state.
    private mutating func add(_ slot: any GroupSlot, _ method: Method, input: Int?) -> Int {
        if let input, let known = self.shared[method]?[input] { return known }
        if let input { self.shared[method, default: [:]][input] = self.stateCount }
        self.slots.append(slot)
        self.stateCount += slot.stateCount
        return self.stateCount - slot.stateCount
    }

    private static func sum(_ state: AggregateState, column: Int) -> any GroupSlot {
        state.kind == .doubleSum ? DoubleSumSlot(state, column: column) : ExactSumSlot(state, column: column)
    }

    private mutating func addState(_ input: Int, isAppending: Bool) -> Range<Int> {
        let (state, columns) = (self.inputs.states[input], self.inputs.columns[input])
        let slot: any GroupSlot =
            if isAppending {
                MergedSlot(state, columns: columns)
            } else if state.kind == .count {
                CountSlot(column: columns.lowerBound)
            } else {
                Self.sum(state, column: columns.lowerBound)
            }
        let first = self.add(slot, .states, input: input)
        return first..<first + slot.stateCount
    }

    private mutating func addExtreme(_ call: AggregateCall, _ input: Int, among calls: [AggregateCall]) -> [Int] {
        func isGreatest(_ call: AggregateCall) -> Bool { ["max", "bool_or"].contains(call.function) }
        let related = calls.filter {
            $0.arguments == call.arguments && $0.filter == call.filter
                && Self.method(of: $0, isAppending: false) == .extreme
        }
        let ends = [false, true].filter(related.map(isGreatest).contains)
        let column = self.inputs.columns[input].lowerBound
        let slot = ExtremeSlot(call.arguments[0].type, column: column, ends: ends, number: self.slots.count)
        return [self.add(slot, .extreme, input: input) + (isGreatest(call) ? ends.count - 1 : 0)]
    }

    private mutating func addDistinct(_ call: AggregateCall, _ input: Int, among calls: [AggregateCall]) -> [Int] {
        let summing = calls.first {
            $0.arguments == call.arguments && $0.filter == call.filter && $0.function != "count"
                && Self.method(of: $0, isAppending: false) == .distinct
        }
        let sum = summing.map { Self.sum(AggregateLayout([$0]).states[0], column: 0) }
        let column = self.inputs.columns[input].lowerBound
        let slot = DistinctSlot(call.arguments[0].type, column: column, sum: sum, number: self.slots.count)
        let first = self.add(slot, .distinct, input: input)
        return call.function == "count"
            ? [first + slot.stateCount - 1] : call.function == "sum" ? [first] : [first, first + 1]
    }

    private mutating func addRecomputed(
        _ probes: [AggregateCall],
        _ states: [[Int]],
        _ isDistinct: Bool,
        isAppending: Bool,
        _ context: OperatorContext
    ) -> [Int] {
        let columns = states.map { $0.flatMap { self.inputs.columns[$0] } }
        let slot = RecomputedSlot(
            probes[0],
            distinct: isDistinct ? (Array(columns.dropFirst().joined()), probes.dropFirst().map(\.type)) : nil,
            stateColumns: columns[0],
            isAppending: isAppending,
            number: self.slots.count,
            context
        )
        return [self.add(slot, .recomputed, input: nil)]
    }
}
