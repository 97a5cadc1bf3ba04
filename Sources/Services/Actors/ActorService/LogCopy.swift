internal import ActorsCore
internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax

/// This process's replica of the transactional store, as read by actor steps.
struct LogCopy: ActorSource {
    let log: any DataLog
    let eventual: (any EventualStore)?

    func row(at place: DataPlace) throws(EvaluationError.Code) -> DataRow? {
        try self.inspect { $0.row(at: place) }
    }

    func firstItem(of queue: DataPlace, after number: UInt64) throws(EvaluationError.Code) -> DataItem? {
        try self.inspect { $0.firstItem(of: queue, after: number) }
    }

    func mayHold(_ number: UInt64, attempt: UInt16, of queue: DataPlace) throws(EvaluationError.Code) -> Bool {
        try self.inspect { $0.mayHold(number, attempt: attempt, of: queue) }
    }

    func row(_ key: DataKey) throws(EvaluationError.Code) -> DataStore.Row? { try self.inspect { $0.row(key) } }

    func actors(
        ofType type: String,
        of program: String,
        after last: DataKey?,
        limit: Int
    ) throws(EvaluationError.Code) -> (keys: [DataKey], isLast: Bool) {
        try self.inspect { $0.actors(ofType: type, of: program, after: last, limit: limit) }
    }

    /// Reads from the replica.
    ///
    /// Throws `cancelled` if no replica is available, so that the message is retried later.
    private func inspect<Reply: Sendable>(
        _ read: @escaping @Sendable (StoreCopy) -> Reply
    ) throws(EvaluationError.Code) -> Reply {
        guard let reply = self.log.inspect({ read(StoreCopy($0)) }) else { throw .cancelled }
        return reply
    }
}
