package import DataCore
package import Engine

/// Decides when a node looks for wills whose makers are gone, and which those are.
package struct WillExecutor: Sendable {
    private let program: String
    private let life: UInt64
    private var homes: TransientHomes?
    private var turnCount: UInt64 = 0

    /// Own turns of which nobody knows whether they took their letters, which no actor got.
    private var doubts: [UInt64] = []

    /// Rows of own wills whose actors are gone: no more than those had watchers.
    private var due: Set<DataKey> = []
    private var looksLeft = 0

    /// When it looks next; nil where nothing has happened for a while.
    package private(set) var nextLook: Int64?

    /// Behind each event: transactions of a lost node may be late, and those that execute wills may be lost.
    private static let lookCount = 10
    private static let lookMilliseconds: Int64 = 1_000
    private static let doubtsLimit = 8_192

    /// `life` is drawn.
    package init(program: String, life: UInt64) { (self.program, self.life) = (program, life) }

    /// For the next turn that takes letters out of the log.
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

    /// - Returns: What is to be committed; nothing where it isn't time to look.
    package mutating func look(at store: DataStore, now: Int64) -> [DataTransaction] {
        guard let time = self.nextLook, time <= now, let homes = self.homes else { return [] }
        let (up, doubts) = (homes.nodes?.up ?? [homes.itself], Set(self.doubts))
        let transactions = Will.executions(of: self.program, in: store) { [due] key, maker in
            guard !due.contains(key) else { return true }
            guard maker.node != homes.itself else { return maker.life != self.life || doubts.contains(maker.turn) }
            // A node that has lost touch doesn't know who is up.
            return !up.isEmpty && !up.contains(maker.node)
        }
        self.looksLeft = transactions.isEmpty ? self.looksLeft - 1 : Self.lookCount
        self.nextLook = self.looksLeft > 0 ? now + Self.lookMilliseconds : nil
        if self.looksLeft == 0 { (self.doubts, self.due) = ([], []) }
        return transactions
    }
}
