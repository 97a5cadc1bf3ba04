internal import ConnectorKit

/// The name of a followed file that one particular node reads.
struct NodeSplitName: Hashable {
    let node: UInt32

    /// The name on that node.
    let local: String

    /// Whether the node is down, so that this run only keeps the split's position; checkpoints omit this mark.
    var isDormant: Bool = false

    private static let dormantPrefix: String = "absent-"

    var text: String {
        (self.isDormant ? Self.dormantPrefix : "") + NodePath(node: self.node, path: self.local).description
    }
}

extension NodeSplitName {
    init?(_ text: String) {
        let isDormant = text.hasPrefix(Self.dormantPrefix)
        guard let path = NodePath(isDormant ? String(text.dropFirst(Self.dormantPrefix.count)) : text) else {
            return nil
        }
        self.init(node: path.node, local: path.path, isDormant: isDormant)
    }
}

/// The decision which nodes follow the files of a source, and which of them continues each split of a checkpoint.
struct FollowLayout {
    /// The nodes that follow files, one for each disk, with the splits that they continue.
    ///
    /// Each split has its name on that node, and its name in the checkpoint as its former name.
    private(set) var followers: [UInt32: [StreamSplit]] = [:]

    /// The splits of the nodes that are down.
    private(set) var dormant: [UInt32: [StreamSplit]] = [:]

    /// The nodes that are down and have files that the stream has been reading.
    private(set) var holders: [UInt32] = []

    /// The nodes that had such files, and no longer belong to the job.
    private(set) var removed: [UInt32] = []

    /// Whether every worker can open the files itself, so that the names of the splits need no node.
    private(set) var isLocal: Bool

    /// The number of a node's files that are compared to find another node that has them.
    private static let sampleLimit: Int = 256

    /// Makes the decision; `recognise` compares splits with the files of a node.
    init(
        _ selection: FileSelection,
        _ survey: DirectorySurvey,
        recalled: [StreamSplit],
        recognise: ([String], UInt32) throws(ConnectorError) -> [Recognition]
    ) throws(ConnectorError) {
        var groups: [UInt32?: [StreamSplit]] = [:]
        for split in recalled {
            let name = NodeSplitName(split.name)
            groups[name?.node, default: []].append(split.renamed(name?.local ?? split.name))
        }
        self.isLocal =
            !selection.isPerNode && groups.keys.allSatisfy { $0 == nil } && (survey.isOneDisk || !survey.older.isEmpty)
        if self.isLocal, survey.absent.isEmpty || survey.isEvidentlyShared || !survey.older.isEmpty { return }
        var disks: Set<String> = []
        let rank = { (node: UInt32) -> (Int, UInt32) in (groups[node] != nil ? 0 : node == survey.own ? 1 : 2, node) }
        for (node, probe) in survey.probes.sorted(by: { rank($0.key) < rank($1.key) }) {
            let isNew = probe.missing.count < selection.patterns.count && disks.insert(probe.disk).inserted
            if isNew || groups[node] != nil { self.followers[node] = groups.removeValue(forKey: node) ?? [] }
        }
        for (node, splits) in groups.sorted(by: { $0.key ?? 0 < $1.key ?? 0 }) {
            let live = splits.filter { FileBookmark($0)?.isRetired == false }.map(\.name).sorted()
            var verdicts: [UInt32: [Recognition]] = [:]
            for follower in self.followers.keys.sorted() where !live.isEmpty {
                verdicts[follower] = try recognise(live.suffix(Self.sampleLimit), follower)
            }
            if let heir = Self.heir(of: node, verdicts, isPerNode: selection.isPerNode) {
                self.followers[heir]? += splits
            } else {
                self.keep(splits, of: node, areLive: !live.isEmpty, survey)
            }
        }
        if !self.dormant.isEmpty { self.isLocal = false }
    }

    /// Returns the node that has the same files as an absent one, or the files of splits that name no node.
    private static func heir(of node: UInt32?, _ verdicts: [UInt32: [Recognition]], isPerNode: Bool) -> UInt32? {
        let scores = verdicts.compactMapValues { found -> (Int, Int)? in
            let (originals, same) = (found.count { $0 == .original }, found.count(where: \.isSame))
            let isHeir =
                node == nil ? same > 0 : isPerNode ? originals == found.count : originals > 0 || same == found.count
            return isHeir ? (originals, same) : nil
        }
        return scores.sorted { $0.key < $1.key }.max { $0.value < $1.value }?.key
    }

    private mutating func keep(_ splits: [StreamSplit], of node: UInt32?, areLive: Bool, _ survey: DirectorySurvey) {
        if let node, !survey.absent.contains(node) {
            if areLive { self.removed.append(node) }
        } else if let absent = node ?? (areLive ? survey.absent.first : nil) {
            self.dormant[absent, default: []] += splits
            if areLive { self.holders += node == nil ? survey.absent : [absent] }
        } else {
            // The files were rotated or removed, and their follower reports what it cannot find.
            let nodes = self.followers.keys.sorted()
            guard let heir = nodes.first(where: { survey.probes[$0]?.hasFiles == true }) ?? nodes.first else { return }
            self.followers[heir]? += splits
        }
    }
}

/// The decision which of the files that several nodes have under one path is read.
struct CopyRule {
    enum Verdict: Hashable {
        case read
        /// The file is a copy of one that the given node reads, or is about to discover.
        case copy(of: UInt32)
        case differs(from: UInt32)
    }

    /// The nodes whose copy at each location is not read.
    private var skipped: [String: Set<UInt32>] = [:]

    /// Judges a new file of a node, given how the files of the other nodes compare with it.
    ///
    /// A node leaves its file to any other node that has not done the same, so the last copy is read.
    mutating func judge(_ location: String, on node: UInt32, others: [UInt32: Recognition]) -> Verdict {
        let readers = others.filter { self.skipped[location]?.contains($0.key) != true }
        if let reader = readers.filter({ $0.value.isSame }).keys.min() {
            self.skipped[location, default: []].insert(node)
            return .copy(of: reader)
        }
        if let other = readers.filter({ $0.value == .different }).keys.min() { return .differs(from: other) }
        self.skipped[location] = nil
        return .read
    }
}
