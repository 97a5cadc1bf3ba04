package import ConnectorKit
internal import CoreTypes
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform

/// The decision what a pattern matches on a cluster, which is the same for all kinds of job.
extension ClusterFiles {
    package func splits(
        of selection: FileSelection,
        framing: Framing,
        targetBytes: Int64,
        noting note: (String) -> Void,
        local: ([String]) throws(ConnectorError) -> [Split]
    ) throws(ConnectorError) -> [Split] {
        let input = FilePatterns(patterns: selection.patterns, isRecursive: selection.isRecursive)
        let listing = FileListing(input: input, framing: framing, targetBytes: targetBytes)
        while true {
            let roster = try self.roster()
            if roster.present == [roster.own], roster.members.count == 1, !selection.isPerNode {
                return try local(selection.patterns)
            }
            guard !roster.present.isEmpty else {
                if case .check = self.use { return try local(selection.patterns) }
                try self.wait("is waiting for \(self.neededNode)")
                continue
            }
            let survey = try self.survey(selection.patterns, roster)
            var search = ClusterListing(listing, selection, survey, roster, self.listings)
            let outputs: [String] = self.state.withLock { $0.outputs }
            let files =
                Self.haveOneView(survey, roster) && !selection.isPerNode
                ? nil : try search.run(outputs: outputs, local: local)
            if files != nil { try self.checkIsWanted() }
            var evidence: AbsentNodeRule.Evidence =
                survey.isEvidentlyShared || search.isOwnOutput ? .shared : files?.isSpread == true ? .spread : .unknown
            // No run records files that every node has, so a restart must recognise them by their copies.
            if evidence == .unknown, (files?.sites.first?.count ?? 0) > 1 { evidence = .recorded }
            if let reason = try self.judge(selection, absent: search.absent, roster, evidence, noting: note) {
                try self.wait(reason)
                continue
            }
            if let reason = search.missing { throw ConnectorError(.user, retry: .never, reason) }
            guard let files else { return try local(selection.patterns) }
            for remark in search.remarks { note(remark) }
            try self.remember(files, search, isShared: evidence == .shared)
            return files.splits
        }
    }

    /// Returns whether all nodes that are up share one machine's mounts with this process, so that one listing is enough.
    private static func haveOneView(_ survey: DirectorySurvey, _ roster: NodeRoster) -> Bool {
        survey.isOneDisk && survey.probes[survey.own] != nil && Set(survey.probes.values.map(\.mounts)).count == 1
            && Set(survey.probes.keys.map { roster[$0]?.host }).count == 1
    }

    package func isSpread(_ selection: FileSelection) throws(ConnectorError) -> Bool {
        let input = FilePatterns(patterns: selection.patterns, isRecursive: selection.isRecursive)
        let listing = FileListing(input: input, framing: .whole(lengthLimit: .max), targetBytes: .max)
        let roster = try self.roster()
        var search = ClusterListing(
            listing,
            selection,
            try self.survey(selection.patterns, roster),
            roster,
            self.listings
        )
        return UnitedFiles(try search.lists(of: listing) { _ in nil }).isSpread
    }

    /// Warns about the nodes whose files are omitted, or returns the reason why the job has to wait for them.
    private func judge(
        _ selection: FileSelection,
        absent: [UInt32],
        _ roster: NodeRoster,
        _ evidence: AbsentNodeRule.Evidence,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> String? {
        if case .check = self.use { return nil }
        if absent.isEmpty, evidence == .shared { return nil }
        let sites = try self.recordedSites()
        let lost = sites?.unavailable(present: Set(roster.present.map(\.node)).subtracting(absent)) ?? []
        let evidence = evidence == .unknown && sites?.isEmpty == false ? .recorded : evidence
        var warnings: [String] = []
        switch AbsentNodeRule(selection, absent: absent, holders: absent.filter(lost.contains), evidence: evidence) {
        case .wait(let reason): return reason
        case .omit(let text), .warn(let text): warnings.append(text)
        case .proceed: break
        }
        if case let removed = lost.subtracting(absent).sorted(), !removed.isEmpty {
            warnings.append(
                "the job does not read the files that an earlier run found only on the removed \(removed.nodeList)"
            )
        }
        for text in warnings { self.warn(text, noting: note) }
        return nil
    }

    private func warn(_ text: String, noting note: (String) -> Void) {
        switch self.use {
        case .program(let report, _): report.warnOfInput(text)
        case .worker: ProcessOutput.writeErrors(Array("warning: \(text)\n".utf8))
        case .statement, .check: note(text)
        }
    }

    private func recordedSites() throws(ConnectorError) -> InputSites? {
        guard case .program(_, let job?) = self.use else { return nil }
        if let known = self.state.withLock({ $0.recorded }) { return known }
        let sites = InputSites(of: try job.read())
        self.state.withLock { $0.recorded = $0.recorded ?? sites }
        return sites
    }

    /// Keeps the sites of the files for their readers, for the summary, and for the job's next run.
    private func remember(_ files: UnitedFiles, _ search: ClusterListing, isShared: Bool) throws(ConnectorError) {
        // The SQL process lives as long as its node, and finds each file again when it opens it.
        if case .statement = self.use { return }
        let groups: [[Split]] = files.splitsBySite
        var totals: [FileTotals] = []
        for (index, splits) in groups.enumerated() {
            let nodes = files.sites[index]
            let site = FileSite(
                nodes: nodes,
                listing: search.listing,
                samples: FileSurvey.sample(of: splits),
                contents: search.contents[index]
            )
            let names: [[UInt8]] = splits.filter { $0.start == 0 }.map { Array($0.resource.utf8) }
            self.state.withLock { for name in names { $0.sites[name] = site } }
            let byteCount: Int64 = splits.reduce(0) { $0 + $1.weightBytes }
            totals.append(FileTotals(nodes: nodes.map(\.node).sorted(), fileCount: names.count, byteCount: byteCount))
        }
        self.report(totals.sorted { $0.nodes.lexicographicallyPrecedes($1.nodes) }, of: search.listing.input.summary)
        guard case .program(_, let job?) = self.use, !isShared else { return }
        // A new run writes the program's own output again.
        let outputs = self.state.withLock { $0.outputs }
        let needed = zip(totals, groups).filter { totals, splits in
            totals.nodes.count < search.nodeCount
                && splits.contains { split in
                    !outputs.contains { FilePatterns.isInside(NodePath.path(of: split.resource), in: $0) }
                }
        }
        if let line = self.state.withLock({ $0.recorded?.add(needed.map { Set($0.0.nodes) }) }) { try job.record(line) }
    }
}
