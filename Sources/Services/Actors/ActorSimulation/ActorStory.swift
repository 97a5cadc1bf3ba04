internal import ActorsCore
internal import DataCore
internal import Engine

/// A human-readable simulation trace that shows the receiver and the outcome of each message.
package struct ActorStory: Sendable {
    package struct Event: Hashable, Sendable {
        package let text: String

        /// Descriptions of the other events in the same step.
        package let details: [String]
    }

    /// A turn in which an actor consumed a message.
    struct Turn {
        let mailbox: DataKey
        let message: QueueItem

        /// The actor's state before the turn, or nil if the actor did not exist and its initial state is unknown.
        let state: [UInt8]?
        let host: Int
        let lines: [ActorStep.Line]
    }

    package private(set) var events: [Event] = []
    private let hostCount: Int

    /// The writer of each log entry, by version.
    ///
    /// The writer is also the sender of any messages that the entry added to mailboxes.
    private var authors: [UInt64: String] = [:]

    init(hostCount: Int) {
        self.hostCount = hostCount
    }

    mutating func add(_ text: String, _ details: [String] = []) {
        self.events.append(Event(text: text, details: details))
    }

    /// Records a transaction from the program's top-level code, committed as log entry `version`.
    mutating func add(_ transaction: DataTransaction, as version: UInt64, before: DataStore) {
        self.authors[version] = StoryText.program
        let actions = transaction.operations.compactMap { self.text($0, of: nil, before) }
        guard let first = actions.first else { return }
        if actions.count == 1 {
            self.add("the program \(first)")
        } else {
            self.add("the program, atomically:", actions)
        }
    }

    mutating func add(_ turn: Turn, _ transaction: DataTransaction, as version: UInt64, before: DataStore) {
        let name = ActorAddress(turn.mailbox).map { StoryText.name($0) } ?? turn.mailbox.space
        self.authors[version] = name
        let place = self.hostCount > 1 ? " on host \(turn.host + 1)" : ""
        // The first operation only removes the message.
        var details = transaction.operations.dropFirst().compactMap { self.text($0, of: turn, before) }
        for line in turn.lines where line.kind != .error || !details.contains(where: { $0.hasPrefix(Self.refusal) }) {
            details.append(Self.text(of: line))
        }
        let text = self.text(taking: try? MailboxMessage(turn.message.content), from: self.author(of: turn.message))
        self.add("\(name) \(text)\(place)", details)
    }

    /// Describes the writes of a transient actor, committed as log entry `version`.
    mutating func actions(
        in transaction: DataTransaction,
        of author: String?,
        as version: UInt64,
        before: DataStore
    ) -> [String] {
        self.authors[version] = author
        return transaction.operations.compactMap { self.text($0, of: nil, before) }
    }

    /// Describes the map entries that a transaction read.
    ///
    /// If the transaction commits, `store` holds the values that it read.
    func reads(in transaction: DataTransaction, of store: DataStore) -> [String] {
        transaction.reads.filter { StoryText.form(of: $0.key) == "map" }.map { read in
            "reads \(StoryText.name(read.key)): \(store[read.key].map { StoryText.text($0.value) } ?? "nothing")"
        }.sorted()
    }

    static func text(of line: ActorStep.Line) -> String {
        "\(line.kind == .printed ? "prints" : "logs"): \(StoryText.shortened(String(decoding: line.text, as: UTF8.self)))"
    }

    /// Returns the sender of a message, or nil for a delayed message, which a timer delivers.
    func author(of message: QueueItem) -> String? { self.authors[message.version] }

    /// Describes the receipt of a signal, or returns nil for signals that actors do not see.
    func text(taking signal: Signal?, from author: String?, by types: [ActorType]) -> String? {
        switch signal {
        case .message(let message, _): self.text(taking: message, from: author)
        case .down(let actor, let reason):
            "is notified that \(StoryText.name(actor.address(of: "", types))) has ended: \(reason)"
        case .probe, .withdrawal, .passedOn, .arrival, .timer, nil: nil
        }
    }

    private func text(taking item: MailboxMessage?, from author: String?) -> String {
        switch item {
        case .message(let content, _):
            let message = StoryMessage(content)
            guard let author else { return "gets the scheduled message \(message.text)" }
            switch message.kind {
            case .reply(let request): return "gets the reply to \(request) from \(author): \(message.text)"
            case .failure(let request): return "is notified by \(author) that \(request) failed: \(message.text)"
            case .request, .statement: return "gets \(message.text) from \(author)"
            }
        case .spawn: return "starts"
        case .watch(let watcher): return "is now watched by \(StoryText.name(watcher))"
        case .reply: return "sends a scheduled reply"
        case .restart: return "is restarted"
        case .restartOthers: return "restarts other actors"
        case nil: return "gets an unreadable message"
        }
    }

    // MARK: Changes

    private static let refusal = "rejects the message: "

    /// Describes an operation, or returns nil if it is of no interest to the user.
    ///
    /// `turn` is the actor turn that performs the operation, or nil if top-level code performs it.
    private func text(_ operation: DataTransaction.Operation, of turn: Turn?, _ before: DataStore) -> String? {
        switch operation {
        case .set(let key, let value, _), .replace(let key, let value): self.text(setting: key, value, of: turn, before)
        case .remove(let key): self.text(removing: key)
        case .append(let key, let content, let milliseconds):
            self.text(appending: content, to: key)
                + (milliseconds > 0 ? ", to arrive in \(StoryText.text(milliseconds: milliseconds))" : "")
        case .take(let key, let number, _):
            if let item = before.items(of: key, after: number - 1, limit: 1).first, item.number == number {
                "takes \(StoryText.text(item.content)) out of \(StoryText.name(key))"
            } else {
                "finishes an item of \(StoryText.name(key))"
            }
        case .dequeue(let key): "takes the first item of \(StoryText.name(key))"
        case .lease(let key, let milliseconds, _, _):
            "leases the first item of \(StoryText.name(key)) for \(StoryText.text(milliseconds: milliseconds))"
        case .removeNamed(let key, let name?):
            before.hasItem(named: name, in: key) ? "cancels its timer \(StoryText.text(name))" : nil
        case .expect, .renew, .renewLease, .removeNamed, .skipVersions: nil
        case .clear(let space, _): "removes all of \(space)"
        case .feed: "acts on a change feed"
        }
    }

    private func text(setting key: DataKey, _ value: [UInt8], of turn: Turn?, _ before: DataStore) -> String? {
        if ActorAddress(key) != nil {
            guard let state = (try? ActorRecord(value))?.state, state != turn?.state else { return nil }
            return turn?.state.map { "state: \(StoryText.text($0)) → \(StoryText.text(state))" }
                ?? "state: \(StoryText.text(state))"
        }
        if key.space == ActorRequest.space {
            guard case .value(let content) = try? ActorReply(value) else { return nil }
            return "replies to \(StoryText.program): \(StoryText.text(content))"
        }
        let name = StoryText.name(key)
        switch StoryText.form(of: key) {
        case "dead": return DeadLetter(value).map { Self.refusal + $0.reason }
        case "lock": return "takes the lock \(name)"
        case "map":
            guard let old = before[key] else { return "sets \(name) to \(StoryText.text(value))" }
            return "changes \(name): \(StoryText.text(old.value)) → \(StoryText.text(value))"
        default: return nil
        }
    }

    private func text(removing key: DataKey) -> String? {
        if ActorAddress(key) != nil { return "ends" }
        switch StoryText.form(of: key) {
        case "lock": return "releases the lock \(StoryText.name(key))"
        case "map": return "removes \(StoryText.name(key))"
        default: return nil
        }
    }

    private func text(appending content: [UInt8], to key: DataKey) -> String {
        guard let address = ActorAddress(key) else {
            return "puts \(StoryText.text(content)) into \(StoryText.name(key))"
        }
        return self.text(sending: try? MailboxMessage(content), to: address)
    }

    func text(sending item: MailboxMessage?, to address: ActorAddress) -> String {
        let name = StoryText.name(address)
        switch item {
        case .message(let content, _):
            let message = StoryMessage(content)
            switch message.kind {
            case .request: return "asks \(name): \(message.text)"
            case .reply: return "replies to \(name): \(message.text)"
            case .failure: return "reports a failure to \(name)"
            case .statement: return "sends \(message.text) to \(name)"
            }
        case .spawn: return "spawns \(name)"
        case .watch: return "watches \(name)"
        case .restart: return "restarts \(name)"
        case .restartOthers(let types, _):
            return "requests a restart of all actors of type \(types.joined(separator: ", "))"
        case .reply, nil: return "schedules a reply"
        }
    }
}
