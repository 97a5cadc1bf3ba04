package import Columns

extension SQLType {
    /// Returns the type that values of both types convert to implicitly, or nil if there is none.
    package static func common(_ left: SQLType, _ right: SQLType) -> SQLType? {
        if left == right || right == .null { return left }
        if left == .null { return right }
        if left.isNested, right.isNested {
            return left.merged(with: right) { first, second in
                let areContainers = [first, second].allSatisfy { $0.isNested || $0 == .text }
                return areContainers ? nil : self.common(first, second)
            }
        }
        if left.isNested || right.isNested { return self.common(.json, left.isNested ? right : left) }
        if left.isNumeric, right.isNumeric {
            if left == .double || right == .double { return .double }
            if left.isInteger, right.isInteger { return .bigint }
            return .decimal(wholeDigits: max(left.wholeDigits, right.wholeDigits), scale: max(left.scale, right.scale))
        }
        if left.isPointInTime, right.isPointInTime {
            return left == .timestamptz || right == .timestamptz ? .timestamptz : .timestamp
        }
        return (left, right) == (.text, .json) || (left, right) == (.json, .text) ? .text : nil
    }

    /// Returns a decimal type whose precision is capped at the supported maximum.
    static func decimal(wholeDigits: Int, scale: Int) -> SQLType {
        .decimal(precision: max(1, min(wholeDigits + scale, self.precisionLimit)), scale: scale)
    }

    /// The maximum number of digits before the decimal point, for an integer or decimal type.
    var wholeDigits: Int {
        if case .decimal(let precision, let scale) = self { precision - scale } else { self == .integer ? 10 : 19 }
    }

    var isExactNumber: Bool { self.isInteger || self.isDecimal }
    var isTimestamp: Bool { self == .timestamp || self == .timestamptz }
    package var isPointInTime: Bool { self == .date || self.isTimestamp }

    /// The valid range of stored values for an integer, decimal or date type.
    var storedRange: ClosedRange<Int128> {
        switch self {
        case .decimal(let precision, _): 1 - PowersOfTen.wide(precision)...PowersOfTen.wide(precision) - 1
        case .integer, .date: Int128(Int32.min)...Int128(Int32.max)
        default: Int128(Int64.min)...Int128(Int64.max)
        }
    }

    /// Returns whether `CAST` supports converting this type to the target type.
    func canBeCast(to target: SQLType) -> Bool {
        if self == target || self == .null { return true }
        if target == .null { return false }
        if self == .text || self == .json || target == .text || target == .json { return true }
        if self.isNested { return target.isNested && self.canBeCast(toNested: target) }
        if self.isNumeric || self == .boolean { return target.isNumeric || target == .boolean }
        if self.isPointInTime { return target.isPointInTime || (self.isTimestamp && target == .time) }
        return (self, target) == (.time, .interval) || (self, target) == (.interval, .time)
    }

    /// Returns whether a cast from this type to the target type can fail for some value.
    func canFailCast(to target: SQLType) -> Bool {
        if self == target || self == .null || target == .text { return false }
        switch self {
        case .text, .json: return true
        case .list, .structure, .map: return target != .json
        case .boolean: return target.isDecimal && target.wholeDigits == 0
        case .date: return target.isTimestamp
        case .double: return target.isExactNumber
        case .integer, .bigint, .decimal:
            guard target.isExactNumber, (self, target) != (.integer, .bigint) else { return false }
            // Rounding can add a digit, and an integer type cannot represent every number that has its maximum number
            // of digits.
            let needed = self.wholeDigits + (target.scale < self.scale ? 1 : 0)
            return needed > target.wholeDigits - (target.isInteger ? 1 : 0)
        default: return false
        }
    }
}
