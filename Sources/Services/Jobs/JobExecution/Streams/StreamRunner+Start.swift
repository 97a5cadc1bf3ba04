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
    /// Rejects further input for stages that discarded their state when an earlier run ended.
    ///
    /// Their results would silently ignore the earlier input.
    func refuseDiscardedState(_ splits: [AssignedSplit]) throws(ConnectorError) {
        guard let state = self.recovery.start.state else { return }
        let names: [String] = self.job.stream.operatorShapes.keys.filter(state.hasDiscarded).sorted()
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

    /// Refuses to resume if a file differs from that of the checkpoint, so that some of its records would not be read.
    func refuseChangedInput(_ found: [FoundSplit]) throws(ConnectorError) {
        let sources = self.job.endpoints.sources
        guard self.job.options.allowsDrop else {
            guard let change = self.change(in: found) else { return }
            let message: String = "cannot resume: \(change), or pass --allow-drop to continue without those records"
            throw ConnectorError(.user, retry: .never, message)
        }
        guard let name = self.recovery.splits.filter({ sources.excludes($1) }).keys.min() else { return }
        self.job.options.warn(
            "--allow-drop discards the positions in removed topics, such as '\(name)'; a topic that is added again "
                + "is read from its beginning"
        )
    }

    private func change(in found: [FoundSplit]) -> String? {
        let (known, sources) = (self.recovery.splits, self.job.endpoints.sources)
        // A split of an unbounded source is never finished, and that source accounts for its own lost input.
        let hasSameSources: Bool =
            self.recovery.start.state?.manifest.sourceInputs.allSatisfy {
                self.job.options.identity.sources.values.contains($0.value)
            } ?? false
        if sources.areComplete, hasSameSources, self.job.options.view == nil,
            let name = Set(known.keys).subtracting(found.map(\.name)).filter({ !self.recovery.isFinished($0) }).min()
        {
            return "the input '\(name)' has disappeared before it was read to its end; restore it"
        }
        let changed: FoundSplit? = found.first { found in
            guard let old = known[found.name], old.isFinished, let mark = old.recordTime else { return false }
            return found.split.map { mark != $0.finishedMark } ?? false
        }
        guard let resource = changed?.split?.resource, self.job.options.view == nil else { return nil }
        return "the input '\(resource)' has changed since it was read; restore it, follow files that grow"
    }

    /// Refuses to resume if the output of a later checkpoint would be written again.
    ///
    /// Throws an error unless duplicates are allowed.
    func refuseRepetition(of marker: Int64?, from number: Int64) throws(ConnectorError) {
        let consent = self.job.options.consent
        let recovery = DeliveryRecovery(checkpoint: number, hasOutput: false, .marked(marker), recorded: nil, consent)
        guard case .refuse(.duplicates(let newest)) = recovery else { return }
        let what = newest == .max ? "the final output" : "the output of checkpoint \(newest)"
        throw ConnectorError(
            .user,
            retry: .never,
            "cannot resume from checkpoint \(number): \(what) already exists and would be duplicated; restore that "
                + "checkpoint, or pass --allow-duplicates\(self.recovery.note.map { " (\($0))" } ?? "")"
        )
    }

    /// Loads the lookup tables, in the background if an object store may delay them.
    func readTables() throws(ConnectorError) -> [LookupTable] {
        let (tables, limit) = (self.job.endpoints.tables, self.job.stream.tableBytesLimit)
        let use: TableSource.Use = self.job.endpoints.sources.areBounded ? .boundedStream : .following
        let read = { @Sendable () throws(ConnectorError) in try TableSource.read(tables, bytesLimit: limit, for: use) }
        guard let place = tables.lazy.compactMap(\.remoteSummary).first else { return try read() }
        return try self.job.waiting(for: place, read)
    }

    /// Prepares the sinks for a new or resumed run.
    mutating func prepare() throws(ConnectorError) {
        if self.job.options.takesOver, let manifest = self.recovery.manifest {
            // The names of new files must differ from those that the earlier run has used.
            return self.coordinator.skipNumbers(through: try self.takeOverSinks(from: manifest))
        }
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
