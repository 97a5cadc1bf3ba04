/// The policy that determines which siblings of a failed actor are also restarted with their initial state.
package enum SupervisorStrategy: String, CaseIterable, Sendable {
    /// No sibling restarts.
    case oneForOne = "one-for-one"

    /// All children of the supervisor restart.
    case oneForAll = "one-for-all"

    /// The siblings listed after the failed actor in `:children` restart.
    case restForOne = "rest-for-one"
}
