internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobExecution
internal import Platform
internal import WorkerService

/// The input files of a cluster's batch job, collected from all nodes that may run its workers.
///
/// Each file is read on a node that has it.
struct ClusterFiles: SpreadSource, ForwardingSource {
    private let input: FilePatterns

    /// This node's local view of the source.
    let base: any Source
    private let connectors: any ConnectorResolver
    private let workers: JobWorkers
    private let survey: FileSurvey
    private let inputSites: InputSites

    /// The output directories of the program's earlier jobs.
    ///
    /// On other nodes, they may still contain files from an earlier run.
    private let outputs: [String]

    /// The maximum number of sites (sets of nodes that have the same files) to verify.
    ///
    /// The limit is exceeded only if files are being added and removed.
    private static let settledSites = 64

    /// The number of attempts to obtain matching fingerprints from all nodes, because a file may be changing.
    private static let comparisonTries = 3

    init(
        _ input: FilePatterns,
        _ source: any Source,
        _ connectors: any ConnectorResolver,
        for workers: JobWorkers,
        survey: FileSurvey,
        sites: InputSites,
        outputs: [String]
    ) {
        self.connectors = connectors
        self.input = input
        self.base = source
        self.workers = workers
        self.survey = survey
        self.inputSites = sites
        self.outputs = outputs
    }

    // The files of this node do not represent those of the cluster.
    func missingInput() throws(ConnectorError) -> String? { nil }
    func sampleSplits() -> [Split] { [] }

