internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// The binder's state for nested values.
struct NestedBinding {
    /// A parameter of a lambda or of a ``ListMacro``, which is valid only in the clause that defines it.
    struct Parameter {
        let name: String
        let value: Expression
        let scope: Scope
        let clause: String
    }

    /// The parameters in scope, innermost last.
    var parameters: [Parameter] = []

    /// For each enclosing lambda, the identifiers of the columns that stand for its parameters.
    var lambdas: [[Int]] = []

    /// Whether the definition of a ``ListMacro`` is being bound, in which user-defined functions are not visible.
    var isInMacro = false
    var hasListLiteral = false

    /// Whether any JSON value has a known shape.
    var hasShapes = false

    /// Whether the statement has JSON values or distinct aggregates, which the PostgreSQL dialect treats specially.
    var needsPostgresKeys = false

    /// The call of `unnest` that most recently returned a structure whose members are to become columns.
    var expandedCall: ExpressionSyntax?

    /// The names of the tables whose rows are used as values.
    var rowTables: Set<String> = []

    /// The names of the tables that get a column which is NULL only in the rows that an outer join adds.
    var markedTables: Set<String> = []
    var hasOuterJoin = false

    /// Whether sampled shapes become the schema of a Parquet file, and must therefore hold for all records.
    var storesSampledShapes = false
}

extension Binder {
    /// The maximum number of members and elements in a type, at all levels together.
    private static let typeSizeLimit = 65_536

    /// Returns whether the rules of a planner generation apply, and records that the plan depends on them.
    func usesGeneration(_ generation: Int) -> Bool { self.context.identifiers.usesGeneration(generation) }

    /// Checks that the type of a newly built value is within the limits.
    func checkSize(of type: SQLType, at range: Range<Int>) throws(QueryError) {
        var size = 0
        let isTooLarge = type.contains { _ in
            size += 1
            return size > Self.typeSizeLimit
        }
        guard !isTooLarge else { throw .limitExceeded(Self.typeSizeLimit, "members in one type", at: range) }
        guard type.depth <= SQLType.depthLimit else { throw .typeTooDeep(at: range) }
        _ = self.usesGeneration(2)
    }

    /// Converts a JSON value to a nested type if its shape is known.
    func typedValue(_ value: Expression) -> Expression {
        guard let shape = self.nestedType(of: value), case let type = shape.sqlType, type.isNested else { return value }
        let isSampled = if case .list(let element) = shape.shape { element.isInferred } else { shape.isInferred }
        let kind: Expression.Kind = isSampled ? .call("from_sampled_json") : .cast(isLenient: false)
        return Expression(kind, [value], type: type, at: value.range).folded()
    }

    /// Converts a nested value to JSON of the same shape.
    func jsonValue(_ value: Expression) throws(QueryError) -> Expression {
        guard value.type.isNested else { return value }
        let json = try self.converted(value, to: .json, at: value.range)
        return self.shaped(json, as: NestedType(value.type, isInferred: false))
    }

    /// Converts an operand to a list, giving `element` to the elements of a literal or of JSON without a shape.
    func list(_ operand: Expression, of element: SQLType? = nil, for name: String) throws(QueryError) -> Expression {
        let (value, element) = (self.typedValue(operand), element == .null ? nil : element)
        if value.type.isList, value.type != .list(.json) { return value }
        guard [SQLType.null, .json, .list(.json)].contains(value.type) || value.stringValue != nil
        else {
            throw QueryError("type-mismatch", "\(name) needs a list, but this value is \(value.type)", at: value.range)
        }
        return try self.converted(value, to: .list(element ?? value.type.element ?? value.type), at: value.range)
    }

    /// Binds an operand that must be a list, where `generate_series` returns a list instead of rows.
    func listOperand(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        self.listArguments.insert(syntax.range)
        return try self.expression(syntax, scope)
    }

    func nestedForm(_ form: NestedSyntax, _ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        switch form {
        case .subquery: return try self.arraySubquery(syntax.operands[0], scope)
        case .comprehension: return try self.comprehension(syntax, scope)
        case .any, .all: return try self.quantifiedList(syntax, isAll: form == .all, scope)
        case .lambda: throw QueryError("syntax", "a lambda is not allowed here", at: syntax.range)
        default: break
        }
        let (values, range) = (
            try self.expressions(syntax.operands, scope).map(self.typedValue), self.range(of: syntax)
        )
        let pairs = stride(from: 1, to: values.count, by: 2)
        switch form {
        case .list:
            if !self.nested.isInMacro { self.nested.hasListLiteral = true }
            return try self.list(of: values, at: range)
        case .structure: return try self.structure(pairs: values, at: range)
        case .map:
            let keys = try Expression.makeList(pairs.map { values[$0 - 1] }, at: range)
            return try self.builtIn("map", [keys, .makeList(pairs.map { values[$0] }, at: range)], syntax, scope)
        case .slice: return try self.builtIn("list_slice", values, syntax, scope)
        case .zip: return try self.builtIn("list_zip", values, syntax, scope)
        default:
            return values[0].flattened
        }
    }

    /// Returns a structure, whose members are named by position unless `names` is given.
    func structure(_ values: [Expression], names: [String]? = nil) -> Expression {
        let values = values.map { self.typedValue((try? self.aliasName($0)) ?? $0) }
        let type = names.map { SQLType.structure(zip($0, values).map { .init($0, $1.type) }) }
        return .nested("struct_pack", values, type ?? .row(values.map(\.type)))
    }

