internal import DataCore
internal import Engine

/// The named timers of a durable actor, which are stored as named items in its mailbox.
extension ActorTurn {
    /// The timers that this turn has replaced or cancelled.
    ///
    /// Their obsolete messages may still be in the turn's message batch.
    struct RevokedTimers: Sendable {
        var names: Set<[UInt8]> = []
        var includesAll = false

        func contains(_ name: [UInt8]) -> Bool { self.includesAll || self.names.contains(name) }
    }

    mutating func apply(_ change: ActorStep.TimerChange) {
        self.revokedTimers.names.insert(change.name)
        self.byteCount += self.key.bytes.count + change.name.count
        self.operations.append(.removeNamed(self.key, name: change.name))
        guard case .set(let name, let content, let milliseconds) = change else { return }
        let item = NamedItem.content(name: name, payload: MailboxMessage.message(content).encoded)
        self.byteCount += self.key.bytes.count + item.count
        self.operations.append(.append(self.key, item, milliseconds: milliseconds))
    }

    /// Cancels all named timers when the actor stops or restarts.
    mutating func cancelTimers() {
        guard !self.isPassing else { return }
        self.revokedTimers.includesAll = true
        self.operations.append(.removeNamed(self.key, name: nil))
    }

    func isRevoked(_ item: QueueItem) -> Bool {
        NamedItem.parts(of: item.content).map { self.revokedTimers.contains($0.name) } ?? false
    }
}
