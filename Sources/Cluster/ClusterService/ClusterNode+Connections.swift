import ClusterCore
import ClusterMessages
import CoreTypes
import Credentials
import Environment
import EventLoops
import Glibc
import GossipCore
import Locks
import NIOCore
import NIOPosix
import Platform
import RaftCore
import SecureChannels

/// Sending messages to other nodes and receiving messages from them.
extension ClusterNode {
    /// Records the address of a node.
    func learn(_ node: ReplicaID, _ address: String) {
        guard node != self.id, address.utf8.count <= ClusterDirectory.textBytesLimit,
            let address = NodeAddress(address)
        else { return }
        self.addresses[node] = address
        self.links[node]?.address = address
        self.bulkLinks[node]?.address = address
    }

    /// Passes the list of cluster nodes to the gossip protocol if the list has changed.
    func introduce() {
        let known = Set(self.addresses.keys)
        guard known != self.introduced else { return }
        self.introduced = known
        self.perform(self.gossip.step(.join(known.sorted())))
    }

    // MARK: Sending

    /// Queues a message for a node.
    ///
    /// Set `isBulk` for a large message, which then uses a separate connection so that it does not delay other
    /// messages.
    func send(_ payload: Weir_Cluster_ClusterMessage.OneOf_Payload, to node: ReplicaID, isBulk: Bool = false) {
        guard !self.isStopped, let address = self.addresses[node] else { return }
        let known = isBulk ? self.bulkLinks[node] : self.links[node]
        let link = known ?? PeerLink(peer: node, address: address, isBulk: isBulk)
        if known == nil {
            if isBulk { self.bulkLinks[node] = link } else { self.links[node] = link }
        }
        var message = Weir_Cluster_ClusterMessage()
        message.payload = payload
        if case .gossip = payload {
            message.timestamp = UInt64(clamping: self.configuration.clock.millisecondsSince1970)
        }
        if link.send(message, now: self.now) { self.connect(link) }
    }

    func flushLinks() {
        for link in self.links.values { link.flush() }
        for link in self.bulkLinks.values { link.flush() }
    }

    /// The options of outbound connections, which are closed if data stays unacknowledged.
    ///
    /// Without this limit, TCP would wait minutes to retransmit after an outage, and a quarter of an hour to detect a
    /// dead machine.
    private static let linkOptions = TCPOptions(
        connectSeconds: 1,
        silenceSeconds: 5 * FailureTimeouts.scale,
        waterMarks: (8 << 20)...(32 << 20)
    )

