/// The steps that a reduce function has earned by reading values, and that its machine has not yet added to its budget.
///
/// The step limit detects endless loops, so it must not depend on the number of values. Only the first reading of a
/// value earns steps, which keeps the budget finite.
///
/// Isolation: one subtask.
final class StepCredit {
    /// The number of values after which the step limit is granted again.
    static let valuesPerGrant: Int = 100_000

    /// The number of grants that have not been taken.
    var grantCount: Int = 0

    /// Returns `steps` plus `limit` for each grant, and removes the grants.
    func adding(to steps: Int, limit: Int) -> Int {
        defer { self.grantCount = 0 }
        return Int(clamping: Int128(steps) + Int128(self.grantCount) * Int128(limit))
    }
}
