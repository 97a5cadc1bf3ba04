package import CoreTypes

/// The voters and learners of a group, which Raft §6 calls a configuration.
///
/// The configuration is joint while `outgoingVoters` is not empty, and a decision then needs a majority of both sets of
/// voters.
package struct Membership: Hashable, Sendable {
    /// The voters.
    ///
    /// All three lists are in ascending order.
    package private(set) var voters: [ReplicaID]

    /// The voters of the old configuration.
    ///
    /// This is empty unless the configuration is joint.
    package private(set) var outgoingVoters: [ReplicaID]

    /// The members that receive the log but do not vote.
    ///
    /// A member that is also an outgoing voter becomes a learner only when the change completes.
    package private(set) var learners: [ReplicaID]

    package init(voters: [ReplicaID], learners: [ReplicaID] = []) {
        self.init(voters: voters, outgoingVoters: [], learners: learners)
    }

    package init(voters: [ReplicaID], outgoingVoters: [ReplicaID], learners: [ReplicaID]) {
        self.voters = Self.unique(voters)
        self.outgoingVoters = Self.unique(outgoingVoters)
        self.learners = Self.unique(learners).filter { !voters.contains($0) }
    }

    /// The empty membership of a replica that is waiting to be added to a group.
    package static let unknown = Membership(voters: [])

    package var isJoint: Bool { !self.outgoingVoters.isEmpty }

    /// All members that receive the log, in ascending order.
    package var members: [ReplicaID] {
        if self.outgoingVoters.isEmpty && self.learners.isEmpty { return self.voters }
        return Self.unique(self.voters + self.outgoingVoters + self.learners)
    }

    package func isVoter(_ replica: ReplicaID) -> Bool {
        self.voters.contains(replica) || self.outgoingVoters.contains(replica)
    }

    package func isMember(_ replica: ReplicaID) -> Bool {
        self.isVoter(replica) || self.learners.contains(replica)
    }

    /// Returns whether the voters that satisfy `agrees` form a majority, and do so in both sets if the configuration is
    /// joint.
    ///
    /// A membership without voters never has a quorum.
    package func hasQuorum(_ agrees: (ReplicaID) -> Bool) -> Bool {
        Self.hasMajority(self.voters, agrees)
            && (self.outgoingVoters.isEmpty || Self.hasMajority(self.outgoingVoters, agrees))
    }

    /// Returns the next membership for a leader to append in order to reach `target`, or nil if no change is needed.
    ///
    /// Adding or removing one voter is safe in one step, because any two majorities then overlap (Ongaro's thesis
    /// §4.1). Any other change goes through a joint configuration (§4.3).
    package func step(towards target: Membership) -> Membership? {
        guard target.voters != self.voters || target.learners != self.learners else { return nil }
        let difference = Set(self.voters).symmetricDifference(target.voters)
        guard difference.count > 1 else { return target }
        return Membership(voters: target.voters, outgoingVoters: self.voters, learners: target.learners)
    }

    /// Returns the configuration that results from leaving this joint configuration.
    package func leavingJoint() -> Membership {
        Membership(voters: self.voters, learners: self.learners)
    }

    private static func hasMajority(_ voters: [ReplicaID], _ agrees: (ReplicaID) -> Bool) -> Bool {
        var count = 0
        for voter in voters where agrees(voter) { count += 1 }
        return count > voters.count / 2
    }

    private static func unique(_ replicas: [ReplicaID]) -> [ReplicaID] {
        var result: [ReplicaID] = []
        for replica in replicas.sorted() where result.last != replica { result.append(replica) }
        return result
    }
}

extension Membership {
    /// Returns this membership with the given replica demoted to a learner, to simulate an incorrectly restored
    /// snapshot (planted bug 10).
    func demoting(_ replica: ReplicaID) -> Membership {
        Membership(
            voters: self.voters.filter { $0 != replica },
            outgoingVoters: self.outgoingVoters.filter { $0 != replica },
            learners: self.learners + [replica]
        )
    }
}

/// The memberships in a log, each with the index from which it is in effect.
struct MembershipHistory: Sendable {
    struct Element: Sendable {
        var index: LogIndex
        var membership: Membership
    }

    /// The memberships in ascending order of index.
    ///
    /// The first is the snapshot's, so the array is never empty.
    private(set) var elements: [Element]

    init(_ membership: Membership, from index: LogIndex) {
        self.elements = [Element(index: index, membership: membership)]
    }

    /// The newest membership, which is in effect whether or not it is committed (Raft §6).
    var current: Membership { self.elements[self.elements.count - 1].membership }
    var currentIndex: LogIndex { self.elements[self.elements.count - 1].index }

    /// Returns whether a replica is a voter in any membership in effect at or after `index`, including those that a
    /// truncation could restore.
    func mayVote(_ replica: ReplicaID, from index: LogIndex) -> Bool {
        let first = self.elements.lastIndex { $0.index <= index } ?? 0
        return self.elements[first...].contains { $0.membership.isVoter(replica) }
    }

    /// Returns the membership in effect at an index.
    func membership(at index: LogIndex) -> Membership {
        self.elements.last { $0.index <= index }?.membership ?? self.elements[0].membership
    }

    mutating func append(_ membership: Membership, at index: LogIndex) {
        self.elements.append(Element(index: index, membership: membership))
    }

    /// Removes the memberships at or after `index`, after the log was truncated there.
    mutating func truncate(from index: LogIndex) {
        while self.elements.count > 1, self.currentIndex >= index { self.elements.removeLast() }
    }

    /// Removes the memberships that a snapshot through `index` has made obsolete.
    mutating func discard(through index: LogIndex) {
        while self.elements.count > 1, self.elements[1].index <= index { self.elements.removeFirst() }
    }
}
