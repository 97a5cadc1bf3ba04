internal import Columns

extension Expression {
    /// Returns the expression with its constants folded and its conditions simplified.
    ///
    /// A constant subexpression that raises an error is left unfolded, because it may never be evaluated.
    package func folded() -> Expression {
        var result = self
        for index in result.arguments.indices { result.arguments[index] = result.arguments[index].folded() }
        result = result.simplified()
        if let modifier = self.modifier { result.details.modifier = modifier }
        if let observer = self.observer { result.observer = observer }
        return result
    }

    @inline(never) private func simplified() -> Expression {
        switch self.kind {
        case .external where self.zonedFunctionName != nil: break
        // A user-defined function may be slow, so it is never called during planning.
        case .column, .literal, .external: return self
        case .and, .or: return self.simplifiedJunction()
        case .conditional: return self.simplifiedConditional()
        case .coalesce:
            var kept = self.arguments.filter { $0.literalValue != .null }
            if let last = kept.firstIndex(where: { $0.literalValue != nil }) { kept.removeSubrange((last + 1)...) }
            return kept.count > 1 ? self.with(kept) : kept.first ?? self.constant(.null)
        case .not:
            let operand = self.arguments[0]
            if operand.kind == .not { return operand.arguments[0] }
            if case .compare(let comparison) = operand.kind {
                return Expression(.compare(comparison.negated), operand.arguments, type: .boolean, at: self.range)
            }
        default: break
        }
        let tested = self.arguments.prefix(self.kind == .inList ? 1 : .max)
        if tested.contains(where: { $0.literalValue == .null }), self.kind == .inList || self.isStrict {
            return self.constant(.null)
        }
        guard self.arguments.allSatisfy({ $0.literalValue != nil }), !self.isVolatileItself, !Interruption.isRequested,
            let columns = try? Evaluator([self]).evaluate(ColumnBatch([], count: 1))
        else { return self }
        return self.constant(columns[0][0])
    }

    private func simplifiedJunction() -> Expression {
        let deciding = Scalar.boolean(self.kind == .or)
        var kept: [Expression] = []
        for argument in self.arguments {
            guard argument.literalValue != deciding else { return self.constant(deciding) }
            if argument.kind == self.kind {
                kept += argument.arguments
            } else if argument.literalValue != .boolean(self.kind == .and) {
                kept.append(argument)
            }
        }
        guard !kept.isEmpty else { return self.constant(.boolean(self.kind == .and)) }
        guard kept.contains(where: { $0.literalValue == nil }) else { return self.constant(.null) }
        return kept.count == 1 ? kept[0] : self.with(kept)
    }

    private func simplifiedConditional() -> Expression {
        var kept: [Expression] = []
        var fallback = self.arguments.count - 1
        for position in stride(from: 0, to: fallback, by: 2) {
            let condition = self.arguments[position].literalValue
            if condition == nil { kept += self.arguments[position...position + 1] }
            guard condition == .boolean(true) else { continue }
            fallback = position + 1
            break
        }
        return kept.isEmpty ? self.arguments[fallback] : self.with(kept + [self.arguments[fallback]])
    }

    private func with(_ arguments: [Expression]) -> Expression {
        Expression(self.kind, arguments, type: self.type, at: self.range)
    }

    private func constant(_ value: Scalar) -> Expression {
        Expression(.literal(value), type: self.type, at: self.range)
    }
}
