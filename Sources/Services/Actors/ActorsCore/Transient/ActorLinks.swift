internal import CoreTypes
internal import DequeModule
internal import WireFormat

/// The links that carry message batches from one node to the others in order, at most once, and with backpressure.
///
/// Connections between nodes drop data when their buffers are full or when they break, so frames are numbered and
/// resent until they are acknowledged. Each end of a link is identified by a *token*, and creates a new token whenever
/// it has no connection state for its peer. A frame is valid only for the token that it is addressed to, so a restarted
/// node accepts nothing that its previous incarnation may have accepted.
package struct ActorLinks: Sendable {
    package enum Input: Sendable {
        case send([UInt8], to: UInt32)

        /// A frame has arrived.
        ///
        /// `hasCapacity` is false if this node cannot accept messages now, in which case the sender retransmits them.
        case received(ActorFrame, from: UInt32, hasCapacity: Bool)

        /// The other nodes that are up.
        case peers([UInt32])

        /// A timer event that occurs every ``tickMilliseconds``.
        case tick
    }

    package enum Effect: Hashable, Sendable {
        case transmit(ActorFrame, to: UInt32)
        case deliver([UInt8])

        /// The given node has restarted, or had declared this node lost.
        ///
        /// Its actors are lost, and messages sent to it may be lost too.
        case lost(UInt32)
    }

    private struct Link {
        let token: UInt64

        /// The peer's token, or 0 until the peer has responded.
        var peer: UInt64 = 0

        /// The peer's previous tokens, for which frames may still be in flight.
        var retired: [UInt64] = []

        /// The unacknowledged batches.
        ///
        /// The first `sentCount` of them are in flight and total `sentBytes`.
        var batches = Deque<[UInt8]>()
        var sentCount = 0
        var sentBytes = 0

        /// The sequence number of the last frame that the other end has acknowledged.
        ///
        /// `taken` is the sequence number of the last frame that this end has accepted.
        var confirmed: UInt64 = 0
        var taken: UInt64 = 0

        /// The number of bytes received since this end last sent an acknowledgement.
        var unconfirmedBytes = 0

        /// The number of ticks since the last acknowledgement.
        var tickCount = 0
    }

    package static let tickMilliseconds: Int64 = 50

    /// The maximum number of bytes in flight on a link.
    ///
    /// The limit bounds the delay of Raft heartbeats, which are queued after this data.
    private static let windowBytes = 2 << 20

    /// The number of ticks without progress after which all unacknowledged batches are resent.
    private static let timeoutTicks = 6
    private static let retiredLimit = 8

    private var links: [UInt32: Link] = [:]

    /// The last token created.
    ///
    /// Its upper bits are random for each incarnation, and its lower bits are a counter.
    private var lastToken: UInt64
    private static let countBits: UInt64 = 24
    private var effects: [Effect] = []

    /// The total size of all unacknowledged batches.
    package private(set) var waitingBytes = 0

    package init(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        self.lastToken = (random.next() >> (Self.countBits + 1)) << Self.countBits
    }

    private mutating func makeLink() -> Link {
        self.lastToken += 1
        return Link(token: self.lastToken)
    }

    package mutating func step(_ input: Input) -> [Effect] {
        switch input {
        case .send(let batch, let node):
            // Drop batches for a node that is down, because its actors no longer exist.
            self.change(node) { links, link in
                link.batches.append(batch)
                links.waitingBytes += batch.count
                links.pump(&link, to: node)
            }
        case .received(let frame, let node, let hasCapacity):
            self.change(node) { links, link in links.receive(frame, from: node, hasCapacity, &link) }
        case .peers(let nodes):
            for node in self.links.keys.sorted() where !nodes.contains(node) {
                self.waitingBytes -= self.links.removeValue(forKey: node)?.batches.reduce(0) { $0 + $1.count } ?? 0
            }
            for node in nodes where self.links[node] == nil {
                self.links[node] = self.makeLink()
                self.change(node) { links, link in links.confirm(&link, to: node) }
            }
        case .tick:
            for node in self.links.keys.sorted() { self.change(node) { links, link in links.tick(&link, to: node) } }
        }
        return exchange(&self.effects, with: [])
    }

    private mutating func change(_ node: UInt32, _ body: (inout ActorLinks, inout Link) -> Void) {
        guard let place = self.links.index(forKey: node) else { return }
        // A placeholder keeps the link's buffers uniquely referenced.
        var link = exchange(&self.links.values[place], with: Link(token: 0))
        body(&self, &link)
        self.links.values[place] = link
    }

    private mutating func receive(_ frame: ActorFrame, from node: UInt32, _ hasCapacity: Bool, _ link: inout Link) {
        guard frame.receiver == link.token else {
            let greeting = ActorFrame(sender: link.token, receiver: frame.sender)
            return self.effects.append(.transmit(greeting, to: node))
        }
        let isOlder = frame.sender >> Self.countBits == link.peer >> Self.countBits && frame.sender < link.peer
        guard frame.sender != 0, !isOlder else { return }
        guard frame.number != ActorFrame.dismissal else {
            self.lose(node, &link)
            link = self.makeLink()
            return self.confirm(&link, to: node)
        }
        guard !link.retired.contains(frame.sender) else {
            // Ask the peer to replace its token, because a delayed frame from an earlier incarnation may have caused
            // its current token to be retired.
            let dismissal = ActorFrame(sender: link.token, receiver: frame.sender, number: ActorFrame.dismissal)
            return self.effects.append(.transmit(dismissal, to: node))
        }
        if frame.sender != link.peer { self.meet(frame.sender, at: node, &link) }
        while link.confirmed < frame.confirmed, let batch = link.batches.popFirst() {
            self.waitingBytes -= batch.count
            if link.sentCount > 0 {
                (link.sentCount, link.sentBytes) = (link.sentCount - 1, link.sentBytes - batch.count)
            }
            (link.confirmed, link.tickCount) = (link.confirmed + 1, 0)
        }
        link.unconfirmedBytes += frame.batch.count
        if frame.number == link.taken + 1, hasCapacity {
            link.taken += 1
            self.effects.append(.deliver(frame.batch))
        }
        self.pump(&link, to: node)
        if link.unconfirmedBytes >= Self.windowBytes / 8 { self.confirm(&link, to: node) }
    }

    private mutating func meet(_ peer: UInt64, at node: UInt32, _ link: inout Link) {
        if link.peer != 0 {
            link.retired = link.retired.suffix(Self.retiredLimit - 1) + [link.peer]
            self.lose(node, &link)
        }
        (link.peer, link.sentCount, link.sentBytes, link.confirmed, link.taken) = (peer, 0, 0, 0, 0)
        self.confirm(&link, to: node)
    }

    private mutating func lose(_ node: UInt32, _ link: inout Link) {
        self.waitingBytes -= exchange(&link.batches, with: []).reduce(0) { $0 + $1.count }
        self.effects.append(.lost(node))
    }

    private mutating func tick(_ link: inout Link, to node: UInt32) {
        link.tickCount += 1
        let isDue = link.tickCount >= Self.timeoutTicks
        if isDue {
            (link.sentCount, link.sentBytes, link.tickCount) = (0, 0, 0)
            self.pump(&link, to: node)
        }
        // An idle link must also detect that the other end has restarted.
        if isDue || link.peer == 0 || link.unconfirmedBytes > 0 { self.confirm(&link, to: node) }
    }

    /// Sends as many batches as fit in the window.
    private mutating func pump(_ link: inout Link, to node: UInt32) {
        while link.peer != 0, link.sentCount < link.batches.count, link.sentBytes < Self.windowBytes {
            let batch = link.batches[link.sentCount]
            if link.sentCount == 0 { link.tickCount = 0 }
            (link.sentCount, link.sentBytes) = (link.sentCount + 1, link.sentBytes + batch.count)
            self.confirm(&link, to: node, number: link.confirmed + UInt64(link.sentCount), batch)
        }
    }

    /// Sends a frame.
    ///
    /// Every frame also acknowledges the frames that this end has accepted.
    private mutating func confirm(_ link: inout Link, to node: UInt32, number: UInt64 = 0, _ batch: [UInt8] = []) {
        link.unconfirmedBytes = 0
        let frame = ActorFrame(
            sender: link.token,
            receiver: link.peer,
            confirmed: link.taken,
            number: number,
            batch: batch
        )
        self.effects.append(.transmit(frame, to: node))
    }
}

