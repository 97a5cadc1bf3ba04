/// The two equality relations of the language: `=` and key equality.
enum Sameness {
    /// Equality as in `=`, where NaN is not equal to itself.
    case value
    /// Equality as in maps, sets and groups, where NaN is equal to itself.
    case key
}

extension ReferenceValue {
    func isSame(as other: ReferenceValue, _ sameness: Sameness) -> Bool {
        switch (self, other) {
        case (.nil, .nil): return true
        case (.boolean(let left), .boolean(let right)): return left == right
        case (.integer, _), (.longInteger, _), (.float, _): return self.isSameNumber(as: other, sameness)
        case (.string(let left), .string(let right)), (.keyword(let left), .keyword(let right)),
            (.string(let left), .keyword(let right)), (.keyword(let left), .string(let right)),
            (.symbol(let left), .symbol(let right)):
            return left == right
        case (.list(let left), .list(let right)):
            return left.count == right.count && zip(left, right).allSatisfy { $0.isSame(as: $1, sameness) }
        case (.map(let left), .map(let right)):
            return left.count == right.count
                && left.allSatisfy { entry in
                    right.contains { entry.key.isSame(as: $0.key, .key) && entry.value.isSame(as: $0.value, sameness) }
                }
        case (.set(let left), .set(let right)):
            return left.count == right.count
                && left.allSatisfy { element in right.contains { element.isSame(as: $0, .key) } }
        case (.function(let left), .function(let right)): return left === right
        case (.builtin(let left), .builtin(let right)): return left == right
        case (.regex(let left), .regex(let right)): return left == right
        default: return false
        }
    }

    private func isSameNumber(as other: ReferenceValue, _ sameness: Sameness) -> Bool {
        if sameness == .key, case .float(let left) = self, case .float(let right) = other, left.isNaN, right.isNaN {
            return true
        }
        // A float is never the same key as a long integer, because it would have to be normalised to those digits.
        if sameness == .key, self.isLongInteger != other.isLongInteger { return false }
        return Self.compareNumbers(self, other) == .equal
    }

    /// The value as it is stored as a key.
    ///
    /// Integral floats become integers, also inside collections.
    package var normalisedAsKey: ReferenceValue {
        switch self {
        case .float(let number): Int64(exactly: number).map { .integer($0) } ?? self
        case .list(let elements): .list(elements.map(\.normalisedAsKey))
        case .set(let elements): .set(elements.map(\.normalisedAsKey))
        case .map(let entries): .map(entries.map { ReferenceEntry($0.key, $0.value.normalisedAsKey) })
        default: self
        }
    }

    /// Whether the value contains a function at any depth, which a key must not.
    var containsFunction: Bool {
        switch self {
        case .function, .builtin: true
        case .list(let elements), .set(let elements): elements.contains(where: \.containsFunction)
        case .map(let entries): entries.contains { $0.key.containsFunction || $0.value.containsFunction }
        default: false
        }
    }
}
