import ClusterMessages
import CoreTypes
import NIOCore
import NIOPosix

/// The outbound connection from this node to a peer.
///
/// The peer opens its own connection for the other direction.
///
/// The connection is opened when there is something to send, and reopened after a delay if it fails. Messages that
/// cannot be sent are dropped, because Raft and gossip retransmit and calls have deadlines.
///
/// Isolation: the event loop of its node.
final class PeerLink {
    enum State {
        case idle
        case connecting(waiting: [Weir_Cluster_ClusterMessage])
        case open(any Channel)
        /// The link is backing off, and attempts no connection until the given time.
        case backingOff(until: Int64)
    }

    /// A change in the state of a link's connection.
    enum Event: Sendable {
        case connected(any Channel)
        /// The connection attempt failed.
        ///
        /// `isRefused` means that the machine is reachable but no process is listening.
        case failed(isRefused: Bool)
        case closed
    }

    let peer: ReplicaID

    /// Whether the link carries large messages.
    let isBulk: Bool
    var address: NodeAddress
    private(set) var state = State.idle
    private(set) var droppedCount = 0
    private(set) var sentCount = 0

    /// The total size of the frames sent, excluding the overhead of TLS and TCP.
    private(set) var sentBytes = 0
    private var pause = PeerLink.pauseMinimum
    private var isDirty = false

    /// Whether the latest attempt to connect has failed.
    private(set) var isBroken: Bool = false

    /// The initial delay in milliseconds between connection attempts.
    ///
    /// It doubles after each failure.
    private static let pauseMinimum: Int64 = 20
    private static let pauseMaximum: Int64 = 500

    /// The maximum number of messages that are queued while connecting.
    private static let waitingLimit = 256

    init(peer: ReplicaID, address: NodeAddress, isBulk: Bool = false) {
        self.peer = peer
        self.isBulk = isBulk
        self.address = address
    }

    /// Sends a message, or queues it while connecting.
    ///
    /// Returns true if the caller must open a connection now.
    func send(_ message: Weir_Cluster_ClusterMessage, now: Int64) -> Bool {
        switch self.state {
        case .open(let channel):
            guard channel.isWritable, let buffer = try? Frame.encode(message, channel.allocator) else {
                self.droppedCount += 1
                return false
            }
            channel.write(buffer, promise: nil)
            self.isDirty = true
            self.sentCount += 1
            self.sentBytes += buffer.readableBytes
            return false
        case .connecting(var waiting):
            if waiting.count < Self.waitingLimit { waiting.append(message) } else { self.droppedCount += 1 }
            self.state = .connecting(waiting: waiting)
            return false
        case .backingOff(let end) where now < end:
            self.droppedCount += 1
            return false
        case .idle, .backingOff:
            self.state = .connecting(waiting: [message])
            return true
        }
    }

    /// Returns whether messages are currently dropped because the connection recently failed.
    func isBackingOff(at now: Int64) -> Bool {
        if case .backingOff(let end) = self.state { now < end } else { false }
    }

    /// Passes the messages written since the last flush to the operating system.
    func flush() {
        guard self.isDirty, case .open(let channel) = self.state else { return }
        self.isDirty = false
        channel.flush()
    }

    func handle(_ event: Event, now: Int64) {
        if case .failed = event { self.isBroken = true }
        switch event {
        case .connected(let channel):
            guard case .connecting(let waiting) = self.state else { return }
            self.state = .open(channel)
            self.isBroken = false
            self.pause = Self.pauseMinimum
            for message in waiting { _ = self.send(message, now: now) }
            self.flush()
        case .failed, .closed:
            self.state = .backingOff(until: now + self.pause)
            self.pause = min(2 * self.pause, Self.pauseMaximum)
        }
    }

    func close() {
        if case .open(let channel) = self.state { channel.close(promise: nil) }
        self.state = .idle
    }
}
