import ClusterCore
import CoreTypes
import GossipCore
import RaftCore

/// A simulated cluster that runs the membership protocols of real nodes and counts their messages.
///
/// Each node has a ``GossipMember`` and a replica of the ``ClusterDirectory``, and the leader runs ``ViewKeeper``. They
/// are connected as in `ClusterNode`, with the same timers. Messages and disk writes take no time and are never lost.
struct ScaleCluster {
    /// The messages that a node has sent, and the gossip member records in them.
    struct Traffic {
        var messages = 0
        var records = 0
    }

    private final class Node {
        let id: ReplicaID
        var gossip: GossipMember
        var replica: RaftReplica
        var directory = ClusterDirectory()
        var known: Set<ReplicaID> = []
        var unreachable: Set<ReplicaID> = []
        var senders: Set<ReplicaID> = []
        var traffic = Traffic()
        var isFrozen = false

        init(_ id: ReplicaID, _ state: RecoveredState, _ random: inout SplitMix64) {
            self.id = id
            self.gossip = GossipMember(id: id, seed: random.next())
            self.replica = RaftReplica(
                id: id,
                recovered: state,
                configuration: RaftConfiguration(),
                silenceGrace: ScaleCluster.silenceGrace,
                seed: random.next()
            )
        }
    }

    private enum Event {
        case gossip(GossipMember.Input, to: ReplicaID)
        case raft(RaftReplica.Input, to: ReplicaID)
    }

    /// The simulated time in milliseconds.
    private(set) var now: Int64 = 0
    private var nodes: [Node] = []
    private var events: [Event] = []
    private var keeper = ViewKeeper()
    private var random: SplitMix64

    private static let silenceGrace: Int64 = 450
    private static let tickMilliseconds: Int64 = 10
    private static let gossipMilliseconds: Int64 = 50
    private static let viewMilliseconds: Int64 = 200

    /// The maximum simulated time to wait for a condition.
    private static let waitLimit: Int64 = 120_000

    /// Creates a cluster of one node, which is the leader.
    init(seed: UInt64) {
        self.random = SplitMix64(seed: seed)
        let first = ReplicaID(node: 1)
        self.nodes = [Node(first, .founding(Membership(voters: [first])), &self.random)]
        self.run(for: 1_000)
        self.admit(first)
    }

    var count: Int { self.nodes.count }
    var traffic: [Traffic] { self.nodes.map(\.traffic) }

    /// The number of nodes that have a replica of the directory.
    var replicaCount: Int { self.nodes.count { !$0.directory.nodes.isEmpty } }

    /// The number of nodes that the directory lists as down.
    var downCount: Int { self.leader.directory.nodes.values.count { $0.status == .down } }

    /// Whether every running node considers the newest node unreachable.
    var isNewestLost: Bool { self.nodes.dropLast().allSatisfy { $0.unreachable.contains(self.newest.id) } }

    /// Whether the newest node has joined: all nodes gossip about it, and all replicas have caught up.
    var hasNewestJoined: Bool {
        self.nodes.allSatisfy { $0.directory.nodes.count == self.count }
            && self.nodes.allSatisfy { $0.gossip.members.count == self.count - 1 }
    }

    private var newest: Node { self.nodes[self.count - 1] }

    /// The first node, which remains the leader because it never fails.
    private var leader: Node { self.nodes[0] }

    // MARK: Operations

    /// Adds a node, which learns the addresses of all members from the reply to its join request.
    mutating func addNode() {
        let node = Node(ReplicaID(node: UInt32(self.count + 1)), RecoveredState(), &self.random)
        self.nodes.append(node)
        self.admit(node.id)
        self.events.append(.gossip(.tick(now: self.now), to: node.id))
        self.introduce(self.nodes.map(\.id), to: node)
        self.deliver()
    }

    /// Stops the newest node without closing its connections.
    mutating func freezeNewest() { self.newest.isFrozen = true }

    mutating func resetTraffic() { for node in self.nodes { node.traffic = Traffic() } }

    mutating func run(for milliseconds: Int64) {
        let end = self.now + milliseconds
        while self.now < end { self.tick() }
    }

    /// Runs until a condition holds, and returns false if that takes too long.
    mutating func run(until isDone: (ScaleCluster) -> Bool) -> Bool {
        let end = self.now + Self.waitLimit
        while !isDone(self) {
            guard self.now < end else { return false }
            self.tick()
        }
        return true
    }

    private mutating func admit(_ id: ReplicaID) {
        guard let birth = IdempotencyKey(bytes: Array("\(id.node)".utf8)) else {
            preconditionFailure("a node number is always a valid key")
        }
        self.propose(.admit(birth: birth, address: "node-\(id.node):7401", httpAddress: "", roles: .voter))
        self.deliver()
    }

