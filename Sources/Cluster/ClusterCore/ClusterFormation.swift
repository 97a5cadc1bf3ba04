/// The decision of a node with an empty data directory to create a cluster, to join one, or to wait.
///
/// The node probes its peers in rounds that do not overlap. It joins as soon as it finds a member. Only the first peer
/// creates a cluster, after all peers have reported the same empty state in two consecutive rounds. They were then all
/// empty at one instant between the rounds. A timeout never permits the creation of a cluster.
///
/// Source: docs/decisions/0021-a-cluster-has-one-certificate-authority-and-uses-ed25519-keys.md
package struct ClusterFormation: Sendable {
    package enum State: Hashable, Sendable {
        /// The node belongs to no cluster.
        ///
        /// The epoch changes with each restart and each join request.
        case empty(epoch: UInt64)
        /// The node has sent a join request, which may still succeed.
        case joining
        case member
    }

    /// The result of one probe.
    package enum Reply: Hashable, Sendable {
        /// The node's state, together with its own address and peers, which expose outdated DNS records and settings.
        case report(State, address: String, peers: [String])
        case failure(String)
    }

    package enum Decision: Hashable, Sendable {
        case create
        /// The node sends a join request, and calls ``joinFailed()`` once it no longer accepts a reply.
        case join(through: String)
        case wait(reason: String)
    }

    package static let peersLimit = 64

    /// The addresses of the initial nodes, in ascending order.
    package let peers: [String]
    private let address: String
    private var epoch: UInt64
    private var isJoining = false

    /// The replies of the previous round, if all of them reported an empty node.
    private var previous: [String: Reply]?

    /// Creates the state of a process that has just started.
    ///
    /// `epoch` must be random.
    package init(address: String, peers: [String], epoch: UInt64) {
        self.address = address
        self.peers = Set(peers).sorted()
        self.epoch = epoch
    }

    package var state: State { self.isJoining ? .joining : .empty(epoch: self.epoch) }

    /// Whether this node is the one that may create the cluster.
    package var isFirst: Bool { self.peers.first == self.address }

    /// Evaluates a round of probes.
    ///
    /// `replies` is keyed by the probed address. It covers all peers, including this node, and any other known nodes.
    package mutating func decide(_ replies: [String: Reply]) -> Decision {
        let previous = self.previous
        self.previous = nil
        let targets = Set(self.peers).union(replies.keys).sorted()
        let members = targets.filter { target in
            guard case .report(.member, let address, _)? = replies[target] else { return false }
            return address == target || !self.peers.contains(target)
        }
        if !members.isEmpty {
            self.isJoining = true
            self.epoch &+= 1
            // Each attempt uses the next member, because a member may be cut off from its leader.
            return .join(through: members[Int(self.epoch % UInt64(members.count))])
        }
        for target in targets {
            if let reason = self.objection(of: target, replies[target]) { return .wait(reason: "\(target): \(reason)") }
        }
        guard self.isFirst else {
            return .wait(reason: "\(self.peers.first ?? "the first peer") has not created the cluster yet")
        }
        guard previous != replies else { return .create }
        self.previous = replies
        return .wait(reason: "the peers must confirm that they belong to no cluster")
    }

    package mutating func joinFailed() { self.isJoining = false }

    /// Returns why a reply prevents the creation of a cluster, or nil if it does not.
    private func objection(of target: String, _ reply: Reply?) -> String? {
        guard let reply else { return "the node did not respond" }
        switch reply {
        case .failure(let reason): return reason
        case .report(let state, let address, let peers):
            if self.peers.contains(target) {
                guard address == target else {
                    return "the node there has --listen \(address); DNS is outdated, or --peer and --listen differ"
                }
                guard peers == self.peers else { return "the node has different --peer options" }
            }
            guard target != self.address || state == self.state else { return "another process has this address" }
            return state == .joining ? "the node is joining a cluster" : nil
        }
    }
}
