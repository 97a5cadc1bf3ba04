import ClusterCore
import CoreTypes
import Credentials
import Environment
import Foundation
import NIOCore
import NIOPosix
import Platform
import RaftCore
import RaftKV
import Testing

@testable import ClusterService

/// A temporary cluster whose nodes run in this process.
final class TestCluster {
    static let group = "test"

    private(set) var nodes: [ClusterNode] = []
    private let directory = FileManager.default.temporaryDirectory.path + "/weir-cluster-\(UUID().uuidString)"
    private let snapshotThreshold: Int
    private let isSecured: Bool
    private let callTimeout: Int64

    /// The services of nodes that are started from now on.
    var services: [ServiceKind]

    /// The clock against which nodes that are started from now on validate certificates.
    var clock = ShiftedClock(milliseconds: 0)

    /// The addresses of stopped nodes.
    ///
    /// Their event loops have shut down, so the nodes must not be called.
    private var stopped: [Int: NodeAddress] = [:]

    private init(snapshotThreshold: Int, isSecured: Bool, services: [ServiceKind], callTimeout: Int64) {
        self.callTimeout = callTimeout
        self.services = services
        self.snapshotThreshold = snapshotThreshold
        self.isSecured = isSecured
    }

    static func run(
        nodes count: Int,
        snapshotThreshold: Int = 10_000,
        isSecured: Bool = false,
        services: [ServiceKind] = [.raftKV],
        callTimeout: Int64 = 10_000,
        _ body: (TestCluster) async throws -> Void
    ) async throws {
        let cluster = TestCluster(
            snapshotThreshold: snapshotThreshold,
            isSecured: isSecured,
            services: services,
            callTimeout: callTimeout
        )
        defer { try? FileManager.default.removeItem(atPath: cluster.directory) }  // A leftover is harmless.
        do {
            for node in 0..<count {
                cluster.nodes.append(try await cluster.makeNode(node))
                try await cluster.nodes[node].start(httpAddress: "127.0.0.1:0")
            }
            try await cluster.wait(for: "all nodes are voters", through: 0) {
                await cluster.nodes[0].status.nodes.count(where: \.votes) == count
            }
            try await body(cluster)
        } catch {
            await cluster.end()
            throw error
        }
        await cluster.end()
    }

    private func end() async {
        for node in self.nodes.indices where self.stopped[node] == nil { await self.stop(node) }
    }

    private func makeNode(_ index: Int, joiningTime: Int64 = 5_000) async throws -> ClusterNode {
        var configuration = ClusterConfiguration(directory: "\(self.directory)/\(index)")
        configuration.joiningTime = joiningTime
        configuration.clock = self.clock
        if self.isSecured, self.stopped[index] == nil { configuration.joinToken = try self.prepareCredentials(index) }
        if let address = self.stopped[index] {
            configuration.listen = address
        } else if index > 0 {
            configuration.seeds = [await self.nodes[0].address]
        }
        configuration.raft.snapshotThreshold = self.snapshotThreshold
        configuration.raft.trailingEntryCount = self.snapshotThreshold / 10
        // Other test suites compete for the CPUs.
        configuration.raft.electionTimeout = 600
        configuration.callTimeout = self.callTimeout
        return ClusterNode(configuration: configuration, services: self.services) { _ in }
    }

    /// Creates the authority for the first node, or a join token for any other node.
    private func prepareCredentials(_ index: Int) throws -> JoinToken? {
        let time = self.clock.millisecondsSince1970
        let store = CredentialsStore(dataDirectory: "\(self.directory)/0")
        guard index > 0 else {
            _ = try store.createCluster(name: #require(NodeName("first")), at: time)
            return nil
        }
        let token = JoinToken.random(for: try #require(try store.load(at: time)).authority.fingerprint)
        try store.changeTokens { tokens throws(JoinRefusal) in
            try tokens.add(token.digest, expiresAt: time + 60_000, at: time)
        }
        return token
    }

    func stop(_ node: Int) async {
        self.stopped[node] = await self.nodes[node].address
        await self.nodes[node].stop()
        await self.nodes[node].shutDown()
    }

    /// Adds a node, which joins through the first node.
    func add(joiningFor milliseconds: Int64) async throws {
        let node = try await self.makeNode(self.nodes.count, joiningTime: milliseconds)
        do {
            try await node.start(httpAddress: "127.0.0.1:0")
        } catch {
            await node.stop()
            await node.shutDown()
            throw error
        }
        self.nodes.append(node)
    }

    /// Restarts a node with its previous data, at its previous address unless `isElsewhere` is true.
    func start(_ node: Int, isElsewhere: Bool = false) async throws {
        if isElsewhere { self.stopped[node] = NodeAddress(host: "127.0.0.2", port: 0) }
        self.nodes[node] = try await self.makeNode(node)
        self.stopped[node] = nil
        try await self.nodes[node].start(httpAddress: "127.0.0.1:0")
    }

    // MARK: Clients

    func set(_ key: String, _ value: String, through node: Int) async throws {
        try await self.nodes[node].makeGroup(Self.group, of: .raftKV)
        let command = KeyValueCommand(key: Array(key.utf8), value: Array(value.utf8))
        let result = try await self.nodes[node].call(.command(command.encoded), group: Self.group)
        guard case .done = KeyValueOutcome(result) else { throw ClusterError.refused("\(result)") }
    }

    func get(_ key: String, through node: Int) async throws -> String? {
        let reply = try await self.nodes[node].call(
            .query(KeyValueQuery.value(of: Array(key.utf8)).encoded),
            group: Self.group
        )
        return KeyValueStore.item(from: reply).map { String(decoding: $0.value, as: UTF8.self) }
    }

    /// Returns the index of the node that leads the test's group.
    func leader() async throws -> Int {
        _ = try await self.get("", through: 0)
        let status = await self.nodes[0].status
        let leader = try #require(status.groups.first { $0.name == Self.group }?.leader)
        return Int(leader) - 1
    }

    /// The number of checks after which a wait fails, which is two minutes if the node does not change.
    static let checkLimit = 2_400

    /// Waits for a condition, checking it after every change and 20 times per second.
    func wait(for what: String, through node: Int, _ isTrue: () async -> Bool) async throws {
        for _ in 0..<Self.checkLimit {
            if await isTrue() { return }
            await self.nodes[node].waitForChange(of: "", milliseconds: 50)
        }
        throw ClusterError.refused("timed out waiting until \(what)")
    }

    /// Sends invalid bytes to a node and returns whether it closed the connection.
    func sendGarbage(to node: Int, _ bytes: [UInt8]) async throws -> Bool {
        let address = await self.nodes[node].address
        let channel = try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .connect(host: address.host, port: address.port).get()
        try await channel.writeAndFlush(ByteBuffer(bytes: bytes))
        try await channel.closeFuture.get()
        return true
    }
}

/// The system clock, shifted by a fixed offset.
struct ShiftedClock: WallClock {
    let milliseconds: Int64

    var millisecondsSince1970: Int64 { SystemWallClock().millisecondsSince1970 + self.milliseconds }
}

extension ClusterNode {
    /// Returns a value from this node's own replica, which may be stale.
    func value(of key: String) -> String? {
        let store = self.hosts[TestCluster.group]?.machine as? KeyValueStore
        return store?[Array(key.utf8)].map { String(decoding: $0.value, as: UTF8.self) }
    }
}
