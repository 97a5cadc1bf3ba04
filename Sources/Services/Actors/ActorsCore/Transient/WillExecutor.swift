package import DataCore
package import Engine

/// The policy that decides when a node scans for due failure notices and which notices are due.
package struct WillExecutor: Sendable {
    private let program: String
    private let life: UInt64
    private var homes: TransientHomes?
    private var turnCount: UInt64 = 0

    /// This node's turns whose outcome is unknown, and whose messages therefore reached no actor.
    private var doubts: [UInt64] = []

    /// The keys of this node's notices whose actors are gone.
    ///
    /// There is at most one for each watcher of those actors.
    private var due: Set<DataKey> = []
    private var looksLeft = 0

    /// The time of the next scan, or nil if nothing has happened recently.
    package private(set) var nextLook: Int64?

    /// The number of scans after each event.
    ///
    /// A lost node's transactions may commit late, and those that deliver notices may be lost.
    private static let lookCount = 10
    private static let lookMilliseconds: Int64 = 1_000
    private static let doubtsLimit = 8_192

    /// Creates an executor.
    ///
    /// `life` is a random incarnation number.
    package init(program: String, life: UInt64) { (self.program, self.life) = (program, life) }

    /// Returns the identity of the next turn that removes messages from the log.
    package mutating func makeMaker() -> Will.Maker {
        self.turnCount += 1
        return Will.Maker(node: self.homes?.itself ?? 0, life: self.life, turn: self.turnCount)
    }

    package mutating func use(_ homes: TransientHomes) {
        self.homes = homes
        (self.looksLeft, self.nextLook) = (Self.lookCount, .min)
    }

    package mutating func doubt(_ maker: Will.Maker) {
        self.doubts = self.doubts.suffix(Self.doubtsLimit - 1) + [maker.turn]
        (self.looksLeft, self.nextLook) = (Self.lookCount, .min)
    }

    package mutating func execute(_ will: DataKey) {
        self.due.insert(will)
        (self.looksLeft, self.nextLook) = (Self.lookCount, .min)
    }

    /// Returns the transactions to commit, or none if no scan is due.
    package mutating func look(at store: DataStore, now: Int64) -> [DataTransaction] {
        guard let time = self.nextLook, time <= now, let homes = self.homes else { return [] }
        let (up, doubts) = (homes.nodes?.up ?? [homes.itself], Set(self.doubts))
        let transactions = Will.executions(of: self.program, in: store) { [due] key, maker in
            guard !due.contains(key) else { return true }
            guard maker.node != homes.itself else { return maker.life != self.life || doubts.contains(maker.turn) }
            // A disconnected node does not know which nodes are up.
            return !up.isEmpty && !up.contains(maker.node)
        }
        self.looksLeft = transactions.isEmpty ? self.looksLeft - 1 : Self.lookCount
        self.nextLook = self.looksLeft > 0 ? now + Self.lookMilliseconds : nil
        if self.looksLeft == 0 { (self.doubts, self.due) = ([], []) }
        return transactions
    }
}
