internal import ConnectorKit
internal import CoreTypes

/// The combined list of an input's files across all nodes, where each node may hold only a subset.
///
/// A path denotes the same file on every node that has it. If two nodes list different sizes for a path, they must be
/// queried again, because the file may have grown.
struct UnitedFiles: Sendable {
    /// A listing that several nodes have in common.
    struct List: Sendable {
        var nodes: Set<ReplicaID>
        let splits: [Split]
    }

    /// A file for which some nodes have reported a smaller size than others.
    struct Doubt: Hashable, Sendable {
        /// The last split of the larger copy of the file.
        let split: Split
        let sides: Sides
    }

    struct Sides: Hashable, Sendable {
        let smaller: Set<ReplicaID>
        let larger: Set<ReplicaID>
    }

    /// One file, with its splits and the nodes that have it.
    private struct File {
        var splits: ArraySlice<Split>
        var nodes: Set<ReplicaID>

        /// The size of the file when it was listed.
        var size: Int64 { self.splits.last.map { $0.end ?? $0.start + $0.weightBytes } ?? 0 }
    }

    /// The splits of all files in path order, numbered from 0.
    private(set) var splits: [Split] = []
    private(set) var doubts: [Doubt] = []

    /// The distinct sets of nodes that hold the files.
    ///
    /// `siteIndices` maps each split to the set that holds its file.
    private(set) var sites: [Set<ReplicaID>] = []
    private var siteIndices: [Int] = []

    /// Merges the given listings, which may be in any order.
    ///
    /// The array may be empty.
    init(_ lists: [List]) {
        guard lists.count != 1 else {
            self.splits = lists[0].splits
            self.sites = [lists[0].nodes]
            self.siteIndices = Array(repeating: 0, count: self.splits.count)
            return
        }
        var files: [[UInt8]: File] = [:]
        for list in lists {
            for file in Self.files(of: list) { self.add(file, to: &files) }
        }
        var known: [Set<ReplicaID>: Int] = [:]
        for (_, file) in files.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            let site = known[file.nodes] ?? self.sites.count
            if site == self.sites.count {
                known[file.nodes] = site
                self.sites.append(file.nodes)
            }
            for split in file.splits {
                self.siteIndices.append(site)
                self.splits.append(split.renumbered(self.splits.count))
            }
        }
    }

    /// Returns the index in `sites` of the node set that holds the given split's file.
    func site(of split: Int) -> Int { self.siteIndices[split] }

    /// The splits of each site.
    var splitsBySite: [[Split]] {
        zip(self.splits, self.siteIndices).reduce(into: self.sites.map { _ in [] }) { $0[$1.1].append($1.0) }
    }

    /// Whether at least two nodes have files, and not the same ones.
    var isSpread: Bool { Set(self.sites).count > 1 }

    /// Adds nodes to the node set at the given index, because they have the same files.
    mutating func add(_ nodes: Set<ReplicaID>, to site: Int) { self.sites[site].formUnion(nodes) }

    private static let partPrefix = "part-000"

    /// A job output directory that contains part files from different runs on different nodes, if there is one.
    var dividedOutput: (directory: String, nodes: [ReplicaID])? { self.division(ofPartitions: false) }

    /// The warning about an output whose partitions are on different nodes, which only an appending job intends.
    var partitionWarning: String? {
        self.division(ofPartitions: true).map {
            "nodes \($0.nodes.list) have different partitions of '\($0.directory)', and all are read; a job overwrites "
                + "only the files of one node, so remove any results of earlier runs"
        }
    }

    private func division(ofPartitions: Bool) -> (directory: String, nodes: [ReplicaID])? {
        guard self.sites.count > 1 else { return nil }
        var known: [Substring: Set<ReplicaID>] = [:]
        for (split, site) in zip(self.splits, self.siteIndices) {
            guard let slash = split.resource.utf8.lastIndex(of: UInt8(ascii: "/")) else { continue }
            let name = split.resource[split.resource.index(after: slash)...]
            // A job pads the numbers of its parts, unlike a user who names files part-1 and part-2.
            guard name.hasPrefix(Self.partPrefix) else { continue }
            var directory = split.resource[..<slash]
            while ofPartitions, let last = directory.lastIndex(of: "/"), directory[last...].contains("=") {
                directory = directory[..<last]
            }
            let nodes = known[directory] ?? self.sites[site]
            if nodes != self.sites[site] { return (String(directory), nodes.union(self.sites[site]).sorted()) }
            known[directory] = nodes
        }
        return nil
    }

    private static func files(of list: List) -> [File] {
        var files: [File] = []
        var start = 0
        for index in list.splits.indices {
            let isLast = index + 1 == list.splits.count
            guard isLast || list.splits[index + 1].resource != list.splits[index].resource else { continue }
            files.append(File(splits: list.splits[start...index], nodes: list.nodes))
            start = index + 1
        }
        return files
    }

    /// Adds a file, keyed by the bytes of its path because names that look the same may differ.
    private mutating func add(_ file: File, to files: inout [[UInt8]: File]) {
        guard let path = file.splits.last.map({ Array($0.resource.utf8) }) else { return }
        guard var known = files[path] else {
            files[path] = file
            return
        }
        if known.size != file.size {
            let (larger, smaller) = known.size > file.size ? (known, file) : (file, known)
            if let split = larger.splits.last {
                let sides = Sides(smaller: smaller.nodes, larger: larger.nodes)
                self.doubts.append(Doubt(split: split, sides: sides))
            }
            known.splits = larger.splits
        }
        known.nodes.formUnion(file.nodes)
        files[path] = known
    }
}

/// An assignment of a job's workers to nodes that puts a reader beside as many input files as possible.
struct SitePlan: Hashable, Sendable {
    /// The node of each worker, by worker index.
    private(set) var nodes: [ReplicaID] = []

    /// For each worker, the nodes to which it can move without losing access to any of its files.
    private(set) var allowed: [Set<ReplicaID>] = []

    /// For each group of co-located files, the indices of the workers that can read them, or nil if all can.
    private(set) var places: [Set<Int>?] = []

    /// Assigns workers to nodes.
    ///
    /// - Parameters:
    ///   - sites: For each file, the nodes that have it.
    ///   - workerCount: The number of workers, at least 1.
    ///   - readerCount: The number of workers that read, which are those with the lowest indices.
    ///   - before: The nodes of the workers in the job's previous run, which are reused if they still cover all files.
    init(_ sites: [Set<ReplicaID>], workerCount: Int, readerCount: Int, before: [ReplicaID] = []) {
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
