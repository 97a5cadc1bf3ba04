internal import DequeModule
internal import Engine

/// What a lane knows of an actor besides its state; most actors have none of it.
///
/// Isolation: its lane.
final class Resident {
    /// Why the letters of an actor wait.
    enum Hold {
        /// It isn't here, and may be soon: its spawn, its state, or the news that it is this node's, can be overtaken.
        case expected(until: Int64)
        indirect case waiting(Waiting)

        /// Its clause has failed, and its supervisor decides.
        indirect case judged(Judgement)
    }

    /// A message that a clause works on.
    struct Delivery {
        let content: [UInt8]
        var envelope = Envelope()

        /// Its span, where it belongs to a trace, and when that began.
        var span: TracedStep?
        var began: Int64 = 0
    }

    struct Waiting {
        let delivery: Delivery
        let clause: WaitingClause

        /// The number of its question, or the ticket of its transaction.
        let number: Int64

        /// Whom it has asked, where that is an actor in memory.
        var receiver: TransientID?

        /// Since when it waits for an answer; nil for the log, which always says something.
        var since: Int64?

        /// When it looks for a circle next, or gives up.
        var dueTime = Int64.max

        /// What it has waited for, once that is there.
        var news: ClauseNews?

        /// What it has had committed.
        var work: DataWork?
    }

    struct Judgement {
        let error: [UInt8]
        let reason: String

        /// What the supervisor wants, and the ticket of that; nil until it has decided.
        var verdict: (turn: ActorTurn, ticket: Int64)?
    }

    struct Watcher: Hashable {
        let address: ActorAddress
        let will: UInt64?
    }

    var hold: Hold?

    /// Letters that came while it was held.
    var backlog = Deque<TransientLetter>()

    /// So many at its front came by way of the node that it has left.
    var passedOnCount = 0

    /// Replies among them that its clause may still wait for, by question, and those that it has taken.
    var early: [Int64: [UInt8]] = [:]
    var taken: Set<Int64> = []

    /// Questions among them, and those of these that nobody waits for any more.
    var asked: Set<Int64> = []
    var withdrawn: Set<Int64> = []

    /// Whether it is in line to go on.
    var isReady = false
    var watchers: [Watcher] = []

    /// Actors in memory that it watches.
    var watched: Set<TransientID> = []

    /// What it was spawned with, for supervisors that restart it.
    var first: [UInt8]?

    /// Whether `distribute-state` has kept something of it.
    var hasCopy = false

    var isHeld: Bool { self.hold != nil || !self.backlog.isEmpty }

    var isNeeded: Bool {
        self.isHeld || !self.watchers.isEmpty || !self.watched.isEmpty || self.first != nil || self.hasCopy
    }
}
