internal import ClusterCore
package import ClusterService
internal import CoreTypes
internal import Credentials
internal import DataService
internal import Engine
internal import Environment
internal import EventualService
internal import FoundationEssentials
internal import Platform
package import ProgramRuntime
internal import ServingService
internal import Synchronization
internal import Telemetry

/// A factory for the nodes through which programs join clusters.
///
/// The nodes run jobs with the given runtime configuration.
package struct ProgramNodes: ClusterJoining {
    private let runtime: RuntimeConfiguration

    package init(runtime: RuntimeConfiguration) {
        self.runtime = runtime
        // The variables are added before the program starts threads, so that joining only replaces their values.
        PythonInterpreter.restrict(to: PythonInterpreter.chosen, onNode: PythonInterpreter.node ?? "")
    }

    package func join(
        _ joinParameters: JoinParameters,
        log: @escaping @Sendable (String) -> Void
    ) throws(ClusterError) -> any ClusterMembership {
        try ProgramNode(joinParameters, runtime: self.runtime, log: log)
    }
}

/// A node that runs for the lifetime of a program, and makes that program a member of the cluster.
final class ProgramNode: ClusterMembership {
    let access: any ClusterAccess
    let data: any DataLog
    var serving: ServingNodeService? { self.services.serving }
    var eventual: (any EventualStore)? { self.services.eventual.store }
    private let node: ClusterNode
    private let services: HostedServices
    private let directory: String
    private let isTemporary: Bool

    private static let joiningMilliseconds: Int64 = 30_000
    private static let foundingMilliseconds: Int64 = 3_000
    private static let pollMilliseconds: Int64 = 50
    private static let leavingMilliseconds: Int64 = 10_000

    /// Joins the cluster, or bootstraps a new one if this machine is the first seed node and no other seed responds.
    init(
        _ joinParameters: JoinParameters,
        runtime: RuntimeConfiguration,
        log: @escaping @Sendable (String) -> Void
    ) throws(ClusterError) {
        let standard: String? = joinParameters.seedRoot.flatMap { root in
            Self.ownSeed(joinParameters).map { "\(root)/node-\($0.host)-\($0.port)" }
        }
        let kept: String? = joinParameters.directory ?? standard
        (self.isTemporary, self.directory) = (kept == nil, kept ?? Self.temporaryDirectory)
        let configuration = try Self.configuration(joinParameters, directory: self.directory)
        if !configuration.roles.isEmpty {
            // A node with a role plans or runs the jobs of other users.
            PythonInterpreter.restrict(to: PythonInterpreter.chosen, onNode: "\(configuration.listen)")
        }
        let services = HostedServices(
            configuration: configuration,
            runtime: runtime,
            traces: NodeTraces(entropy: SystemEntropy()),
            log: log,
            echo: log
        )
        let node = services.node
        do throws(ClusterError) {
            let started = AwaitedValue { () async -> Result<ReplicaID, ClusterError> in
                do throws(ClusterError) {
                    // A program's node has no HTTP API; users reach the cluster through other nodes.
                    try await node.start(httpAddress: "")
                    return .success(await node.id)
                } catch {
                    return .failure(error)
                }
            }
            try services.start(as: try started.take().get())
        } catch {
            Self.end(node)
            throw error
        }
        self.services = services
        self.data = services.data
        self.node = node
        self.access = NodeAccess(node: node, sql: services.sql)
        self.waitUntilKnown()
    }

    /// Waits until the cluster has a leader and this node is listed as a member.
    ///
    /// If the wait times out, the function returns without an error.
    private func waitUntilKnown() {
        let pause = Wakeup()
        for _ in 0..<(Self.joiningMilliseconds / Self.pollMilliseconds) {
            let status = AwaitedValue { [node] in await node.status }.take()
            if status.hasLeader, status.nodes.contains(where: { $0.id == status.node }) { return }
            pause.wait(milliseconds: Self.pollMilliseconds)
        }
    }

