import CoreTypes
import Testing

@testable import ClusterCore

@Suite struct ViewKeeperTests {
    @Test func `a second node is a learner, because two voters tolerate no failure`() {
        var world = World(nodes: 2)

        world.settle(now: 0)

        #expect(world.voters == [1])
        #expect(world.learners == [2])
    }

    @Test func `three nodes become voters after receiving the log as learners`() {
        var world = World(nodes: 3)

        #expect(world.inspect(now: 0) == [.changeMembership(voters: World.ids([1]), learners: World.ids([2, 3]))])
        world.settle(now: 0)

        #expect(world.voters == [1, 2, 3])
        #expect(world.learners.isEmpty)
    }

    @Test func `nodes beyond the configured number of voters are learners`() {
        var world = World(nodes: 6)

        world.settle(now: 0)

        #expect(world.voters == [1, 2, 3])
        #expect(world.learners == [4, 5, 6])
    }

    @Test func `an unreachable node is marked down, and up when it responds again`() {
        var world = World(nodes: 3)
        world.settle(now: 0)
        world.unreachable = [2]

        #expect(world.inspect(now: 1) == [.judge(ReplicaID(node: 2), .down)])
        world.settle(now: 1)
        world.unreachable = []

        #expect(world.inspect(now: 2) == [.judge(ReplicaID(node: 2), .up)])
    }

    @Test func `a dead voter remains a voter while no node can replace it`() {
        var world = World(nodes: 3)
        world.settle(now: 0)
        world.unreachable = [3]

        world.settle(now: 1)
        world.settle(now: 1_000_000)

        #expect(world.voters == [1, 2, 3])
    }

    @Test func `another node replaces a voter that has been down for a long time`() {
        var world = World(nodes: 4)
        world.settle(now: 0)
        world.unreachable = [3]

        world.settle(now: 1)
        #expect(world.voters == [1, 2, 3])
        world.settle(now: 60_001)

        #expect(world.voters == [1, 2, 4])
        #expect(world.learners == [3])
    }

    @Test func `a node that has left is no longer a voter`() {
        var world = World(nodes: 4)
        world.settle(now: 0)
        world.statuses[2] = .left

        world.settle(now: 1)

        #expect(world.voters == [1, 3, 4])
        #expect(world.learners.isEmpty)
    }

    @Test func `a leaving node stays until it is replaced, and is marked left when it stops`() {
        var world = World(nodes: 4)
        world.settle(now: 0)
        world.statuses[2] = .leaving

        world.settle(now: 1)
        #expect(world.voters == [1, 3, 4])
        #expect(world.learners == [2])
        #expect(world.statuses[2] == .leaving)
        world.unreachable = [2]
        world.settle(now: 2)

        #expect(world.statuses[2] == .left)
        #expect(world.learners.isEmpty)
    }

    @Test func `if two nodes remain, the one that is up becomes the only voter`() {
        var world = World(nodes: 3)
        world.settle(now: 0)
        world.unreachable = [1]
        world.settle(now: 1)
        world.statuses[3] = .leaving

        world.settle(now: 2)

        #expect(world.voters == [2])
        #expect(world.learners == [1, 3])
    }

    @Test func `the leader becomes the only voter, because the other node may have failed undetected`() {
        var world = World(nodes: 3)
        world.settle(now: 0)
        world.leads = 2
        world.statuses[3] = .leaving

        world.settle(now: 1)

        #expect(world.voters == [2])
    }

    @Test func `no voter leaves if only a dead voter would remain`() {
        var world = World(nodes: 3)
        world.settle(now: 0)
        world.unreachable = [3]
        world.settle(now: 1)
        world.statuses[1] = .leaving
        world.statuses[2] = .leaving

        world.settle(now: 2)

        #expect(world.voters == [1, 2, 3])
    }

    @Test func `the only voter hands over to a node that may vote`() {
        var world = World(nodes: 2)
        world.settle(now: 0)
        world.statuses[1] = .leaving

        world.settle(now: 1)

        #expect(world.voters == [2])
        #expect(world.learners == [1])
    }

    @Test func `after a long outage, a program's node is marked left but a worker is not`() {
        var world = World(nodes: 3)
        world.roles = [2: [], 3: .worker]
        world.settle(now: 0)
        world.unreachable = [2, 3]

        world.settle(now: 1)
        world.settle(now: 60_001)

        #expect(world.statuses == [1: .up, 2: .left, 3: .down])
    }

    @Test func `every node that does not vote is a learner`() {
        var world = World(nodes: 500)

        world.settle(now: 0)

        #expect(world.voters == [1, 2, 3])
        #expect(world.learners.count == 497)
    }

    @Test func `a superseded voter is replaced without delay, but only if it is down`() {
        var world = World(nodes: 5)
        world.settle(now: 0)
        world.superseded = [2, 3]
        world.unreachable = [3]

        world.settle(now: 1)

        #expect(world.voters == [1, 2, 4])
        #expect(world.statuses[3] == .left)
    }

    @Test func `the only voter cannot leave`() {
        var world = World(nodes: 1)
        world.statuses[1] = .leaving

        world.settle(now: 1)

        #expect(world.voters == [1])
    }

    @Test func `a node without the voter role never becomes a voter`() {
        var world = World(nodes: 3)
        world.roles[2] = .worker

        world.settle(now: 0)

        #expect(world.voters == [1])
        #expect(world.learners == [2, 3])
    }
}

/// A cluster that applies each decision immediately.
private struct World {
    var keeper = ViewKeeper()
    var statuses: [UInt32: ClusterDirectory.Node.Status]
    var roles: [UInt32: NodeRoles] = [:]
    var unreachable: Set<UInt32> = []

    /// The leader: by default, the first reachable voter.
    var leader: UInt32 { self.leads ?? self.voters.first { !self.unreachable.contains($0) } ?? 1 }
    var superseded: [UInt32] = []
    var leads: UInt32?
    var voters: [UInt32] = [1]
    var learners: [UInt32] = []

    init(nodes: UInt32) {
        self.statuses = Dictionary(uniqueKeysWithValues: (1...nodes).map { ($0, .up) })
    }

    static func ids(_ numbers: [UInt32]) -> [ReplicaID] { numbers.map { ReplicaID(node: $0) } }

    mutating func inspect(now: Int64) -> [ViewKeeper.Decision] {
        let nodes = self.statuses.sorted { $0.key < $1.key }.map { number, status in
            ClusterDirectory.Node(
                id: ReplicaID(node: number),
                address: "",
                httpAddress: "",
                roles: self.roles[number] ?? .all,
                status: status,
                since: .zero
            )
        }
        var view = ViewKeeper.View(
            nodes: nodes,
            unreachable: Set(Self.ids(self.unreachable.sorted())),
            voters: Self.ids(self.voters),
            learners: Self.ids(self.learners),
            leader: ReplicaID(node: self.leader)
        )
        view.superseded = Set(Self.ids(self.superseded))
        return self.keeper.inspect(at: view, now: now)
    }

    /// Applies decisions until there are no more.
    mutating func settle(now: Int64) {
        for _ in 0..<10 {
            let decisions = self.inspect(now: now)
            guard !decisions.isEmpty else { return }
            for decision in decisions {
                switch decision {
                case .judge(let node, let status): self.statuses[node.node] = status
                case .changeMembership(let voters, let learners):
                    self.voters = voters.map(\.node)
                    self.learners = learners.map(\.node)
                }
            }
        }
        Issue.record("the decisions do not converge")
    }
}