    private func connect(_ link: PeerLink) {
        let (peer, isBulk) = (link.peer, link.isBulk)
        let (hello, tls) = (self.hello, self.tls)
        Self.linkOptions
            .connect(to: link.address.host, port: link.address.port, on: self.loop) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try tls?.secureClient(channel, expecting: peer)
                    try channel.pipeline.syncOperations.addHandlers(
                        ByteToMessageHandler(FrameDecoder(), maximumBufferSize: 2 * Frame.bytesLimit),
                        OutboundConnection(node: self, peer: peer, isBulk: isBulk)
                    )
                }
            }
            .whenComplete { result in
                self.assumeIsolated { node in
                    switch result {
                    case .success(let channel):
                        // Encoding cannot fail, because a hello message is short.
                        if let buffer = try? Frame.encode(hello, channel.allocator) {
                            channel.write(buffer, promise: nil)
                        }
                        node.linkChanged(peer, isBulk: isBulk, .connected(channel))
                    case .failure(let error):
                        node.linkChanged(peer, isBulk: isBulk, .failed(isRefused: Self.isRefusal(error)))
                    }
                }
            }
    }

    private var hello: Weir_Cluster_ClusterMessage {
        .with {
            $0.sender = Weir_Cluster_NodeID(self.id)
            $0.hello.version = Self.protocolVersion
            $0.hello.cluster = self.identity.cluster
            $0.hello.address = self.address.description
        }
    }

    private static func isRefusal(_ error: any Error) -> Bool {
        if let error = error as? IOError { return error.errnoCode == ECONNREFUSED }
        guard let error = error as? NIOConnectionError, !error.connectionErrors.isEmpty else { return false }
        return error.connectionErrors.allSatisfy { self.isRefusal($0.error) }
    }

    func linkChanged(_ peer: ReplicaID, isBulk: Bool, _ event: PeerLink.Event) {
        guard !self.isStopped, let link = isBulk ? self.bulkLinks[peer] : self.links[peer] else { return }
        link.handle(event, now: self.now)
        guard !isBulk else { return }
        if case .connected = event { return }
        for host in self.hosts.values.sorted(by: { $0.group < $1.group }) {
            self.perform(host.step(.connectionLost(peer)), of: host)
        }
        switch event {
        case .connected: break
        case .failed(let isRefused):
            if isRefused { self.perform(self.gossip.step(.refused(peer))) }
            self.callsLost(to: peer, wereSent: false)
            for service in self.services { service.lostConnection(to: peer, wereSent: false) }
            self.requestsLost(to: peer)
        // The next message opens a new connection, which is refused if the peer has exited.
        case .closed:
            self.callsLost(to: peer, wereSent: true)
            for service in self.services { service.lostConnection(to: peer, wereSent: true) }
            self.requestsLost(to: peer)
        }
    }

    // MARK: Receiving

    /// Validates the first message of a connection and returns its sender.
    ///
    /// If this throws, the connection is closed.
    func greeted(_ message: Weir_Cluster_ClusterMessage) throws(TransportError) -> ReplicaID {
        guard case .hello(let hello) = message.payload else {
            throw .unexpected("a connection must start with a hello message")
        }
        guard self.identity.hasID else { throw .early }
        guard hello.version == Self.protocolVersion, hello.cluster == self.identity.cluster else {
            throw .unexpected(
                "the peer belongs to a different cluster or protocol version (cluster '\(hello.cluster)', protocol "
                    + "\(hello.version))"
            )
        }
        let sender = ReplicaID(message.sender)
        guard !self.directory.hasLeft(sender.node) else { throw .removed(sender) }
        self.learn(sender, hello.address)
        self.greeters.insert(sender)
        return sender
    }

    /// Handles a message from another node.
    ///
    /// Throws if the message violates the protocol, which closes the connection.
    func receive(_ message: Weir_Cluster_ClusterMessage, from sender: ReplicaID) throws(TransportError) {
        guard !self.isStopped else { return }
        switch message.payload {
        case .raft(let encoded):
            guard let message = RaftMessage(encoded), message.sender == sender else {
                throw .unexpected("node \(sender) sent a Raft message that is malformed or names another sender")
            }
            guard let host = self.host(ofGroup: encoded.group) else { return }
            if host.service == nil { self.directoryContactAt = self.now }
            self.perform(host.step(.received(message)), of: host)
        case .gossip(let encoded):
            try self.take(encoded, from: sender)
            self.clocks.note(message.timestamp, of: sender, at: self.configuration.clock.millisecondsSince1970)
            self.clusterTime.note(message.timestamp, of: sender, at: SystemMonotonicClock().milliseconds)
        case .call(let call): self.take(call, from: sender)
        case .reply(let reply): self.take(reply, from: sender)
        // These tasks bridge from the event loop to async code.
        case .join(let request): Task { await self.renewCertificate(of: sender, request) }  // tidy:allow see above
        case .joined(let reply): Task { await self.takeCertificate(reply) }  // tidy:allow see above
        case .nodeCall(let call): self.take(call, from: sender)
        case .nodeReply(let reply): self.take(reply, from: sender)
        case .serviceMessage(let message): self.take(message, from: sender)
        case .workerOrder, .workerEvent:
            if let payload = message.payload { self.takeJobMessage(payload, from: sender) }
        case .hello, nil: break
        }
    }

    /// A description of the clocks that differ from that of the cluster, or nil if there are none.
    package nonisolated var clockProblem: String? { self.wrongClocks.withLock { $0 } }

    func compareClocks() {
        let (now, wall) = (SystemMonotonicClock().milliseconds, self.configuration.clock.millisecondsSince1970)
        if let verdict = self.clusterTime.tick(now: now, wall: wall, own: self.id) {
            ClusterClock.publish([.agreed: verdict.agreedOrigin, .latest: verdict.latestOrigin])
            self.wrongClocks.withLock { $0 = verdict.problem }
        }
        for (node, lead) in self.clocks.tick(now: self.now) {
            self.log(
                "warning: the clock of node \(node) is \(Quantity.duration(.milliseconds(abs(lead)))) "
                    + "\(lead > 0 ? "ahead of" : "behind") this node's clock; this affects (now), log timestamps "
                    + "and the times that streams assign, but not timers or leases; synchronise the clocks"
            )
        }
    }

    /// Counts and logs a connection that is being closed because the peer sent invalid data.
    func refuse(_ error: any Error, from address: String) {
        // A peer that sends nothing is only checking whether the port is open.
        let isHarmless =
            switch error {
            case TransportError.early, TransportError.removed, PeerRefusal.silent: true
            default: false
            }
        if !isHarmless { self.misbehavedCount += 1 }
        // Error messages for garbage input contain varying numbers, so ignore digits when detecting repeated log lines.
        let kind = "\(error)".filter { !$0.isNumber }
        self.lines.write("closing a connection from \(address): \(error)", as: "\(address) \(kind)")
    }

    /// Returns the message that notifies a node of its removal.
    func removal(of node: ReplicaID) -> Weir_Cluster_ClusterMessage {
        .with {
            $0.joined.cluster = self.identity.cluster
            $0.joined.id = Weir_Cluster_NodeID(node)
            $0.joined.refusal = "it was removed from the cluster"
        }
    }

    /// Handles a member's notice that this node was removed from the cluster while it was down or partitioned.
    func handleRemovalNotice(_ reply: Weir_Cluster_JoinReply) {
        guard ReplicaID(reply.id) == self.id, reply.cluster == self.identity.cluster, !reply.refusal.isEmpty else {
            return
        }
        self.leave()
    }
}

