internal import Columns

extension Expression {
    /// Whether evaluating the expression can raise an error for some row.
    package var canFail: Bool { self.contains { $0.canFailItself } }

    /// Whether the expression can give different results for the same row.
    package var isVolatile: Bool { self.contains { $0.isVolatileItself } }

    /// Whether this operation is strict, meaning that it returns NULL if any argument is NULL.
    package var isStrict: Bool {
        switch self.kind {
        case .not, .compare, .arithmetic, .cast: true
        case .inList: !self.arguments.dropFirst().contains { $0.literalValue == .null }
        case .call, .external: self.function?.isStrict ?? false
        case .column, .literal, .and, .or, .isSame, .isNull, .conditional, .coalesce: false
        }
    }

    /// Whether the expression may be evaluated any number of times, and for values that no row has.
    ///
    /// This excludes user-defined functions, which may have side effects.
    package var isPure: Bool { !self.contains { !$0.isPureItself } }

    var isPureItself: Bool {
        guard case .external(let function) = self.kind else { return !self.isVolatileItself }
        return function.zones != nil || function.body?.isPure == true
    }

    var isVolatileItself: Bool {
        if case .external(let function) = self.kind { return function.isVolatile }
        return self.arguments.isEmpty && self.function?.isVolatile == true
    }

    var canFailItself: Bool {
        switch self.kind {
        case .cast(let isLenient): !isLenient && self.arguments[0].type.canFailCast(to: self.type)
        case .arithmetic(let operation): self.canFail(operation)
        case .external: true
        case .call: self.function?.canFail(self.arguments) ?? true
        default: false
        }
    }

    private func canFail(_ operation: Arithmetic) -> Bool {
        guard operation == .divide || operation == .remainder else {
            guard self.type.isDecimal else { return true }
            return self.type.wholeDigits + self.type.scale == SQLType.precisionLimit
        }
        return switch self.arguments[1].literalValue {
        case .int64(let divisor): divisor == 0 || divisor == -1
        case .int128(let divisor): divisor == 0
        case .double(let divisor): self.type != .double || !(divisor.magnitude >= 1)
        default: true
        }
    }
}
