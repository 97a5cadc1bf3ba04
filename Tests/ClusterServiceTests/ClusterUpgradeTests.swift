import ClusterCore
import CoreTypes
import RaftKV
import Testing

@testable import ClusterService

/// Version 1 of a counter, which can only add numbers up to 99.
private struct EarlierTally: StateMachine {
    var counter = Counter()

    mutating func apply(_ command: [UInt8], at index: LogIndex) throws(UnreadableCommand) -> [UInt8] {
        try UnreadableCommand.check(command, newest: 99)
        return self.counter.apply(command, at: index)
    }

    func reply(_ query: [UInt8]) -> [UInt8] { self.counter.reply(query) }
    func part(_ number: Int) -> [UInt8]? { self.counter.part(number) }
    mutating func restore(_ part: ArraySlice<UInt8>) -> Bool { self.counter.restore(part) }
}

/// Version 2 of the counter, which can also be reset.
private struct Tally: StateMachine {
    static let clear: [UInt8] = [100]

    var counter = Counter()

    mutating func apply(_ command: [UInt8], at index: LogIndex) throws(UnreadableCommand) -> [UInt8] {
        try UnreadableCommand.check(command, newest: 100)
        if command == Self.clear { self.counter = Counter() }
        return command == Self.clear ? [0] : self.counter.apply(command, at: index)
    }

    func reply(_ query: [UInt8]) -> [UInt8] { self.counter.reply(query) }
    func part(_ number: Int) -> [UInt8]? { self.counter.part(number) }
    mutating func restore(_ part: ArraySlice<UInt8>) -> Bool { self.counter.restore(part) }
}

extension ServiceKind {
    fileprivate static let earlierTallies = ServiceKind(name: "tallies", version: 1, machine: EarlierTally.self)
    fileprivate static let tallies = ServiceKind(name: "tallies", version: 2, machine: Tally.self)
}

/// Tests clusters whose nodes run different versions, as during a rolling upgrade.
@Suite struct ClusterUpgradeTests {
    private static func restart(_ nodes: Int..., of cluster: TestCluster, with services: [ServiceKind]) async throws {
        cluster.services = services
        for node in nodes {
            await cluster.stop(node)
            try await cluster.start(node)
        }
    }

    private static func waitUntilSaid(
        _ service: String,
        _ version: Int,
        by node: Int,
        to other: Int,
        _ cluster: TestCluster
    ) async throws {
        try await cluster.wait(for: "node \(node + 1) reports its versions", through: other) {
            await cluster.nodes[other].directory.nodes[UInt32(node + 1)]?.labels.versions[service] == version
        }
    }

