import ClusterCore
import ClusterMessages
import CoreTypes
import Credentials
import Environment
import Glibc
import GossipCore
import NIOCore
import NIOPosix
import Platform
import RaftCore
import SecureChannels

/// Sending to other nodes, and what comes from them.
extension ClusterNode {
    /// Notes where a node is reached.
    func learn(_ node: ReplicaID, _ address: String) {
        guard node != self.id, address.utf8.count <= ClusterDirectory.textBytesLimit,
            let address = NodeAddress(address)
        else { return }
        self.addresses[node] = address
        self.links[node]?.address = address
        self.bulkLinks[node]?.address = address
    }

    /// Tells gossip whom there is to ask, when there is somebody new.
    func introduce() {
        let known = Set(self.addresses.keys)
        guard known != self.introduced else { return }
        self.introduced = known
        self.perform(self.gossip.step(.join(known.sorted())))
    }

    // MARK: Sending

    /// `isBulk`: Whether it is large, and so mustn't stand before what others wait for.
    func send(_ payload: Weir_Cluster_ClusterMessage.OneOf_Payload, to node: ReplicaID, isBulk: Bool = false) {
        guard !self.isStopped, let address = self.addresses[node] else { return }
        let links = isBulk ? self.bulkLinks : self.links
        let link = links[node] ?? PeerLink(peer: node, address: address, isBulk: isBulk)
        if isBulk { self.bulkLinks[node] = link } else { self.links[node] = link }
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

    /// Milliseconds without an answer to what was sent, after which a connection is given up: after an outage it would wait for
    /// minutes before it sends again, and to a machine that is gone for a quarter of an hour.
    private static let silenceMilliseconds = 5_000

    private func connect(_ link: PeerLink) {
        let (peer, isBulk) = (link.peer, link.isBulk)
        let (hello, tls) = (self.hello, self.tls)
        ClientBootstrap(group: self.loop)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(
                .tcpOption(NIOBSDSocket.Option(rawValue: TCP_USER_TIMEOUT)),
                value: Self.silenceMilliseconds
            )
            .channelOption(.writeBufferWaterMark, value: .init(low: 8 << 20, high: 32 << 20))
            .connectTimeout(.seconds(1))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try tls?.secureClient(channel, expecting: peer)
                    try channel.pipeline.syncOperations.addHandlers(
                        ByteToMessageHandler(FrameDecoder(), maximumBufferSize: 2 * Frame.bytesLimit),
                        OutboundConnection(node: self, peer: peer, isBulk: isBulk)
                    )
                }
            }
            .connect(host: link.address.host, port: link.address.port)
            .whenComplete { result in
                self.assumeIsolated { node in
                    switch result {
                    case .success(let channel):
                        if let buffer = try? Frame.encode(hello, channel.allocator) {  // a greeting is short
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
        guard let error = error as? NIOConnectionError, !error.connectionErrors.isEmpty else { return false }
        return error.connectionErrors.allSatisfy { ($0.error as? IOError)?.errnoCode == ECONNREFUSED }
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
            self.questionsLost(to: peer)
        // The next message makes a new connection, and whoever is gone refuses that.
        case .closed:
            self.callsLost(to: peer, wereSent: true)
            for service in self.services { service.lostConnection(to: peer, wereSent: true) }
            self.questionsLost(to: peer)
        }
    }

    // MARK: Receiving

    /// - Throws: What is wrong with the first message of a connection; it is closed then.
    func greeted(_ message: Weir_Cluster_ClusterMessage) throws(TransportError) -> ReplicaID {
        guard case .hello(let hello) = message.payload else {
            throw .unexpected("a connection begins with a greeting")
        }
        guard self.identity.hasID else { throw .early }
        guard hello.version == Self.protocolVersion, hello.cluster == self.identity.cluster else {
            throw .unexpected(
                "a node of the cluster '\(hello.cluster)' (protocol \(hello.version)) took this one for one of its own"
            )
        }
        let sender = ReplicaID(message.sender)
        guard !self.directory.hasLeft(sender.node) else { throw .removed(sender) }
        self.learn(sender, hello.address)
        self.greeters.insert(sender)
        return sender
    }

    /// - Throws: What nobody sends who works as this node does; the connection is closed then.
    func receive(_ message: Weir_Cluster_ClusterMessage, from sender: ReplicaID) throws(TransportError) {
        guard !self.isStopped else { return }
        switch message.payload {
        case .raft(let encoded):
            guard let message = RaftMessage(encoded), message.sender == sender else {
                throw .unexpected("node \(sender) sent a Raft message that can't be one of its own")
            }
            guard let host = self.host(ofGroup: encoded.group) else { return }
            self.perform(host.step(.received(message)), of: host)
        case .gossip(let encoded):
            try self.take(encoded, from: sender)
            self.clocks.note(message.timestamp, of: sender, at: self.configuration.clock.millisecondsSince1970)
        case .call(let call): self.take(call, from: sender)
        case .answer(let answer): self.take(answer, from: sender)
        // Tasks bridge from the event loop.
        case .join(let request): Task { await self.renewCertificate(of: sender, request) }  // tidy:allow see above
        case .joined(let answer): Task { await self.takeCertificate(answer) }  // tidy:allow see above
        case .nodeCall(let call): self.take(call, from: sender)
        case .nodeAnswer(let answer): self.take(answer, from: sender)
        case .serviceMessage(let message): self.take(message, from: sender)
        case .workerOrder, .workerNews:
            if let payload = message.payload { self.takeMessageOfJobs(payload, from: sender) }
        case .hello, nil: break
        }
    }

    func compareClocks() {
        for (node, lead) in self.clocks.tick(now: self.now) {
            self.log(
                "warning: the clock of node \(node) is \(Quantity.duration(.milliseconds(abs(lead)))) \(lead > 0 ? "ahead of" : "behind") this node's: "
                    + "(now) and the times in logs differ by that, timers and leases don't; set the one that is wrong"
            )
        }
    }

    /// Counts a connection that is closed for what came on it, and says whose it was.
    func refuse(_ error: any Error, from address: String) {
        // Who says nothing only looks whether somebody listens.
        let isHarmless =
            switch error {
            case TransportError.early, TransportError.removed, PeerRefusal.silent: true
            default: false
            }
        if !isHarmless { self.misbehavedCount += 1 }
        // Garbage differs each time: numbers alone make no other line of it.
        let kind = "\(error)".filter { !$0.isNumber }
        self.lines.write("closing a connection from \(address): \(error)", as: "\(address) \(kind)")
    }

    /// What a node is told that was removed.
    func removal(of node: ReplicaID) -> Weir_Cluster_ClusterMessage {
        .with {
            $0.joined.cluster = self.identity.cluster
            $0.joined.id = Weir_Cluster_NodeID(node)
            $0.joined.refusal = "it was removed from the cluster"
        }
    }

    /// A member says that this node was removed from the cluster, while it was down or cut off.
    func heardOfRemoval(_ answer: Weir_Cluster_JoinAnswer) {
        guard ReplicaID(answer.id) == self.id, answer.cluster == self.identity.cluster, !answer.refusal.isEmpty else {
            return
        }
        self.leave()
    }
}

/// A connection that another node made, or somebody who wants to join.
final class InboundConnection: ChannelInboundHandler {
    typealias InboundIn = Weir_Cluster_ClusterMessage

    private let node: ClusterNode
    private let isSecure: Bool
    private var peer: ReplicaID?

    /// Who is at the other end by its certificate; comes before anything is read from a secured connection.
    private var proven: AuthenticatedPeer?

    /// Closes a connection that says nothing, and that of a newcomer who has had its answer.
    private var deadline: Scheduled<Void>?
    private static let silenceLimit = TimeAmount.seconds(10)
    private static let answerLimit = TimeAmount.seconds(60)
    private var hasAskedToJoin = false

    /// What came together with something that was refused isn't looked at.
    private var isRefused = false
    private var address = "somebody"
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

    /// Whether somebody may speak as this node.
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
                guard !self.hasAskedToJoin else { throw TransportError.unexpected("a newcomer asked twice") }
                self.hasAskedToJoin = true
                self.close(context.channel, in: Self.answerLimit)
                let (node, channel) = (self.node, context.channel)
                Task { await node.admit(request, answering: channel) }  // tidy:allow bridges from the event loop
            } else {
                let sender = ReplicaID(message.sender)
                guard self.isProven(sender) else {
                    throw TransportError.unexpected("somebody without the certificate of node \(sender) spoke for it")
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
        let answer = self.node.assumeIsolated { [address = self.address] node -> Weir_Cluster_ClusterMessage? in
            node.refuse(error, from: address)
            guard case .removed(let id) = error as? TransportError else { return nil }
            return node.removal(of: id)
        }
        guard let answer, let buffer = try? Frame.encode(answer, context.channel.allocator) else {
            return context.close(promise: nil)
        }
        let channel = context.channel
        channel.writeAndFlush(buffer).whenComplete { _ in channel.close(promise: nil) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        let expectsMessage = self.node.assumeIsolated { [peer = self.peer] node in
            // Part of a large message is a sign of life too, and heartbeats may be queued after it.
            if let peer { node.recentSenders.insert(peer) }
            node.flushLinks()
            return exchange(&node.expectsNextMessage, with: false)
        }
        if expectsMessage { self.poller.expectMessage(on: context.channel) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A reset says that the process at the other end is gone, which the connection to it will show.
        guard !(error is IOError) else { return context.close(promise: nil) }
        self.refuse(error, context)
    }
}

/// The connection on which this node sends: the other end says nothing, unless this node was removed.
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
        guard case .joined(let answer) = self.unwrapInboundIn(data).payload else { return }
        self.node.assumeIsolated { $0.heardOfRemoval(answer) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        let (peer, isBulk) = (self.peer, self.isBulk)
        self.node.assumeIsolated { $0.linkChanged(peer, isBulk: isBulk, .closed) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