    /// Leaves the cluster gracefully.
    ///
    /// If possible, another node takes over this node's vote before it stops.
    func leave() {
        self.services.eventual.handOver()
        let gone = Wakeup()
        let node = self.node
        let isAsked = AwaitedValue { () async -> Bool in
            await node.whenRemoved { gone.signal() }
            return (try? await node.remove(node.id.node)) != nil  // The only voter cannot be removed, so it just stops.
        }.take()
        if isAsked { gone.wait(milliseconds: Self.leavingMilliseconds) }
        self.services.stop()
        Self.end(node)
        guard self.isTemporary else { return }
        // A failure is harmless, because this is a temporary directory.
        try? FileManager.default.removeItem(atPath: self.directory)
    }

    private static func end(_ node: ClusterNode) {
        AwaitedValue {
            await node.stop()
            await node.shutDown()
        }.take()
    }

    // MARK: Configuration

    private static var temporaryDirectory: String {
        let entropy = SystemEntropy()
        let folder = ProcessEnvironment.value("TMPDIR") ?? "/tmp"
        return "\(folder)/weir-program-\(String(entropy.next(), radix: 36))"
    }

    /// Returns the node's configuration, and throws if other machines could reach the node without authentication.
    static func configuration(
        _ joinParameters: JoinParameters,
        directory: String
    ) throws(ClusterError) -> ClusterConfiguration {
        var configuration = ClusterConfiguration(directory: directory)
        configuration.clusterName = joinParameters.clusterName
        configuration.seeds = joinParameters.seeds
        configuration.joinToken = joinParameters.token
        if !joinParameters.isInsecure { configuration.localUsers = LocalUsers(group: nil) }
        let own = self.ownSeed(joinParameters)
        let isFirst = own != nil && own == joinParameters.seeds.first
        let port = joinParameters.port ?? 0
        configuration.listen = own ?? NodeAddress(host: joinParameters.host ?? "127.0.0.1", port: port)
        if let second = joinParameters.secondPort {
            configuration.moreAddresses = [NodeAddress(host: configuration.listen.host, port: second)]
        }
        try self.checkReach(of: configuration, joinParameters)
        configuration.foundsUnlessAdmitted = isFirst
        configuration.joiningTime = isFirst ? self.foundingMilliseconds : self.joiningMilliseconds
        // Only a seed becomes a voter by default, because any other program may exit at any time.
        configuration.roles = joinParameters.roles ?? (own == nil ? [] : .voter)
        return configuration
    }

    /// Applies the same rule as `weir node`: a node with unsecured connections must be reachable only from this
    /// machine.
    private static func checkReach(
        of configuration: ClusterConfiguration,
        _ joinParameters: JoinParameters
    ) throws(ClusterError) {
        let listen = configuration.listen
        guard !listen.isWildcard else {
            throw .refused(
                "cannot join with the listen address \(listen): it is advertised to the other nodes, so it cannot be a "
                    + "wildcard; set :host to one of this machine's addresses"
            )
        }
        // Errors are ignored here, because the node reports invalid credentials when it starts.
        let credentials = try? CredentialsStore(dataDirectory: configuration.directory)
            .load(at: configuration.clock.millisecondsSince1970)
        guard listen.isLoopback || joinParameters.isInsecure || joinParameters.token != nil || credentials != nil else {
            throw .refused(
                "cannot join with the listen address \(listen): connections are not secured, so anyone who can reach "
                    + "this address would have full access; use 127.0.0.1, pass a :token from 'weir cluster token' or "
                    + "the :data directory from 'weir cluster init', or set :insecure true on a trusted network"
            )
        }
    }

    /// Returns an unused local seed address for this program to listen on.
    ///
    /// Returns nil if there is none.
    private static func ownSeed(_ joinParameters: JoinParameters) -> NodeAddress? {
        let candidates = joinParameters.seeds.filter { seed in
            (joinParameters.port == nil || joinParameters.port == seed.port)
                && (joinParameters.host == nil || joinParameters.host == seed.host)
        }
        return AwaitedValue {
            for seed in candidates where await ClusterNode.canListen(on: seed) { return seed }
            return nil
        }.take()
    }
}
