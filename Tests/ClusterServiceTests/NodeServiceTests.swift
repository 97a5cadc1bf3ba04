import ClusterCore
import RaftKV
import Testing

@testable import ClusterService

/// Tests a service of which nodes know only its `ServiceKind`.
@Suite struct NodeServiceTests {
    private static func add(_ number: UInt8, to counter: String, through node: ClusterNode) async throws -> UInt8? {
        try await node.call(.command([number]), group: counter).first
    }

    @Test func `nodes host a service that they know only by its kind`() async throws {
        try await TestCluster.run(nodes: 3, services: [.counters]) { cluster in
            let services = cluster.nodes.map { _ in CounterService() }
            for (node, service) in zip(cluster.nodes, services) { await node.attach(service, as: .counters) }
            try await cluster.nodes[0].makeGroup("visits", of: .counters)

            let first = try await Self.add(2, to: "visits", through: cluster.nodes[1])
            let second = try await Self.add(3, to: "visits", through: cluster.nodes[2])

            #expect((first, second) == (2, 5))
            for (index, service) in services.enumerated() {
                try await cluster.wait(for: "the service is notified", through: index) {
                    service.value(of: "visits") == 5 && service.memberCount == 3
                }
            }
            let metrics = await cluster.nodes[0].metrics.text
            #expect(metrics.contains("weir_counters 1\n"))
        }
    }

    @Test func `instances of a service exchange requests and notifications`() async throws {
        try await TestCluster.run(nodes: 3, services: [.counters]) { cluster in
            let services = cluster.nodes.map { _ in CounterService() }
            for (node, service) in zip(cluster.nodes, services) { await node.attach(service, as: .counters) }
            try await cluster.nodes[0].makeGroup("visits", of: .counters)
            _ = try await Self.add(7, to: "visits", through: cluster.nodes[0])
            try await cluster.wait(for: "the service is notified", through: 1) { services[1].value(of: "visits") == 7 }
            let other = await cluster.nodes[1].id

            let request = Array("visits".utf8)
            let reply = try await cluster.nodes[0].ask(request, of: other, .counters, milliseconds: 10_000)
            await cluster.nodes[0].notify([1, 2], to: other, of: .counters)

            #expect(reply == [7])
            try await cluster.wait(for: "the message arrives", through: 1) { services[1].messages == [[1, 2]] }
        }
    }

    @Test func `a large command is replicated, and an oversized one does not block the group`() async throws {
        try await TestCluster.run(nodes: 3, services: [.counters], callTimeout: 120_000) { cluster in
            // Heartbeats queue behind the command, and the delay is long if other tests occupy the CPUs.
            let times = GroupTimes(electionTimeout: 3_000, heartbeatInterval: 50)
            try await cluster.nodes[0].makeGroup("visits", of: .counters, times: times)
            let large: [UInt8] = [2] + Array(repeating: 0, count: 20 << 20)
            let tooLarge: [UInt8] = [1] + Array(repeating: 0, count: Frame.commandBytesLimit)

            let first = try await cluster.nodes[1].call(.command(large), group: "visits")
            await #expect(throws: ClusterError.self) {
                try await cluster.nodes[0].call(.command(tooLarge), group: "visits")
            }

            #expect(first == [2])
            #expect(try await Self.add(3, to: "visits", through: cluster.nodes[2]) == 5)
        }
    }

    @Test func `a group still belongs to its service after its nodes restart`() async throws {
        try await TestCluster.run(nodes: 1, services: [.counters, .raftKV]) { cluster in
            try await cluster.nodes[0].makeGroup("visits", of: .counters)
            _ = try await Self.add(4, to: "visits", through: cluster.nodes[0])
            try await cluster.set("a", "1", through: 0)

            await cluster.stop(0)
            try await cluster.start(0)

            #expect(try await Self.add(1, to: "visits", through: cluster.nodes[0]) == 5)
            #expect(try await cluster.get("a", through: 0) == "1")
        }
    }

    @Test func `a group belongs to one service`() async throws {
        try await TestCluster.run(nodes: 1, services: [.counters, .raftKV]) { cluster in
            try await cluster.nodes[0].makeGroup("visits", of: .counters)

            await #expect(throws: ClusterError.self) {
                try await cluster.nodes[0].makeGroup("visits", of: .raftKV)
            }
        }
    }

    @Test(arguments: [("settings", "maps"), (".jobs", "jobs")])
    func `the folders of maps and jobs keep their original names`(group: String, service: String) throws {
        let folder = GroupFolder(group: group, service: service)

        #expect(folder.name == group)
        #expect(GroupFolder(name: group) == folder)
    }

    @Test func `the folder name of any other group includes the service`() {
        let folder = GroupFolder(group: "visits", service: "counters")

        #expect(folder.name == "visits@counters")
        #expect(GroupFolder(name: folder.name) == folder)
        #expect(GroupFolder(name: "visits@counters.new") == nil)
    }
}
