/// The policy that decides which siblings restart with their initial state when a supervised actor restarts.
package enum SupervisorStrategy: String, CaseIterable, Sendable {
    /// No sibling restarts.
    case oneForOne = "one-for-one"

    /// All children of the supervisor restart.
    case oneForAll = "one-for-all"

    /// The siblings listed after the failed actor in `:children` restart.
    case restForOne = "rest-for-one"
}
