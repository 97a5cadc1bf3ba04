/// The difference between two results of a job, ignoring the order of lines.
package struct ResultDifference: Hashable, Sendable {
    /// The sorted lines that occur only in the first result (`missing`) or only in the second (`surplus`), up to a
    /// limit.
    package private(set) var missing: [String] = []
    package private(set) var surplus: [String] = []

    /// The total number of differing lines.
    package private(set) var count = 0

    /// Whether the results differ only by rounding, as floating-point sums do if their terms are added in a different
    /// order.
    package private(set) var isRounding = false

    package var isEmpty: Bool { self.count == 0 }

    private static let keptCount = 1_000
    private static let tolerance = 1e-9

    /// Compares two results, which must both be sorted.
    package init(_ expected: [String], _ found: [String]) {
        var (left, right) = (expected.startIndex, found.startIndex)
        while left < expected.endIndex || right < found.endIndex {
            if left < expected.endIndex, right < found.endIndex, expected[left] == found[right] {
                left += 1
                right += 1
            } else if right == found.endIndex || (left < expected.endIndex && expected[left] < found[right]) {
                self.add(expected[left], to: \.missing)
                left += 1
            } else {
                self.add(found[right], to: \.surplus)
                right += 1
            }
        }
        self.isRounding =
            self.count > 0 && self.missing.count == self.surplus.count
            && self.missing.count + self.surplus.count == self.count
            && zip(self.missing, self.surplus).allSatisfy { Self.areAlmostEqual($0, $1) }
    }

    private mutating func add(_ line: String, to lines: WritableKeyPath<ResultDifference, [String]>) {
        self.count += 1
        if self[keyPath: lines].count < Self.keptCount { self[keyPath: lines].append(line) }
    }

    /// Returns whether two lines are equal if their numbers are compared to nine digits.
    static func areAlmostEqual(_ left: String, _ right: String) -> Bool {
        let (left, right) = (self.words(of: left), self.words(of: right))
        return left.count == right.count
            && zip(left, right).allSatisfy { left, right in
                if left == right { return true }
                // Integers, such as times and IDs, are not rounded and must match exactly.
                guard (left + right).contains(where: { ".e".contains($0) }), let first = Double(left),
                    let second = Double(right)
                else { return false }
                return abs(first - second) <= self.tolerance * max(abs(first), abs(second))
            }
    }

    /// Splits a line into numbers and the text between them.
    private static func words(of line: String) -> [Substring] {
        var words: [Substring] = []
        var rest = line[...]
        while let first = rest.first {
            let isNumber = Self.isDigit(first)
            let end = rest.firstIndex { Self.isDigit($0) != isNumber } ?? rest.endIndex
            words.append(rest[..<end])
            rest = rest[end...]
        }
        return words
    }

    private static func isDigit(_ character: Character) -> Bool {
        character.isASCII && (character.isNumber || "+-.e".contains(character))
    }
}
