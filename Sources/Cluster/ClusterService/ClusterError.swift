/// Why a call to a replicated group has no result.
package enum ClusterError: Error, Hashable, Sendable, CustomStringConvertible {
    /// Nothing happened, as nobody leads the group that could be reached.
    case unavailable(group: String)
    /// It may have happened, or still happen: whoever would lead it was lost, or took too long.
    case unknownOutcome
    /// Nothing happened: more is under way than the limits allow.
    case overloaded
    case noSuchGroup(String)
    /// Nothing happened: a name, a number or a size that isn't allowed.
    case refused(String)
    /// The node can't begin, or go on.
    case node(String)

    package var description: String {
        switch self {
        case .unavailable(let group):
            "can't reach a leader of the group '\(group)': fewer than a majority of its voters answer; nothing was changed, try again"
        case .unknownOutcome:
            "can't say whether it was done: the leader was lost before it answered; read before you try again, or try again with the "
                + "same Idempotency-Key"
        case .overloaded:
            "can't take more just now: too much is waiting to be replicated; nothing was changed, try again later"
        case .noSuchGroup(let group): "can't find the group '\(group)': nothing was ever written to it"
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
