package import CoreTypes

/// The choice of nodes for the workers of a stream.
package enum MemberPlacement {
    /// Returns the node of each worker, of which the first is `home`, or nothing if there is no candidate.
    ///
    /// The numbers of workers on any two candidates differ by at most one. Within that limit, a worker returns to the
    /// node that wrote its share, or else to one with a copy of it.
    package static func nodes(
        count: Int,
        home: ReplicaID,
        candidates: [ReplicaID],
        shares: [CheckpointShare]
    ) -> [ReplicaID] {
        guard !candidates.isEmpty, count > 0 else { return [] }
        var (least, spare) = count.quotientAndRemainder(dividingBy: candidates.count)
        var loads = Dictionary(candidates.map { ($0, 0) }) { $1 }
        func take(_ node: ReplicaID) -> Bool {
            guard let load = loads[node], load < least || load == least && spare > 0 else { return false }
            if load == least { spare -= 1 }
            loads[node] = load + 1
            return true
        }
        var chosen = [ReplicaID?](repeating: nil, count: count)
        _ = take(home)
        chosen[0] = home
        // A checkpoint of another number of workers is read completely by all of them.
        let known = shares.count == count ? shares : []
        let ring = candidates.filter { $0 > home } + candidates.filter { $0 <= home }
        for place in known.indices.dropFirst() where take(known[place].writer) { chosen[place] = known[place].writer }
        for place in known.indices where chosen[place] == nil {
            chosen[place] = known[place].holders.first(where: take)
        }
        for place in chosen.indices where chosen[place] == nil {
            let node = ring.min { loads[$0, default: 0] < loads[$1, default: 0] } ?? home
            loads[node, default: 0] += 1
            chosen[place] = node
        }
        return chosen.map { $0 ?? home }
    }
}
