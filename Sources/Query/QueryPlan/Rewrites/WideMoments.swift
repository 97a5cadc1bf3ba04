internal import Columns
internal import Expressions

/// The rewrite that passes large exact numbers to a variance or a covariance without rounding them to `DOUBLE`.
///
/// The binder writes the cast, because streams before planner generation 7 store the moments of doubles.
enum WideMoments {
    /// The number of digits before the decimal point up to which the rounding of a mean is negligible.
    private static let harmlessDigitLimit: Int = 10

    /// Returns the rewritten plan, or nil if no call has such an argument.
    static func rewrite(_ root: LogicalPlan) -> LogicalPlan? {
        var isChanged: Bool = false
        func exact(_ original: AggregateCall) -> AggregateCall {
            guard original.usesMoments else { return original }
            var call: AggregateCall = original
            for (index, value) in call.arguments.enumerated() {
                guard case .cast = value.kind, self.isWide(value.arguments[0].type) else { continue }
                (call.arguments[index], isChanged) = (value.arguments[0], true)
            }
            return call
        }
        func rewrite(_ original: LogicalPlan) -> LogicalPlan {
            var plan: LogicalPlan = original.mapInputs(rewrite)
            switch plan.operation {
            case .aggregate(let keys, let calls): plan.operation = .aggregate(keys: keys, calls: calls.map(exact))
            case .window(var window):
                for index in window.calls.indices { window.calls[index].call = exact(window.calls[index].call) }
                plan.operation = .window(window)
            default: break
            }
            return plan
        }
        let rewritten: LogicalPlan = rewrite(root)
        return isChanged ? rewritten : nil
    }

    private static func isWide(_ type: SQLType) -> Bool {
        guard case .decimal(let precision, let scale) = type else { return type == .bigint }
        return precision - scale > self.harmlessDigitLimit
    }
}
