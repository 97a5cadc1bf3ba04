/// The kinds of key space in the transactional store.
///
/// A space's name is the raw value of its kind, followed by the name of its owner if it has one. The names are stored
/// on disk, so a raw value must never change.
package enum KeySpace: String, CaseIterable, Sendable {
    // Each map, queue or lock has its own key space.
    case map = "map:"
    case queue = "queue:"
    /// The queue items that have exhausted their delivery attempts.
    case queueFailures = "failures:"
    case lock = "lock:"

    // Each program has its own key space of each of these kinds.
    /// The states and mailboxes of durable actors.
    case actors = "actor:"
    case deadLetters = "dead:"
    /// The values that `distribute-state` has published.
    case actorCopies = "copy:"
    /// The recent restarts of each supervisor.
    case supervisors = "super:"
    /// The nodes on which actors were explicitly placed.
    case actorPlacements = "place:"
    /// The notices that are delivered if the node of a transient actor is lost.
    case failureNotices = "will:"

    /// A job's journal.
    ///
    /// There is one space for each job, named after the job number.
    case journal = "journal-"

    // There is one key space of each of these kinds for the whole cluster.
    /// The actor definitions of each program.
    case programs = "program"
    /// The actor replies that callers have not yet collected.
    case replies = "answer"
    /// The journal head rows of programs that do not run as jobs.
    case clients = "client"
    /// The outcomes of HTTP requests with an idempotency key.
    case requests = "request"
    /// The progress markers of jobs that write to maps, queues or actors.
    case sinkMarkers = "sink"
    /// The registrations that record which stream reads each queue.
    case queueReaders = "reader"
    /// The ``QueueClaim`` of each queue that a stream is reading.
    case queueClaims = "claim"

    /// The kinds of key space that store a program's actor data.
    package static let ofActors: [KeySpace] = [
        .actors, .deadLetters, .actorCopies, .supervisors, .actorPlacements, .failureNotices,
    ]

    /// Returns the name of `owner`'s key space of this kind.
    package func name(of owner: String) -> String { self.rawValue + owner }

    package func contains(_ space: String) -> Bool { space.hasPrefix(self.rawValue) }
}
