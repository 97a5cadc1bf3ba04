package import Engine

/// The pending requests of the in-process client, and the replies that it has not collected.
package struct ClientAnswers: Sendable {
    /// The newest request, kept apart to avoid hashing, because most clients wait for a reply before they send the next
    /// request.
    private var newest: (question: ActorQuestion, answer: ActorAnswer?)?
    private var older: [ActorQuestion: ActorAnswer?] = [:]

    /// The maximum number of tracked requests.
    ///
    /// Replies to further requests are stored in the log.
    private static let limit = 100_000

    package init() {}

    package mutating func expect(_ question: ActorQuestion) {
        guard self.older.count < Self.limit else { return }
        if let newest = self.newest { self.older[newest.question] = .some(newest.answer) }
        self.newest = (question, nil)
    }

    /// Stores a reply unless the request already has one.
    ///
    /// - Returns: False if the request is not being tracked.
    package mutating func add(_ answer: ActorAnswer, to question: ActorQuestion) -> Bool {
        if let newest = self.newest, newest.question == question {
            self.newest = (question, newest.answer ?? answer)
            return true
        }
        guard let place = self.older.index(forKey: question) else { return false }
        self.older.values[place] = self.older.values[place] ?? answer
        return true
    }

    /// Removes and returns the reply to a request, or returns nil if it has not arrived.
    package mutating func take(_ question: ActorQuestion) -> ActorAnswer? {
        if let newest = self.newest, newest.question == question {
            if newest.answer != nil { self.newest = nil }
            return newest.answer
        }
        guard let place = self.older.index(forKey: question), self.older.values[place] != nil else { return nil }
        return self.older.remove(at: place).value
    }

    package mutating func forget(_ question: ActorQuestion) {
        if self.newest?.question == question { self.newest = nil } else { self.older[question] = nil }
    }
}
