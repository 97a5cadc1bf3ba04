package import ClusterCore
import ClusterMessages
package import CoreTypes
import Credentials
import Environment
import GossipCore
import NIOCore
import NIOPosix
import Platform
import RaftCore
import SecureChannels

/// One node of a cluster: its replicas, its connections to others, and what it knows of them.
///
/// It performs what ``RaftReplica``, ``GossipMember`` and ``ViewKeeper`` decide. The metadata group holds the
/// ``ClusterDirectory``; every node is a member of it, and a few vote.
///
/// Isolation: an event loop of its own, on which its connections live as well; nothing on it waits for a disk.
package actor ClusterNode {
    package nonisolated let configuration: ClusterConfiguration
    nonisolated let loop: any EventLoop
    nonisolated let log: @Sendable (String) -> Void
    let lines: RepeatedLines
    private let threads: MultiThreadedEventLoopGroup
    let disk: any Disk = PrivateDisk()
    private let clock = SystemMonotonicClock()
    private var directoryLock: DirectoryLock?

    /// For the identity file, whose writes may wait.
    let files = NIOThreadPool(numberOfThreads: 1)

    // Who this is.
    var identity = Weir_Cluster_NodeIdentity()
    package internal(set) var id = ReplicaID(node: 0)
    package internal(set) var address = NodeAddress(host: "127.0.0.1", port: 0)
    var httpAddress = ""

    /// Secures connections; nil where this node has no credentials, and so speaks to its own machine.
    var tls: NodeTLS?
    var credentials: NodeCredentials?

    // Replicas, by the names of their groups.
    var hosts: [String: ReplicaHost] = [:]
    var random: SplitMix64

    // Others.
    var links: [ReplicaID: PeerLink] = [:]
    var bulkLinks: [ReplicaID: PeerLink] = [:]
    var addresses: [ReplicaID: NodeAddress] = [:]

    /// The addresses that the directory had when it changed last.
    var listedAddresses: [ReplicaID: String] = [:]
    var gossip: GossipMember

    /// Nil if this node has no credentials.
    var authenticator: GossipAuthenticator?

    /// The nodes from which bytes have arrived since the last tick of gossip.
    var recentSenders: Set<ReplicaID> = []

    /// Whether the service that received the last message of the current read expects another one at once.
    var expectsNextMessage = false

    /// Whether this node is a voter that does not hear a majority of the voters.
    var isInMinority = false
    var statusChangeCounts: [MemberRecord.Status: Int] = [:]

    /// Whom gossip has been told of.
    var introduced: Set<ReplicaID> = []
    var unreachable: Set<ReplicaID> = []
    var keeper: ViewKeeper
    private var listeners: [any Channel] = []
    var misbehavedCount = 0

    /// The services whose groups this node can keep, by name; and those that run here.
    let kinds: [String: ServiceKind]
    var services: [any NodeService] = []

    /// The service that observes the groups of a kind, and the one that receives its messages, by the kind's name.
    var groupObservers: [String: any NodeService] = [:]
    var receivers: [String: any NodeService] = [:]

    /// The nodes that belong to the cluster, as the services were told.
    package internal(set) var members: [ClusterMember] = []

    /// Who has said in this life where it is: it knows better than the directory as it was.
    var greeters: Set<ReplicaID> = []

    /// What all members read, as the directory says.
    var commonVersions = ServiceVersions.unsaid

    /// Whether the voters have heard of this node's labels in this life.
    var hasSaidLabels = false

    // Calls.
    var calls: CallTable
    var batches: [String: CallBatch] = [:]
    var changeWaiters: [ChangeWaiter] = []
    var isFlushScheduled = false
    var questions: QuestionTable
    var clocks = ClockComparison()

    private(set) var ticker: Ticker?
    private var tickCount = 0
    var isStopped = false

    /// What stopped the replica of the metadata group last, or one for good; and when that is past.
    var failure: (reason: String, end: Int64)?

    /// Is called once when this node was asked to go, and nobody needs it any more.
    var onRemoval: (@Sendable () -> Void)?

    /// Whether somebody who belongs to a cluster has answered this newcomer.
    var hasFoundMember = false

    /// When it decided something last, after it was asked to go.
    var decidedAt = Int64.min / 2

    /// Who voted when that was said last.
    var toldVoters: [ReplicaID] = []

    /// What the group of the ``ClusterDirectory`` is called; no user's group begins with a dot.
    package static let metadataGroup = ".cluster"

    private static let tickMilliseconds: Int64 = 10
    private static let ticksPerGossip = 5
    private static let ticksPerLook = 20

    /// Ten minutes.
    private static let ticksPerRenewal = 60_000

    package nonisolated var unownedExecutor: UnownedSerialExecutor {
        unsafe self.loop.executor.asUnownedSerialExecutor()
    }

    /// `services` are those whose groups this node can keep; `log` takes what an operator should know, from any thread.
    package init(
        configuration: ClusterConfiguration,
        services: [ServiceKind],
        log: @escaping @Sendable (String) -> Void
    ) {
        self.configuration = configuration
        self.kinds = Dictionary(uniqueKeysWithValues: services.map { ($0.name, $0) })
        let lines = RepeatedLines(log)
        self.lines = lines
        self.log = { lines.write($0) }
        self.threads = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        self.loop = self.threads.next()
        var entropy = SystemRandomNumberGenerator()
        self.random = SplitMix64(seed: entropy.next())
        self.calls = CallTable(start: self.random.next())
        self.questions = QuestionTable(start: self.random.next())
        self.gossip = GossipMember(id: self.id, configuration: configuration.gossip, seed: 0)
        self.keeper = ViewKeeper(configuration: configuration.view)
    }

    /// Milliseconds of a clock that never goes back.
    package var now: Int64 { Int64(self.clock.now / .milliseconds(1)) }

    // MARK: Life

    /// Begins: as whoever it was, as a new node of a cluster, or with a cluster of its own.
    ///
    /// - Parameter httpAddress: Where people reach it, told to the other nodes.
    /// - Throws: It can't be who it was, or nobody lets it in; it must be stopped.
    package func start(httpAddress: String) async throws(ClusterError) {
        self.httpAddress = httpAddress
        do {
            try self.claimDirectory()
            self.directoryLock = try DirectoryLock(self.configuration.directory)
        } catch {
            throw .node("\(error)")
        }
        guard self.directoryLock != nil else {
            throw .node(
                "can't use the data directory '\(self.configuration.directory)': another process does; stop it, or choose "
                    + "another directory"
            )
        }
        self.files.start()
        try self.loadCredentials()
        if self.configuration.isAlone {
            self.address = self.configuration.listen
        } else {
            try await self.listen()
        }
        let founding = try await self.identify()
        self.id = ReplicaID(self.identity.id)
        self.tellOfLabels()
        for node in self.identity.nodes { self.learn(ReplicaID(node.id), node.address) }
        self.startGossip()
        try self.open(Self.metadataGroup, of: nil, founding: founding)
        try self.openKnownGroups()
        self.perform(self.gossip.step(.tick(now: self.now)))
        self.introduce()
        self.ticker = Ticker(on: self.loop, everyMilliseconds: Self.tickMilliseconds) {
            self.assumeIsolated { $0.tick() }
        }
    }

    /// Nobody else reads what is in the data directory: the keys, and the programs with their passwords.
    private func claimDirectory() throws(EnvironmentError) {
        let directory = self.configuration.directory
        switch try PrivateDisk.claim(directory) {
        case .wasPrivate: break
        case .becamePrivate:
            self.log("other users could read the data directory '\(directory)': its rights are this user's alone now")
        case .isShared(let reason):
            self.log(
                "warning: other users may read the data directory '\(directory)', with all keys and passwords in it: \(reason)"
            )
        }
    }

    private func listen() async throws(ClusterError) {
        let listen = self.configuration.listen
        var port = try await self.listenAgain(on: listen)
        if port == nil { port = try await self.listen(on: listen) }
        self.address = NodeAddress(host: listen.host, port: port ?? listen.port)
        for address in self.configuration.moreAddresses { _ = try await self.listen(on: address) }
    }

    /// Takes the port that this node had last where any will do: others look for it there.
    ///
    /// - Returns: Nil where there is none, or somebody else has it.
    private func listenAgain(on address: NodeAddress) async throws(ClusterError) -> Int? {
        guard address.port == 0,
            let known = try IdentityFile(disk: self.disk, directory: self.configuration.directory).read(),
            let last = known.nodes.first(where: { $0.id == known.id }).flatMap({ NodeAddress($0.address) })
        else { return nil }
        return try? await self.listen(on: NodeAddress(host: address.host, port: last.port))
    }

    /// - Returns: The port.
    private func listen(on address: NodeAddress) async throws(ClusterError) -> Int {
        do {
            let channel = try await ServerBootstrap(group: self.loop)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
                .childChannelOption(.socketOption(.so_keepalive), value: 1)
                .childChannelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        let tls = self.assumeIsolated { $0.tls }
                        // Until it has its certificate, a newcomer to a secured cluster speaks to nobody else.
                        guard tls != nil || self.configuration.joinToken == nil else {
                            throw ChannelError.ioOnClosedChannel
                        }
                        try tls?.secureServer(channel, admitsNewcomers: true)
                        try channel.pipeline.syncOperations.addHandlers(
                            ByteToMessageHandler(FrameDecoder(), maximumBufferSize: 2 * Frame.bytesLimit),
                            InboundConnection(node: self, isSecure: tls != nil)
                        )
                    }
                }
                .bind(host: address.host, port: address.port).get()
            self.listeners.append(channel)
            return channel.localAddress?.port ?? address.port
        } catch {
            let reason = ConnectionFailure.reason(error)
            throw .node("can't listen for other nodes on \(address): \(reason); choose another --listen")
        }
    }

    private func tick() {
        guard !self.isStopped else { return }
        self.ticker?.began()
        defer { self.ticker?.ended() }
        let now = self.now
        self.tickCount += 1
        for host in self.sortedHosts { self.perform(host.tick(now: now), of: host) }
        self.noteSilence()
        self.compareClocks()
        for service in self.services { service.ticked(self) }
        let hasLostNode = self.tickCount % Self.ticksPerGossip == 0 && self.tickGossip(now: now)
        if hasLostNode || self.tickCount % Self.ticksPerLook == 0 {
            self.lookAtViews()
            self.abandonCallsToLostLeaders()
        }
        // tidy:allow bridges from the event loop
        if self.tickCount % Self.ticksPerRenewal == 1 { Task { await self.renewCertificateIfDue() } }
        self.retryCalls()
        self.failQuestions { $0.deadline <= now }
        self.flushLinks()
    }

    /// Ends in order: others learn that it isn't there, and what was acknowledged is on disk.
    package func stop() async {
        guard !self.isStopped else { return }
        self.isStopped = true
        self.ticker?.cancel()
        self.failAllCalls()
        self.failQuestions { _ in true }
        for host in self.hosts.values { host.stop() }
        self.hosts = [:]
        for link in [self.links, self.bulkLinks].flatMap(\.values) { link.close() }
        for listener in self.listeners { try? await listener.close() }  // it may have been closed before
        try? await self.files.shutdownGracefully()  // every write of an identity is whole or absent
        self.directoryLock = nil
    }

    /// Ends the threads; the node must have been stopped, and isn't used any more.
    package nonisolated func shutDown() async {
        try? await self.threads.shutdownGracefully()  // only fails where it was done before
    }

    // MARK: Identity

    /// Notes the other nodes as they are known now, for the next start.
    func noteIdentity() {
        var addresses = self.addresses
        addresses[self.id] = self.address
        let nodes = addresses.sorted { $0.key < $1.key }.map { id, address in
            Weir_Cluster_NodeAddress.with {
                $0.id = Weir_Cluster_NodeID(id)
                $0.address = address.description
            }
        }
        guard nodes != self.identity.nodes else { return }
        self.identity.nodes = nodes
        let (identity, log) = (self.identity, self.log)
        let file = IdentityFile(disk: self.disk, directory: self.configuration.directory)
        self.files.submit { state in
            guard case .active = state else { return }
            do { try file.write(identity) } catch { log("\(error)") }
        }
    }
}
