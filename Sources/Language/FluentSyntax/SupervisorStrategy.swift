/// The policy that determines which siblings of a failed actor are also restarted with their initial state.
package enum SupervisorStrategy: String, CaseIterable, Sendable {
    /// No siblings are restarted.
    case oneForOne = "one-for-one"

    /// All children of the supervisor are restarted.
    case oneForAll = "one-for-all"

    /// The siblings that follow the failed actor in `:children` are restarted.
    case restForOne = "rest-for-one"
}
