internal import Columns
internal import Expressions
internal import SQLSyntax

/// The points at which PostgreSQL's arrays differ from lists.
extension Binder {
    /// Whether PostgreSQL's rules apply, which they never do inside the definition of a ``ListMacro``.
    var hasPostgresArrays: Bool { self.dialect == .postgres && !self.nested.isInMacro }

    /// Binds a list function whose result depends on the dialect or the time zone, or returns nil for any other.
    func postgresListCall(
        _ name: String,
        _ arguments: [Expression],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        guard let list = arguments.first, case .list(let element) = list.type else { return nil }
        let isLocal = element == .timestamptz && TimeContext.current.zone != nil
        switch (name, arguments.count) {
        case ("array_to_string", 2) where element != .text && (self.hasPostgresArrays || isLocal):
            return try self.builtIn("_joined", [list.flattened, arguments[1]], syntax, scope)
        case ("cardinality", 1) where self.hasPostgresArrays: return .nested("list_length", [list.flattened], .bigint)
        case ("array_length", 2) where self.hasPostgresArrays:
            return try self.builtIn("array_upper", arguments, syntax, scope)
        case ("array_position", 2) where self.hasPostgresArrays:
            return try self.builtIn(name, arguments + [.bigint(1)], syntax, scope)
        default: return nil
        }
    }

    /// Converts a list of scalars to text such as `{1,NULL}`, or returns nil if the ordinary conversion applies.
    func arrayText(_ value: Expression, _ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression? {
        guard self.hasPostgresArrays, case .list(let element) = value.type, !element.isNested else { return nil }
        return try self.builtIn("_array_text", [value], syntax, scope)
    }

    /// Returns the list that `unnest` reads, which in PostgreSQL consists of the elements of all dimensions.
    func unnestedList(_ list: Expression, _ syntax: ExpressionSyntax) -> Expression {
        if case .call(let call) = syntax.kind, call.name.key == "regexp_match_list" { return list }
        return self.hasPostgresArrays ? list.flattened : list
    }
}
