import FluentSyntax

/// A pass that rewrites a stream's map function to emit only the aggregates' inputs (columns) instead of the whole
/// value.
///
/// Code that is moved into the map also runs for late records that never reach a window, so code is moved only if it
/// cannot fail.
struct ColumnPlacement {
    struct Columns {
        let map: WholeMap
        let columnCount: Int
        let aggregates: [WindowAggregate]
        let rewrite: Rewrite
    }

    private let calls: [AggregateCall]
    private let map: WholeMap
    private let format: RecordFormat
    private let context: Inliner.Context

    /// The reason why the columns cannot be moved into the map.
    private(set) var obstacle: RewriteObstacle?

    init(_ calls: [AggregateCall], map: WholeMap, format: RecordFormat, context: Inliner.Context) {
        self.calls = calls
        self.map = map
        self.format = format
        self.context = context
    }

    /// Returns the rewritten map function and its columns, or nil if ``obstacle`` prevents the rewrite.
    mutating func placed() -> Columns? {
        let inputs = self.distinctInputs
        let counted = self.calls.filter { $0.kind == .count }.compactMap(\.input)
        let readsOnlyValues = !inputs.isEmpty && inputs.allSatisfy { $0 == nil }
        guard !readsOnlyValues || !counted.isEmpty else { return self.unchanged(inputs) }
        var emissions = EmissionRewriting(
            columns: inputs,
            checked: counted,
            map: self.map,
            isMap: self.format.hasMaps,
            types: self.context.types
        )
        guard let map = emissions.rewritten(in: self.context) else {
            // No aggregate applies a function to the emitted values, so it is safe to shuffle them unchanged.
            if self.calls.allSatisfy({ $0.input == nil }) { return self.unchanged(inputs) }
            self.obstacle = emissions.obstacle
            return nil
        }
        let printer = ExpressionPrinter()
        let texts = inputs.map { $0.map { printer.text($0.lambda) } ?? "the value" }
        let reason =
            texts.isEmpty
            ? "no values are shuffled, because records are only counted"
            : "these columns are shuffled instead of the value: \(texts.joined(separator: ", "))"
        return Columns(
            map: map,
            columnCount: inputs.count,
            aggregates: self.aggregates(over: inputs),
            rewrite: Rewrite(.columns, isApplied: true, reason)
        )
    }

    private func unchanged(_ inputs: [Closure?]) -> Columns {
        Columns(
            map: self.map,
            columnCount: 1,
            aggregates: self.aggregates(over: inputs),
            rewrite: Rewrite(.columns, isApplied: false, "the emitted values are shuffled unchanged")
        )
    }

    /// The distinct inputs of the aggregates that read values.
    ///
    /// A nil element denotes the value itself.
    private var distinctInputs: [Closure?] {
        var inputs: [Closure?] = []
        for call in self.calls where call.kind != .count {
            if !inputs.contains(where: { Self.isSame($0, call.input) }) { inputs.append(call.input) }
        }
        return inputs
    }

    private static func isSame(_ left: Closure?, _ right: Closure?) -> Bool {
        left?.canonicalText == right?.canonicalText
    }

    private func aggregates(over inputs: [Closure?]) -> [WindowAggregate] {
        self.calls.map { call in
            let column = call.kind == .count ? nil : inputs.firstIndex { Self.isSame($0, call.input) }
            return WindowAggregate(
                WindowAggregate.Function(call.kind),
                column: column,
                input: call.input?.canonicalText,
                skipsNil: call.kind != .count,
                range: call.range
            )
        }
    }
}

extension WindowAggregate.Function {
    fileprivate init(_ kind: AggregateKind) {
        switch kind {
        case .sum: self = .sum
        case .count: self = .count
        case .min: self = .min
        case .max: self = .max
        case .mean: self = .mean
        case .countDistinct: self = .countDistinct
        }
    }
}

extension RecordFormat {
    /// Whether every record is a map.
    fileprivate var hasMaps: Bool {
        guard case .csv(let dialect) = self else { return false }
        return dialect.hasHeader
    }
}
