import Foundation

enum Ordering {
    case less
    case equal
    case greater

    var reversed: Ordering {
        switch self {
        case .less: .greater
        case .equal: .equal
        case .greater: .less
        }
    }

    init<Element: Comparable>(_ left: Element, _ right: Element) {
        self = left < right ? .less : left > right ? .greater : .equal
    }
}

extension ReferenceValue {
    /// Compares two numbers by value, without rounding.
    ///
    /// Returns nil if either is NaN or not a number.
    static func compareNumbers(_ left: ReferenceValue, _ right: ReferenceValue) -> Ordering? {
        switch (left, right) {
        case (.integer(let left), .integer(let right)): Ordering(left, right)
        case (.float(let left), .float(let right)): left.isNaN || right.isNaN ? nil : Ordering(left, right)
        case (.integer(let left), .float(let right)): Self.compare(left, right)
        case (.float(let left), .integer(let right)): Self.compare(right, left)?.reversed
        case (.longInteger(let left), .longInteger(let right)): Self.compareDigits(left, right)
        case (.longInteger(let digits), .integer): digits.hasPrefix("-") ? .less : .greater
        case (.longInteger(let digits), .float(let float)): Self.compare(digits, float)
        case (.integer, .longInteger), (.float, .longInteger): Self.compareNumbers(right, left)?.reversed
        default: nil
        }
    }

    private static func compare(_ integer: Int64, _ float: Double) -> Ordering? {
        if float.isNaN { return nil }
        let below = float.rounded(.down)
        // Floats of 2⁶³ and above exceed every Int64.
        guard below < 0x1p63 else { return .less }
        guard below >= -0x1p63 else { return .greater }
        let whole = Int64(below)
        return integer == whole && float > below ? .less : Ordering(integer, whole)
    }

    private static func compare(_ digits: String, _ float: Double) -> Ordering? {
        if float.isNaN { return nil }
        if float.isInfinite { return float > 0 ? .less : .greater }
        // C prints all digits of an integral float.
        return Self.compareDigits(digits, String(format: "%.0f", float.rounded(.towardZero)))
    }

    /// Compares decimal integers of any length.
    private static func compareDigits(_ left: String, _ right: String) -> Ordering {
        switch (left.hasPrefix("-"), right.hasPrefix("-")) {
        case (true, false): .less
        case (false, true): .greater
        case (true, true): Self.compareDigits(String(right.dropFirst()), String(left.dropFirst()))
        case (false, false): left.count == right.count ? Ordering(left, right) : Ordering(left.count, right.count)
        }
    }

    var isLongInteger: Bool {
        if case .longInteger = self { true } else { false }
    }

    /// Compares as `sort` does: by type, then by value.
    ///
    /// Values of an unordered type compare as equal.
    static func compareForSorting(_ left: ReferenceValue, _ right: ReferenceValue) -> Ordering {
        guard left.typeRank == right.typeRank else { return Ordering(left.typeRank, right.typeRank) }
        switch (left, right) {
        case (.boolean(let left), .boolean(let right)):
            return Ordering(left ? 1 : 0, right ? 1 : 0)
        case (.integer, _), (.longInteger, _), (.float, _):
            let order = Self.compareNumbers(left, right) ?? Ordering(left.isNaN ? 1 : 0, right.isNaN ? 1 : 0)
            // Equal numbers that are different keys are ordered too.
            return order == .equal ? Ordering(left.isLongInteger ? 1 : 0, right.isLongInteger ? 1 : 0) : order
        case (.list(let left), .list(let right)):
            return Self.compareLists(left, right)
        case (.map, .map), (.set, .set):
            return Self.compareLists(
                Self.sorted(left.elements ?? []) { $0 },
                Self.sorted(right.elements ?? []) { $0 }
            )
        default:
            guard let left = left.text, let right = right.text else { return .equal }
            return Self.compareTexts(left, right)
        }
    }

    /// Compares lexicographically.
    ///
    /// If one list is a prefix of the other, the shorter comes first.
    private static func compareLists(_ left: [ReferenceValue], _ right: [ReferenceValue]) -> Ordering {
        for (first, second) in zip(left, right) {
            let order = Self.compareForSorting(first, second)
            if order != .equal { return order }
        }
        return Ordering(left.count, right.count)
    }

    static func compareTexts(_ left: Text, _ right: Text) -> Ordering {
        if left == right { return .equal }
        return left.bytes.lexicographicallyPrecedes(right.bytes) ? .less : .greater
    }

    /// Returns the elements in stable sorted order.
    static func sorted<Element>(_ elements: [Element], by key: (Element) -> ReferenceValue) -> [Element] {
        let keyed = elements.enumerated().map { (index: $0.offset, key: key($0.element), element: $0.element) }
        let ordered = keyed.sorted { left, right in
            switch Self.compareForSorting(left.key, right.key) {
            case .less: true
            case .greater: false
            case .equal: left.index < right.index
            }
        }
        return ordered.map(\.element)
    }

    var isNaN: Bool {
        if case .float(let number) = self { number.isNaN } else { false }
    }

    /// The text of a string, a keyword or a symbol.
    var text: Text? {
        switch self {
        case .string(let text), .keyword(let text), .symbol(let text): text
        default: nil
        }
    }

    private var typeRank: Int {
        switch self {
        case .nil: 0
        case .boolean: 1
        case .integer, .longInteger, .float: 2
        case .string, .keyword: 3
        case .symbol: 4
        case .list: 5
        case .map: 6
        case .set: 7
        case .function, .builtin, .regex: 8
        }
    }
}