    func evidence(
        of splits: [Split],
        _ request: InspectionRequest,
        local: TableScan,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> TableEvidence? {
        try SpreadInspection(input: self.input, workers: self.workers, survey: self.survey)
            .evidence(of: splits, request, local: local, noting: note)
    }

    /// Lists the splits of all nodes that may run workers, and arranges for each to be read on a node that has its
    /// file.
    func enumerateSplits(
        framing: Framing,
        targetBytes: Int64,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        guard self.input.parts.count == self.input.patterns.count else {
            let message =
                "cannot read '\(self.input.summary)' on a cluster: it mixes the nodes' own files with remote ones; copy "
                + "the files to the bucket, or use two sources in a dataflow"
            throw ConnectorError(.user, retry: .never, message)
        }
        let listing = FileListing(input: self.input, framing: framing, targetBytes: targetBytes)
        let nodes = self.waitForNodes(noting: note)
        var lists: [UnitedFiles.List] = []
        for directory in self.outputs {
            guard let part = self.input.within(directory) else { continue }
            lists.append(try self.ownList(of: listing.of(part), in: directory, among: nodes, noting: note))
        }
        if let rest = self.input.without(directories: self.outputs) {
            lists += try self.lists(of: listing.of(rest), among: nodes, noting: note)
        }
        var input = UnitedFiles(lists)
        try self.settleDoubts(of: input, listing)
        let contents = try self.settleSites(of: &input, listing)
        if let divided = input.dividedOutput {
            throw Self.problem(
                "nodes \(divided.nodes.list) have results of different runs in '\(divided.directory)'; remove the old "
                    + "results, or choose nodes with --on"
            )
        }
        try self.place(input, listing, contents)
        // Do not record files that the program writes itself, because a new run recreates them.
        let foreign = input.sites.indices.filter { site in
            self.outputs.isEmpty
                || input.splits(of: site).contains { split in
                    !self.outputs.contains { FilePatterns.isInside(split.resource, in: $0) }
                }
        }
        // Files that are visible on all nodes may be on a shared file system, so nodes that join later may see them
        // too.
        self.inputSites.add(foreign.map { input.sites[$0] }.filter { !$0.isSuperset(of: nodes) })
        let up = self.workers.candidates
        let blind = nodes.filter { node in up.contains(node) && !input.sites.contains { $0.contains(node) } }
        if !blind.isEmpty, !input.splits.isEmpty {
            note(
                "no worker runs on node\(blind.count == 1 ? "" : "s") \(blind.list): '\(self.summary)' is not visible "
                    + "there"
            )
        }
        return input.splits
    }

    // MARK: Listing

    private static let waitMilliseconds: Int64 = 500

    /// Waits until at least one node is eligible to run workers, and returns the eligible nodes.
    ///
    /// Returns only this node if the job is no longer needed.
    private func waitForNodes(noting note: (String) -> Void) -> [ReplicaID] {
        let own = self.workers.ownNode
        var hasNoted = false
        while true {
            let nodes = self.workers.candidates
            if !nodes.isEmpty { return nodes }
            // If no nodes are known yet, this node is the only candidate.
            guard let want = self.workers.want, self.survey.isAwaited(own) else { return [own] }
            if !hasNoted { note("is waiting for \(want)") }
            hasNoted = true
            Wakeup().wait(milliseconds: Self.waitMilliseconds)
        }
    }

    private func listHere(
        _ listing: FileListing,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        let isWhole = listing.input == self.input
        let source = isWhole ? self.base : try self.connectors.makeSource(listing.input.settings)
        return try source.enumerateSplits(
            framing: listing.framing,
            targetBytes: listing.targetBytes,
            noting: note
        )
    }

    /// Returns this node's file listing, together with the nodes that share the given directory.
    private func ownList(
        of listing: FileListing,
        in directory: String,
        among nodes: [ReplicaID],
        noting note: (String) -> Void
    ) throws(ConnectorError) -> UnitedFiles.List {
        let splits = try self.listHere(listing, noting: note)
        let own = self.workers.ownNode
        var seeing = nodes.contains(own) ? Set([own]) : []
        let others = nodes.filter { $0 != own }
        if !others.isEmpty { seeing.formUnion(self.survey.sharing(directory, among: others)) }
        guard !seeing.isEmpty else {
            throw Self.problem(
                "none of the nodes that may run the job can access '\(directory)', which is on node \(own)"
            )
        }
        return UnitedFiles.List(nodes: seeing, splits: splits)
    }

    /// Returns the nodes' file listings, without duplicates.
    private func lists(
        of listing: FileListing,
        among nodes: [ReplicaID],
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [UnitedFiles.List] {
        guard nodes != [self.workers.ownNode] else {
            return [UnitedFiles.List(nodes: Set(nodes), splits: try self.listHere(listing, noting: note))]
        }
        let locality = self.survey.locality(of: listing.input.parts, among: nodes, isVital: true)
        if let reason = locality.problem { throw Self.problem(reason) }
        var lists: [UInt64: UnitedFiles.List] = [:]
        var gone = locality.silent
        for (input, group) in Dictionary(grouping: nodes.filter { !gone.contains($0) }, by: { locality.input(of: $0) })
        {
            // A node that sees none of the input has nothing to list.
            guard let input else { continue }
            let order = ListCommand(listing: listing.of(input), number: SystemEntropy().next())
            var others = group
            if input == self.input, let own = group.firstIndex(of: self.workers.ownNode) {
                let splits = try self.listHere(order.listing, noting: note)
                lists[splits.digest, default: UnitedFiles.List(nodes: [], splits: splits)].nodes.insert(group[own])
                others.remove(at: own)
            }
            let digests = self.survey.digests(of: order, among: others)
            for node in others {
                guard let reply = digests[node] else {
                    gone.append(node)
                    continue
                }
                let digest = try Self.value(of: reply, from: node)
                if lists[digest] == nil, let splits = try self.take(order, from: node) {
                    lists[digest] = UnitedFiles.List(nodes: [], splits: splits)
                }
                if lists[digest]?.nodes.insert(node) == nil { gone.append(node) }
            }
        }
        guard !nodes.allSatisfy({ gone.contains($0) }) || nodes.contains(where: self.workers.candidates.contains) else {
            return try self.lists(of: listing, among: self.waitForNodes(noting: note), noting: note)
        }
        try self.report(gone, noting: note)
        // Files that existed only on the nodes that went down are now missing.
        if let reason = locality.without(gone).problem { throw Self.problem(reason) }
        return lists.sorted { $0.key < $1.key }.map(\.value)
    }

    /// Fetches the splits that the given node lists, or returns nil if the node does not respond.
    private func take(_ order: ListCommand, from node: ReplicaID) throws(ConnectorError) -> [Split]? {
        guard let result = self.survey.list(order, on: node) else { return nil }
        return try Self.value(of: result, from: node)
    }

    private static func value<Value>(
        of result: Result<Value, FileVisibilityError>,
        from node: ReplicaID
    ) throws(ConnectorError) -> Value {
        switch result {
        case .success(let value): return value
        case .failure(let blindness): throw Self.problem("node \(node) reports: \(blindness.reason)")
        }
    }

    /// Warns about nodes that have not returned a file listing.
    ///
    /// Throws an error if one of them is still up, because its files would be omitted.
    private func report(_ nodes: [ReplicaID], noting note: (String) -> Void) throws(ConnectorError) {
        let up = self.workers.candidates
        if let silent = nodes.first(where: { up.contains($0) }) { throw self.isSilent(silent) }
        if !nodes.isEmpty {
            note("files that exist only on node \(nodes.list) are skipped: the node went down before listing them")
        }
    }

    private func isSilent(_ node: ReplicaID) -> ConnectorError {
        let message =
            "node \(node) is up but did not list its files for '\(self.summary)'; submit the job again, or remove the "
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
            let up = self.workers.candidates
            if let silent = asked.first(where: { !locality.knows($0) && up.contains($0) }) {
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
            throw Self.isAmbiguous(
                "'\(splits[index].resource)' differs between node \(other.key) and node \(reference)"
            )
        }
    }

    private static func isAmbiguous(_ what: String) -> ConnectorError {
        self.problem(
            "nodes have different files under the same path, so the input is ambiguous: \(what); give the files "
                + "different names, or choose nodes with --on"
        )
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
            throw Self.isAmbiguous(
                "node \(other.key) \(what), or its copy differs from the one that other nodes listed"
            )
        }
    }

    /// Verifies that files under the same path are identical on all their nodes, and adds nodes on which the files have
    /// appeared since the listing.
    ///
    /// - Returns: For each site (a set of nodes with the same files), the fingerprints of a sample of its files, or nil
    ///   if the site was not checked.
    private func settleSites(
        of input: inout UnitedFiles,
        _ listing: FileListing
    ) throws(ConnectorError) -> [[UInt64]?] {
        let seeing = input.sites.reduce(into: Set<ReplicaID>()) { $0.formUnion($1) }
        var contents: [[UInt64]?] = input.sites.map { _ in nil }
        for site in input.sites.indices.prefix(Self.settledSites) {
            let own = input.sites[site]
            let splits = FileSurvey.sample(of: input.splits(of: site))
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

    private func place(
        _ input: UnitedFiles,
        _ listing: FileListing,
        _ contents: [[UInt64]?]
    ) throws(ConnectorError) {
        let bySite = input.sites.indices.map { FileSurvey.sample(of: input.splits(of: $0)) }
        let samples = bySite.flatMap(\.self)
        let known = zip(bySite, contents).flatMap { splits, contents -> [UInt64?] in
            contents.map { $0.map(Optional.some) } ?? splits.map { _ in nil }
        }
        let shortage = self.workers.keep(to: input) { [survey] nodes in
            var locality = survey.locality(of: samples, listing, among: nodes)
            locality.refuse(othersThan: known)
            return locality
        }
        guard let shortage else { return }
        let advice =
            shortage.isOfWorkers
            ? "submit it with --workers \(shortage.neededCount) or more"
            : "set :partitions to \(shortage.neededCount) or more"
        throw Self.problem(
            "'\(self.summary)' is spread over several nodes, but the job has too few readers to cover them all; "
                + "\(advice)"
        )
    }
}
