package import FluentSyntax
internal import Synchronization

/// A check that fails if one side of a join has numeric keys, and the other side has strings that spell numbers.
///
/// Isolation: any thread.
package final class JoinKeyCheck: Sendable {
    /// The maximum number of a composite key's elements that are checked.
    private static let elementLimit = 16

    private let join: String
    private let warnings: DataWarnings

    /// One bit for each element, side and type that has occurred.
    private let seen = Atomic<UInt64>(0)

    /// Creates the check, or returns nil if warnings are not collected.
    ///
    /// `join` names the join in the error, and must be the same in every process.
    package init?(join: String, warnings: DataWarnings?) {
        guard let warnings else { return nil }
        self.join = join
        self.warnings = warnings
    }

    /// Records the type of one element of a key, which is at `range` in the program.
    @inline(__always)
    package func observe(_ key: Value, element: Int, isRight: Bool, at range: SourceRange) throws(EvaluationError) {
        guard key.isTextKey || key.isNumber, element < Self.elementLimit else { return }
        let bit: UInt64 = 1 << (4 * element + (isRight ? 2 : 0) + (key.isNumber ? 1 : 0))
        guard self.seen.load(ordering: .relaxed) & bit == 0 else { return }
        // Other text, such as "unknown", matches no number under any reading.
        guard key.isNumber || TextWidths(key.text).bits != 0 else { return }
        self.seen.bitwiseOr(bit, ordering: .relaxed)
        if let problem = self.problem(element: element, isRight: isRight, isNumber: key.isNumber) {
            throw EvaluationError(.mistake(problem), at: range)
        }
    }

    @inline(never)
    private func problem(element: Int, isRight: Bool, isNumber: Bool) -> String? {
        let join = element == 0 ? self.join : "key \(element + 1) of \(self.join)"
        let type = JoinKeyType(join: join, isRight: isRight, isNumber: isNumber)
        return self.warnings.observe(type) ? type.problem : nil
    }
}

/// The type of a key that has occurred on one side of a join.
struct JoinKeyType: Hashable {
    let join: String
    let isRight: Bool
    let isNumber: Bool

    /// The key type on the other side that never matches this one.
    var opposite: JoinKeyType { JoinKeyType(join: self.join, isRight: !self.isRight, isNumber: !self.isNumber) }

    /// The form in which a worker sends the type.
    var text: String {
        "\(self.join) has \(self.isNumber ? "numbers" : "text") on the \(self.isRight ? "right" : "left")"
    }

    var problem: String {
        let (left, right) = self.isRight == self.isNumber ? ("text", "numbers") : ("numbers", "text")
        return "\(self.join) compares \(left) on the left with \(right) on the right, and such keys never match; "
            + "convert one key with parse-int or str"
    }

    static func parse(_ text: String) -> JoinKeyType? {
        guard let end = text.ranges(of: " has ").last?.lowerBound else { return nil }
        let isNumber = text[end...].hasPrefix(" has numbers")
        return JoinKeyType(join: String(text[..<end]), isRight: text.hasSuffix("right"), isNumber: isNumber)
    }
}
