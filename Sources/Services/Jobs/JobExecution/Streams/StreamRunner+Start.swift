internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import Environment
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// The startup of a stream, which may wait for external systems.
extension StreamRunner {
    /// Rejects further input for external stages that discarded their state when an earlier run ended.
    ///
    /// Their results would silently ignore the earlier input.
    func refuseDiscardedState(_ splits: [AssignedSplit]) throws(ConnectorError) {
        guard let state = self.recovery.start.state else { return }
        let names = self.job.stream.graph.stages.filter { $0.external != nil && state.hasDiscarded($0.name) }.map(
            \.name
        )
        guard !names.isEmpty, !splits.isEmpty || !self.job.endpoints.sources.areBounded else { return }
        let advice =
            self.transactionalGroups.isEmpty
            ? "start again with another --state, or pass --allow-drop to compute results from the new input only"
            : SnapshotAdvice.text
        throw ConnectorError(
            .user,
            retry: .never,
            "cannot continue with more input: the earlier run reached the end of its input or was drained, which "
                + "discarded the state of \(names.joined(separator: ", ")); \(advice)"
        ).with(self.transactionalGroups.isEmpty ? .other : .needsSnapshot)
    }

    /// Returns whether a split's topic was removed from its source, and resumes at this position if it is added again.
    func keepsPosition(of split: SplitProgress) -> Bool {
        !self.job.options.allowsDrop && self.job.endpoints.sources.excludes(split)
    }

    /// Warns if the input differs from that of the checkpoint, so that records may be read twice or not at all.
    func warnOfChangedInput(_ found: [FoundSplit]) {
        let sources = self.job.endpoints.sources
        if self.job.options.allowsDrop, let name = self.recovery.splits.filter({ sources.excludes($1) }).keys.min() {
            self.job.options.warn(
                "--allow-drop discards the positions in removed topics, such as '\(name)'; a topic that is added again "
                    + "is read from its beginning"
            )
        }
        guard let note = self.change(in: found) else { return }
        self.job.state.withLock { $0.note = $0.note.map { "\($0); \(note)" } ?? note }
    }

    private func change(in found: [FoundSplit]) -> String? {
        let (known, sources) = (self.recovery.splits, self.job.endpoints.sources)
        let added = found.filter { known[$0.formerName ?? $0.name] == nil }
        if let first = known.keys.min(), !found.isEmpty, added.count == found.count {
            return "none of the inputs recorded in the checkpoint, such as '\(sources.title(ofSplit: first))', was "
                + "found under the same name, so all input was read from the beginning; use the earlier names to "
                + "resume from the recorded positions"
        }
        // A split of an unbounded source is never finished, and that source accounts for its own lost input.
        let missing = Set(known.keys).subtracting(found.map(\.name)).sorted()
        if sources.areComplete, let name = missing.first(where: { !self.recovery.isFinished($0) }) {
            return "the input '\(name)' has disappeared before it was read to its end"
        }
        if let old = missing.first(where: self.recovery.isFinished), let new = added.compactMap(\.split).first {
            return "the input '\(old)' has disappeared since it was read, and '\(new.resource)' is new; if the input "
                + "was rewritten, its records are now counted twice"
        }
        let changed = found.first { split in
            guard let old = known[split.name], old.isFinished, let mark = old.recordTime else { return false }
            return mark != split.split?.versionMark
        }
        return changed?.split.map { "the input '\($0.resource)' has changed since it was read, and is not read again" }
    }

    /// Loads the lookup tables, in the background if an object store may delay them.
    func readTables() throws(ConnectorError) -> [LookupTable] {
        let (tables, limit) = (self.job.endpoints.tables, self.job.stream.tableBytesLimit)
        let read = { @Sendable () throws(ConnectorError) in try TableSource.read(tables, bytesLimit: limit) }
        guard let place = tables.lazy.compactMap(\.remoteSummary).first else { return try read() }
        return try self.job.waiting(for: place, read)
    }

    /// Prepares the sinks for a new or resumed run.
    mutating func prepare() throws(ConnectorError) {
        if self.job.options.takesOver, let manifest = self.recovery.manifest {
            // The names of new files must differ from those that the earlier run has used.
            return self.coordinator.skipNumbers(through: try self.takeOverSinks(from: manifest))
        }
        if self.recovery.start.state == nil { try self.warnOfExistingEntries() }
        for (name, sink) in self.sinks {
            guard let manifest = self.recovery.manifest else {
                let isOfSavepoint = self.recovery.start.state != nil && sink.capabilities.writesFiles
                let newest = try self.job.waiting(for: sink.summary) { () throws(ConnectorError) -> Int64? in
                    do throws(ConnectorError) { try sink.prepareStream() } catch {
                        guard isOfSavepoint, (try? sink.newestEpoch(besides: [])) != nil else { throw error }
                        let caution =
                            "; the stream does not repeat the output before its savepoint, so overwriting loses it; to "
                            + "keep it, use the option append or another directory"
                        throw ConnectorError(error.domain, retry: error.retry, error.message + caution)
                    }
                    return try sink.newestEpoch(besides: [])
                }
                // A stream that appends continues the numbers of the existing output.
                if let newest, newest < .max { self.coordinator.skipNumbers(through: newest) }
                continue
            }
            let tokens = manifest.tokens(of: name)
            let newest = try self.job.waiting(for: sink.summary) { () throws(ConnectorError) in
                try sink.newestEpoch(besides: tokens)
            }
            try self.refuseRepetition(of: newest, from: manifest.number)
            if let newest, newest < .max { self.coordinator.skipNumbers(through: newest) }
            try self.job.waiting(for: sink.summary) { () throws(ConnectorError) in
                try sink.resumeStream(keeping: tokens)
                try sink.commitEpoch(tokens)
            }
        }
    }

    private func warnOfExistingEntries() throws(ConnectorError) {
        for (_, sink) in self.job.endpoints.sinks {
            guard let check = sink.capabilities.existingEntriesWarning,
                let warning = try self.job.waiting(for: sink.summary, check)
            else { continue }
            self.job.warnings.report(HealthWarning(.output, .problem, warning))
        }
    }

    /// Records that the stream did not start, because it failed or was stopped.
    func noteFailedStart(_ error: ConnectorError) {
        self.job.state.withLock { state in
            guard !state.isStopping else {
                state.note = "the stream was stopped before it started to read"
                state.phase = .cancelled
                return
            }
            state.failure = state.failure ?? JobFailure(error)
            state.phase = .failed
        }
        // If no status was written, the state directory may not exist.
        if self.job.state.withLock({ $0.isStartShown }) { self.job.writeStatus() }
    }
}
