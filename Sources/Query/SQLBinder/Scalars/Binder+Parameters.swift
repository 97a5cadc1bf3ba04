package import Columns
internal import Expressions
internal import SQLSyntax

/// The value of a positional parameter such as `$1`.
package struct ParameterValue: Sendable {
    package var type: SQLType
    package var value: Scalar

    package init(_ value: Scalar, _ type: SQLType) { (self.value, self.type) = (value, type) }

    /// Returns a value that is converted to its parameter's type like a quoted literal.
    package static func untyped(_ text: String?) -> Self { Self(text.map(Scalar.text) ?? .null, .text) }

    /// Converts the value to the type of its parameter; a decimal keeps its own scale.
    package func converted(to type: SQLType) throws(QueryError) -> ParameterValue {
        guard self.value != .null else { return ParameterValue(.null, type) }
        guard self.type != type else { return self }
        let value = Expression.literal(self.value, self.type)
        let cast: Expression = type.isDecimal ? try .makeNumeric(value, at: nil) : try .makeCast(value, to: type)
        if let value = cast.literalValue { return ParameterValue(value, cast.type) }
        return ParameterValue(try Evaluator([cast]).evaluate(ColumnBatch([], count: 1))[0][0], cast.type)
    }
}

/// The values of a statement's positional parameters, and what binding has found out about their uses.
package final class PositionalParameters {
    let values: [ParameterValue]

    /// The index and source range of each use.
    package fileprivate(set) var uses: [(index: Int, range: Range<Int>)] = []

    /// The narrow type that a cast or a compared column implies, by index.
    package fileprivate(set) var narrow: [Int: [NarrowType]] = [:]

    /// The written type of a cast that is applied to a parameter, by index.
    package fileprivate(set) var typeNames: [Int: String] = [:]

    /// The modifiers of the types that the client has declared, by index.
    let modifiers: [Int: TypeModifier]

    package init(_ values: [ParameterValue], modifiers: [Int: TypeModifier]) {
        (self.values, self.modifiers) = (values, modifiers)
    }
}

extension Binder {
    private func position(of syntax: ExpressionSyntax) -> Int? {
        guard case .parameter(let name) = syntax.kind, let number = Int(name), self.activeViews.isEmpty,
            self.context.positional?.values.indices.contains(number - 1) == true
        else { return nil }
        return number - 1
    }

    /// Binds a positional parameter as a literal, or returns nil for any other expression.
    func positionalParameter(_ syntax: ExpressionSyntax) -> Expression? {
        guard let index = self.position(of: syntax), let parameters = self.context.positional else { return nil }
        parameters.uses.append((index, syntax.range))
        var value = Expression.literal(parameters.values[index].value, parameters.values[index].type)
        guard let modifier = parameters.modifiers[index], self.dialect == .postgres else { return value }
        if modifier.mark == .uuid, value.literalValue != .null {
            guard let canonical = try? self.adapted(value, to: modifier, value.type, at: nil) else { return value }
            value = canonical
        }
        return value.with(self.details(of: value.type, modifier))
    }

    /// Records that the list of `ANY` or `ALL` has UUIDs, if it is a parameter.
    func trackParameter(_ list: ExpressionSyntax, comparedWith value: Expression) {
        guard let index = self.position(of: list), value.narrow == [.uuid] else { return }
        self.context.positional?.narrow[index] = [.uuid]
    }

    /// Records the details of the types of an operation's parameters that a ``SQLType`` does not have.
    func trackParameters(of syntax: ExpressionSyntax, boundTo value: Expression) {
        guard let parameters = self.context.positional else { return }
        for index in syntax.operands.compactMap(self.position) where parameters.narrow[index] == nil {
            switch syntax.kind {
            case .cast: (parameters.narrow[index], parameters.typeNames[index]) = (syntax.narrow, syntax.typeName?.word)
            case .compare, .inList:
                if value.arguments.contains(where: { $0.type == .text && $0.narrow == [.uuid] }) {
                    parameters.narrow[index] = [.uuid]
                }
                let isOID = value.arguments.compactMap(\.columnID).contains { self.system.types[$0] == .oid }
                if isOID { parameters.typeNames[index] = "oid" }
            default: break
            }
        }
    }
}
