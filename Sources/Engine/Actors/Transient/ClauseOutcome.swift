package import FluentSyntax

/// The result of running a transient actor's clause until it ends, fails or suspends.
///
/// The enum is indirect so that the usual result, nil, takes only one word.
package indirect enum ClauseOutcome {
    /// The clause has finished, and its new state is already stored.
    case ended(ClauseEffects)

    /// The clause has failed, and its effects since it last resumed are discarded.
    ///
    /// `value` is the error value that `catch` would receive.
    case failed(EvaluationError, value: [UInt8])
    case waits(ClauseEffects, for: ClauseWait, WaitingClause)
}

/// The pending effects that a receive clause has produced since it started or last resumed.
package struct ClauseEffects {
    /// All side effects except the messages in `rows` and the client replies in `replies`.
    package let step: ActorStep

    /// The ordinary messages to transient actors, encoded as a batch.
    package let rows: [UInt8]
    package let replies: [ClauseReply]
}

/// A reply from a receive clause to a caller that is not an actor.
package struct ClauseReply: Sendable {
    package let request: ActorRequest
    package let content: [UInt8]
}

/// The event that a suspended receive clause is waiting for.
package enum ClauseWait {
    /// The reply to a request.
    ///
    /// `receiver` is the actor that received the request, or nil if that actor is durable or belongs to another
    /// program.
    case reply(request: Int64, receiver: TransientID?)

    /// The commit of the clause's operations on the transactional store.
    case commit(DataWork)
    case external(ExternalCall)

    /// The task's move to a thread on which blocking is allowed.
    case thread
}

/// The event that resumes a suspended clause.
package enum ClauseEvent: Sendable {
    /// The message `(answer REQUEST VALUE)`, or `(failed REQUEST REASON)`.
    case reply([UInt8])
    case committed

    /// The commit failed because another writer changed data that the clause had read.
    case conflict
    case failure(String)
    case outcome(CallOutcome)
}

/// A suspended clause, together with the machine that it runs on.
///
/// Isolation: confined to its shard.
package final class WaitingClause {
    var machine: Machine<TransientHost>

    init(_ machine: consuming Machine<TransientHost>) { self.machine = machine }
}

/// The context shared by all receive clauses that run in one scheduling round.
package struct ClauseContext {
    /// The value that `(now)` returns.
    package var millisecondsSince1970: Int64 = 0

    /// Whether the message queues are overloaded, in which case only replies may be sent.
    package var isOverloaded = false

    package var hasCapacityForTimers = true

    /// Whether the scheduling round must be short and non-blocking, because its thread has other work to do.
    ///
    /// If so, a clause that is long-running or needs the transactional store is deferred to another thread.
    package var isBrief = false

    package init() {}
}
