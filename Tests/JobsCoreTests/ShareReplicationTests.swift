import CoreTypes
import Testing

@testable import JobsCore

@Suite struct ShareReplicationTests {
    private static func nodes(_ numbers: Int...) -> [ReplicaID] { numbers.map { ReplicaID(node: .init($0)) } }

    /// Publishes a checkpoint with shares on nodes 1 and 3, and fails the copies to the given nodes.
    private func replicate(
        among nodes: [ReplicaID],
        failing: [ReplicaID] = [],
        zones: [String] = []
    ) -> (StreamCheckpoint?, HealthWarning?) {
        var replicator = CheckpointReplicator([], StreamSupervisor.Configuration())
        _ = replicator.present(Self.nodes(1, 2, 3, 4, 5))
        _ = replicator.present(nodes)
        replicator.zones = Dictionary(uniqueKeysWithValues: zip(nodes, zones))
        var checkpoint = StreamCheckpoint(job: 1, stream: "s", number: 1, digest: 0)
        checkpoint.shares = Self.nodes(1, 3).map { CheckpointShare(digest: 0, writer: $0, holders: [$0]) }
        var effects = replicator.publish(checkpoint, on: nodes[0], now: 0).effects
        while !effects.isEmpty {
            switch effects.removeFirst() {
            case .copy(let order):
                effects += replicator.copied(order.number, failing.contains(order.node) ? "full" : nil).effects
            case .share(let order):
                effects += replicator.copied(order.number, failing.contains(order.node) ? "full" : nil).effects
            case .log(let logged):
                _ = replicator.commit(logged)
                return (logged, replicator.shortages["s"])
            default: break
            }
        }
        return (nil, nil)
    }

    @Test func `each share is copied to the two nodes after its writer`() {
        let (checkpoint, warning) = self.replicate(among: Self.nodes(1, 2, 3, 4, 5))

        #expect(checkpoint?.shares.map(\.holders) == [Self.nodes(1, 2, 3), Self.nodes(3, 4, 5)])
        #expect(warning == nil)
    }

    @Test func `the copies of the manifest and of each share are spread over the zones`() {
        let (checkpoint, _) = self.replicate(among: Self.nodes(1, 2, 3, 4, 5), zones: ["a", "a", "b", "b", "c"])

        #expect(checkpoint?.holders == Self.nodes(1, 3, 5))
        #expect(checkpoint?.shares.map(\.holders) == [Self.nodes(1, 3, 5), Self.nodes(3, 5, 1)])
    }

    @Test func `a failed copy is a warning that names its cause`() {
        let (_, warning) = self.replicate(among: Self.nodes(1, 2, 3, 4, 5), failing: Self.nodes(5))

        #expect(warning?.severity == .warning)
        #expect(warning?.text.hasSuffix("the copy to node 5 failed: full") == true)
    }

    @Test func `too few copies are only a note if no more nodes are up`() {
        #expect(self.replicate(among: Self.nodes(1, 3)).1?.severity == .note)
    }

    @Test func `a checkpoint is not committed if a copy fails and its writer cannot confirm the share`() {
        #expect(self.replicate(among: Self.nodes(1, 2, 3, 4, 5), failing: Self.nodes(3, 5)).0 == nil)
    }

    @Test func `workers return to the nodes that have their shares`() {
        let shares = [Self.nodes(1, 2), Self.nodes(4, 5), Self.nodes(9, 2)].map {
            CheckpointShare(digest: 0, writer: $0[0], holders: $0)
        }

        let nodes = MemberPlacement.nodes(
            count: 3,
            home: shares[0].writer,
            candidates: Self.nodes(1, 2, 3, 4, 5),
            shares: shares
        )

        #expect(nodes == Self.nodes(1, 4, 2))
    }

    @Test(arguments: 1...9) func `the numbers of workers on two nodes differ by at most one`(count: Int) {
        let candidates = Self.nodes(1, 2, 3, 4)
        let shares = Array(
            repeating: CheckpointShare(digest: 0, writer: candidates[1], holders: candidates),
            count: count
        )

        let nodes = MemberPlacement.nodes(count: count, home: candidates[0], candidates: candidates, shares: shares)

        let loads = candidates.map { node in nodes.count { $0 == node } }
        #expect((loads.max() ?? 0) - (loads.min() ?? 0) <= 1)
    }

    @Test func `a checkpoint with shares survives its encoding`() throws {
        let checkpoint = try #require(self.replicate(among: Self.nodes(1, 2, 3)).0)

        #expect(try StreamCheckpoint(checkpoint.bytes) == checkpoint)
    }
}
