internal import Engine
internal import Environment
internal import FluentSyntax

/// The requests that a program's top-level code has sent to actors, and their most recent replies.
struct PendingActorRequests {
    /// The most recent pending request.
    ///
    /// It is stored separately from the older ones to avoid hashing, because most programs have only one pending
    /// request at a time.
    private var newestOpen: ActorRequest?
    private var olderOpen: Set<ActorRequest> = []

    /// The most recent replies, for programs that await the same reply twice.
    private var replies: [(request: ActorRequest, outcome: CallNote.Outcome)] = []
    private var takenCount = 0
    private var last: ActorRequest?

    private static let repliesLimit = 64

    /// Returns a new, unique request ID.
    mutating func makeNext(_ entropy: any Entropy) -> ActorRequest {
        let next = ActorRequest(
            client: self.last?.client ?? Int64(entropy.next() >> 1),
            number: (self.last?.number ?? 0) + 1
        )
        self.last = next
        return next
    }

    mutating func open(_ request: ActorRequest) {
        if let older = exchange(&self.newestOpen, with: request) { self.olderOpen.insert(older) }
    }

    func isOpen(_ request: ActorRequest) -> Bool { request == self.newestOpen || self.olderOpen.contains(request) }

    mutating func close(_ request: ActorRequest, with outcome: CallNote.Outcome) {
        if request == self.newestOpen { self.newestOpen = nil } else { self.olderOpen.remove(request) }
        if self.replies.count < Self.repliesLimit {
            self.replies.append((request, outcome))
        } else {
            self.replies[self.takenCount % Self.repliesLimit] = (request, outcome)
        }
        self.takenCount += 1
    }

    /// Returns the reply to a request that has already been awaited.
    func reply(to request: ActorRequest) -> CallNote.Outcome {
        self.replies.first { $0.request == request }?.outcome
            ?? .failure(
                .host(
                    message: "cannot await this reply again, because it is no longer cached; keep the result of the "
                        + "first await"
                )
            )
    }
}
