internal import CoreTypes
package import DataCore
internal import DequeModule
package import Engine

/// A scheduler that decides which actors of a program receive their messages next.
///
/// An actor has one turn at a time, and its next turn starts after this process has seen the outcome of the previous
/// one. If two processes run the same actor, the log accepts only one of their turns.
package struct TurnScheduler: Sendable {
    /// An actor and the messages that are reserved for it until ``ended(_:_:)``.
    package struct Turn: Sendable {
        package let mailbox: DataKey
        package let messages: [QueueItem]

        /// The actor's stored record, or nil if the actor does not exist yet.
        package let row: DataStore.Row?

        /// The number of consecutive turns of this actor that ended in a conflict.
        package let lostCount: Int

        /// The start time of the first conflicting turn, according to the caller's clock, or nil if there was no
        /// conflict or the caller gave no time.
        package let lostSince: Duration?

        package var isRepeated: Bool { self.lostCount > 0 }

        /// The log version of the snapshot that the turn reads.
        let seen: UInt64
    }

    /// The maximum number of turns whose outcome is pending.
    static let openLimit = 4_096

    private let space: String

    /// The key space that records explicit assignments of actors to nodes.
    private let placeSpace: String
    private var places: DataPlaces?
    private var ownBuckets: [Bool] = []

    /// The placement of transient actors, or nil if any process may forward their messages.
    private var transients: (types: [ActorType], homes: TransientPlacement)?

    /// The version of the last log entry whose changes have been processed.
    private var seen: UInt64 = 0

    /// The non-empty mailboxes that have no turn in progress, without duplicates.
    private var waiting = Deque<DataKey>()
    private var isWaiting: Set<DataKey> = []

    /// The mailboxes that have a turn in progress.
    private var busy: Set<DataKey> = []

    /// The busy mailboxes whose turn has completed, each with the index of the log entry that this process must apply
    /// before starting the next turn.
    private var settling: [(mailbox: DataKey, index: UInt64)] = []

    /// The mailboxes whose last turn conflicted, with their ``Turn/lostCount`` and ``Turn/lostSince``.
    private var conflicted: [DataKey: (count: Int, since: Duration?)] = [:]

    package init(program: String) {
        self.space = ActorAddress.space(of: program)
        self.placeSpace = ActorAddress.placeSpace(of: program)
    }

    /// Whether all actors are idle.
    package var isIdle: Bool { self.waiting.isEmpty && self.busy.isEmpty }

    /// The number of actors that have messages.
    package var activeCount: Int { self.waiting.count + self.busy.count }

    /// Whether any actor is waiting for a turn to start.
    package var hasWaiting: Bool { !self.waiting.isEmpty }

    /// Sets the placement of transient actors.
    ///
    /// The node that hosts a transient actor dequeues that actor's messages from the log.
    package mutating func use(_ types: [ActorType], _ homes: TransientPlacement) {
        self.transients = types.allSatisfy(\.isDurable) ? nil : (types, homes)
        self.places = nil
    }

    /// Processes the store's changes since the last call.
    package mutating func inspect(at store: DataStore, _ places: DataPlaces) {
        let changes = places == self.places ? store.changes.after(self.seen) : nil
        if self.places != places {
            self.places = places
            self.ownBuckets = places.ownBuckets
        }
        if let changes {
            for change in changes {
                switch change {
                case .queue(let key) where key.space == self.space: self.wait(key, store)
                // An actor's placement has changed.
                case .row(let key) where key.space == self.placeSpace:
                    guard let mailbox = DataKey(self.space, key.key), store.hasItems(mailbox) else { continue }
                    self.wait(mailbox, store)
                default: continue
                }
            }
        } else {
            self.waiting.removeAll()
            self.isWaiting.removeAll()
            for key in store.filledQueues(in: self.space) { self.wait(key, store) }
        }
        self.seen = store.changes.newest
        self.settle(store)
    }

    private mutating func wait(_ mailbox: DataKey, _ store: DataStore) {
        guard self.isOwn(mailbox, store), !self.busy.contains(mailbox), self.isWaiting.insert(mailbox).inserted else {
            return
        }
        self.waiting.append(mailbox)
    }

    /// Returns whether this process is responsible for running the given actor.
    ///
    /// It is responsible if the actor is explicitly assigned to this node, or if no assigned node is up and this node
    /// owns the actor's bucket.
    private func isOwn(_ mailbox: DataKey, _ store: DataStore) -> Bool {
        if let (types, homes) = self.transients, let address = ActorAddress(mailbox),
            let actor = TransientID(address, of: address.program, types), let node = homes.node(of: actor, types)
        {
            return node == homes.itself
        }
        if store.bytes[self.placeSpace] != nil, let row = DataKey(self.placeSpace, mailbox.key).flatMap({ store[$0] }),
            let chosen = self.places?.named(in: row)
        {
            return chosen == self.places?.itself
        }
        return self.ownBuckets[mailbox.bucket]
    }

    private mutating func settle(_ store: DataStore) {
        var left = 0
        for place in self.settling.indices {
            let (mailbox, index) = self.settling[place]
            if index > self.seen {
                self.settling[left] = (mailbox, index)
                left += 1
            } else {
                self.busy.remove(mailbox)
                if store.hasItems(mailbox) { self.wait(mailbox, store) }
            }
        }
        self.settling.removeLast(self.settling.count - left)
    }

    /// Starts up to `count` turns.
    ///
    /// Call this immediately after ``inspect(at:_:)``.
    package mutating func begin(_ count: Int, from store: DataStore) -> [Turn] {
        var turns: [Turn] = []
        while turns.count < count, self.busy.count < Self.openLimit, let mailbox = self.waiting.popFirst() {
            self.isWaiting.remove(mailbox)
            let messages = store.items(of: mailbox, limit: ActorTurn.messageLimit)
            guard !messages.isEmpty else { continue }
            self.busy.insert(mailbox)
            let losses = self.conflicted.removeValue(forKey: mailbox)
            turns.append(
                Turn(
                    mailbox: mailbox,
                    messages: messages,
                    row: store[mailbox],
                    lostCount: losses?.count ?? 0,
                    lostSince: losses?.since,
                    seen: self.seen
                )
            )
        }
        return turns
    }

    /// Records that a turn has ended.
    ///
    /// `outcome` is the result of its commit, or nil if the result is unknown.
    package mutating func ended(_ turn: Turn, _ outcome: DataOutcome?, beganAt: Duration? = nil) {
        let index =
            switch outcome {
            case .done(let version, _): version
            // This process read stale data, so retry only after a newer log entry has been applied.
            case .conflict, .missing: max(turn.seen + 1, self.seen)
            default: turn.seen
            }
        switch outcome {
        case .conflict, .missing: self.conflicted[turn.mailbox] = (turn.lostCount + 1, turn.lostSince ?? beganAt)
        default: break
        }
        self.settling.append((turn.mailbox, index))
    }
}
