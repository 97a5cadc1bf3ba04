/// An error from a call to a replicated group.
package enum ClusterError: Error, Hashable, Sendable, CustomStringConvertible {
    /// No leader of the group could be reached.
    ///
    /// The call had no effect.
    case unavailable(group: String)
    /// The leader was lost or timed out.
    ///
    /// The call may have taken effect, or may still do so.
    case unknownOutcome
    /// Too many calls are in progress.
    ///
    /// The call had no effect.
    case overloaded
    case noSuchGroup(String)
    /// A name, number or size is not allowed.
    ///
    /// The call had no effect.
    case refused(String)
    /// The node cannot start or continue.
    case node(String)

    package var description: String {
        switch self {
        case .unavailable(let group):
            "cannot reach a leader of the group '\(group)': no majority of its voters is responding; nothing was "
                + "changed, try again"
        case .unknownOutcome:
            "the outcome is unknown: the leader was lost or did not reply in time; check the result before you "
                + "retry, or retry with the same Idempotency-Key"
        case .overloaded:
            "the cluster is overloaded: too many writes are waiting to be replicated; nothing was changed, try again "
                + "later"
        case .noSuchGroup(let group): "cannot find the group '\(group)': nothing has been written to it"
        case .refused(let what): what
        case .node(let what): what
        }
    }

    /// Whether the same request may succeed if it is retried.
    ///
    /// Only an idempotent request may be retried.
    package var isTransient: Bool {
        switch self {
        case .unavailable, .unknownOutcome, .overloaded: true
        case .noSuchGroup, .refused, .node: false
        }
    }
}
