import ClusterCore
import ClusterMessages
import CoreTypes
import Credentials
import Environment
import EventLoops
import FoundationEssentials
import NIOCore
import NIOPosix
import Platform
import RaftCore
import SecureChannels

/// Joining or bootstrapping a cluster.
extension ClusterNode {
    static let protocolVersion: UInt32 = 2
    private static let joinPauseMilliseconds: Int64 = 500
    private static let firstNode = ReplicaID(node: 1)

    /// Loads or establishes this node's identity, and returns the initial state of its metadata replica.
    func identify() async throws(ClusterError) -> RecoveredState {
        let file = IdentityFile(disk: self.disk, directory: self.configuration.directory)
        if let known = try file.read() { self.identity = known }
        guard !self.identity.hasLeft else {
            throw .node(
                "cannot start: this node was removed from its cluster; start it with an empty --data directory to join "
                    + "as a new node"
            )
        }
        if self.identity.hasID {
            try self.checkMetadataIsThere()
            return self.foundingState
        }
        if self.identity.birth.isEmpty {
            self.identity.birth = .init((0..<16).map { _ in UInt8(truncatingIfNeeded: self.random.next()) })
            try file.write(self.identity)
        }
        if let secret = self.configuration.secret {
            try await self.form(with: secret)
        } else if self.configuration.seeds.isEmpty {
            if !self.configuration.isAlone { self.logFounding() }
            self.found()
        } else {
            do {
                try await self.join()
            } catch {
                guard self.configuration.foundsUnlessAdmitted, !self.hasFoundMember else { throw error }
                self.log("no other node belongs to a cluster yet, so this node is creating one")
                self.found()
            }
        }
        try file.write(self.identity)
        return self.foundingState
    }

    /// Checks that the metadata still exists.
    ///
    /// Without it, the first node would bootstrap a second cluster, and any other node would forget its votes.
    private func checkMetadataIsThere() throws(ClusterError) {
        let directory = self.configuration.directory
        let names: [String]
        do { names = try self.disk.list(directory) } catch { throw .node("\(error)") }
        // The groups folder is created only after the metadata exists.
        guard names.contains(Self.groupsFolder), !names.contains(Self.metadataFolder) else { return }
        throw .node(
            "cannot start: '\(directory)/\(Self.metadataFolder)' is missing, so this node has lost its votes and "
                + "acknowledged writes; restore it, or start with an empty --data directory to join as a new node"
        )
    }

    /// Logs that a new cluster is being bootstrapped, so that the user notices if the data directory was mistyped.
    private func logFounding() {
        let directory = self.configuration.directory
        let own = [IdentityFile.name, Self.groupsFolder, "credentials", "lock"]
        let others = ((try? self.disk.list(directory)) ?? []).filter { !own.contains($0) }
        let files = others.first.map { "; the directory contains other files, such as '\($0)'" } ?? ""
        self.log("no node has used '\(directory)' before, so this node is creating a new cluster there\(files)")
    }

    func found() {
        self.identity.cluster = self.securedCluster ?? String(self.random.next(), radix: 36)
        self.identity.clusterName = self.configuration.clusterName ?? ""
        self.identity.id = Weir_Cluster_NodeID(Self.firstNode)
    }

    /// The initial state of this node's metadata replica.
    ///
    /// The first node bootstraps the group, and all other nodes start empty and receive the log. The first node is in
    /// the directory before any other node can ask to join.
    private var foundingState: RecoveredState {
        guard ReplicaID(self.identity.id) == Self.firstNode,
            let birth = IdempotencyKey(bytes: Array(self.identity.birth))
        else { return RecoveredState() }
        var state = RecoveredState.founding(Membership(voters: [Self.firstNode]))
        let admission = DirectoryCommand.admit(
            birth: birth,
            address: self.address.description,
            httpAddress: self.httpAddress,
            roles: self.configuration.roles.union(.voter)
        )
        let labels = self.ownLabels
        for command in [admission] + (labels.isEmpty ? [] : [.label(Self.firstNode, labels)]) {
            let index = (state.entries.last?.index ?? .zero).next()
            state.entries.append(LogEntry(index: index, term: state.hardState.term, payload: .command(command.encoded)))
        }
        return state
    }

