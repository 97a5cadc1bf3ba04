package import Engine

/// The questions of a process's own client, with the answers that it hasn't taken.
package struct ClientAnswers: Sendable {
    /// Most clients wait for an answer before they ask again: that costs no hashing.
    private var newest: (question: ActorQuestion, answer: ActorAnswer?)?
    private var older: [ActorQuestion: ActorAnswer?] = [:]

    /// Further answers wait in the log.
    private static let limit = 100_000

    package init() {}

    package mutating func expect(_ question: ActorQuestion) {
        guard self.older.count < Self.limit else { return }
        if let newest = self.newest { self.older[newest.question] = .some(newest.answer) }
        self.newest = (question, nil)
    }

    /// The first answer counts.
    ///
    /// - Returns: False where the question isn't expected.
    package mutating func add(_ answer: ActorAnswer, to question: ActorQuestion) -> Bool {
        if let newest = self.newest, newest.question == question {
            self.newest = (question, newest.answer ?? answer)
            return true
        }
        guard let place = self.older.index(forKey: question) else { return false }
        self.older.values[place] = self.older.values[place] ?? answer
        return true
    }

    /// Nil where it hasn't come.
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
