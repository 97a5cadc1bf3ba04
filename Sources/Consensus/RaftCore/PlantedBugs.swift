/// Known bugs from other Raft implementations, which can be injected to check that the simulation finds them.
///
/// Each flag is checked at one point in the core or the storage. The numbers refer to the list of bugs used to evaluate
/// the simulator.
package struct PlantedBugs: OptionSet, Hashable, Sendable {
    package let rawValue: UInt32

    package init(rawValue: UInt32) {
        self.rawValue = rawValue
    }

    /// Bug 1: the leader accepts a membership change before it has committed an entry of its term.
    ///
    /// Source: Ongaro, "Bug in single-server membership changes", raft-dev, 2015.
    package static let changesMembershipEarly = PlantedBugs(rawValue: 1 << 1)

    /// Bug 2: entries of older terms are committed by counting replicas (Raft figure 8).
    package static let commitsOlderTerms = PlantedBugs(rawValue: 1 << 2)

    /// Bug 3: the leader serves a read without confirming its leadership with a quorum.
    package static let readsWithoutQuorum = PlantedBugs(rawValue: 1 << 3)

    /// Bug 4: a replica that does not know that it has become a voter refuses to vote.
    package static let learnerRefusesVote = PlantedBugs(rawValue: 1 << 4)

    /// Bug 5: a replica does not reply to a leader from an older term, so that leader never learns of the newer term.
    package static let ignoresOlderLeader = PlantedBugs(rawValue: 1 << 5)

    /// Bug 6: a follower's probe index is treated as its match index.
    package static let probeCountsAsMatch = PlantedBugs(rawValue: 1 << 6)

    /// Bug 7: the quorum index is read from an unsorted list.
    package static let quorumOfUnsorted = PlantedBugs(rawValue: 1 << 7)

    /// Bug 8: replies from an earlier replication session are accepted in the current one.
    package static let ignoresSessions = PlantedBugs(rawValue: 1 << 8)

    /// Bug 9: a removed replica leaves before its removal is committed, and no longer stands for election.
    package static let leavesBeforeCommit = PlantedBugs(rawValue: 1 << 9)

    /// Bug 10: a voter that installs a snapshot considers itself a learner.
    package static let snapshotDemotesVoter = PlantedBugs(rawValue: 1 << 10)

    /// Bug 11: a replica that lost its disk rejoins under its old identity.
    package static let wipedKeepsIdentity = PlantedBugs(rawValue: 1 << 11)

    /// Bug 12: a follower truncates its log after the last entry of an append request, even if there is no conflict.
    package static let truncatesWithoutConflict = PlantedBugs(rawValue: 1 << 12)

    /// Bug 13: a completed write marks log positions as durable although their entries have since been replaced.
    package static let acknowledgesReplacedEntries = PlantedBugs(rawValue: 1 << 13)

    /// Bug 14: a replica grants votes while it is still in contact with the current leader.
    package static let ignoresLeaderContact = PlantedBugs(rawValue: 1 << 14)

    /// Bug 15: a new leader serves reads before it has committed an entry of its term.
    package static let freshLeaderReads = PlantedBugs(rawValue: 1 << 15)

    /// Bug 16: a log that is reopened after a failed sync treats data that is only in the page cache as durable.
    ///
    /// Source: Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020.
    package static let trustsPageCache = PlantedBugs(rawValue: 1 << 16)

    /// All injectable bugs, with their names.
    package static let catalogue: [(name: String, bug: PlantedBugs)] = [
        ("changes-membership-early", .changesMembershipEarly),
        ("commits-older-terms", .commitsOlderTerms),
        ("reads-without-quorum", .readsWithoutQuorum),
        ("learner-refuses-vote", .learnerRefusesVote),
        ("ignores-older-leader", .ignoresOlderLeader),
        ("probe-counts-as-match", .probeCountsAsMatch),
        ("quorum-of-unsorted", .quorumOfUnsorted),
        ("ignores-sessions", .ignoresSessions),
        ("leaves-before-commit", .leavesBeforeCommit),
        ("snapshot-demotes-voter", .snapshotDemotesVoter),
        ("wiped-keeps-identity", .wipedKeepsIdentity),
        ("truncates-without-conflict", .truncatesWithoutConflict),
        ("acknowledges-replaced-entries", .acknowledgesReplacedEntries),
        ("ignores-leader-contact", .ignoresLeaderContact),
        ("fresh-leader-reads", .freshLeaderReads),
        ("trusts-page-cache", .trustsPageCache),
    ]
}
