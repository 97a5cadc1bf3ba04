package import Columns

extension Expression {
    /// Returns an arithmetic operation on numbers, dates, times or intervals.
    package static func makeArithmetic(
        _ operation: Arithmetic,
        _ left: Expression,
        _ right: Expression,
        at range: Range<Int>? = nil
    ) throws(QueryError) -> Expression {
        var first = try left.asOperand(of: operation, beside: right)
        var second = try right.asOperand(of: operation, beside: first)
        var types = self.numberTypes(operation, first.type, second.type)
        if types == nil { types = self.timeTypes(operation, first.type, second.type) }
        if types == nil, operation == .add || operation == .multiply {
            swap(&first, &second)
            types = self.timeTypes(operation, first.type, second.type)
        }
        guard let types else {
            let isText = left.type == .text || right.type == .text
            throw QueryError(
                "type-mismatch",
                "the operator \(operation.rawValue) does not accept \(left.type) and \(right.type)",
                help: isText && operation == .add
                    ? "concatenate text with ||, or convert it with CAST" : "convert an operand with CAST",
                at: range
            )
        }
        let arguments = [try self.makeCast(first, to: types.left), try self.makeCast(second, to: types.right)]
        if types.result == .timestamptz, let local = try TimeContext.current.arithmetic(operation, arguments, at: range)
        {
            return local
        }
        return Expression(.arithmetic(operation), arguments, type: types.result, at: range)
    }

    private typealias OperationTypes = (left: SQLType, right: SQLType, result: SQLType)

    /// Converts a NULL or a text literal to a type that is compatible with the other operand.
    private func asOperand(of operation: Arithmetic, beside other: Expression) throws(QueryError) -> Expression {
        guard self.type == .null || self.isUntypedText else { return self }
        let candidates: [SQLType] =
            switch other.type {
            case .null: [.integer]
            case .interval: operation == .add || operation == .subtract ? [.interval, .timestamp] : [.double]
            case .date, .time, .timestamp, .timestamptz: operation == .subtract ? [other.type, .interval] : [.interval]
            default: other.type.isNumeric ? [other.type] : []
            }
        guard let preferred = candidates.first else { return self }
        guard self.type != .null else { return try Self.makeCast(self, to: preferred) }
        for type in candidates { if let typed = try? self.typed(like: type) { return typed } }
        return try self.typed(like: preferred)
    }

    private static func numberTypes(_ operation: Arithmetic, _ left: SQLType, _ right: SQLType) -> OperationTypes? {
        guard left.isNumeric, right.isNumeric, let common = SQLType.common(left, right) else { return nil }
        guard common.isDecimal else { return (common, common, common) }
        let scale = operation == .multiply ? left.scale + right.scale : common.scale
        guard operation != .divide, scale <= SQLType.precisionLimit else { return (.double, .double, .double) }
        guard operation != .multiply else {
            return (
                .decimal(wholeDigits: left.wholeDigits, scale: left.scale),
                .decimal(wholeDigits: right.wholeDigits, scale: right.scale),
                .decimal(wholeDigits: left.wholeDigits + right.wholeDigits, scale: scale)
            )
        }
        return (
            common, common, .decimal(wholeDigits: common.wholeDigits + (operation == .remainder ? 0 : 1), scale: scale)
        )
    }

    private static func timeTypes(_ operation: Arithmetic, _ left: SQLType, _ right: SQLType) -> OperationTypes? {
        guard operation == .add || operation == .subtract else {
            return operation != .remainder && left == .interval && right.isNumeric ? (left, .double, left) : nil
        }
        switch (left, right) {
        case (.date, .integer), (.date, .bigint): return (left, right, left)
        case (.date, .interval): return (.timestamp, right, .timestamp)
        case (.timestamp, .interval), (.timestamptz, .interval), (.time, .interval), (.interval, .interval):
            return (left, right, left)
        case (.date, .time): return (.timestamp, .interval, .timestamp)
        case (.timestamp, .time), (.timestamptz, .time): return (left, .interval, left)
        default:
            guard operation == .subtract, left.isPointInTime || left == .time, let type = SQLType.common(left, right)
            else { return nil }
            return (type, type, type == .date ? .integer : .interval)
        }
    }
}
