internal import ConnectorKit
internal import CoreTypes
internal import Environment
internal import JobExecution
internal import Platform
internal import WorkerService

/// One attempt to collect the files of an input from all nodes that are up.
struct ClusterListing {
    typealias Lister = ([String]) throws(ConnectorError) -> [Split]

    let listing: FileListing
    private let selection: FileSelection
    private let directories: DirectorySurvey
    private let own: ReplicaID
    private let nodes: [ReplicaID]
    private let survey: FileSurvey

    /// The number of nodes whose files are input, including those that are down.
    let nodeCount: Int

    /// The nodes that are down, or did not list their files.
    private(set) var absent: [UInt32]

    /// The explanation of a pattern that matches nothing on any node that is up.
    private(set) var missing: String?

    /// The fingerprints of a sample of each site's files, as far as they were compared.
    private(set) var contents: [Int: [UInt64]] = [:]

    /// The warnings of the other nodes' listings, such as those about skipped directories.
    private(set) var remarks: [String] = []

    /// Whether the whole input is output that this run of the program has written.
    private(set) var isOwnOutput: Bool = false

    /// The maximum number of sites (sets of nodes that have the same files) to verify.
    ///
    /// The limit is exceeded only if files are being added and removed.
    private static let settledSites = 64

    /// The number of attempts to obtain matching fingerprints from all nodes, because a file may be changing.
    private static let comparisonTries = 3

    init(
        _ listing: FileListing,
        _ selection: FileSelection,
        _ directories: DirectorySurvey,
        _ roster: NodeRoster,
        _ survey: FileSurvey
    ) {
        self.listing = listing
        self.selection = selection
        self.directories = directories
        self.own = roster.own
        self.nodes = roster.present.filter { !directories.absent.contains($0.node) }
        self.survey = survey
        self.absent = directories.absent
        self.nodeCount = self.nodes.count + directories.absent.count
    }

    /// Unites the listings of the nodes; `outputs` are the paths that the program's earlier jobs have written.
    mutating func run(outputs: [String], local: Lister) throws(ConnectorError) -> UnitedFiles {
        guard !self.selection.isPerNode else { return try self.filesOfEachNode(local: local) }
        var lists: [UnitedFiles.List] = []
        var rest: FilePatterns? = self.listing.input
        for directory in outputs {
            guard let part = rest?.within(directory), let splits = try? local(part.patterns) else { continue }
            lists.append(self.ownList(splits, of: part, in: directory))
            rest = rest?.without(directories: [directory])
        }
        self.isOwnOutput = rest == nil
        if let rest {
            lists += try self.lists(of: self.listing.of(rest), local: local)
        }
        var input = UnitedFiles(lists)
        guard !self.directories.isOneDisk || lists.count > 1 else { return input }
        try self.settleDoubts(of: input, self.listing)
        self.contents = try self.settleSites(of: &input, self.listing)
        if !self.directories.isOneDisk, let divided = input.dividedOutput {
            throw Self.problem(
                "nodes \(divided.nodes.list) have results of different runs in '\(divided.directory)'; remove the old "
                    + "results; \(FileSelection.perNodeAdvice)"
            )
        }
        if !self.directories.isOneDisk, !self.isOwnOutput { try self.checkPartitions(of: input, outputs: outputs) }
        return input
    }

    /// Throws if several nodes have complete but different results in a partitioned directory.
    ///
    /// A job overwrites only the files of one node, so all but one of them may be outdated.
    private func checkPartitions(of input: UnitedFiles, outputs: [String]) throws(ConnectorError) {
        let results = input.partitionedOutputs.sorted { $0.key < $1.key }.prefix(Self.settledSites)
        let divided: String? = input.dividedPartitions
        for (directory, holders) in results where !outputs.contains(NodePath.path(of: String(directory))) {
            guard divided == String(directory) || !holders.isSuperset(of: self.nodes) else { continue }
            let marker = FilePatterns(patterns: ["\(directory)/_SUCCESS"], isRecursive: false)
            let locality = self.survey.locality(of: marker.parts, among: self.nodes, isVital: false)
            let complete: [ReplicaID] = self.nodes.filter { locality.input(of: $0) != nil }
            guard complete.count > 1, divided == String(directory) || !holders.isSuperset(of: complete) else {
                continue
            }
            throw Self.problem(
                "nodes \(complete.list) have results of different runs in '\(directory)'; remove the old results; "
                    + FileSelection.perNodeAdvice
            )
        }
    }

