package import CoreTypes

/// Who has the data of a cluster, and shares the work on them.
package struct DataPlaces: Hashable, Sendable {
    /// The process that looks.
    package let itself: ReplicaID

    /// All that are up, in ascending order; empty where this one has lost touch with the others.
    package let all: [ReplicaID]

    /// What programs call each of them: its number, its address, its labels.
    package let names: [String: ReplicaID]

    /// Another one whenever the others have given this process up, and told everybody that it was lost; nil until it is back.
    package var life: UInt64? = 0

    package init(itself: ReplicaID, all: [ReplicaID], names: [String: ReplicaID] = [:]) {
        self.itself = itself
        self.all = all
        self.names = names
    }

    /// What a node is called besides its number and address, and others may be too: its host, its labels and their values.
    package static func sharedNames(address: String, labels: [String]) -> [String] {
        let host = address[..<(address.lastIndex(of: ":") ?? address.endIndex)]
        let values = labels.map { $0.drop { $0 != "=" }.dropFirst() }
        // A number is always that of a node.
        return labels + ([host] + values).filter { UInt32($0) == nil }.map { String($0) }
    }

    /// Who is called as a row says; nil where nobody is who is up.
    package func named(in row: DataStore.Row) -> ReplicaID? {
        self.names[String(decoding: row.value, as: UTF8.self)].flatMap { self.all.contains($0) ? $0 : nil }
    }

    /// For each bucket whether this process does the work on it.
    ///
    /// Where one comes or goes, only its own buckets change hands. While nodes disagree about who is up, two may work on the same
    /// thing: the log takes the work of one of them.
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
