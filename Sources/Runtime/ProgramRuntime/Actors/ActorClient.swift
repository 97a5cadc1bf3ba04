internal import ActorService
internal import ActorsCore
internal import ClusterService
internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import Locks
internal import Platform

/// The client through which a program's top-level code, which is not an actor, sends messages to actors.
///
/// Isolation: the program's thread, and the thread that notifies observers of the log.
final class ActorClient: DataFollower {
    private struct State {
        /// The key of the row in which the awaited reply will be stored.
        var awaited: DataKey?
        var reply: DataStore.Row?

        /// Whether this process is notified of changes to the store.
        ///
        /// Otherwise it polls.
        var hasCopy = false

        /// The transient actors, if this process runs them.
        ///
        /// Messages to them bypass the log.
        var local: (system: TransientSystem, types: [ActorType])?
    }

    let writer: JournalWriter
    private let program: String

    /// Whether the program and its actors are the only writers to the log.
    private let isAlone: Bool
    private let services: ProgramServing
    private let state = Mutex(State())
    private let progress = Wakeup()

    /// The maximum polling interval.
    ///
    /// The interval doubles until it reaches this value.
    private static let pollMilliseconds: Int64 = 64
    static let lateSeconds = 20

    init(program: String, writer: JournalWriter, isAlone: Bool, services: ProgramServing) {
        (self.program, self.writer, self.isAlone, self.services) = (program, writer, isAlone, services)
        writer.log.add(self)
    }

    func close() { self.writer.log.remove(self) }

    // MARK: Actors of this process

    func use(_ system: TransientSystem, _ types: [ActorType]) {
        system.ring(self.progress)
        self.state.withLock { $0.local = (system, types) }
    }

    private var transients: TransientSystem? { self.state.withLock { $0.local?.system } }

    /// Delivers a message to a transient actor in this process, blocking first if too many messages are queued.
    ///
    /// - Returns: False if the recipient is not a transient actor in this process.
    func hand(
        _ message: MailboxMessage,
        to address: ActorAddress,
        asking request: ActorRequest?,
        isCancelled: () -> Bool
    ) -> Bool {
        guard let (system, types) = self.state.withLock({ $0.local }),
            let actor = TransientID(address, of: self.program, types)
        else { return false }
        while system.isCrowded, !isCancelled() { self.progress.wait(milliseconds: 1) }
        system.send(message, to: actor, asking: request)
        return true
    }

    // MARK: Actors

    /// Unpins the actors that are pinned to a node with one of the given names, so that they can move to other nodes.
    func leave(_ names: [String], by calls: DataCalls) throws(EvaluationError.Code) {
        try self.writer.flush(by: calls)
        for (key, row) in try calls.rows(in: ActorAddress.placeSpace(of: self.program))
        where names.contains(String(decoding: row.value, as: UTF8.self)) {
            try self.writer.post([.remove(key)], isUrgent: true, by: calls)
        }
    }

    /// Returns the actors of the given type that have state or queued messages.
    func actors(
        ofType type: String,
        of program: String,
        isDurable: Bool,
        by calls: DataCalls
    ) throws(EvaluationError.Code) -> [ActorAddress] {
        try self.writer.flush(by: calls)
        let (space, prefix) = (ActorAddress.space(of: program), Array(type.utf8) + [0])
        // Read the mailboxes before the states, so that an actor whose mailbox is emptied in between is still found.
        let waiting = try calls.queues(in: space).filter { $0.key.starts(with: prefix) }
        let begun =
            isDurable
            ? try calls.rows(in: space, prefix: prefix).map(\.key)
            : try self.transientKeys(ofType: type, of: program, by: calls)
        return Set(waiting + begun).sorted().compactMap { ActorAddress($0) }
    }

