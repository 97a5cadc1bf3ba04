import CoreTypes

/// A model of the network between nodes, which decides the delay of each packet and which packets are lost.
///
/// Nodes are numbered from 0. Each packet has an independent random delay, so packets may be reordered.
package struct SimulatedNetwork {
    package struct Configuration: Hashable, Sendable {
        /// The range of delays for nearly all packets, in microseconds.
        package var delayMinimum: Int64 = 100
        package var delayMaximum: Int64 = 2_000

        /// The percentage of packets that are delayed by up to `tailMaximum`.
        ///
        /// This delay can exceed an election timeout, so a message sent in one term can arrive in a later term.
        package var tailPercent = 0
        package var tailMaximum: Int64 = 0
        package var lossPercent = 0
        package var duplicationPercent = 0

        /// The percentage of packets that arrive with a flipped bit.
        ///
        /// A checksum detects this, so they are treated as lost.
        package var corruptionPercent = 0

        /// The node whose incoming and outgoing packets take `slowFactor` times as long.
        package var slowNode: Int?

        /// Whether cutting a link also drops the packets in flight.
        package var dropsPacketsInFlight = false

        package init() {}
    }

    /// The factor by which the delays of the slow node, if any, are multiplied.
    package static let slowFactor: Int64 = 4

    package var configuration: Configuration
    private let nodeCount: Int
    private var random: SplitMix64

    /// Whether each directed link is cut, indexed by sender and receiver.
    private var cuts: [Bool]

    /// The time until which each link buffers its packets.
    ///
    /// They are then delivered in a burst.
    private var cloggedUntil: [Int64]
    package private(set) var lostCount = 0
    package private(set) var duplicatedCount = 0

    package init(nodeCount: Int, configuration: Configuration, seed: UInt64) {
        self.nodeCount = nodeCount
        self.configuration = configuration
        self.random = SplitMix64(seed: seed)
        self.cuts = Array(repeating: false, count: nodeCount * nodeCount)
        self.cloggedUntil = Array(repeating: 0, count: nodeCount * nodeCount)
    }

    /// Returns the arrival times of a packet sent now.
    ///
    /// The packet may be lost, delivered once, or duplicated.
    package mutating func arrivals(from sender: Int, to receiver: Int, now: Int64) -> (first: Int64?, second: Int64?) {
        let link = sender * self.nodeCount + receiver
        let isLost =
            self.cuts[link] || self.random.chance(percent: self.configuration.lossPercent)
            || self.random.chance(percent: self.configuration.corruptionPercent)
        guard !isLost else {
            self.lostCount += 1
            return (nil, nil)
        }
        let start = max(now, self.cloggedUntil[link])
        let isSlow = self.configuration.slowNode == sender || self.configuration.slowNode == receiver
        let factor = isSlow ? Self.slowFactor : 1
        let first = start + factor * self.delay()
        guard self.random.chance(percent: self.configuration.duplicationPercent) else { return (first, nil) }
        self.duplicatedCount += 1
        return (first, start + factor * self.delay())
    }

    /// Returns a random packet delay.
    ///
    /// Packets between a node and a client are only delayed, never lost.
    package mutating func delay() -> Int64 {
        let isTail = self.random.chance(percent: self.configuration.tailPercent)
        let maximum = isTail ? self.configuration.tailMaximum : self.configuration.delayMaximum
        let minimum = self.configuration.delayMinimum
        guard maximum > minimum else { return minimum }
        return minimum + Int64(self.random.next(in: 0..<Int(maximum - minimum)))
    }

    package func isCut(from sender: Int, to receiver: Int) -> Bool { self.cuts[sender * self.nodeCount + receiver] }

    package mutating func cut(from sender: Int, to receiver: Int) {
        self.cuts[sender * self.nodeCount + receiver] = true
    }

    package mutating func clog(from sender: Int, to receiver: Int, until time: Int64) {
        self.cloggedUntil[sender * self.nodeCount + receiver] = time
    }

    /// Cuts every link for which `isCut` returns true, and restores all other links.
    package mutating func partition(_ isCut: (_ sender: Int, _ receiver: Int) -> Bool) {
        for sender in 0..<self.nodeCount {
            for receiver in 0..<self.nodeCount {
                self.cuts[sender * self.nodeCount + receiver] = sender != receiver && isCut(sender, receiver)
            }
        }
    }

    package mutating func healAll() {
        self.partition { _, _ in false }
        for link in self.cloggedUntil.indices { self.cloggedUntil[link] = 0 }
    }
}
