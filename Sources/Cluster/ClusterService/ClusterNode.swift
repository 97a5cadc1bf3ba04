package import ClusterCore
import ClusterMessages
package import CoreTypes
import Credentials
import Environment
import EventLoops
import GossipCore
import Locks
import NIOCore
import Platform
import RaftCore
import SecureChannels

/// One node of a cluster, with its replicas, its connections and its view of the other nodes.
///
/// The node performs the effects that ``RaftReplica``, ``GossipMember`` and ``ViewKeeper`` return. The metadata group
/// holds the ``ClusterDirectory``. Every node is a member of that group, and a few nodes are voters.
///
/// Isolation: a dedicated event loop, which also runs the node's connections. The loop never blocks on disk I/O.
package actor ClusterNode {
    package nonisolated let configuration: ClusterConfiguration
    nonisolated let loop: any EventLoop
    nonisolated let log: @Sendable (String) -> Void
    let lines: RepeatedLines
    private let threads: any EventLoopGroup
    let disk: any Disk = PrivateDisk()
    private let clock = SystemMonotonicClock()
    private var directoryLock: DirectoryLock?

    /// The thread for blocking writes to the identity file.
    let files = BlockingThreads(count: 1)

    // This node's identity.
    var identity = Weir_Cluster_NodeIdentity()
    package internal(set) var id = ReplicaID(node: 0)
    package internal(set) var address = NodeAddress(host: "127.0.0.1", port: 0)
    var httpAddress = ""

    /// The TLS configuration, or nil if this node has no credentials and therefore communicates only with nodes on the
    /// same machine.
    var tls: NodeTLS?
    var credentials: NodeCredentials?

    // The replicas, by group name.
    var hosts: [String: ReplicaHost] = [:]
    var random: SplitMix64

    // Other nodes.
    var links: [ReplicaID: PeerLink] = [:]
    var bulkLinks: [ReplicaID: PeerLink] = [:]
    var addresses: [ReplicaID: NodeAddress] = [:]

    /// The node addresses as of the last change to the cluster directory.
    var listedAddresses: [ReplicaID: String] = [:]
    var gossip: GossipMember

    /// The signer and verifier of gossip, or nil if this node has no credentials.
    var authenticator: GossipAuthenticator?

    /// The nodes from which data has been received since the last gossip tick.
    var recentSenders: Set<ReplicaID> = []

    /// Whether the service that received the most recent message expects another message immediately.
    var expectsNextMessage = false

    /// Whether this node is a voter that cannot reach a majority of the voters.
    var isInMinority = false
    var statusChangeCounts: [MemberRecord.Status: Int] = [:]

    /// The nodes that have been registered with the gossip protocol.
    var introduced: Set<ReplicaID> = []
    var unreachable: Set<ReplicaID> = []
    var keeper: ViewKeeper
    private var listeners: [any Channel] = []
    var misbehavedCount = 0

    /// The kinds of service for which this node can host Raft groups, by name.
    ///
    /// `services` lists those that are running.
    let kinds: [String: ServiceKind]
    var services: [any NodeService] = []

    /// The services that are subscribed to group changes, keyed by service name.
    ///
    /// `receivers` similarly holds the services that are subscribed to messages.
    var groupObservers: [String: any NodeService] = [:]
    var receivers: [String: any NodeService] = [:]

    /// The members of the cluster, as last reported to the services.
    package internal(set) var members: [ClusterMember] = []

    /// The nodes that have announced their address since this node started.
    ///
    /// An announced address is more recent than the one in the directory.
    var greeters: Set<ReplicaID> = []

    /// The format versions that all members can read, according to the cluster directory.
    var commonVersions = ServiceVersions.unreported

    /// Whether this node's labels have been committed since it started.
    var hasReportedLabels = false

    // Calls.
    var calls: CallTable
    var batches: [String: CallBatch] = [:]
    var changeWaiters: [ChangeWaiter] = []
    var isFlushScheduled = false
    var requests: NodeRequestTable
    var clocks = ClockComparison()
    var clusterTime = ClusterTime()
    nonisolated let wrongClocks = Mutex<String?>(nil)

    private(set) var ticker: Ticker?
    private var tickCount = 0
    var statusCheck = StatusCheck.due
    var isStopped = false

    /// The failure to report in the node's status, and the time at which the report expires.
    ///
    /// It is either the last failure of the metadata replica or a permanent failure of any replica.
    var failure: (reason: String, end: Int64)?

    /// The action to run once when this node has been asked to leave and is no longer needed.
    var onRemoval: (@Sendable () -> Void)?

    /// Whether a member of a cluster has replied to this node's join request.
    var hasFoundMember = false

    /// The time of the last Raft message about the directory, or of this node's start.
    var directoryContactAt: Int64 = 0

    var formation: ClusterFormation?

    /// The reason why a node with a cluster secret has not been ready since it started, or nil once it has been.
    var startupProblem: String?

    /// The last time at which this node was still a voter after it was asked to leave.
    var decidedAt = Int64.min / 2

    /// The most recently logged list of voters.
    var loggedVoters: [ReplicaID] = []

    /// The name of the group that holds the ``ClusterDirectory``.
    ///
    /// User group names cannot start with a dot.
    package static let metadataGroup = ".cluster"

    private static let tickMilliseconds: Int64 = 10
    private static let ticksPerGossip = 5
    private static let ticksPerViewCheck = 20

    /// The number of ticks between certificate renewal checks (ten minutes).
    private static let ticksPerRenewal = 60_000

    package nonisolated var unownedExecutor: UnownedSerialExecutor {
        unsafe self.loop.executor.asUnownedSerialExecutor()
    }

    /// Creates a node that can host the groups of `services`.
    ///
    /// `log` receives messages for the operator, from any thread.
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
        self.threads = Loops.makeGroup()
        self.loop = self.threads.next()
        self.random = SplitMix64(seed: SystemEntropy().next())
        self.calls = CallTable(start: self.random.next())
        self.requests = NodeRequestTable(start: self.random.next())
        self.gossip = GossipMember(id: self.id, configuration: configuration.gossip, seed: 0)
        self.keeper = ViewKeeper(configuration: configuration.view)
    }

    /// The monotonic time in milliseconds.
    package var now: Int64 { Int64(self.clock.now / .milliseconds(1)) }

    // MARK: Lifecycle

    /// Starts the node, which restores its stored identity, joins a cluster or bootstraps a new one.
    ///
    /// - Parameter httpAddress: The address for clients, which is announced to the other nodes.
    /// - Throws: An error if the node cannot restore its identity or is not admitted. The caller must then stop the
    ///   node.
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
                "cannot use the data directory '\(self.configuration.directory)': another process is using it; stop "
                    + "that process, or choose another directory"
            )
        }
        self.files.start()
        if let secret = self.configuration.secret {
            self.startupProblem = Self.unconfirmed
            if let http = NodeAddress(httpAddress), http.isWildcard {
                self.httpAddress = NodeAddress(host: self.configuration.listen.host, port: http.port).description
            }
            try self.loadCredentials(with: secret)
            try await self.waitForOwnName()
        } else {
            try self.loadCredentials()
        }
        if self.configuration.isAlone {
            self.address = self.configuration.listen
        } else {
            try await self.listen()
        }
        let founding = try await self.identify()
        self.id = ReplicaID(self.identity.id)
        self.warnIfLabelsAreFull()
        for node in self.identity.nodes { self.learn(ReplicaID(node.id), node.address) }
        self.startGossip()
        self.directoryContactAt = self.now
        try self.open(Self.metadataGroup, of: nil, founding: founding)
        try self.openKnownGroups()
        self.perform(self.gossip.step(.tick(now: self.now)))
        self.introduce()
        self.ticker = Ticker(on: self.loop, everyMilliseconds: Self.tickMilliseconds) {
            self.assumeIsolated { $0.tick() }
        }
    }

    /// Restricts the data directory to the current user, because it contains keys and programs that may include
    /// passwords.
    private func claimDirectory() throws(EnvironmentError) {
        let directory = self.configuration.directory
        switch try PrivateDisk.claim(directory) {
        case .wasPrivate: break
        case .becamePrivate:
            self.log("other users could read the data directory '\(directory)'; access is now restricted to this user")
        case .isShared(let reason):
            self.log(
                "warning: other users may be able to read the data directory '\(directory)', including all keys and "
                    + "passwords in it: \(reason)"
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

    /// Listens on this node's previous port if the configured port is 0, because other nodes still use that port.
    ///
    /// Returns the port, or nil if there is no previous port or it is in use.
    private func listenAgain(on address: NodeAddress) async throws(ClusterError) -> Int? {
        guard address.port == 0,
            let known = try IdentityFile(disk: self.disk, directory: self.configuration.directory).read(),
            let last = known.nodes.first(where: { $0.id == known.id }).flatMap({ NodeAddress($0.address) })
        else { return nil }
        return try? await self.listen(on: NodeAddress(host: address.host, port: last.port))
    }

    /// Listens on an address and returns the port.
    private func listen(on address: NodeAddress) async throws(ClusterError) -> Int {
        do {
            let channel = try await TCPOptions(keepsAlive: true)
                .listen(on: address.host, port: address.port, loop: self.loop) { channel in
                    channel.eventLoop.makeCompletedFuture {
                        let tls = self.assumeIsolated { $0.tls }
                        // A node that is joining a secured cluster accepts no connections until it has its certificate.
                        guard tls != nil || self.configuration.joinToken == nil else {
                            throw ChannelError.ioOnClosedChannel
                        }
                        if tls == nil { try self.assumeIsolated { try $0.checkUser(of: channel) } }
                        try tls?.secureServer(channel, admitsNewcomers: true)
                        try channel.pipeline.syncOperations.addHandlers(
                            ByteToMessageHandler(FrameDecoder(), maximumBufferSize: 2 * Frame.bytesLimit),
                            InboundConnection(node: self, isSecure: tls != nil)
                        )
                    }
                }
                .get()
            self.listeners.append(channel)
            return channel.localAddress?.port ?? address.port
        } catch {
            let reason = ConnectionFailure.reason(error)
            throw .node("cannot listen for other nodes on \(address): \(reason); choose another --listen")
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
        self.checkStatus()
        self.compareClocks()
        for service in self.services { service.ticked(self) }
        let hasLostNode = self.tickCount % Self.ticksPerGossip == 0 && self.tickGossip(now: now)
        if hasLostNode || self.tickCount % Self.ticksPerViewCheck == 0 {
            self.checkViews()
            self.abandonCallsToLostLeaders()
        }
        // tidy:allow bridges from the event loop
        if self.tickCount % Self.ticksPerRenewal == 1 { Task { await self.renewCertificateIfDue() } }
        self.retryCalls()
        self.failRequests { $0.deadline <= now }
        self.flushLinks()
    }

    /// Stops the node gracefully.
    ///
    /// Other nodes see its connections close, and all acknowledged writes are on disk.
    package func stop() async {
        guard !self.isStopped else { return }
        self.isStopped = true
        self.ticker?.cancel()
        self.failAllCalls()
        self.failRequests { _ in true }
        for host in self.hosts.values { host.stop() }
        self.hosts = [:]
        for link in [self.links, self.bulkLinks].flatMap(\.values) { link.close() }
        for listener in self.listeners { try? await listener.close() }  // The listener may already be closed.
        // Errors can be ignored, because the identity file is written atomically.
        try? await self.files.shutdownGracefully()
        self.directoryLock = nil
    }

    /// Stops the node's threads.
    ///
    /// The node must already be stopped, and must not be used afterwards.
    package nonisolated func shutDown() async {
        try? await self.threads.shutdownGracefully()  // This fails only if the threads have already been shut down.
    }

    // MARK: Identity

    /// Saves the current node addresses in the identity file for use after a restart.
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
        self.files.submit { isActive in
            guard isActive else { return }
            do { try file.write(identity) } catch { log("\(error)") }
        }
    }
}
