package import Columns
internal import Expressions

/// The pass that follows narrow types through a bound plan, and converts 32-bit floats if they are compared or printed.
///
/// A value keeps its narrow type only while it is passed on unchanged, so the result of any unknown operation is wide.
package struct NarrowTypeInference {
    /// The functions and aggregates whose result consists of values from their first argument.
    private static let selecting: Set<String> = [
        "any_value", "first", "last", "min", "max", "arg_min", "arg_max", "mode", "quantile_disc", "first_value",
        "last_value", "nth_value", "array_agg", "nested_key", "list_matching", "list_extract", "list_slice",
        "list_sort", "list_deduplicate", "map_entries", "map_from_entries",
        "flatten", "nullif",
    ]

    /// The functions whose result consists of values from any of their arguments.
    private static let choosing: Set<String> = ["greatest", "least", "list_value", "list_concat"]

    /// The functions that compare their arguments with each other.
    private static let comparing: Set<String> = ["nullif", "list_contains", "list_position"]

    private var known: [Int: [NarrowType]] = [:]
    private var sharedPlans: [Int: SharedPlan] = [:]
    private var hasFloats = false

    /// The column IDs for the parameters of the innermost lambda, which are negative so that no plan uses them.
    private var parameters = [0, 1]

    /// Whether a conversion has changed an expression.
    package private(set) var hasConverted = false

    /// Whether a column is declared as `UUID` but holds any spelling, as in the default dialect.
    package private(set) var hasUncheckedUUIDs = false

    private let identifiers: PlanIdentifiers

    package init(_ identifiers: PlanIdentifiers) { self.identifiers = identifiers }

    /// The narrow types of a column of a rewritten plan.
    package subscript(column: PlanColumn) -> [NarrowType] { self.known[column.id] ?? [] }

    package mutating func rewrite(_ original: LogicalPlan) -> LogicalPlan {
        var plan = original
        for index in plan.inputs.indices { plan.inputs[index] = self.rewrite(plan.inputs[index]) }
        if case .shared(let old) = plan.operation {
            let shared =
                self.sharedPlans[old.id]
                ?? SharedPlan(
                    id: old.id,
                    name: old.name,
                    plan: self.rewrite(old.plan),
                    isMaterialised: old.isMaterialised
                )
            (self.sharedPlans[old.id], plan.operation) = (shared, .shared(shared))
        }
        if self.hasFloats, case .unionAll = plan.operation { self.alignFloats(in: &plan) }
        self.define(&plan)
        return plan
    }

    @inline(never) private mutating func define(_ plan: inout LogicalPlan) {
        if self.hasFloats {
            let converted = plan.mapExpressions(self.converted)
            self.hasConverted = self.hasConverted || converted.expressions != plan.expressions
            plan = converted
        }
        for (column, found) in zip(plan.addedColumns.isEmpty ? plan.columns : plan.addedColumns, self.types(of: plan)) {
            let (details, types) = (column.details, column.details.narrow.applied(to: found))
            if details.narrow.contains(.uuid), details.modifier?.mark != .uuid { self.hasUncheckedUUIDs = true }
            guard !types.isEmpty else { continue }
            self.known[column.id] = types.fitted(to: column.type).unlessWide
            self.hasFloats = self.hasFloats || types.contains(.widenedFloat)
        }
    }

    /// Returns the narrow types of the columns that an operator defines.
    private func types(of plan: LogicalPlan) -> [[NarrowType]] {
        switch plan.operation {
        case .scan(let table, let fields):
            let stored = table.fields
            return fields.map { stored[$0].narrow }
        case .project(let values), .extend(let values): return values.map { self.types(of: $0) }
        case .values(let rows), .expand(let rows):
            return plan.columns.indices.map { index in self.common(rows.map { $0[index] }) }
        case .unionAll:
            return plan.columns.indices.map { index in self.common(plan.inputs.map { Self.output(index, of: $0) }) }
        case .shared(let shared): return shared.plan.columns.map { self[$0] }
        // Keys that differ only in a cast are merged, so the select list applies the cast.
        case .aggregate(let keys, let calls): return keys.map(self.uncastTypes) + calls.map { self.types(of: $0) }
        case .window(let specification): return specification.calls.map { self.types(of: $0.call) }
        case .unnest(let list, _): return [self.types(of: list)]
        default: return []
        }
    }

    /// Returns a column of a plan, or NULL if that is its only value.
    private static func output(_ index: Int, of plan: LogicalPlan) -> Expression {
        if case .project(let values) = plan.operation, values[index].literalValue == .null { return values[index] }
        return plan.columns[index].expression
    }

    private func types(of call: AggregateCall) -> [NarrowType] {
        guard let value = call.arguments.first else { return [] }
        if call.function == "lag" || call.function == "lead" {
            return self.common([value] + call.arguments.dropFirst(2))
        }
        return Self.selecting.contains(call.function) ? self.types(of: value) : []
    }

    private func types(of value: Expression) -> [NarrowType] {
        let types = value.narrow.applied(to: self.uncastTypes(of: value))
        return types.isEmpty ? [] : types.fitted(to: value.type).unlessWide
    }

    private func uncastTypes(of value: Expression) -> [NarrowType] {
        let arguments = value.arguments
        switch value.kind {
        case .column(let id): return self.known[id] ?? []
        case .cast where value.type.isNested:
            return self.types(of: arguments[0]).cast(from: arguments[0].type, to: value.type)
        case .external:
            guard let (kind, body, inner) = self.lambda(value) else { return [] }
            return kind == .filter ? inner.known[inner.parameters[0]] ?? [] : inner.types(of: body)
        case .coalesce: return self.common(arguments)
        case .conditional: return self.common(arguments.filter { $0.type == value.type })
        case .call("struct_pack"), .call("list_pairs"), .call("list_zip"):
            return arguments.flatMap { self.types(of: $0).fitted(to: $0.type) }
        case .call("map_extract_value"): return self.types(of: arguments[0]).suffix(value.type.leaves.count)
        case .call("abs"), .call("negate"): return value.type == .double ? self.types(of: arguments[0]) : []
        case .call(let name) where Self.selecting.contains(name): return self.types(of: arguments[0])
        case .call(let name) where Self.choosing.contains(name): return self.common(arguments)
        default:
            guard let position = value.memberPosition else { return [] }
            let skipped = arguments[0].type.children.prefix(position).flatMap(\.leaves).count
            return Array(self.types(of: arguments[0]).dropFirst(skipped).prefix(value.type.leaves.count))
        }
    }

    /// Returns the body of `list_transform` or `list_filter`, with a pass that knows the types of the elements.
    private func lambda(_ call: Expression) -> (kind: ListLambda, body: Expression, inner: NarrowTypeInference)? {
        guard case .external(let function) = call.kind, let body = function.body,
            let kind = ListLambda(rawValue: function.name), kind != .reduce
        else { return nil }
        var inner = self
        inner.parameters = self.parameters.map { $0 - 2 }
        inner.known[inner.parameters[0]] = self.types(of: call.arguments[0])
        let opened = body.replacingColumns { $0 < 2 ? .column(inner.parameters[$0], $1) : call.arguments[$0 - 1] }
        return (kind, opened, inner)
    }

    /// Returns the types that hold all of the values, ignoring constants that fit them.
    private func common(_ values: [Expression]) -> [NarrowType] {
        let isConstant = { (value: Expression) in value.literalValue != nil && value.narrow.isEmpty }
        let all = values.filter { !isConstant($0) }.map { self.types(of: $0) }
        let types = all.reduce(all.first ?? []) { zip($0, $1).map { $0.common($1) } }
        guard let type = types.first else { return [] }
        let fits = values.filter(isConstant).allSatisfy { value in
            switch value.literalValue {
            case .int64(let number): type.range?.contains(Int128(number)) == true
            case .int128(let number): type.range?.contains(number) == true
            case .double(let number): value.converting([true], .toFloat).literalValue == .double(Double(Float(number)))
            case .bytes(let bytes): bytes.isEmpty && value.type.isNested
            default: value.literalValue == .null
            }
        }
        return fits ? types : []
    }

    // MARK: Conversions

    /// Converts the constants and `REAL`s that a union combines with 32-bit floats to such floats.
    @inline(never) private mutating func alignFloats(in union: inout LogicalPlan) {
        for index in union.columns.indices where union.columns[index].type == .double {
            let others = union.inputs.indices.filter {
                self[union.inputs[$0].columns[index]] != [.widenedFloat]
                    && Self.output(index, of: union.inputs[$0]).literalValue != .null
            }
            let converted = others.compactMap { self.convertingToFloats(index, of: union.inputs[$0]) }
            guard !others.isEmpty, converted.count == others.count,
                union.inputs.contains(where: { self[$0.columns[index]] == [.widenedFloat] }),
                self.identifiers.usesGeneration(3)
            else { continue }
            for (input, plan) in zip(others, converted) {
                (union.inputs[input], self.known[plan.columns[index].id]) = (plan, [.widenedFloat])
            }
            self.hasConverted = true
        }
    }

    /// Returns a plan with a column converted to floats, or nil if the column may have doubles.
    private func convertingToFloats(_ index: Int, of plan: LogicalPlan) -> LogicalPlan? {
        var plan = plan
        let isDeclared = [[.real], [.float]].contains(self[plan.columns[index]])
        switch plan.operation {
        case .values(var rows) where isDeclared:
            for row in rows.indices { rows[row][index] = rows[row][index].converting([true], .toFloat) }
            plan.operation = .values(rows)
        case .project(var values):
            var isConstant = values[index].literalValue != nil
            if case .values = plan.input.operation, case .cast = values[index].kind { isConstant = true }
            guard isDeclared || isConstant && values[index].narrow.isEmpty else { return nil }
            values[index] = values[index].converting([true], .toFloat)
            plan.operation = .project(values)
        default: return nil
        }
        return plan
    }

    private func floats(in value: Expression) -> [Bool] { self.types(of: value).map { $0 == .widenedFloat } }

    private func converted(_ original: Expression) -> Expression {
        var value = original
        for index in value.arguments.indices { value.arguments[index] = self.converted(value.arguments[index]) }
        value.arguments = self.convertedArguments(of: value)
        guard let (kind, body, inner) = self.lambda(value), case let changed = inner.converted(body), changed != body
        else { return value }
        return kind.call(value.arguments[0], parameters: inner.parameters, body: changed, at: value.range)
    }

    @inline(never) private func convertedArguments(of value: Expression) -> [Expression] {
        var compares = false
        switch value.kind {
        case .compare, .isSame, .inList: compares = true
        case .call(let name): compares = Self.comparing.contains(name)
        case .external: return value.arguments
        default: break
        }
        if compares, let leaves = value.arguments.lazy.map(self.floats).first(where: { $0.contains(true) }) {
            return value.arguments.map { operand in
                // A DOUBLE is compared exactly, whereas a constant, a decimal or a REAL is compared as a float.
                let isDecimal = operand.kind == .cast(isLenient: false) && operand.arguments[0].type.isDecimal
                let isUntyped = operand.narrow.isEmpty && (isDecimal || operand.columnIDs.isEmpty)
                let adapts = isUntyped || self.types(of: operand).contains { $0 == .real || $0 == .float }
                return adapts ? Self.asFloats(operand, leaves) : operand
            }
        }
        guard value.type == .text || value.type == .json else {
            // A constant that takes the place of a float, as in `coalesce(rating, 2.3)`, must equal that float.
            guard value.type == .double, value.memberPosition == nil, self.uncastTypes(of: value) == [.widenedFloat]
            else { return value.arguments }
            return value.arguments.map { $0.literalValue == nil ? $0 : Self.asFloats($0, [true]) }
        }
        guard value.memberPosition == nil else { return value.arguments }
        return value.arguments.map { $0.converting(self.floats(in: $0), .toDigits) }
    }

    private static func asFloats(_ value: Expression, _ leaves: [Bool]) -> Expression {
        value.converting(zip(leaves, value.type.leaves).map { $0 && $1 == .double }, .toFloat)
    }
}
