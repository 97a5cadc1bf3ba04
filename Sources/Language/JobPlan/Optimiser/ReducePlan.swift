import FluentSyntax

/// The plan for the combiner, the shuffle payload and the reduce function.
struct ReducePlan {
    let combine: CombineFunction?
    let payload: ShufflePayload
    let function: ReduceFunction
    let valueOrder: ValueOrder?
    let rewrites: [Rewrite]

    init(_ reduce: Closure, combiner: CombineFunction?, order: ValueOrder?) {
        let recognition: Rewrite
        let aggregated: AggregateReduce?
        let obstacle: RewriteObstacle?
        switch AggregateRecognition.recognised(reduce) {
        case .success(let found):
            let names = found.aggregates.map(\.kind.rawValue).joined(separator: ", ")
            let unsorted: String = order == nil ? "" : ", so they need not be sorted"
            recognition = Rewrite(.aggregates, isApplied: true, "the values are only read through \(names)\(unsorted)")
            (aggregated, obstacle) = (found, nil)
        case .failure(let found):
            recognition = Rewrite(.aggregates, isApplied: false, found.reason, at: found.range)
            (aggregated, obstacle) = (nil, found)
        }
        let placement = Self.placement(aggregated, combiner: combiner, obstacle: obstacle)
        self.combine = placement.combine
        self.payload = placement.payload
        self.function = aggregated.map { .aggregates($0) } ?? .general(reduce)
        self.valueOrder = aggregated == nil ? order : nil
        self.rewrites = [recognition, placement.rewrite]
    }

    private struct Placement {
        let combine: CombineFunction?
        let payload: ShufflePayload
        let rewrite: Rewrite
    }

    private static func placement(
        _ aggregated: AggregateReduce?,
        combiner: CombineFunction?,
        obstacle: RewriteObstacle?
    ) -> Placement {
        if let combiner, !combiner.isSame(as: aggregated?.aggregates ?? []) {
            let rewrite = Rewrite(.combiner, isApplied: true, combiner.placementText)
            return Placement(combine: combiner, payload: .values, rewrite: rewrite)
        }
        let obstacle = obstacle ?? aggregated.flatMap { Self.missingState(among: $0.aggregates) }
        guard let aggregated, obstacle == nil else {
            let reason = obstacle?.reason ?? "there is nothing to combine"
            let text = "no combiner: all values are shuffled because \(reason)"
            return Placement(
                combine: nil,
                payload: .values,
                rewrite: Rewrite(.combiner, isApplied: false, text, at: obstacle?.range)
            )
        }
        let text = "partial states of the aggregates are built before the shuffle"
        let reason = combiner.map { "the combiner \($0.name) is the same as the aggregate in reduce: " } ?? ""
        return Placement(
            combine: .partialStates(aggregated.aggregates),
            payload: .partialStates(aggregated.aggregates),
            rewrite: Rewrite(.combiner, isApplied: true, reason + text)
        )
    }

    /// Returns the reason why partial aggregation is impossible, or nil if every aggregate has a partial state.
    private static func missingState(among aggregates: [AggregateCall]) -> RewriteObstacle? {
        guard let call = aggregates.first(where: { !$0.hasPartialState }) else { return nil }
        let what = call.input == nil ? call.kind.rawValue : "\(call.kind.rawValue) over a component of each value"
        return RewriteObstacle("partial aggregation is not supported for \(what)", at: call.range)
    }
}

extension CombineFunction {
    /// Returns whether the given aggregates make this combiner redundant, for example a `sum` combiner followed by a
    /// `sum` aggregate.
    fileprivate func isSame(as aggregates: [AggregateCall]) -> Bool {
        guard case .builtin(let builtin) = self, let kind = AggregateKind(builtin) else { return false }
        return !aggregates.isEmpty && aggregates.allSatisfy { $0.kind == kind && $0.input == nil }
    }

    /// A human-readable description of where the combiner runs.
    fileprivate var placementText: String {
        let place =
            switch self {
            case .builtin(.sum), .builtin(.min), .builtin(.max): "in the combine tables before the shuffle"
            case .builtin, .closure, .partialStates:
                "on each key's values, which the combine tables collect before the shuffle"
            }
        return "the combiner \(self.name) runs \(place), and again when a reduce table is spilled; reduce receives its "
            + "results"
    }

    var name: String {
        switch self {
        case .partialStates(let calls): calls.map(\.kind.rawValue).joined(separator: ", ")
        case .builtin(let builtin): builtin.name
        case .closure(let closure): closure.lambda.name.isEmpty ? "lambda" : closure.lambda.name
        }
    }
}