    var joinRequest: Weir_Cluster_JoinRequest {
        var request = Weir_Cluster_JoinRequest()
        request.version = Self.protocolVersion
        request.birth = self.identity.birth
        request.address = self.address.description
        request.httpAddress = self.httpAddress
        request.roles = UInt32(self.configuration.roles.rawValue)
        request.clusterName = self.configuration.clusterName ?? ""
        request.labels = self.ownLabels.description
        return request
    }

    private func join() async throws(ClusterError) {
        var request = self.joinRequest
        let key = try self.prepareJoining(&request)
        let seeds = self.configuration.seeds.filter { $0 != self.address }
        var failure = "the only address specified is this node's own address"
        let end = self.now + self.configuration.joiningTime
        while true {
            for seed in seeds {
                do {
                    let reply = try await self.ask(seed, request)
                    guard !reply.refusal.isEmpty else { return try self.become(reply, key) }
                    if !reply.cluster.isEmpty { self.hasFoundMember = true }
                    failure = reply.refusal
                } catch {
                    failure = ConnectionFailure.reason(error)
                }
            }
            guard self.now < end, !self.isStopped else { break }
            let pause = self.loop.scheduleTask(in: .milliseconds(Self.joinPauseMilliseconds)) {}
            try? await pause.futureResult.get()  // This fails only at shutdown.
        }
        let names = self.configuration.seeds.map(\.description).joined(separator: " or ")
        throw .node("cannot join the cluster of the node at \(names): \(failure)")
    }

    func become(_ reply: Weir_Cluster_JoinReply, _ key: PrivateKey?) throws(ClusterError) {
        do { try self.keepCredentials(reply, key) } catch { throw .node("\(error)") }
        self.identity.cluster = reply.cluster
        self.identity.clusterName = reply.clusterName
        self.identity.id = reply.id
        self.identity.nodes = reply.nodes
    }