/// The handler for a connection opened by another node, or by a node that wants to join.
final class InboundConnection: ChannelInboundHandler {
    typealias InboundIn = Weir_Cluster_ClusterMessage

    private let node: ClusterNode
    private let isSecure: Bool
    private var peer: ReplicaID?

    /// The peer's identity according to its certificate.
    ///
    /// It is set before anything is read from a secured connection.
    private var proven: AuthenticatedPeer?

    /// The timer that closes the connection if the peer stays silent, or if a joining node keeps it open too long.
    private var deadline: Scheduled<Void>?
    private static let silenceLimit = TimeAmount.milliseconds(FailureTimeouts.scaled(10_000))
    private static let replyTimeout = TimeAmount.seconds(60)
    private var hasAskedToJoin = false

    /// Whether a message has been rejected.
    ///
    /// If so, any further messages that were already received are ignored.
    private var isRefused = false
    private var address = "an unknown address"
    private let poller = ConnectionPoller()

    init(node: ClusterNode, isSecure: Bool) {
        self.node = node
        self.isSecure = isSecure
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.close(context.channel, in: Self.silenceLimit)
    }

    func channelActive(context: ChannelHandlerContext) {
        if let address = context.remoteAddress?.ipAddress { self.address = address }
        context.fireChannelActive()
    }

    private func close(_ channel: any Channel, in time: TimeAmount) {
        self.deadline?.cancel()
        self.deadline = channel.eventLoop.scheduleTask(in: time) { channel.close(promise: nil) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.deadline?.cancel() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let peer = event as? AuthenticatedPeer {
            self.proven = peer
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    /// Returns whether the peer is allowed to act as node `id`.
    private func isProven(_ id: ReplicaID) -> Bool {
        guard self.isSecure else { return true }
        guard case .node(let certificate) = self.proven else { return false }
        return certificate.identity.id == id
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isRefused else { return }
        let message = self.unwrapInboundIn(data)
        do {
            if let peer = self.peer {
                try self.node.assumeIsolated { try $0.receive(message, from: peer) }
            } else if case .join(let request) = message.payload {
                guard !self.hasAskedToJoin else {
                    throw TransportError.unexpected("a joining node sent two join requests")
                }
                self.hasAskedToJoin = true
                self.close(context.channel, in: Self.replyTimeout)
                let (node, channel) = (self.node, context.channel)
                Task { await node.admit(request, replying: channel) }  // tidy:allow bridges from the event loop
            } else {
                let sender = ReplicaID(message.sender)
                guard self.isProven(sender) else {
                    throw TransportError.unexpected(
                        "the peer claims to be node \(sender) but does not have that node's certificate"
                    )
                }
                self.peer = try self.node.assumeIsolated { try $0.greeted(message) }
                self.deadline?.cancel()
            }
        } catch {
            self.refuse(error, context)
        }
    }

    private func refuse(_ error: any Error, _ context: ChannelHandlerContext) {
        guard !self.isRefused else { return }
        self.isRefused = true
        let reply = self.node.assumeIsolated { [address = self.address] node -> Weir_Cluster_ClusterMessage? in
            node.refuse(error, from: address)
            guard case .removed(let id) = error as? TransportError else { return nil }
            return node.removal(of: id)
        }
        guard let reply, let buffer = try? Frame.encode(reply, context.channel.allocator) else {
            return context.close(promise: nil)
        }
        let channel = context.channel
        channel.writeAndFlush(buffer).whenComplete { _ in channel.close(promise: nil) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        let expectsMessage = self.node.assumeIsolated { [peer = self.peer] node in
            // Receiving part of a large message also shows that the peer is alive, and its heartbeats may be queued
            // behind that message.
            if let peer { node.recentSenders.insert(peer) }
            node.flushLinks()
            return exchange(&node.expectsNextMessage, with: false)
        }
        if expectsMessage { self.poller.expectMessage(on: context.channel) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A connection reset means that the peer's process has exited, which the outbound connection to that peer will
        // detect.
        guard !(error is IOError) else { return context.close(promise: nil) }
        self.refuse(error, context)
    }
}

/// The handler for an outbound connection to another node.
///
/// The peer replies only if this node was removed from the cluster.
private final class OutboundConnection: ChannelInboundHandler {
    typealias InboundIn = Weir_Cluster_ClusterMessage

    private let node: ClusterNode
    private let peer: ReplicaID
    private let isBulk: Bool

    init(node: ClusterNode, peer: ReplicaID, isBulk: Bool) {
        self.node = node
        self.peer = peer
        self.isBulk = isBulk
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .joined(let reply) = self.unwrapInboundIn(data).payload else { return }
        self.node.assumeIsolated { $0.handleRemovalNotice(reply) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        let (peer, isBulk) = (self.peer, self.isBulk)
        self.node.assumeIsolated { $0.linkChanged(peer, isBulk: isBulk, .closed) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
