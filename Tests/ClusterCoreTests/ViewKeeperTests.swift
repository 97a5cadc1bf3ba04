import CoreTypes
import Testing

@testable import ClusterCore

@Suite struct ViewKeeperTests {
    @Test func `a second node follows, as two voters bear no loss`() {
        var world = World(nodes: 2)

        world.settle(now: 0)

        #expect(world.voters == [1])
        #expect(world.learners == [2])
    }

    @Test func `three nodes vote, and get the log before they do`() {
        var world = World(nodes: 3)

        #expect(world.inspect(now: 0) == [.changeMembership(voters: World.ids([1]), learners: World.ids([2, 3]))])
        world.settle(now: 0)

        #expect(world.voters == [1, 2, 3])
        #expect(world.learners.isEmpty)
    }

    @Test func `no more vote than are wanted, and the others follow`() {
        var world = World(nodes: 6)

        world.settle(now: 0)

        #expect(world.voters == [1, 2, 3])
        #expect(world.learners == [4, 5, 6])
    }

    @Test func `whoever doesn't answer is down, and up when it does again`() {
        var world = World(nodes: 3)
        world.settle(now: 0)
        world.unreachable = [2]

        #expect(world.inspect(now: 1) == [.judge(ReplicaID(node: 2), .down)])
        world.settle(now: 1)
        world.unreachable = []

        #expect(world.inspect(now: 2) == [.judge(ReplicaID(node: 2), .up)])
    }

    @Test func `a dead voter goes on to count as long as nobody can take its place`() {
        var world = World(nodes: 3)
        world.settle(now: 0)
        world.unreachable = [3]

        world.settle(now: 1)
        world.settle(now: 1_000_000)

        #expect(world.voters == [1, 2, 3])
    }

    @Test func `another node takes the place of a voter that is down for long`() {
        var world = World(nodes: 4)
        world.settle(now: 0)
        world.unreachable = [3]

        world.settle(now: 1)
        #expect(world.voters == [1, 2, 3])
        world.settle(now: 60_001)

        #expect(world.voters == [1, 2, 4])
        #expect(world.learners == [3])
    }

    @Test func `whoever left votes no more`() {
        var world = World(nodes: 4)
        world.settle(now: 0)
        world.statuses[2] = .left

        world.settle(now: 1)

        #expect(world.voters == [1, 3, 4])
        #expect(world.learners.isEmpty)
    }

    @Test func `whoever is to go stays until another has its place, and has left when it ended`() {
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

    @Test func `of two that remain one decides, and never the one that is down`() {
        var world = World(nodes: 3)
        world.settle(now: 0)
        world.unreachable = [1]
        world.settle(now: 1)
        world.statuses[3] = .leaving

        world.settle(now: 2)

        #expect(world.voters == [2])
        #expect(world.learners == [1, 3])
    }

    @Test func `one that is dead, though nobody knows it yet, isn't left to decide alone`() {
        var world = World(nodes: 3)
        world.settle(now: 0)
        world.leads = 2
        world.statuses[3] = .leaving

        world.settle(now: 1)

        #expect(world.voters == [2])
    }

    @Test func `where only a dead voter would remain nobody goes`() {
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

    @Test func `a program's node that is gone for long has left, and a worker's hasn't`() {
        var world = World(nodes: 3)
        world.roles = [2: [], 3: .worker]
        world.settle(now: 0)
        world.unreachable = [2, 3]

        world.settle(now: 1)
        world.settle(now: 60_001)

        #expect(world.statuses == [1: .up, 2: .left, 3: .down])
    }

    @Test func `a group never has more followers than it has room for`() {
        var world = World(nodes: 60)

        world.settle(now: 0)

        #expect(world.voters == [1, 2, 3])
        #expect(world.learners.count == 24)
    }

    @Test func `the only voter can't go`() {
        var world = World(nodes: 1)
        world.statuses[1] = .leaving

        world.settle(now: 1)

        #expect(world.voters == [1])
    }

    @Test func `a node that may not vote never does`() {
        var world = World(nodes: 3)
        world.roles[2] = .worker

        world.settle(now: 0)

        #expect(world.voters == [1])
        #expect(world.learners == [2, 3])
    }
}

/// A cluster that does what is decided at once.
private struct World {
    var keeper = ViewKeeper()
    var statuses: [UInt32: ClusterDirectory.Node.Status]
    var roles: [UInt32: NodeRoles] = [:]
    var unreachable: Set<UInt32> = []

    /// The first voter that answers.
    var leader: UInt32 { self.leads ?? self.voters.first { !self.unreachable.contains($0) } ?? 1 }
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
        let view = ViewKeeper.View(
            nodes: nodes,
            unreachable: Set(Self.ids(self.unreachable.sorted())),
            voters: Self.ids(self.voters),
            learners: Self.ids(self.learners),
            leader: ReplicaID(node: self.leader)
        )
        return self.keeper.inspect(at: view, now: now)
    }

    /// Looks until nothing is left to decide.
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
        Issue.record("there is always something left to decide")
    }
}