    /// Connects to a member, sends a join request and waits for the reply.
    func ask(
        _ member: NodeAddress,
        _ request: Weir_Cluster_JoinRequest
    ) async throws -> Weir_Cluster_JoinReply {
        let (secret, clock) = (self.configuration.secret, self.configuration.clock)
        let joining =
            try secret.map { try JoiningTLS(secret: $0, clock: clock) }
            ?? self.configuration.joinToken.map { try JoiningTLS($0, clock: clock) }
        let promise = self.loop.makePromise(of: Weir_Cluster_JoinReply.self)
        let timeout = self.loop.scheduleTask(in: .milliseconds(self.configuration.callTimeout + 1_000)) {
            promise.fail(TransportError.unexpected("the node did not respond"))
        }
        defer { timeout.cancel() }
        let channel: any Channel
        do {
            // A round of probes takes as long as its slowest peer.
            channel = try await TCPOptions(connectSeconds: request.isProbe ? 2 : 10)
                .connect(to: member.host, port: member.port, on: self.loop) { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try joining?.secureClient(channel)
                        try channel.pipeline.syncOperations.addHandlers(
                            ByteToMessageHandler(FrameDecoder(), maximumBufferSize: 2 * Frame.bytesLimit),
                            JoiningConnection(promise: promise, request: request, isSecure: joining != nil)
                        )
                    }
                }
                .get()
        } catch {
            promise.fail(error)
            return try await promise.futureResult.get()
        }
        defer { channel.close(promise: nil) }
        return try await promise.futureResult.get()
    }

    /// Returns whether an address belongs to this machine and is not in use.
    package static func canListen(on address: NodeAddress) async -> Bool {
        let group = MultiThreadedEventLoopGroup.singleton
        let bound = try? await ServerBootstrap(group: group)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .bind(host: address.host, port: address.port).get()
        guard let bound else { return false }
        try? await bound.close()  // Closing an open listener cannot fail.
        return true
    }

    /// Handles a join request, and replies once the voters have admitted the node or it has been rejected.
    func admit(_ request: Weir_Cluster_JoinRequest, replying channel: any Channel) async {
        let reply = request.isProbe ? self.probeReply : await self.admission(request)
        let message = Weir_Cluster_ClusterMessage.with { $0.joined = reply }
        guard let buffer = try? Frame.encode(message, channel.allocator) else { return }
        channel.writeAndFlush(buffer, promise: nil)
    }

    private func admission(_ request: Weir_Cluster_JoinRequest) async -> Weir_Cluster_JoinReply {
        var reply = Weir_Cluster_JoinReply()
        // Include the cluster ID even in a rejection, so that the joining node knows whether a cluster exists.
        reply.cluster = self.identity.cluster
        do {
            guard self.identity.hasID else { throw ClusterError.refused("it does not belong to a cluster yet") }
            try await self.checkToken(request)
            let id = try await self.admit(request)
            try await self.certify(id, request, &reply)
            reply.clusterName = self.identity.clusterName
            reply.id = Weir_Cluster_NodeID(id)
            let nodes = self.addresses.merging([self.id: self.address]) { _, own in own }
            reply.nodes = nodes.sorted { $0.key < $1.key }.map { id, address in
                .with {
                    $0.id = Weir_Cluster_NodeID(id)
                    $0.address = address.description
                }
            }
        } catch {
            reply.refusal = "\(error)"
        }
        return reply
    }

    private func admit(_ request: Weir_Cluster_JoinRequest) async throws(ClusterError) -> ReplicaID {
        guard request.version == Self.protocolVersion else {
            throw .refused(
                "the joining node uses protocol version \(request.version), but the cluster uses version "
                    + "\(Self.protocolVersion)"
            )
        }
        let names = [request.clusterName, self.identity.clusterName]
        guard names.contains("") || names[0] == names[1] else {
            throw .refused("the cluster is named '\(names[1])', but the joining node expects '\(names[0])'")
        }
        guard let birth = IdempotencyKey(bytes: Array(request.birth)), NodeAddress(request.address) != nil,
            request.httpAddress.utf8.count <= ClusterDirectory.textBytesLimit
        else { throw .refused("the join request is incomplete") }
        let id = try await self.takeIn(request, as: birth)
        self.log("node \(id) is joining from \(request.address)")
        return id
    }
}

/// The joining node's handler for the connection on which it sends its join request.
private final class JoiningConnection: ChannelInboundHandler {
    typealias InboundIn = Weir_Cluster_ClusterMessage

    private let promise: EventLoopPromise<Weir_Cluster_JoinReply>
    private let request: Weir_Cluster_JoinRequest
    private let isSecure: Bool

    init(promise: EventLoopPromise<Weir_Cluster_JoinReply>, request: Weir_Cluster_JoinRequest, isSecure: Bool) {
        self.promise = promise
        self.request = request
        self.isSecure = isSecure
    }

    func channelActive(context: ChannelHandlerContext) {
        if !self.isSecure { self.ask(context) }
        context.fireChannelActive()
    }

    /// Sends the join request once the peer has proved that it belongs to the token's cluster, so that the secret is
    /// not revealed to any other peer.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is AuthenticatedPeer { self.ask(context) }
        context.fireUserInboundEventTriggered(event)
    }

    private func ask(_ context: ChannelHandlerContext) {
        let message = Weir_Cluster_ClusterMessage.with { $0.join = self.request }
        do {
            context.writeAndFlush(NIOAny(try Frame.encode(message, context.channel.allocator)), promise: nil)
        } catch {
            self.promise.fail(error)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .joined(let reply) = self.unwrapInboundIn(data).payload else { return }
        self.promise.succeed(reply)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.promise.fail(error)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.promise.fail(
            TransportError.unexpected(
                self.isSecure
                    ? "the node closed the connection without replying"
                    : "the node closed the connection; if its cluster is secured, join with --token and a token from "
                        + "'weir cluster token'"
            )
        )
    }
}
