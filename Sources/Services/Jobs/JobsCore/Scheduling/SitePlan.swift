package import CoreTypes

/// An assignment of a job's workers to nodes that puts a reader beside as many input files as possible.
package struct SitePlan: Hashable, Sendable {
    /// The node of each worker, by worker index.
    package private(set) var nodes: [ReplicaID] = []

    /// For each worker, the nodes to which it can move without losing access to any of its files.
    package private(set) var allowed: [Set<ReplicaID>] = []

    /// For each group of co-located files, the indices of the workers that can read them, or nil if all can.
    package private(set) var places: [Set<Int>?] = []

    /// Assigns workers to nodes.
    ///
    /// - Parameters:
    ///   - sites: For each file, the nodes that have it.
    ///   - workerCount: The number of workers, at least 1.
    ///   - readerCount: The number of workers that read, which are those with the lowest indices.
    ///   - before: The nodes of the workers in the job's previous run, which are reused if they still cover all files.
    package init(_ sites: [Set<ReplicaID>], workerCount: Int, readerCount: Int, before: [ReplicaID] = []) {
        let seeing = sites.reduce(into: Set<ReplicaID>()) { $0.formUnion($1) }
        guard !seeing.isEmpty else { return }
        if before.count == workerCount, before.allSatisfy({ seeing.contains($0) }),
            sites.allSatisfy({ site in before.prefix(readerCount).contains { site.contains($0) } })
        {
            self.nodes = before
        } else {
            let order = seeing.sorted()
            let chosen = Self.cover(sites, with: order)
            let turn = chosen + order.filter { !chosen.contains($0) }
            self.nodes = (0..<workerCount).map { turn[$0 % turn.count] }
        }
        self.allowed = self.nodes.map { node in
            let own = sites.filter { $0.contains(node) }
            return seeing.filter { other in own.allSatisfy { $0.contains(other) } }
        }
        self.places = sites.map { site in
            let places = (0..<readerCount).filter { site.contains(self.nodes[$0]) }
            return places.count == readerCount ? nil : Set(places)
        }
    }

    /// Computes a greedy set cover, which is a small set of nodes that together hold all files.
    ///
    /// Each step picks the first node that covers the most remaining sites.
    private static func cover(_ sites: [Set<ReplicaID>], with nodes: [ReplicaID]) -> [ReplicaID] {
        var open = sites
        var chosen: [ReplicaID] = []
        while !open.isEmpty {
            let counts = nodes.map { node in open.count { $0.contains(node) } }
            guard let most = counts.max(), most > 0, let index = counts.firstIndex(of: most) else { break }
            chosen.append(nodes[index])
            open.removeAll { $0.contains(nodes[index]) }
        }
        return chosen
    }
}