    @Test func `a service's group cannot be created until all nodes support the service`() async throws {
        try await TestCluster.run(nodes: 3, services: [.raftKV]) { cluster in
            try await cluster.set("a", "1", through: 0)
            try await Self.restart(0, of: cluster, with: [.raftKV, .counters])
            try await Self.waitUntilSaid("counters", 1, by: 0, to: 0, cluster)
            let refusal = await #expect(throws: ClusterError.self) {
                try await cluster.nodes[0].makeGroup("visits", of: .counters)
            }
            let text = "\(try #require(refusal))"
            #expect(text.contains("node 2 at ") && text.contains("node 3 at ") && text.contains("upgrade"), "\(text)")
            #expect(await cluster.nodes[0].version(of: .counters) == 0)

            try await Self.restart(1, 2, of: cluster, with: [.raftKV, .counters])
            try await cluster.wait(for: "all nodes support counters", through: 1) {
                await cluster.nodes[1].version(of: .counters) == 1
            }
            try await cluster.nodes[1].makeGroup("visits", of: .counters)

            #expect(try await cluster.nodes[2].call(.command([3]), group: "visits") == [3])
            #expect(try await cluster.get("a", through: 2) == "1")
        }
    }

    @Test func `a new command version takes effect when all nodes support it`() async throws {
        try await TestCluster.run(nodes: 3, services: [.earlierTallies]) { cluster in
            try await cluster.nodes[0].makeGroup("visits", of: .earlierTallies)

            try await Self.restart(1, of: cluster, with: [.tallies])
            try await Self.waitUntilSaid("tallies", 2, by: 1, to: 0, cluster)
            #expect(await cluster.nodes[0].version(of: .earlierTallies) == 1)

            try await Self.restart(2, 0, of: cluster, with: [.tallies])
            for node in 0...2 {
                try await cluster.wait(for: "all nodes support version 2", through: node) {
                    await cluster.nodes[node].version(of: .tallies) == 2
                }
            }
        }
    }

    @Test func `a restarted node confirms the cluster's version before it has replayed the directory`() async throws {
        try await TestCluster.run(nodes: 3, services: [.tallies]) { cluster in
            for node in 0...2 { try await Self.waitUntilSaid("tallies", 2, by: node, to: 0, cluster) }

            try await Self.restart(2, of: cluster, with: [.tallies])

            #expect(try await cluster.nodes[2].confirmedVersion(of: .tallies) == 2)
        }
    }

    @Test func `the confirmed version is that of the oldest node`() async throws {
        try await TestCluster.run(nodes: 3, services: [.earlierTallies]) { cluster in
            for node in 0...2 { try await Self.waitUntilSaid("tallies", 1, by: node, to: 0, cluster) }

            try await Self.restart(2, of: cluster, with: [.tallies])

            #expect(try await cluster.nodes[2].confirmedVersion(of: .tallies) == 1)
        }
    }

    @Test func `a replica stops at an entry that it cannot read, and resumes there after an upgrade`() async throws {
        try await TestCluster.run(nodes: 3, services: [.tallies]) { cluster in
            try await cluster.nodes[0].makeGroup("visits", of: .tallies)
            _ = try await cluster.nodes[0].call(.command([5]), group: "visits")
            try await Self.restart(2, of: cluster, with: [.earlierTallies])
            try await cluster.wait(for: "the replica has joined", through: 2) {
                await cluster.nodes[2].tally("visits") == 5
            }

            try await cluster.wait(for: "its replica stops", through: 2) {
                // The replica that stops may be the leader, in which case the outcome of the call is unknown.
                _ = try? await cluster.nodes[0].call(.command(Tally.clear), group: "visits")
                return await cluster.nodes[2].status.problem != nil
            }
            let problem = try #require(await cluster.nodes[2].status.problem)
            #expect(problem.contains("the group 'visits'") && problem.contains("upgrade this node"), "\(problem)")
            #expect(await cluster.nodes[2].tally("visits") == 5)
            #expect(try await cluster.nodes[0].call(.command([2]), group: "visits") == [2])

            try await Self.restart(2, of: cluster, with: [.tallies])

            try await cluster.wait(for: "the replica has caught up", through: 2) {
                await cluster.nodes[2].tally("visits") == 2
            }
            #expect(await cluster.nodes[2].status.problem == nil)
        }
    }

    @Test func `a node that cannot read the cluster's data is not admitted`() async throws {
        try await TestCluster.run(nodes: 1, services: [.raftKV, .counters]) { cluster in
            cluster.services = [.raftKV]
            try await cluster.add(joiningFor: 10_000)
            try await cluster.nodes[0].remove(2)
            await cluster.stop(1)
            try await cluster.wait(for: "it has left", through: 0) {
                await cluster.nodes[0].version(of: .counters) == 1
            }
            try await cluster.nodes[0].makeGroup("visits", of: .counters)

            let refusal = await #expect(throws: ClusterError.self) { try await cluster.add(joiningFor: 0) }
            let text = "\(try #require(refusal))"
            #expect(text.contains("too old to read the data of this cluster's counters service"), "\(text)")

            cluster.services = [.raftKV, .counters]
            try await cluster.add(joiningFor: 10_000)
            #expect(await cluster.nodes[0].version(of: .counters) == 1)
        }
    }
}

extension ClusterNode {
    /// Returns the value of a tally in this node's own replica.
    fileprivate func tally(_ group: String) -> UInt8? {
        let machine = self.hosts[group]?.machine
        return (machine as? Tally)?.counter.value ?? (machine as? EarlierTally)?.counter.value
    }
}
