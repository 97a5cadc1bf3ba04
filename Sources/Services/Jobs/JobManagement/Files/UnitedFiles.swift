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

    /// A directory whose partitions are on different nodes, if there is one.
    var dividedPartitions: String? { self.division(ofPartitions: true)?.directory }

    /// The directories that contain the partitions of a job's output, with the nodes that have the first of them.
    var partitionedOutputs: [Substring: Set<ReplicaID>] {
        var outputs: [Substring: Set<ReplicaID>] = [:]
        for (split, site) in zip(self.splits, self.siteIndices) where split.resource.utf8.contains(UInt8(ascii: "=")) {
            guard let directory = Self.output(of: split, isPartitioned: true), outputs[directory] == nil,
                directory != Self.output(of: split, isPartitioned: false)
            else { continue }
            outputs[directory] = self.sites[site]
        }
        return outputs
    }

    private func division(ofPartitions: Bool) -> (directory: String, nodes: [ReplicaID])? {
        guard self.sites.count > 1 else { return nil }
        var known: [Substring: Set<ReplicaID>] = [:]
        for (split, site) in zip(self.splits, self.siteIndices) {
            guard let directory = Self.output(of: split, isPartitioned: ofPartitions) else { continue }
            let nodes = known[directory] ?? self.sites[site]
            if nodes != self.sites[site] { return (String(directory), nodes.union(self.sites[site]).sorted()) }
            known[directory] = nodes
        }
        return nil
    }

    /// Returns the output directory of the job that has written a file, or nil if it is no part file.
    private static func output(of split: Split, isPartitioned: Bool) -> Substring? {
        guard let slash = split.resource.utf8.lastIndex(of: UInt8(ascii: "/")) else { return nil }
        // A job pads the numbers of its parts, unlike a user who names files part-1 and part-2.
        guard split.resource[split.resource.index(after: slash)...].hasPrefix(Self.partPrefix) else { return nil }
        var directory = split.resource[..<slash]
        while isPartitioned, let last = directory.lastIndex(of: "/"), directory[last...].contains("=") {
            directory = directory[..<last]
        }
        return directory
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