/// A frame that one end of a link sends to the other.
package struct ActorFrame: Hashable, Sendable {
    /// The sender's link token.
    ///
    /// `receiver` is the receiver's token, or 0 if it is unknown.
    let sender: UInt64
    let receiver: UInt64

    /// The cumulative acknowledgement, which is the sequence number of the last frame that the sender has accepted.
    var confirmed: UInt64 = 0

    /// The sequence number, starting at 1, or 0 if the frame carries no messages.
    var number: UInt64 = 0
    package var batch: [UInt8] = []

    /// A special sequence number, which means that the receiver's token is no longer valid and must be replaced.
    static let dismissal = UInt64.max
    private static let form: UInt8 = 1

    /// Encodes the frame.
    ///
    /// `typeCount` is the number of actor types that the sender knows. A receiver that knows fewer types rejects
    /// messages until it has caught up.
    package func encoded(for program: String, typeCount: Int) -> [UInt8] {
        var writer = MessageWriter(capacity: 64 + program.utf8.count + self.batch.count)
        writer.write(Self.form)
        writer.write(program)
        writer.write(UInt16(clamping: typeCount))
        for number in [self.sender, self.receiver, self.confirmed, self.number] { writer.write(number) }
        writer.write(self.batch)
        return writer.bytes
    }

    /// Decodes a frame, or returns nil if this version cannot read it.
    package static func read(_ bytes: [UInt8]) -> (program: String, typeCount: Int, frame: ActorFrame)? {
        var reader = MessageReader(bytes)
        guard (try? reader.read(UInt8.self)) == self.form, let program = try? reader.readText(),
            let typeCount = try? reader.read(UInt16.self),
            let frame = try? ActorFrame(
                sender: reader.read(),
                receiver: reader.read(),
                confirmed: reader.read(),
                number: reader.read(),
                batch: reader.readBytes()
            ), reader.count == 0
        else { return nil }
        return (program, Int(typeCount), frame)
    }
}