    // MARK: Listing

    /// Names the files of each disk after its first node, so that equal paths are different files.
    private mutating func filesOfEachNode(local: Lister) throws(ConnectorError) -> UnitedFiles {
        guard self.directories.older.isEmpty else {
            throw Self.problem(
                "cannot read a file of each node until the upgrade of \(self.directories.older.nodeList)"
            )
        }
        let lists = try self.lists(of: self.listing, local: local)
        var disks: Set<String?> = []
        let named = self.nodes.compactMap { node -> UnitedFiles.List? in
            guard let list = lists.first(where: { $0.nodes.contains(node) }),
                disks.insert(self.directories.probes[node.node]?.disk).inserted
            else { return nil }
            return Self.list(list.splits, onlyOn: node)
        }
        return UnitedFiles(named)
    }

    private static func list(_ splits: [Split], onlyOn node: ReplicaID) -> UnitedFiles.List {
        let named = splits.map {
            $0.renumbered($0.id.rawValue, resource: NodePath(node: node.node, path: $0.resource).description)
        }
        return UnitedFiles.List(nodes: [node], splits: named)
    }

    /// Returns the program's own output, together with the nodes that share its directory.
    private func ownList(_ splits: [Split], of input: FilePatterns, in directory: String) -> UnitedFiles.List {
        let others = self.nodes.filter { $0 != self.own }
        let isShared = self.directories.isOneDisk && self.nodes.contains(self.own)
        let sharing: Set<ReplicaID> = isShared ? Set(others) : self.survey.sharing(directory, among: others)
        let apart = others.filter { !sharing.contains($0) }
        let locality = self.survey.locality(of: input.parts, among: apart, isVital: true)
        // A worker on a node with the output of an earlier run must not mistake that for its input.
        let isAmbiguous =
            apart.contains { locality.input(of: $0) != nil } || sharing.isEmpty && !self.nodes.contains(self.own)
        return isAmbiguous
            ? Self.list(splits, onlyOn: self.own) : UnitedFiles.List(nodes: sharing.union([self.own]), splits: splits)
    }

    /// Returns the nodes' file listings, without duplicates; `local` returns nil to have this node asked like any other.
    mutating func lists(
        of listing: FileListing,
        local: ([String]) throws(ConnectorError) -> [Split]?
    ) throws(ConnectorError) -> [UnitedFiles.List] {
        let locality = self.survey.locality(of: listing.input.parts, among: self.nodes, isVital: true)
        if let reason = locality.unreadable { throw Self.problem(reason) }
        var lists: [UInt64: UnitedFiles.List] = [:]
        var gone = locality.silent
        let groups = Dictionary(grouping: self.nodes.filter { !gone.contains($0) }) { locality.input(of: $0) }
        for (input, group) in groups {
            // A node that sees none of the input has nothing to list.
            guard let input else { continue }
            let order = ListCommand(listing: listing.of(input), number: SystemEntropy().next())
            var others = group
            if let own = group.firstIndex(of: self.own), let splits = try local(input.patterns) {
                lists[splits.digest, default: UnitedFiles.List(nodes: [], splits: splits)].nodes.insert(group[own])
                others.remove(at: own)
            }
            let digests = self.survey.ask(.files(order, from: .max), of: others)
            self.addRemarks(of: order, on: Array(digests.keys))
            for node in others {
                guard let reply = digests[node] else {
                    gone.append(node)
                    continue
                }
                let digest = try Self.digest(in: reply, from: node)
                if lists[digest] == nil, let splits = try self.survey.list(order, on: node) {
                    lists[digest] = UnitedFiles.List(nodes: [], splits: splits)
                }
                if lists[digest]?.nodes.insert(node) == nil { gone.append(node) }
            }
        }
        self.absent = (self.absent + gone.map(\.node)).sorted()
        self.missing =
            locality.without(gone).problem
            ?? (lists.isEmpty ? "no node has listed '\(listing.input.summary)'; try again" : nil)
        return lists.sorted { $0.key < $1.key }.map(\.value)
    }

