/// The nodes that exchange eventually consistent data.
package struct EventualMembers: Hashable, Sendable {
    /// The nodes that store buckets.
    package var replicas: [UInt32]

    /// The nodes that can read and write data but store no buckets.
    ///
    /// These are programs that have joined the cluster and nodes that are leaving it.
    package var clients: [UInt32]

    package init(replicas: [UInt32], clients: [UInt32] = []) {
        (self.replicas, self.clients) = (replicas.sorted(), clients.sorted())
    }
}

/// The assignment of buckets to nodes by rendezvous hashing, which moves as few buckets as possible when the members
/// change.
struct Placement: Sendable {
    let members: EventualMembers

    /// For each bucket, the replicas in order of preference.
    private let rankings: [[UInt32]]

    init(_ members: EventualMembers) {
        self.members = members
        guard members.replicas.count > 1 else {
            self.rankings = Array(repeating: members.replicas, count: HashedKey.bucketCount)
            return
        }
        self.rankings = (0..<UInt64(HashedKey.bucketCount)).map { bucket in
            members.replicas.sorted { mix(bucket << 32 | UInt64($0)) < mix(bucket << 32 | UInt64($1)) }
        }
    }

    /// Returns whether every replica stores every bucket.
    ///
    /// A replication factor of 0 means all nodes.
    @inline(__always)
    func isFull(_ replication: Int) -> Bool { replication == 0 || replication >= self.members.replicas.count }

    func owners(of bucket: Int, replication: Int) -> ArraySlice<UInt32> {
        self.rankings[bucket].prefix(replication == 0 ? .max : replication)
    }

    @inline(__always)
    func isOwner(_ node: UInt32, of bucket: Int, replication: Int) -> Bool {
        self.isFull(replication)
            ? self.members.replicas.contains(node) : self.owners(of: bucket, replication: replication).contains(node)
    }
}
