internal import CoreTypes
package import DataCore
package import Engine
package import FluentSyntax
internal import WireFormat

/// A batch of one actor's messages, processed in one atomic transaction.
///
/// ## Order of calls
/// Call ``take(_:by:at:)`` for each message in order while ``hasCapacity`` is true, and then call
/// ``transaction(reading:)``.
package struct ActorTurn: Sendable {
    /// The maximum number of messages in a turn, which also caps an actor's throughput per round trip to the log.
    package static let messageLimit = 512

    let address: ActorAddress
    let key: DataKey

    /// The index of the actor's type among the program's types.
    let type: Int
    let types: [ActorType]
    var record: ActorRecord?
    var isChanged = false
    var isRemoved = false
    var operations: [DataTransaction.Operation] = []
    var byteCount = 0
    var revokedTimers = RevokedTimers()

    /// A batch of messages to forward to a transient actor after the turn commits.
    package internal(set) var passed: [UInt8] = []

    /// The store reads and writes made while handling the messages, or nil if no store is available.
    var work: DataWork?
    let source: (any ActorSource)?

    /// The requests that were most recently replied to, used to detect duplicate replies.
    ///
    /// Only a few are kept, because a clause that replies twice does so within one step.
    private var answered: [ActorRequest] = []
    private static let replyLimit = 4

    /// The nodes on which the actor has explicitly placed the actors that it spawned.
    package private(set) var chosenNodes: Set<String> = []

    /// The supervisors' restart histories, by row key.
    var restarts: [DataKey: Restarts] = [:]

    /// Whether a message was left in the mailbox because the data that it needs could not be read.
    private var isInterrupted = false

    /// The error of the last message that failed.
    package private(set) var failure: EvaluationError?

    /// The output lines to emit after the turn commits.
    package private(set) var lines: [ActorStep.Line] = []

    package private(set) var spans: [TracedStep] = []

    /// The envelope of the current message, or nil unless the last trace span belongs to that message.
    private var traced: Envelope?

    /// The number of messages consumed.
    ///
    /// `refusalCount` is how many of them the actor rejected.
    package private(set) var messageCount = 0
    package private(set) var refusalCount = 0

    /// The transaction size in bytes at which the turn stops processing messages.
    private static let bytesLimit = 4 << 20

    /// Starts a turn, or returns nil if the program does not define the actor or a newer program wrote its state.
    ///
    /// - Parameters:
    ///   - key: The key of the actor's state and mailbox.
    ///   - record: The actor's record, or nil if it has none yet.
    ///   - types: The program's actor types.
    ///   - source: The source from which clauses read the transactional store, if any.
    package init?(
        _ key: DataKey,
        _ record: ActorRecord?,
        types: [ActorType],
        reading source: (any ActorSource)? = nil
    ) {
        guard let address = ActorAddress(key), let type = types.firstIndex(where: { $0.name == address.type }) else {
            return nil
        }
        if let record, record.version > types[type].version { return nil }
        self.address = address
        self.key = key
        self.type = type
        self.types = types
        self.record = record
        self.source = source
        self.operations.reserveCapacity(4)
        self.work = source.map { DataWork(reading: $0) }
    }

    /// Returns a warning that explains why ``init(_:_:types:reading:)`` returned nil.
    package static func obstacle(_ key: DataKey, _ record: ActorRecord?, types: [ActorType]) -> String {
        let name = ActorAddress(key)?.type ?? "an actor"
        guard let type = types.first(where: { $0.name == name }), let record else {
            return "messages for \(name) are blocked: this program does not define the type; run a program that does"
        }
        return "messages for \(name) are blocked: a newer program wrote version \(record.version) of its state, but "
            + "this program has version \(type.version); run the newer program, or increase :version here and add an "
            + ":upgrade"
    }

    /// Returns a warning that names the data on which this actor's transactions keep conflicting, or nil if the
    /// conflict did not involve shared data.
    package func obstacle(_ outcome: DataOutcome?) -> String? {
        // The first read is the actor's own state.
        guard case .conflict(let read)? = outcome, read > 0 else { return nil }
        let reads = self.transaction().reads
        guard reads.indices.contains(read - 1) else { return nil }
        return
            "\(self.address.type) keeps retrying a clause because of concurrent changes to "
            + "\(reads[read - 1].key.space), and its messages are blocked; read less of that data, move slow work "
            + "to another clause, or let one actor make all those changes"
    }

    package var hasCapacity: Bool {
        !self.isInterrupted && self.work?.hasCapacity != false && self.byteCount < Self.bytesLimit
            && self.operations.count < DataTransaction.portionLimit / 2
    }

    /// Whether the transaction has capacity for the effects of one more function call.
    ///
    /// With nested supervisors, one message can trigger several calls.
    var holdsAnotherFunction: Bool {
        self.byteCount < 2 * Self.bytesLimit && self.operations.count < DataTransaction.portionLimit
    }

    /// Returns the transaction for the whole turn, which commits only if `reads` have not been invalidated.
    package func transaction(reading reads: [DataTransaction.Read] = []) -> DataTransaction {
        var operations = self.operations
        if self.isChanged, !self.isPassing, let record {
            operations.append(.set(self.key, record.encoded, milliseconds: nil))
        } else if self.isRemoved, !self.isPassing {
            operations.append(.remove(self.key))
            let spaces = [
                ActorAddress.placeSpace(of: self.address.program), ActorAddress.copySpace(of: self.address.program),
            ]
            operations += spaces.compactMap { DataKey($0, self.key.key) }.map { .remove($0) }
        }
        var reads = reads
        for (key, restarts) in self.restarts.sorted(by: { $0.key < $1.key }) {
            reads.append(DataTransaction.Read(key, version: restarts.version))
            operations.append(.set(key, restarts.history.encoded, milliseconds: restarts.milliseconds))
        }
        guard let work, !work.isEmpty else { return DataTransaction(reads: reads, operations: operations) }
        return DataTransaction(
            reads: reads + work.transactionReads,
            operations: work.transactionChecks + operations + work.transactionOperations
        )
    }

    // MARK: Messages

    package mutating func take(_ item: QueueItem, by machine: inout ActorMachine, at moment: ActorMoment) {
        // The operation that revokes a timer also removes its message.
        guard !self.isRevoked(item) else { return }
        self.consume(item)
        do {
            switch try MailboxMessage(item.content) {
            case .spawn(let state): try self.begin(state, by: &machine, at: moment)
            case .watch(let watcher): self.add(watcher)
            case .reply(let request, let content): self.reply(request, .value(content))
            case .restart: try self.resetState(by: &machine, at: moment)
            case .restartOthers(let types, let last): try self.restartOthers(types, after: last)
            case .message(let content, let envelope):
                self.trace(content, envelope, at: moment)
                try self.receive(content, envelope, item, by: &machine, at: moment)
            }
        } catch let error as EvaluationError {
            guard error.code != .cancelled else {
                self.isInterrupted = true
                self.operations.removeLast()
                self.messageCount -= 1
                if self.traced != nil { self.spans.removeLast() }
                return
            }
            self.failure = error
            self.fail(item, Self.reason(of: error))
        } catch {
            self.reject(item, "the message cannot be decoded: \(error)")
        }
    }

    /// Consumes a message and marks it as failed, without delivering it to the actor.
    package mutating func refuse(_ item: QueueItem, because reason: String) {
        self.consume(item)
        self.fail(item, reason)
    }

    private mutating func consume(_ item: QueueItem) {
        self.operations.append(.take(self.key, number: item.number, attempt: item.attempt))
        self.messageCount += 1
        self.traced = nil
    }

    private mutating func trace(_ content: [UInt8], _ envelope: Envelope, at moment: ActorMoment) {
        guard let parent = envelope.parent,
            let context = TraceContext(trace: parent.trace, span: UInt64(truncatingIfNeeded: moment.seed))
        else { return }
        let name = "\(self.address.type) \(ActorMessage.name(of: content) ?? "message")"
        self.spans.append(TracedStep(context: context, parent: parent.span, name: name))
        self.traced = envelope
    }

    private mutating func begin(
        _ state: [UInt8]?,
        by machine: inout ActorMachine,
        at moment: ActorMoment
    ) throws(EvaluationError) {
        let version = self.types[self.type].version
        if var record = self.record {
            guard record.version < version else { return }
            do throws(EvaluationError) {
                let old = record.version
                record.state = try machine.upgrade(
                    record.state,
                    from: old,
                    of: self.type,
                    for: self.address,
                    at: moment
                )
                record.first = try record.first.map { first throws(EvaluationError) in
                    try machine.upgrade(first, from: old, of: self.type, for: self.address, at: moment)
                }
            } catch  where error.code != .cancelled {
                let message = "the :upgrade from version \(record.version) failed: \(Self.reason(of: error))"
                throw EvaluationError(.host(message: message), at: error.range)
            }
            record.version = version
            self.record = record
        } else {
            var new = state ?? []
            if state == nil { new = try machine.initialState(of: self.type, for: self.address, at: moment) }
            self.record = ActorRecord(version: version, state: new)
            if !machine.supervisors.isEmpty { self.record?.first = state }
        }
        (self.isChanged, self.isRemoved) = (true, false)
    }

    private mutating func receive(
        _ content: [UInt8],
        _ envelope: Envelope,
        _ item: QueueItem,
        by machine: inout ActorMachine,
        at moment: ActorMoment
    ) throws(EvaluationError) {
        guard !envelope.isForeign || self.types[self.type].isExported else {
            return self.fail(
                item,
                "the actor does not accept messages from other programs; define it with :exported true"
            )
        }
        // A spawned actor receives its spawn message before any other.
        guard self.record != nil || self.types[self.type].placement != .anywhere else {
            return self.fail(item, "the actor no longer exists")
        }
        try self.begin(nil, by: &machine, at: moment)
        let state = self.record?.state ?? []
        let step: ActorStep
        do throws(EvaluationError) {
            step = try machine.step(
                self.type,
                self.address,
                state: state,
                message: content,
                at: moment,
                adding: &self.work
            )
        } catch {
            guard error.code != .cancelled else { throw error }
            self.failure = error
            return try self.fail(item, error, by: &machine, at: moment)
        }
        guard step.isTaken else { return self.fail(item, machine.explainUnmatched(content, of: self.type)) }
        if let state = step.state {
            self.record?.state = state
            self.isChanged = true
        }
        self.carryOut(step)
        if step.stops { self.end("stopped") }
    }

    /// Handles a failed step by consuming its message and invoking the actor's supervisor.
    private mutating func fail(
        _ item: QueueItem,
        _ error: EvaluationError,
        by machine: inout ActorMachine,
        at moment: ActorMoment
    ) throws(EvaluationError) {
        let reason = Self.reason(of: error)
        guard !machine.supervisors.isEmpty else { return self.fail(item, reason) }
        let before = self
        let value = machine.value(of: error)
        self.fail(item, reason)
        do throws(EvaluationError) {
            try self.supervise(value, reason, by: &machine, at: moment)
        } catch {
            self = before
            throw error
        }
    }

    /// Performs a step's side effects, excluding the state change.
    mutating func carryOut(_ step: ActorStep) {
        self.lines += step.lines
        // Process spawns and watches before sends, so that a new actor exists before it receives a message and is
        // watched before a message can terminate it.
        for spawn in step.spawned {
            guard let operations = ActorAddress.operations(of: spawn) else {
                self.note("cannot spawn \(spawn.address.type): its key is too long")
                continue
            }
            self.byteCount += spawn.state?.count ?? 0
            self.operations += operations
            if let node = spawn.node { self.chosenNodes.insert(node) }
        }
        for watched in step.watched { self.post(.watch(self.address), to: watched) }
        for (place, send) in step.sends.enumerated() {
            let envelope = self.spans.last.flatMap {
                self.traced?.handedOn(by: $0.context, place: place, of: step.sends.count)
            }
            self.send(send.message, envelope ?? Envelope(), after: send.delayMilliseconds)
        }
        for change in step.timers { self.apply(change) }
        for copy in step.copies { self.keep(copy) }
    }

    private mutating func add(_ watcher: ActorAddress) {
        guard let record, record.watchers.count < ActorRecord.watchersLimit else {
            return self.notify(watcher, "gone")
        }
        guard !record.watchers.contains(watcher) else { return }
        self.record?.watchers.append(watcher)
        self.isChanged = true
    }

    mutating func end(_ reason: String) {
        for watcher in self.record?.watchers ?? [] { self.notify(watcher, reason) }
        self.cancelTimers()
        self.record = nil
        (self.isChanged, self.isRemoved) = (false, true)
    }

    private mutating func notify(_ watcher: ActorAddress, _ reason: String) {
        self.post(.message(ActorMessage.down(self.address, reason: reason)), to: watcher)
    }

    // MARK: Effects

    private mutating func send(_ message: ActorMessage, _ envelope: Envelope, after milliseconds: Int64) {
        switch message.target {
        case .actor(let address):
            var envelope = envelope
            envelope.isForeign = message.leaves(self.address.program)
            self.post(.message(message.content, envelope), to: address, after: milliseconds)
        case .client(let request) where milliseconds > 0:
            self.post(.reply(request, message.content), to: self.address, after: milliseconds)
        case .client(let request): self.reply(request, .value(message.content))
        }
    }

    private mutating func reply(_ request: ActorRequest, _ reply: ActorReply) {
        // Only the first reply takes effect.
        guard !self.answered.contains(request) else { return }
        self.answered = self.answered.suffix(Self.replyLimit - 1) + [request]
        let content = reply.encoded
        self.byteCount += content.count
        self.operations.append(
            .set(request.replyKey, content, milliseconds: ActorRequest.replyMilliseconds)
        )
    }

    mutating func post(_ message: MailboxMessage, to address: ActorAddress, after milliseconds: Int64 = 0) {
        guard let key = address.dataKey else {
            return self.note("cannot send to \(address.type): its key is too long")
        }
        let content = message.encoded
        self.byteCount += key.bytes.count + content.count
        self.operations.append(.append(key, content, milliseconds: milliseconds))
    }

    private mutating func keep(_ copy: ActorStep.Copy) {
        guard let key = DataKey(ActorAddress.copySpace(of: self.address.program), self.key.key) else { return }
        self.byteCount += copy.state.count
        self.operations.append(.set(key, copy.state, milliseconds: nil))
    }

    /// Reports a consumed message's failure to the caller, or stores the message as a dead letter if no caller is
    /// waiting for a reply.
    private mutating func fail(_ item: QueueItem, _ reason: String) {
        guard case .message(let content, _)? = try? MailboxMessage(item.content),
            let asker = ActorMessage.failure(of: content, reason: "\(self.address.type): \(reason)")
        else { return self.reject(item, reason) }
        self.noteRefusal(of: content, reason)
        switch asker.target {
        case .actor(let address): self.post(.message(asker.content), to: address)
        case .client(let request):
            self.reply(request, .failure(String(decoding: asker.content, as: UTF8.self)))
        }
    }

    static func reason(of error: EvaluationError) -> String {
        guard case .stepLimit(let steps) = error.code else { return error.code.message }
        return "the clause took more than \(steps) steps; is there an infinite loop or recursion?"
    }

    /// Records and logs a rejection.
    ///
    /// `content` is nil if the mailbox item is not an ordinary message.
    private mutating func noteRefusal(of content: [UInt8]?, _ reason: String) {
        let name = content.flatMap { ActorMessage.name(of: $0) } ?? "a message"
        self.refusalCount += 1
        if self.traced != nil { self.spans[self.spans.count - 1].failure = reason }
        self.note("\(self.address.type) did not handle \(name): \(reason)")
    }

    private mutating func reject(_ item: QueueItem, _ reason: String) {
        let message = try? MailboxMessage(item.content)
        if case .message(let content, _)? = message {
            self.noteRefusal(of: content, reason)
        } else {
            self.noteRefusal(of: nil, reason)
        }
        // When a dead letter is resent, it must arrive as an ordinary message and not as a timer.
        let content = NamedItem.parts(of: item.content).map { Array($0.payload) } ?? item.content
        if let row = DeadLetter(of: self.address, content, reason).row([item.number]) {
            self.byteCount += item.content.count
            self.operations.append(row)
        }
    }

    mutating func note(_ text: String) {
        self.lines.append(ActorStep.Line(kind: .error, text: Array(text.utf8)))
    }
}