    private mutating func propose(_ command: DirectoryCommand) {
        let proposal = Proposal(id: ProposalID(rawValue: .max), command: command.encoded)
        self.events.append(.raft(.propose([proposal]), to: self.leader.id))
    }

    private mutating func introduce(_ members: [ReplicaID], to node: Node) {
        let known = node.known.union(members).subtracting([node.id])
        guard known != node.known else { return }
        node.known = known
        self.events.append(.gossip(.join(known.sorted()), to: node.id))
    }

    // MARK: Time

    private mutating func tick() {
        self.now += Self.tickMilliseconds
        let lostCount = self.leader.unreachable.count
        for node in self.nodes where !node.isFrozen {
            self.step(node, raft: .tick(now: self.now))
            // The timers of different nodes are not aligned.
            guard (self.now + Int64(node.id.node) * Self.tickMilliseconds).isMultiple(of: Self.gossipMilliseconds)
            else { continue }
            let voters = node.replica.membership.voters
            self.step(node, gossip: .monitor(voters.contains(node.id) ? voters : []))
            for sender in exchange(&node.senders, with: []) { self.step(node, gossip: .traffic(from: sender)) }
            self.step(node, gossip: .tick(now: self.now))
        }
        if self.leader.unreachable.count > lostCount || self.now.isMultiple(of: Self.viewMilliseconds) {
            self.checkView()
        }
        self.deliver()
    }

    private mutating func checkView() {
        let (leader, membership) = (self.leader, self.leader.replica.membership)
        guard leader.replica.role == .leader, !leader.directory.nodes.isEmpty else { return }
        let view = ViewKeeper.View(
            nodes: leader.directory.sortedNodes,
            unreachable: leader.unreachable,
            voters: membership.voters,
            learners: membership.learners,
            leader: leader.id
        )
        for decision in self.keeper.inspect(at: view, now: self.now) {
            switch decision {
            case .judge(let node, let status): self.propose(.judge(node, status))
            case .changeMembership(let voters, let learners):
                guard !membership.isJoint else { continue }
                let target = Membership(voters: voters, learners: learners)
                self.events.append(.raft(.changeMembership(ProposalID(rawValue: .max), target: target), to: leader.id))
            }
        }
    }

    // MARK: Effects

    private func running(_ id: ReplicaID) -> Node? {
        let node = self.nodes[Int(id.node) - 1]
        return node.isFrozen ? nil : node
    }

    private mutating func deliver() {
        while !self.events.isEmpty {
            for event in exchange(&self.events, with: []) {
                switch event {
                case .gossip(let input, let id): if let node = self.running(id) { self.step(node, gossip: input) }
                case .raft(let input, let id): if let node = self.running(id) { self.step(node, raft: input) }
                }
            }
        }
    }

    private func count(from node: Node, to receiver: ReplicaID, records: Int) {
        node.traffic.messages += 1
        node.traffic.records += records
        self.running(receiver)?.senders.insert(node.id)
    }

    private mutating func step(_ node: Node, gossip input: GossipMember.Input) {
        for effect in node.gossip.step(input) {
            switch effect {
            case .send(let message):
                self.count(from: node, to: message.receiver, records: message.updates.count)
                self.events.append(.gossip(.received(message), to: message.receiver))
            case .changed(let record) where record.status == .unreachable: node.unreachable.insert(record.id)
            case .changed(let record): node.unreachable.remove(record.id)
            }
        }
    }

    private mutating func step(_ node: Node, raft input: RaftReplica.Input) {
        for effect in node.replica.step(input) {
            switch effect {
            case .persist(let write): self.events.append(.raft(.stored(through: write.id), to: node.id))
            case .send(let message):
                self.count(from: node, to: message.receiver, records: 0)
                self.events.append(.raft(.received(message), to: message.receiver))
            case .apply(let entries): self.apply(entries, on: node)
            case .resolve, .becameLeader: break
            default: preconditionFailure("node \(node.id) returned the unexpected effect \(effect)")
            }
        }
    }

    private mutating func apply(_ entries: [LogEntry], on node: Node) {
        for entry in entries {
            guard case .command(let command) = entry.payload else { continue }
            do { _ = try node.directory.apply(command, at: entry.index) } catch {
                preconditionFailure("the simulation uses only one command version")
            }
        }
        if let last = entries.last { self.events.append(.raft(.applied(through: last.index), to: node.id)) }
        self.introduce(node.directory.nodes.values.map(\.id), to: node)
    }
}
