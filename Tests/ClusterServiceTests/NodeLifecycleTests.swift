import ClusterCore
import CoreTypes
import Credentials
import Foundation
import RaftKV
import Synchronization
import Testing

@testable import ClusterService

/// Tests certificate renewal, address changes and removal of nodes.
@Suite struct NodeLifecycleTests {
    @Test func `the node with the authority's key renews a certificate after half of its validity`()
        async throws
    {
        try await TestCluster.run(nodes: 3, isSecured: true) { cluster in
            let first = await cluster.nodes[2].credentials?.certificate.validity.upperBound ?? .max
            for node in 0..<3 { await cluster.stop(node) }
            let days: Int64 = 200
            cluster.clock = ShiftedClock(milliseconds: days * 86_400_000)
            for node in 0..<3 { try await cluster.start(node) }

            try await cluster.wait(for: "the certificate is renewed", through: 2) {
                await cluster.nodes[2].credentials?.certificate.validity.upperBound ?? 0 > first
            }

            try await cluster.set("a", "1", through: 2)
        }
    }

    @Test func `a node that restarts at another address is found while groups are being created`() async throws {
        try await TestCluster.run(nodes: 3) { cluster in
            let before = await cluster.nodes[2].address
            await cluster.stop(2)
            try await cluster.start(2, isElsewhere: true)
            for number in 0..<5 { try await cluster.nodes[0].makeGroup("group-\(number)", of: .raftKV) }

            let address = await cluster.nodes[2].address
            #expect(address != before)
            try await cluster.wait(for: "the directory has its address", through: 0) {
                await cluster.nodes[0].status.nodes.last?.address == address.description
            }
            try await cluster.set("a", "1", through: 2)
        }
    }

    @Test func `a node that has lost its metadata does not found a new cluster, unless it never had any`() async throws
    {
        let directory = FileManager.default.temporaryDirectory.path + "/weir-lost-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }  // A leftover temporary file is harmless.
        func start() async throws {
            let node = ClusterNode(configuration: ClusterConfiguration(directory: directory), services: []) { _ in }
            do {
                try await node.start(httpAddress: "127.0.0.1:0")
                while await node.directory.nodes.isEmpty { await node.waitForChange(of: "", milliseconds: 50) }
            } catch {
                await node.shutDown()
                throw error
            }
            await node.stop()
            await node.shutDown()
        }
        try await start()

        // Simulates a node that was killed while creating its metadata.
        try FileManager.default.removeItem(atPath: "\(directory)/groups")
        try FileManager.default.moveItem(atPath: "\(directory)/metadata", toPath: "\(directory)/metadata.new")
        try await start()

        try FileManager.default.removeItem(atPath: "\(directory)/metadata")
        await #expect(throws: ClusterError.self) { try await start() }
    }

    @Test func `a node with an automatic port reuses its last port, which other nodes know`() async throws {
        let directory = FileManager.default.temporaryDirectory.path + "/weir-port-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }  // A leftover temporary file is harmless.
        var ports: [Int] = []
        for _ in 0..<3 {
            let node = ClusterNode(configuration: ClusterConfiguration(directory: directory), services: []) { _ in }
            try await node.start(httpAddress: "127.0.0.1:0")
            while await node.directory.nodes.isEmpty { await node.waitForChange(of: "", milliseconds: 50) }
            ports.append(await node.address.port)
            await node.stop()
            await node.shutDown()
        }

        #expect(Set(ports).count == 1)
    }

    @Test func `a running node is removed after other nodes have taken over as voters`() async throws {
        try await TestCluster.run(nodes: 3) { cluster in
            try await cluster.set("a", "1", through: 0)
            let isAsked = Flag()
            await cluster.nodes[2].whenRemoved { isAsked.raise() }

            try await cluster.nodes[0].remove(3)
            try await cluster.wait(for: "node 3 may exit", through: 0) { isAsked.isRaised }
            await cluster.stop(2)

            try await cluster.wait(for: "it has left", through: 0) {
                await cluster.nodes[0].status.nodes.map(\.id) == [1, 2]
            }
            // One of the two remaining nodes votes, and neither the group nor the cluster needs the third.
            #expect(await cluster.nodes[0].status.nodes.count(where: \.votes) == 1)
            try await cluster.set("a", "2", through: 1)
        }
    }

    @Test func `the only voter cannot be removed`() async throws {
        try await TestCluster.run(nodes: 1) { cluster in
            await #expect(throws: ClusterError.self) { try await cluster.nodes[0].remove(1) }
        }
    }

    @Test func `a node that is down is removed immediately and cannot be removed twice`() async throws {
        try await TestCluster.run(nodes: 3) { cluster in
            await cluster.stop(2)
            try await cluster.wait(for: "node 3 is down", through: 0) {
                await cluster.nodes[0].status.nodes.last?.status == "down"
            }

            try await cluster.nodes[0].remove(3)

            try await cluster.wait(for: "node 3 is no longer listed", through: 1) {
                await cluster.nodes[1].status.nodes.map(\.id) == [1, 2]
            }
            await #expect(throws: ClusterError.self) { try await cluster.nodes[0].remove(3) }
        }
    }

    @Test(arguments: [false, true])
    func `a node that was removed while down learns of its removal when it restarts`(isSecured: Bool) async throws {
        try await TestCluster.run(nodes: 3, isSecured: isSecured) { cluster in
            await cluster.stop(2)
            try await cluster.wait(for: "node 3 is down", through: 0) {
                await cluster.nodes[0].status.nodes.last?.status == "down"
            }
            try await cluster.nodes[0].remove(3)
            let isGone = Flag()

            try await cluster.start(2)
            await cluster.nodes[2].whenRemoved { isGone.raise() }

            try await cluster.wait(for: "node 3 may exit", through: 0) { isGone.isRaised }
            await cluster.stop(2)
            await #expect(throws: ClusterError.self) { try await cluster.start(2) }
        }
    }
}

private final class Flag: Sendable {
    private let state = Atomic<Bool>(false)

    var isRaised: Bool { self.state.load(ordering: .acquiring) }

    func raise() { self.state.store(true, ordering: .releasing) }
}
