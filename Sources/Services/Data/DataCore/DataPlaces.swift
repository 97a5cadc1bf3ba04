package import CoreTypes

/// The set of nodes that replicate a cluster's data and share the work of processing it.
package struct DataPlaces: Hashable, Sendable {
    /// The local replica.
    package let itself: ReplicaID

    /// The replicas that are up, in ascending order, or an empty array if this process is disconnected from the others.
    package let all: [ReplicaID]

    /// The replicas, indexed by the names that programs use for them: node numbers, addresses and labels.
    package let names: [String: ReplicaID]

    /// The incarnation of this process, which changes whenever the other nodes declare it lost.
    ///
    /// It is nil between that declaration and the time when the process rejoins.
    package var incarnation: UInt64? = 0

    package init(itself: ReplicaID, all: [ReplicaID], names: [String: ReplicaID] = [:]) {
        self.itself = itself
        self.all = all
        self.names = names
    }

    /// Returns the node's non-unique names, which are its host name, its labels and the label values.
    package static func sharedNames(address: String, labels: [String]) -> [String] {
        let host = address[..<(address.lastIndex(of: ":") ?? address.endIndex)]
        let values = labels.map { $0.drop { $0 != "=" }.dropFirst() }
        // A numeric name always refers to a node number.
        return labels + ([host] + values).filter { UInt32($0) == nil }.map { String($0) }
    }

    /// Returns the replica whose name is stored in the given row, or nil if no replica with that name is up.
    package func named(in row: DataStore.Row) -> ReplicaID? {
        self.names[String(decoding: row.value, as: UTF8.self)].flatMap { self.all.contains($0) ? $0 : nil }
    }

    /// A per-bucket flag that is true if this process owns the bucket.
    ///
    /// When a node joins or leaves, only that node's buckets change owner. While nodes disagree about which nodes are
    /// up, two of them may do the same work, but only one of them can commit it.
    package var ownBuckets: [Bool] {
        (0..<DataKey.bucketCount).map { self.owner(of: $0) == self.itself }
    }

    package func owner(of bucket: Int) -> ReplicaID? {
        self.all.max { Self.weight(of: $0, for: bucket) < Self.weight(of: $1, for: bucket) }
    }

    private static func weight(of place: ReplicaID, for bucket: Int) -> UInt64 {
        var mixer = SplitMix64(seed: UInt64(place.node) << 32 | UInt64(bucket))
        return mixer.next()
    }
}