    private mutating func addRemarks(of order: ListCommand, on nodes: [ReplicaID]) {
        let disk: String? = self.nodes.contains(self.own) ? self.directories.probes[self.own.node]?.disk : nil
        let apart: [ReplicaID] = nodes.filter { self.directories.probes[$0.node].map { $0.disk != disk } == true }
        guard !apart.isEmpty else { return }
        let replies = self.survey.ask(.file(.remarks(order.number)), of: apart)
        for node in apart.sorted() {
            guard case .bytes(let bytes)? = replies[node] else { continue }
            self.remarks += bytes.split(separator: 0).map { "node \(node): " + String(decoding: $0, as: UTF8.self) }
        }
    }

    private static func digest(in reply: NodeReply, from node: ReplicaID) throws(ConnectorError) -> UInt64 {
        switch reply {
        case .splits(_, _, let digest): return digest
        case .unseen(let reason), .problem(let reason): throw .reported(reason, by: node)
        default: throw .reported("it sent an unexpected response", by: node)
        }
    }

    private func isSilent(_ node: ReplicaID) -> ConnectorError {
        let message =
            "node \(node) is up but did not list its files for '\(self.selection.summary)'; submit the job again, or remove the "
            + "node"
        return ConnectorError(.external, retry: .never, message)
    }

    private static func problem(_ message: String) -> ConnectorError {
        ConnectorError(.user, retry: .never, message)
    }

    // MARK: Verification

    /// Compares the nodes' fingerprints of files that should be identical, or returns nil if the reference node is
    /// gone.
    ///
    /// Throws an error if the files differ or a node does not respond.
    private func inspect(
        at splits: [Split],
        _ listing: FileListing,
        on nodes: Set<ReplicaID>,
        as reference: ReplicaID
    ) throws(ConnectorError) -> (locality: FileLocality, contents: [UInt64])? {
        var tries = 1
        while true {
            let asked = nodes.union([reference]).sorted()
            let locality = self.survey.locality(of: splits, listing, among: asked, isVital: true)
            if let silent = asked.first(where: { !locality.knows($0) && self.survey.isAwaited($0) }) {
                throw self.isSilent(silent)
            }
            guard let contents = locality.seeing[reference] else { return nil }
            let other = locality.seeing.filter { nodes.contains($0.key) && $0.value != contents }.min {
                $0.key < $1.key
            }
            guard let other else { return (locality, contents) }
            // The file may have been written to between the reads.
            tries += 1
            if tries <= Self.comparisonTries { continue }
            let index = zip(contents, other.value).enumerated().first { $1.0 != $1.1 }?.offset ?? 0
            throw FileSelection.ambiguity(
                "'\(splits[index].resource)' differs between node \(other.key) and node \(reference)"
            )
        }
    }

    /// Verifies that files which are larger on other nodes have only been appended to.
    private func settleDoubts(of input: UnitedFiles, _ listing: FileListing) throws(ConnectorError) {
        for (sides, doubts) in Dictionary(grouping: input.doubts, by: \.sides) {
            let splits = doubts.prefix(FileViewer.pageCount).map(\.split)
            guard let reference = sides.larger.min(),
                let (locality, _) = try self.inspect(at: splits, listing, on: sides.smaller, as: reference)
            else { continue }
            guard let other = locality.blind.min(by: { $0.key < $1.key }) else { continue }
            // The first part of the reason names the file.
            let what = other.value.split(separator: ":").first ?? "cannot read a file"
            throw FileSelection.ambiguity(
                "node \(other.key) \(what), or its copy differs from the one that other nodes listed"
            )
        }
    }

    /// Verifies that files under the same path are identical on all their nodes, and adds nodes on which the files have
    /// appeared since the listing.
    ///
    /// - Returns: For each site (a set of nodes with the same files), the fingerprints of a sample of its files.
    private func settleSites(
        of input: inout UnitedFiles,
        _ listing: FileListing
    ) throws(ConnectorError) -> [Int: [UInt64]] {
        let seeing = input.sites.reduce(into: Set<ReplicaID>()) { $0.formUnion($1) }
        var contents: [Int: [UInt64]] = [:]
        for (site, all) in input.splitsBySite.enumerated().prefix(Self.settledSites) {
            let own = input.sites[site]
            let splits = FileSurvey.sample(of: all)
            guard let reference = own.min(), let found = try self.inspect(at: splits, listing, on: own, as: reference)
            else {
                continue
            }
            contents[site] = found.contents
            guard own != seeing else { continue }
            let rest = seeing.subtracting(own).sorted()
            let others = self.survey.locality(of: splits, listing, among: rest, isVital: true)
            input.add(others.agreeing(with: found.contents), to: site)
        }
        return contents
    }
}
