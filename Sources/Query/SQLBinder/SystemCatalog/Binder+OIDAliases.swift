internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// A type whose values are compared as OIDs and printed as names.
///
/// A value is a structure with one member, so that it keeps its type in groups, unions and lists.
enum OIDAlias: String, Sendable {
    case regclass, regtype, regproc, regnamespace, regrole

    private static let memberPrefix = "pg_catalog."

    /// Returns the alias of a value or of the elements of a list.
    init?(_ type: SQLType) {
        switch type {
        case .structure(let members), .list(.structure(let members)):
            guard members.count == 1, members[0].type == .bigint, members[0].name.hasPrefix(Self.memberPrefix) else {
                return nil
            }
            self.init(rawValue: String(members[0].name.dropFirst(Self.memberPrefix.count)))
        default: return nil
        }
    }

    /// Converts an OID, which is evaluated twice.
    func value(_ oid: Expression) -> Expression {
        let type = SQLType.structure([.init(Self.memberPrefix + self.rawValue, .bigint)])
        let branches = [oid.isNullTest, .literal(.null, type), .nested("struct_pack", [oid], type)]
        return Expression(.conditional, branches, type: type).folded()
    }

    func missing(_ name: String) -> QueryError {
        let (code, noun) =
            switch self {
            case .regclass: ("table", "relation")
            case .regtype: ("type", "type")
            case .regproc: ("function", "function")
            case .regnamespace: ("schema", "schema")
            case .regrole: ("object", "role")
            }
        let help = "to_\(self.rawValue)(…) returns NULL instead"
        return QueryError("unknown-\(code)", "the \(noun) '\(name.prefix(200))' does not exist", help: help)
    }
}

extension Binder {
    /// Applies a conversion to a value, or to each element of a list.
    private func elementwise(
        _ value: Expression,
        _ convert: (Expression) throws(QueryError) -> Expression
    ) throws(QueryError) -> Expression {
        guard value.type.isList else { return try convert(value) }
        return try self.each(.transform, value) { values throws(QueryError) in try convert(values[0]) }
    }

    /// Converts an alias to its OID, and returns any other value unchanged.
    func aliasOID(_ value: Expression) throws(QueryError) -> Expression {
        guard OIDAlias(value.type) != nil else { return value }
        return try self.elementwise(value) { $0.member(at: 0).folded() }
    }

    /// Converts an alias to its name, and returns any other value unchanged.
    func aliasName(_ value: Expression) throws(QueryError) -> Expression {
        guard let alias = OIDAlias(value.type) else { return value }
        let objects = try self.systemObjects()
        return try self.elementwise(value) { element throws(QueryError) in
            try self.computed("\(alias.rawValue)out", [element.member(at: 0)], .text) {
                .text(objects.name(of: $0[0].asInteger, alias))
            }
        }
    }

    /// Converts the aliases among the columns of a result or a view to their names.
    func withAliasNames(_ query: BoundQuery) throws(QueryError) -> BoundQuery {
        guard query.plan.columns.contains(where: { OIDAlias($0.type) != nil }) else { return query }
        let values = try query.plan.columns.map(\.expression).map(self.aliasName)
        return self.withNestedTypes(BoundQuery(self.replacingColumns(of: query.plan, with: values), names: query.names))
    }

    /// Converts a name, a number or an alias to an OID.
    func oid(_ value: Expression, of alias: OIDAlias, isLenient: Bool = false) throws(QueryError) -> Expression {
        try self.elementwise(self.aliasOID(value)) { element throws(QueryError) in
            guard element.type == .text else { return try .makeImplicitCast(element, to: .bigint) }
            let objects = try self.systemObjects()
            let name = isLenient ? "to_\(alias.rawValue)" : "\(alias.rawValue)in"
            return try self.computed(name, [element], .bigint) { values throws(QueryError) in
                let text = values[0].asText
                let oid = text == "-" ? 0 : UInt32(text).map { Int($0) } ?? objects.oid(of: text, alias)
                guard oid != nil || isLenient else { throw alias.missing(text) }
                return .integer(oid)
            }
        }
    }

    /// Converts values that are compared with each other to OIDs, if one of them is an alias.
    func comparingOIDs(_ values: [Expression]) throws(QueryError) -> [Expression] {
        guard let alias = values.lazy.compactMap({ OIDAlias($0.type) }).first else { return values }
        return try values.map { value throws(QueryError) in try self.oid(value, of: alias) }
    }

    /// Converts the names and numbers among the arguments of `CASE` or `coalesce` to the alias of another argument.
    func unifyingAliases(_ values: [Expression], _ scope: Scope) throws(QueryError) -> [Expression] {
        guard let alias = values.lazy.compactMap({ $0.type.isList ? nil : OIDAlias($0.type) }).first else {
            return values
        }
        return try values.map { value throws(QueryError) in
            guard value.type == .text || value.type.isInteger else { return value }
            return alias.value(try self.reusable(self.oid(value, of: alias), scope))
        }
    }

    /// Binds a cast to `oid`, or to or from an alias, and returns nil for any other cast.
    func systemCast(
        _ value: Expression,
        to type: SQLType,
        isLenient: Bool,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        let (word, range) = (syntax.typeName?.word ?? "", self.range(of: syntax))
        if let alias = OIDAlias(rawValue: word == "regprocedure" ? "regproc" : word) {
            // A parameter without a type becomes text, which can hold both a name and a number.
            let source =
                type.isList == value.type.isList && value.type != .null
                ? value : try self.converted(value, to: type, at: range)
            let oids = try self.reusable(self.oid(source, of: alias, isLenient: isLenient), scope)
            return try self.elementwise(oids) { alias.value($0) }
        }
        guard OIDAlias(value.type) == nil else { return try self.converted(value, to: type, at: range) }
        guard word == "oid", type == .bigint else { return nil }
        let number = try Expression.makeCast(value, to: type, isLenient: isLenient, at: range)
        return try self.computed(isLenient ? "try_oid" : "oid", [number], type) { values throws(QueryError) in
            let number = values[0].asInteger
            let oid = UInt32(exactly: number) ?? Int32(exactly: number).map { UInt32(bitPattern: $0) }
            guard oid != nil || isLenient else { throw QueryError("overflow", "\(number) is out of range for an OID") }
            return .integer(oid)
        }
    }
}
