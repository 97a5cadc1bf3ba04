internal import Columns
internal import Expressions
internal import QueryPlan

/// The comparison of enums and `citext`, whose values are processed as text but have other rules in their database.
extension Binder {
    /// The aggregates and functions whose result is the argument that comes first or last.
    private static let extremes: Set<String> = ["min", "max", "greatest", "least"]
    private static let keyedExtremes: Set<String> = ["arg_min", "arg_max", "argmin", "argmax", "min_by", "max_by"]

    /// Returns values whose comparison has the result that the database gives for the operands.
    func comparisonKeys(
        _ operands: [Expression],
        isOrdering: Bool,
        at range: Range<Int>?
    ) throws(QueryError) -> [Expression] {
        let texts: [Expression] = operands.filter { $0.type.innermostElement == .text }
        guard let modifier = texts.lazy.compactMap(\.modifier).first(where: { $0.textRules != nil }) else {
            return operands
        }
        let isText: Bool = operands.allSatisfy { $0.type == .text || $0.type == .null }
        switch modifier {
        case .label(.labels(let labels)) where isOrdering && isText:
            return try operands.map { value throws(QueryError) in try self.rank(of: value, among: labels, at: range) }
        case .label where isOrdering:
            let message: String =
                "this value of an enum would be ordered as text, because its labels are not known here"
            let help: String =
                "order it by array_position(ARRAY['low', 'high'], x), or write x::TEXT to order it as text"
            self.doubt(QueryError("text-order", message, help: help, at: range))
        case .opaque(.caseless) where isText:
            // As in PostgreSQL, a comparison with a value of the type text distinguishes case.
            let isCaseless: Bool = operands.allSatisfy {
                $0.modifier == modifier || !$0.readsColumns && $0.details.origin != .cast
            }
            return try operands.map { value throws(QueryError) in
                guard isCaseless || value.modifier == modifier else { return value }
                let text: Expression = try .makeCall("||", [value, .literal(.text(""), .text)], at: range)
                return isCaseless ? try Expression.makeCall("lower", [value], at: range).folded() : text
            }
        default: break
        }
        return operands
    }

    /// Replaces the arguments that a function compares with their keys.
    func comparedArguments(
        _ arguments: [Expression],
        of name: String,
        isDistinct: Bool,
        at range: Range<Int>
    ) throws(QueryError) -> [Expression] {
        if Self.keyedExtremes.contains(name), arguments.count == 2 {
            return try [arguments[0]] + self.comparisonKeys([arguments[1]], isOrdering: true, at: range)
        }
        if name == "count", isDistinct {
            return try arguments.map { value throws(QueryError) in
                try self.comparisonKeys([value], isOrdering: false, at: range)[0]
            }
        }
        // Only a label can be recovered from its key.
        guard Self.extremes.contains(name), arguments.contains(where: { $0.modifier?.mark == .label }) else {
            return arguments
        }
        return try self.comparisonKeys(arguments, isOrdering: true, at: range)
    }

    /// Returns the enum that a computed column passes on, and refuses one that orders an enum.
    ///
    /// Such a column is bound before the types of the database are known.
    func enumModifier(ofComputed value: Expression, named name: String) -> TypeModifier? {
        if value.modifier?.mark == .label { return value.modifier }
        let found: [TypeModifier] = value.arguments.compactMap { self.enumModifier(ofComputed: $0, named: name) }
        switch value.kind {
        case .coalesce, .conditional: return found.first
        case .compare(.equal), .compare(.notEqual): break
        case .compare, .call("greatest"), .call("least"):
            guard !found.isEmpty else { break }
            let message: String = "the computed column '\(name)' would order an enum as text"
            self.doubt(QueryError("text-order", message, help: "compute it in a view", at: value.range))
        default: break
        }
        return nil
    }

    /// Returns the value by which rows are partitioned, which for `citext` is its lower case.
    func partitionKey(_ value: Expression) -> Expression {
        guard value.type == .text, value.modifier == .opaque(.caseless), self.usesGeneration(8) else { return value }
        return (try? Expression.makeCall("lower", [value], at: value.range)) ?? value
    }

    /// Makes an aggregation ignore the case of `citext` keys, whose columns move to the end and have the least spelling.
    func groupingCaseless(_ plan: LogicalPlan) -> LogicalPlan {
        guard case .aggregate(let written, var calls) = plan.operation else { return plan }
        let keys: [Expression] = written.map(self.partitionKey)
        var result: LogicalPlan = plan
        for position in keys.indices where keys[position] != written[position] {
            guard let text = try? Expression.makeCall("||", [written[position], .literal(.text(""), .text)]) else {
                return plan
            }
            calls.append(AggregateCall("min", [text], type: .text))
            var spelling: PlanColumn = plan.columns[position]
            spelling.details.modifier = .opaque(.caseless)
            result.columns[position] = self.makeColumn("key", .text)
            result.columns.append(spelling)
        }
        result.operation = .aggregate(keys: keys, calls: calls)
        return result
    }

    /// Returns the position of a label, which keeps the modifier so that the label can be recovered.
    private func rank(
        of value: Expression,
        among labels: [String],
        at range: Range<Int>?
    ) throws(QueryError) -> Expression {
        if let text = value.stringValue, !labels.contains(text) {
            let help: String = "its labels are \(QueryError.list(labels))"
            throw QueryError("invalid-argument", "'\(text)' is not a label of the enum", help: help, at: range)
        }
        let text: Expression = try .makeCast(value, to: .text, at: range)
        let unknown: String =
            "an enum has a label that it lacked when the query was planned; start the job again, or replace the stored "
            + "table with CREATE OR REPLACE"
        let failure: Expression = try .makeCall("error", [.literal(.text(unknown), .text)], at: range)
        let cases: [Expression] = labels.enumerated().flatMap {
            [text.equals(.literal(.text($1), .text)), .bigint($0)]
        }
        let rank: Expression = try .makeConditional(cases + [text.isNullTest.negated, failure], at: range)
        return (value.stringValue.flatMap(labels.firstIndex).map { Expression.bigint($0) } ?? rank)
            .with(TypeDetails(modifier: .label(.labels(labels))))
    }

    /// Returns the label at a position, or nil unless `key` is the position of a label.
    func label(ranked position: Expression, like key: Expression?) -> Expression? {
        guard let key, key.type == .bigint, position.type == .bigint, case .label(.labels(let labels)) = key.modifier
        else { return nil }
        let cases: [Expression] = labels.enumerated().flatMap {
            [position.equals(.bigint($0)), .literal(.text($1), .text)]
        }
        return (try? Expression.makeConditional(cases))?.with(TypeDetails(modifier: key.modifier))
    }
}
