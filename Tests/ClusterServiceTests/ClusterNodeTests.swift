import CoreTypes
import Foundation
import Testing

@testable import ClusterService

/// Tests nodes that run in one process, with loopback sockets and real files.
@Suite struct ClusterNodeTests {
    @Test func `a write through one node can be read through every node`() async throws {
        try await TestCluster.run(nodes: 3) { cluster in
            try await cluster.set("a", "1", through: 0)

            for node in 0..<3 { #expect(try await cluster.get("a", through: node) == "1") }
        }
    }

    @Test func `writes continue when the leader stops, and nothing is lost`() async throws {
        try await TestCluster.run(nodes: 3) { cluster in
            for number in 0..<20 { try await cluster.set("key \(number)", "\(number)", through: number % 3) }
            let leader = try await cluster.leader()

            await cluster.stop(leader)
            let others = (0..<3).filter { $0 != leader }
            // A write that is sent before the node notices the closed connection correctly has an unknown outcome.
            try await cluster.wait(for: "the node has noticed the loss of the leader", through: others[0]) {
                let group = await cluster.nodes[others[0]].status.groups.first { $0.name == TestCluster.group }
                return group?.leader.map { Int($0) - 1 } != leader
            }
            try await cluster.set("after", "1", through: others[0])

            for number in 0..<20 { #expect(try await cluster.get("key \(number)", through: others[1]) == "\(number)") }
        }
    }

    @Test func `a cluster keeps its data when all nodes restart`() async throws {
        try await TestCluster.run(nodes: 3) { cluster in
            try await cluster.set("a", "1", through: 0)
            for node in 0..<3 { await cluster.stop(node) }
            for node in 0..<3 { try await cluster.start(node) }

            #expect(try await cluster.get("a", through: 1) == "1")
            #expect(await cluster.nodes[2].id == ReplicaID(node: 3))
        }
    }

    @Test func `a restarted node has no incarnation until the leader confirms its status`() async throws {
        try await TestCluster.run(nodes: 3, snapshotThreshold: 1) { cluster in
            try await cluster.set("a", "1", through: 0)
            for node in 0..<3 { await cluster.stop(node) }

            try await cluster.start(0)
            try await cluster.wait(for: "the node has loaded its old status", through: 0) {
                await cluster.nodes[0].view(of: ClusterNode.metadataGroup)?.voters.isEmpty == false
            }
            let alone = await cluster.nodes[0].view(of: ClusterNode.metadataGroup)?.incarnation
            try await cluster.start(1)

            #expect(alone == nil)
            try await cluster.wait(for: "the status is confirmed", through: 0) {
                await cluster.nodes[0].view(of: ClusterNode.metadataGroup)?.incarnation != nil
            }
        }
    }

    @Test func `a node that has fallen too far behind receives a snapshot`() async throws {
        try await TestCluster.run(nodes: 3, snapshotThreshold: 50) { cluster in
            try await cluster.set("first", "1", through: 0)
            let away = try await (cluster.leader() + 1) % 3
            await cluster.stop(away)
            let present = (away + 1) % 3
            for number in 0..<300 { try await cluster.set("key \(number)", "\(number)", through: present) }
            try await cluster.start(away)

            try await cluster.wait(for: "the restarted node has caught up", through: present) {
                let groups = await cluster.nodes[away].status.groups
                return groups.first { $0.name == TestCluster.group }?.applied ?? 0 >= 301
            }
            let host = await cluster.nodes[away].value(of: "key 299")
            #expect(host == "299")
        }
    }

    @Test func `without a majority nothing is acknowledged`() async throws {
        try await TestCluster.run(nodes: 3) { cluster in
            try await cluster.set("a", "1", through: 0)
            await cluster.stop(1)
            await cluster.stop(2)

            await #expect(throws: ClusterError.self) { try await cluster.set("a", "2", through: 0) }
        }
    }

    @Test(arguments: [false, true])
    func `a connection that sends garbage is closed and counted without affecting others`(
        isSecured: Bool
    ) async throws {
        try await TestCluster.run(nodes: 1, isSecured: isSecured) { cluster in
            try await cluster.set("a", "1", through: 0)

            let closed = try await cluster.sendGarbage(to: 0, [UInt8](repeating: 7, count: 64))

            #expect(closed)
            let metrics = await cluster.nodes[0].metrics.text
            #expect(metrics.contains("weir_transport_misbehaving_connections_total 1\n"))
            #expect(try await cluster.get("a", through: 0) == "1")
        }
    }

    @Test(arguments: ["", ".hidden", "a/b", "a b", String(repeating: "a", count: 65)])
    func `a group name must be a valid folder name`(name: String) {
        #expect(!ClusterNode.isGroupName(name))
    }
}
