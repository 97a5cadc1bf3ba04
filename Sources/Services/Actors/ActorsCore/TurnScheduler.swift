internal import CoreTypes
package import DataCore
internal import DequeModule
package import Engine

/// Decides which actors of a program get their letters next.
///
/// An actor has one turn at a time, and the next begins when this process has seen what came of the one before. Should two processes
/// run the same actor, the log takes the turn of one of them.
package struct TurnScheduler: Sendable {
    /// An actor with the letters that are its own until ``ended(_:_:)``.
    package struct Turn: Sendable {
        package let mailbox: DataKey
        package let letters: [QueueItem]

        /// What is kept of the actor; nil where it isn't there yet.
        package let row: DataStore.Row?

        /// How many of its last turns were in vain, as others had changed what they read.
        package let lostCount: Int

        /// When the first of those turns began, by the caller's clock; nil if there was none, or it has not said.
        package let lostSince: Duration?

        package var isRepeated: Bool { self.lostCount > 0 }

        /// The newest entry of the log that it goes by.
        let seen: UInt64
    }

    /// Turns whose outcome isn't known.
    static let openLimit = 4_096

    private let space: String

    /// Rows with the names of nodes that were chosen for actors.
    private let placeSpace: String
    private var places: DataPlaces?
    private var ownBuckets: [Bool] = []

    /// Where the actors are that aren't durable; nil where any process passes their letters on.
    private var transients: (types: [ActorType], homes: TransientHomes)?

    /// The newest entry of the log whose changes were looked at.
    private var seen: UInt64 = 0

    /// Mailboxes with letters that nobody works on, each once.
    private var waiting = Deque<DataKey>()
    private var isWaiting: Set<DataKey> = []

    /// Mailboxes whose turn isn't over.
    private var busy: Set<DataKey> = []

    /// Those of them whose outcome is known, with the entry that this process must have seen before the next turn.
    private var settling: [(mailbox: DataKey, index: UInt64)] = []

    /// Mailboxes whose last turn was in vain, with ``Turn/lostCount`` and ``Turn/lostSince``.
    private var beaten: [DataKey: (count: Int, since: Duration?)] = [:]

    package init(program: String) {
        self.space = ActorAddress.space(of: program)
        self.placeSpace = ActorAddress.placeSpace(of: program)
    }

    /// Whether nobody has anything to do.
    package var isIdle: Bool { self.waiting.isEmpty && self.busy.isEmpty }

    /// Actors that have letters.
    package var activeCount: Int { self.waiting.count + self.busy.count }

    /// Whether there is more than was begun.
    package var hasWaiting: Bool { !self.waiting.isEmpty }

    /// Letters for actors that aren't durable are taken by the nodes that have them.
    package mutating func use(_ types: [ActorType], _ homes: TransientHomes) {
        self.transients = types.allSatisfy(\.isDurable) ? nil : (types, homes)
        self.places = nil
    }

    /// Looks at what has changed since the last call.
    package mutating func look(at store: DataStore, _ places: DataPlaces) {
        let changes = places == self.places ? store.changes.after(self.seen) : nil
        if self.places != places {
            self.places = places
            self.ownBuckets = places.ownBuckets
        }
        if let changes {
            for change in changes {
                switch change {
                case .queue(let key) where key.space == self.space: self.wait(key, store)
                // An actor moves.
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

    /// Whether this process runs an actor: it was chosen for it, or nobody was who is up and has its bucket.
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

    /// Begins up to `count` turns; to be called right after ``look(at:_:)``.
    package mutating func begin(_ count: Int, from store: DataStore) -> [Turn] {
        var turns: [Turn] = []
        while turns.count < count, self.busy.count < Self.openLimit, let mailbox = self.waiting.popFirst() {
            self.isWaiting.remove(mailbox)
            let letters = store.items(of: mailbox, limit: ActorTurn.letterLimit)
            guard !letters.isEmpty else { continue }
            self.busy.insert(mailbox)
            let losses = self.beaten.removeValue(forKey: mailbox)
            turns.append(
                Turn(
                    mailbox: mailbox,
                    letters: letters,
                    row: store[mailbox],
                    lostCount: losses?.count ?? 0,
                    lostSince: losses?.since,
                    seen: self.seen
                )
            )
        }
        return turns
    }

    /// `outcome`: What the log said; nil where nobody knows.
    package mutating func ended(_ turn: Turn, _ outcome: DataOutcome?, beganAt: Duration? = nil) {
        let index =
            switch outcome {
            case .done(let version, _): version
            // This process was behind: it looks again when it knows more.
            case .conflict, .missing: max(turn.seen + 1, self.seen)
            default: turn.seen
            }
        switch outcome {
        case .conflict, .missing: self.beaten[turn.mailbox] = (turn.lostCount + 1, turn.lostSince ?? beganAt)
        default: break
        }
        self.settling.append((turn.mailbox, index))
    }
}
