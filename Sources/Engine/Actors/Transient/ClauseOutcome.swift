package import FluentSyntax

/// How far the clause of an actor has come that isn't durable.
///
/// Indirect: most clauses have none, and that shall be one word.
package indirect enum ClauseOutcome {
    /// Its new state is kept already.
    case ended(ClauseDeeds)

    /// Nothing counts that it did since it last waited; `value` is what `catch` would get.
    case failed(EvaluationError, value: [UInt8])
    case waits(ClauseDeeds, for: ClauseWait, WaitingClause)
}

/// What a clause has done since it began, or last waited, and what is still to be carried out.
package struct ClauseDeeds {
    /// Everything but its plain messages to actors that aren't durable, and answers to clients.
    package let step: ActorStep

    /// Those messages, as a batch.
    package let rows: [UInt8]
    package let answers: [ClientAnswer]
}

/// What a clause has answered to somebody who is no actor.
package struct ClientAnswer: Sendable {
    package let question: ActorQuestion
    package let content: [UInt8]
}

/// What a clause can't go on without.
package enum ClauseWait {
    /// `receiver`: Who was asked; nil for an actor that is durable, or of another program.
    case answer(question: Int64, receiver: TransientID?)

    /// What it has done with exact data is to be committed.
    case commit(DataWork)
    case external(ExternalCall)

    /// A task in a brief round needs a thread that may block.
    case thread
}

/// What a clause has waited for.
package enum ClauseNews: Sendable {
    /// The message `(answer QUESTION VALUE)`, or `(failed QUESTION REASON)`.
    case answer([UInt8])
    case committed

    /// Others have changed what it read.
    case conflict
    case failure(String)
    case outcome(CallOutcome)
}

/// A clause in the middle of its work, with a machine of its own.
///
/// Isolation: its lane.
package final class WaitingClause {
    var machine: Machine<TransientHost>

    init(_ machine: consuming Machine<TransientHost>) { self.machine = machine }
}

/// What is the same for the clauses of a round.
package struct ClauseWorld {
    /// What `(now)` answers.
    package var millisecondsSince1970: Int64 = 0

    /// Whether so many messages wait that no more may be sent but answers.
    package var isOverloaded = false

    package var hasRoomForTimers = true

    /// Whether the thread has other duties: a clause that takes long, or needs exact data, is left to another one.
    package var isBrief = false

    package init() {}
}