    /// Returns a structure from alternating names and values.
    func structure(pairs: [Expression], at range: Range<Int>) throws(QueryError) -> Expression {
        var (names, values, seen) = ([String](), [Expression](), Set<String>())
        for index in stride(from: 1, to: pairs.count, by: 2) {
            guard let name = pairs[index - 1].stringValue else { break }
            guard seen.insert(name.lowercased()).inserted else { throw .duplicate("member", Name(name, at: range)) }
            names.append(name)
            values.append(pairs[index])
        }
        guard !names.isEmpty, 2 * names.count == pairs.count else {
            let message = "a structure needs at least one member, and each member needs a constant name"
            throw QueryError("invalid-argument", message, help: "write {'name': value}", at: range)
        }
        return self.structure(values, names: names)
    }

    /// Binds `value.member` or `value[key]` for a value of a nested type.
    func typedPart(_ key: Expression, of value: Expression, at range: Range<Int>) throws(QueryError) -> Expression {
        switch value.type {
        case .structure(let members):
            if case .int64(let index) = key.literalValue, members.isUnnamed, index > 0, index <= members.count {
                return value.member(at: Int(index) - 1).asField
            }
            guard !key.type.isInteger else { throw .noElements(at: range) }
            guard let name = key.stringValue else { return try .makeCall("->", [value, key], at: range) }
            guard let position = try self.position(of: Name(name, at: range), among: members.map(\.name)) else {
                throw .unknown("member", Name(name, at: range), among: members.map(\.name))
            }
            return value.member(at: position).asField
        case .map(let keyType, let valueType):
            let isText = (keyType == .text || key.type == .text) && keyType != .null
            let key = isText ? try Expression.makeCast(key, to: keyType, isLenient: true, at: range) : key
            let wanted = try Expression.unify([.column(0, keyType), key], at: range)[1]
            let map = try self.converted(value, to: .map(key: wanted.type, value: valueType), at: range)
            return Expression.nested("map_extract_value", [map, wanted.asList], valueType, at: range).asField
        default:
            guard key.type != .text else { throw .noMembers(at: range) }
            guard key.literalValue != .int64(0) || self.nested.isInMacro || self.hasPostgresArrays else {
                throw .subscriptZero(at: range)
            }
            var index = try Expression.makeImplicitCast(key, to: .bigint, at: range)
            if self.hasPostgresArrays { index = try .makeCall("greatest", [index, .bigint(0)], at: range) }
            let element = Expression.nested("list_extract", [value, index], value.type.element ?? .null, at: range)
            return self.taken(element.asField, from: value)
        }
    }

    /// Binds `ARRAY(subquery)`, whose elements are in the subquery's order.
    private func arraySubquery(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        guard case .subquery(let query) = syntax.kind, case let rows = try self.query(query, outer: scope).plan,
            rows.columns.count == 1
        else {
            let help = "combine several columns with ROW(…)"
            throw QueryError("column-count", "the subquery of ARRAY must have one column", help: help, at: syntax.range)
        }
        let (value, (input, order)) = (self.typedValue(rows.columns[0].expression), Self.exposingOrder(of: rows))
        var call = AggregateCall("array_agg", [value], type: .list(value.type))
        call.order = order
        let column = self.makeColumn("array", call.type)
        let plan = LogicalPlan(.aggregate(keys: [], calls: [call]), [input], columns: [column])
        let list = try self.attach(
            .subquery(.single(self.range(of: syntax)), plan),
            as: column,
            at: syntax.range,
            scope
        )
        return self.taken(Expression(.coalesce, [list, .literal(.bytes([]), call.type)], type: call.type), from: value)
    }

    /// Returns a query's sort keys, and a plan that also outputs the columns that they read.
    private static func exposingOrder(of plan: LogicalPlan) -> (plan: LogicalPlan, keys: [SortKey]) {
        switch plan.operation {
        case .sort(let keys): return (plan, keys)
        case .limit:
            let (input, keys) = self.exposingOrder(of: plan.inputs[0])
            return (LogicalPlan(plan.operation, [input], columns: input.columns), keys)
        case .project(let values):
            let (input, keys) = self.exposingOrder(of: plan.inputs[0])
            let ids = Set(keys.flatMap(\.expression.columnIDs)).subtracting(plan.columns.map(\.id))
            let added = input.columns.filter { ids.contains($0.id) }
            return (
                LogicalPlan(.project(values + added.map(\.expression)), [input], columns: plan.columns + added), keys
            )
        default: return (plan, [])
        }
    }
}

extension Expression {
    /// The elements of the innermost lists, as one list.
    var flattened: Expression {
        guard let inner = self.type.element, inner.isList else { return self }
        return Expression.nested("flatten", [self], inner).with(self.details).flattened
    }

    /// The value, wrapped in `->` if it is JSON, so that it gets the implicit conversions of a JSON field.
    var asField: Expression {
        guard self.type == .json else { return self }
        let field = Expression(.call("->"), [self, .literal(.text("$"), .text)], type: .json, at: self.range)
        return field.with(TypeDetails(modifier: self.modifier))
    }
}

extension QueryError {
    static func noMembers(at range: Range<Int>) -> QueryError {
        let help = "select an element as in [1], or all elements with unnest(…)"
        return QueryError("type-mismatch", "this value is a list and has no members", help: help, at: range)
    }

    static func noElements(at range: Range<Int>) -> QueryError {
        let help = "select a member as in value.name"
        return QueryError("type-mismatch", "this value is a structure and has no elements", help: help, at: range)
    }

    static func subscriptZero(at range: Range<Int>) -> QueryError {
        let help = "write [1] for the first element, or use the operator ->, whose indexes start at 0"
        return QueryError("invalid-argument", "subscripts start at 1", help: help, at: range)
    }
}
