internal import Engine
internal import Environment
internal import FluentSyntax

/// The requests that a program's top level has sent to actors.
struct AskedQuestions {
    /// The requests whose replies have not been taken.
    ///
    /// Most programs have only one at a time, so the newest is stored without hashing.
    private var newestOpen: ActorQuestion?
    private var olderOpen: Set<ActorQuestion> = []

    /// The most recent replies, for programs that await the same reply twice.
    private var answers: [(question: ActorQuestion, outcome: CallNote.Outcome)] = []
    private var takenCount = 0
    private var last: ActorQuestion?

    private static let answersLimit = 64

    /// Returns a new, unique request ID.
    mutating func makeNext(_ entropy: any Entropy) -> ActorQuestion {
        let next = ActorQuestion(
            client: self.last?.client ?? Int64(entropy.next() >> 1),
            number: (self.last?.number ?? 0) + 1
        )
        self.last = next
        return next
    }

    mutating func open(_ question: ActorQuestion) {
        if let older = exchange(&self.newestOpen, with: question) { self.olderOpen.insert(older) }
    }

    func isOpen(_ question: ActorQuestion) -> Bool { question == self.newestOpen || self.olderOpen.contains(question) }

    mutating func close(_ question: ActorQuestion, with outcome: CallNote.Outcome) {
        if question == self.newestOpen { self.newestOpen = nil } else { self.olderOpen.remove(question) }
        if self.answers.count < Self.answersLimit {
            self.answers.append((question, outcome))
        } else {
            self.answers[self.takenCount % Self.answersLimit] = (question, outcome)
        }
        self.takenCount += 1
    }

    /// Returns the reply to a request that has already been awaited.
    func answer(to question: ActorQuestion) -> CallNote.Outcome {
        self.answers.first { $0.question == question }?.outcome
            ?? .failure(
                .host(
                    message: "cannot await this reply again, because it is no longer cached; keep the result of the "
                        + "first await"
                )
            )
    }
}
