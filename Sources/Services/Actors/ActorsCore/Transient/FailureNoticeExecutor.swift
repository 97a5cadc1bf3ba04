package import DataCore
package import Engine

/// The policy that decides when a node scans for due failure notices and which notices are due.
package struct FailureNoticeExecutor: Sendable {
    private let program: String
    private let incarnation: UInt64
    private var homes: TransientPlacement?
    private var turnCount: UInt64 = 0

    /// This node's turns whose commit outcome is unknown.
    ///
    /// Their messages were not delivered to any actor.
    private var doubts: [UInt64] = []

    /// The keys of this node's failure notices for actors that no longer exist.
    ///
    /// There is at most one for each watcher of those actors.
    private var due: Set<DataKey> = []
    private var scansLeft = 0

    /// The time of the next scan, or nil if nothing has happened recently.
    package private(set) var nextScan: Int64?

    /// The number of scans to run after each event.
    ///
    /// Several are needed because a failed node's transactions may commit late, and the transactions that deliver
    /// notices may be lost.
    private static let scanCount = 10
    private static let scanIntervalMilliseconds: Int64 = 1_000
    private static let doubtsLimit = 8_192

    /// Creates an executor.
    ///
    /// `incarnation` is a random incarnation number.
    package init(program: String, incarnation: UInt64) { (self.program, self.incarnation) = (program, incarnation) }

    /// Returns a unique ID for the next turn that dequeues messages from the log.
    package mutating func makeMaker() -> FailureNotice.Maker {
        self.turnCount += 1
        return FailureNotice.Maker(node: self.homes?.itself ?? 0, incarnation: self.incarnation, turn: self.turnCount)
    }

    package mutating func use(_ homes: TransientPlacement) {
        self.homes = homes
        (self.scansLeft, self.nextScan) = (Self.scanCount, .min)
    }

    package mutating func doubt(_ maker: FailureNotice.Maker) {
        self.doubts = self.doubts.suffix(Self.doubtsLimit - 1) + [maker.turn]
        (self.scansLeft, self.nextScan) = (Self.scanCount, .min)
    }

    package mutating func execute(_ failureNotice: DataKey) {
        self.due.insert(failureNotice)
        (self.scansLeft, self.nextScan) = (Self.scanCount, .min)
    }

    /// Returns the transactions to commit, or none if no scan is due.
    package mutating func inspect(at store: DataStore, now: Int64) -> [DataTransaction] {
        guard let time = self.nextScan, time <= now, let homes = self.homes else { return [] }
        let (up, doubts) = (homes.nodes?.up ?? [homes.itself], Set(self.doubts))
        let transactions = FailureNotice.executions(of: self.program, in: store) { [due] key, maker in
            guard !due.contains(key) else { return true }
            guard maker.node != homes.itself else {
                return maker.incarnation != self.incarnation || doubts.contains(maker.turn)
            }
            // A disconnected node does not know which nodes are up.
            return !up.isEmpty && !up.contains(maker.node)
        }
        self.scansLeft = transactions.isEmpty ? self.scansLeft - 1 : Self.scanCount
        self.nextScan = self.scansLeft > 0 ? now + Self.scanIntervalMilliseconds : nil
        if self.scansLeft == 0 { (self.doubts, self.due) = ([], []) }
        return transactions
    }
}