    private func transientKeys(
        ofType type: String,
        of program: String,
        by calls: DataCalls
    ) throws(EvaluationError.Code) -> [DataKey] {
        let request = TransientSurvey.Request(program: program, type: type)
        var survey = TransientSurvey(
            replies: try calls.asking { () throws(ClusterError) in try calls.log.askNodesAndWait(request.encoded) }
        )
        if program == self.program, let local = self.transients { survey.add(local.survey(request)) }
        guard survey.isComplete else {
            throw .host(
                message: "cannot list the actors of type \(type): there are too many; track the ones that you need in "
                    + "a map"
            )
        }
        return survey.members.compactMap {
            ActorAddress(program: program, type: type, key: $0.key.isEmpty ? nil : $0.key).dataKey
        }
    }

    /// Returns whether all actors are idle, with no queued or scheduled work.
    func isIdle(by calls: DataCalls) throws(EvaluationError.Code) -> Bool {
        try self.writer.flush(by: calls)
        let (space, version) = (ActorAddress.space(of: self.program), self.writer.version)
        // Messages move between the log and memory, so the transient actors must stay idle for the whole time that the
        // log is being checked.
        let transients = self.transients
        let rest = transients?.rest
        guard transients == nil || rest != nil, self.services.isIdle else { return false }
        let isEmpty = calls.log.inspect { $0.changes.newest >= version && !$0.hasAnyItems(in: space) } ?? false
        return isEmpty && transients?.rest == rest
    }

    func waitUntilIdle(by calls: DataCalls) throws(EvaluationError.Code) {
        var pause: Int64 = 1
        while !calls.isCancelled(), try !self.isIdle(by: calls) {
            self.progress.wait(milliseconds: pause)
            pause = min(2 * pause, Self.pollMilliseconds)
        }
    }

    // MARK: Requests

    /// Waits for the reply to the given request.
    ///
    /// `whenLate` is called once if no reply has arrived after `lateSeconds`.
    ///
    /// - Returns: The reply, and whether the store may contain a row for it.
    func reply(
        to request: ActorRequest,
        by calls: DataCalls,
        whenLate: () -> Void
    ) throws(EvaluationError.Code) -> (reply: ActorReply, hasRow: Bool) {
        let key = request.replyKey
        self.state.withLock { ($0.awaited, $0.reply) = (key, nil) }
        defer {
            self.state.withLock { $0.awaited = nil }
            self.transients?.forget(request)
        }
        calls.log.show(to: self)
        var pause: Int64 = 1
        var late: Duration? = calls.log.now + .seconds(Self.lateSeconds)
        while !calls.isCancelled() {
            if late.map({ $0 <= calls.log.now }) == true {
                late = nil
                whenLate()
            }
            var (row, hasCopy) = self.state.withLock { ($0.reply, $0.hasCopy) }
            let isOverdue = row == nil && self.isAlone && pause == Self.pollMilliseconds
            let isLastPoll = isOverdue ? try self.isIdle(by: calls) : false
            if let reply = self.transients?.takeReply(to: request) { return (reply, false) }
            if row == nil, !hasCopy || isLastPoll { row = try calls.row(key) }
            if let row {
                guard let reply = try? ActorReply(row.value) else { throw DataCalls.unreadable }
                return (reply, true)
            }
            guard !isLastPoll else {
                let reason =
                    "no reply will arrive, because all actors are idle; make the clause send a reply to its last "
                    + "argument"
                return (.failure(reason), true)
            }
            calls.log.wait(for: self.progress, milliseconds: pause)
            pause = min(2 * pause, Self.pollMilliseconds)
        }
        throw .cancelled
    }

    func changed(_ store: DataStore, _ places: DataPlaces) {
        let hasReply = self.state.withLock { state in
            state.hasCopy = places.all.contains(places.itself)
            guard let row = state.awaited.flatMap({ store[$0] }) else { return false }
            (state.awaited, state.reply) = (nil, row)
            return true
        }
        if hasReply { self.progress.signal() }
    }
}
