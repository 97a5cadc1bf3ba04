internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobPlan
internal import JobsCore
internal import Pieces
internal import Platform
internal import Storage
internal import WorkerService

/// The state from which a stream starts, which is its newest readable checkpoint if there is one.
struct StreamRecovery {
    private(set) var manifest: CheckpointManifest?
    private(set) var start = StreamStart()
    var resumed: ResumedSplits = ResumedSplits()
    var splits: [String: SplitProgress] { self.resumed.byName }

    /// The identity that an earlier run has stored in the state directory.
    private(set) var identity: StoredIdentity?

    /// The lock that prevents other runs from using the state directory.
    private var lock: DirectoryLock?

    /// The existing checkpoints, oldest first.
    ///
    /// `lastNumber` is the highest number ever used.
    private(set) var retained: [Int64] = []
    private(set) var lastNumber: Int64 = 0

    /// The error that prevents the stream from running, if any.
    private(set) var problem: ConnectorError?

    /// A warning that a newer checkpoint was skipped because it is damaged.
    private(set) var note: String?

    /// A warning that the restored state of a view was computed with different definitions.
    private(set) var changedDefinitions: String?

    /// A note that windows have gained or lost aggregates.
    private(set) var changedAggregates: String?
    private(set) var changedProgram: String?
    private(set) var operatorsWithGaps: Set<String> = []

    func isFinished(_ split: String) -> Bool { self.splits[split]?.isFinished ?? false }

    static func find(_ job: StreamJob) -> StreamRecovery {
        var recovery = StreamRecovery()
        guard let store = job.options.store else {
            recovery.begin(job)
            return recovery
        }
        do {
            if let directory = job.options.stateDirectory {
                if job.options.origin != nil { _ = try PrivateDisk.claim(directory) }
                recovery.lock = try DirectoryLock(directory)
                guard recovery.lock != nil else {
                    recovery.problem = ConnectorError(
                        .user,
                        retry: .never,
                        "another run is using the state directory '\(directory)'; wait for it to end, or choose "
                            + "another --state"
                    )
                    return recovery
                }
            }
            recovery.identity = job.options.stateDirectory.flatMap { StoredIdentity(in: $0) }
            (recovery.retained, recovery.lastNumber) = try store.list()
            recovery.start.lastNumber = recovery.lastNumber
            // A killed run may not have synced the checkpoint whose output this run delivers. A cluster logs it instead.
            if let directory = job.options.stateDirectory, job.options.locator == nil,
                let newest = recovery.retained.last
            {
                try DiskCheckpointStore(disk: LocalDisk(), directory: directory).synchronize(newest)
            }
        } catch {
            recovery.problem = ConnectorError(.external, retry: .never, "\(error)")
            return recovery
        }
        guard job.options.resumes else {
            if let newest = recovery.retained.last {
                recovery.problem = ConnectorError(
                    .user,
                    retry: .never,
                    "the state directory holds checkpoint \(newest) of an earlier run of this job; resume from it with "
                        + "--resume, or choose another directory with --state"
                )
            }
            recovery.begin(job)
            return recovery
        }
        recovery.restore(recovery.retained.reversed(), from: store, for: job, isOwn: true)
        if recovery.manifest == nil { recovery.begin(job) }
        return recovery
    }

    /// Starts from a checkpoint in another store, if one was specified.
    private mutating func begin(_ job: StreamJob) {
        guard self.problem == nil, let (store, number) = job.options.beginning else { return }
        self.restore([number], from: store, for: job, isOwn: false)
        // This run must not deliver the output of the run that wrote the checkpoint.
        self.manifest = nil
    }

    /// Restores the first readable checkpoint among the given numbers.
    ///
    /// `isOwn` is true if this run writes its own checkpoints to the same store.
    private mutating func restore(
        _ numbers: [Int64],
        from store: any CheckpointStore,
        for job: StreamJob,
        isOwn: Bool
    ) {
        var damages: [String] = []
        for number in numbers {
            do {
                let manifest = try store.manifest(number)
                let isSame: Bool = isOwn && job.options.identity.continues(self.identity?.keys ?? [])
                let comparison = Self.comparison(of: manifest, with: job, isSameStream: isSame)
                let renamed: [String: String] = job.options.identity.renamedSources(since: manifest.sourceInputs)
                let resumed = ResumedSplits(of: manifest, renamed: renamed)
                let positions: [String: Int64] = resumed.byName.mapValues(\.position)
                let advice = job.endpoints.sources.hasReadSnapshot(at: positions) ? SnapshotAdvice.text : nil
                if let refusal = comparison.refusal(
                    snapshotAdvice: advice,
                    channelsPrefix: CompiledStream.channelsPrefix
                ) {
                    // Another node may have an intact copy of a newer checkpoint.
                    let cause = damages.isEmpty ? ResumeRefusal() : nil
                    let error = ConnectorError(.user, retry: .never, refusal.message, cause: cause)
                    self.problem = refusal.needsSnapshot ? error.with(.needsSnapshot) : error
                    return
                }
                if isOwn, let problem = Self.problem(withSinksOf: manifest, in: job) { return self.problem = problem }
                try CheckpointVerification(manifest, of: store).run()
                self.start.state = RestoredState(
                    manifest: manifest,
                    store: try Self.blobs(of: manifest, in: store, isOwn ? job.options.locator : nil),
                    lost: comparison.lost,
                    isContinued: isOwn && job.hasLayout(of: manifest) && comparison.changes.isEmpty
                )
                self.start.watermark = manifest.watermark
                self.manifest = manifest
                self.changedDefinitions = job.options.view == nil ? nil : comparison.viewWarning
                self.changedAggregates = comparison.note
                self.changedProgram = comparison.programNote
                self.operatorsWithGaps = self.start.state?.operatorsWithGaps(in: job.stream) ?? []
                self.resumed = resumed
                if !damages.isEmpty {
                    self.note = "resumed from checkpoint \(number): \(damages.joined(separator: "; "))"
                }
                return
            } catch .unsupported(let reason) {
                self.problem = ConnectorError(.user, retry: .never, reason)
                return
            } catch {
                damages.append("checkpoint \(number): \(error)")
            }
        }
        guard !damages.isEmpty else { return }
        self.problem = ConnectorError(
            .external,
            retry: .never,
            "no checkpoint can be read: \(damages.joined(separator: "; "))"
        )
    }

    /// Returns an error if the pending output of one sink would be delivered to another.
    private static func problem(withSinksOf manifest: CheckpointManifest, in job: StreamJob) -> ConnectorError? {
        let displaced: [String] = job.options.identity.displacedSinks(since: manifest.sinkOutputs)
        guard let name = displaced.first(where: manifest.deliveries.map(\.sink).contains) else { return nil }
        let message: String =
            "cannot resume: checkpoint \(manifest.number) has output for the sink \(WrittenOutput.Sink.title(of: name)), "
            + "whose name now belongs to another sink; keep the order of the sinks, or first run the earlier program "
            + "without new input and stop it"
        return ConnectorError(.user, retry: .never, message, cause: ResumeRefusal())
    }

    private static func blobs(
        of manifest: CheckpointManifest,
        in store: any CheckpointStore,
        _ locator: ShareLocator?
    ) throws(CheckpointError) -> any BlobStore {
        if let locator { return locator.restoring(store) }
        // The store explains why it cannot read a share.
        if let blob = manifest.blobs.first(where: { $0.share != nil }) { try store.check(blob, in: manifest) }
        return store
    }

    private static func comparison(
        of manifest: CheckpointManifest,
        with job: StreamJob,
        isSameStream: Bool
    ) -> StateComparison {
        let stream = job.stream
        // The workers of an earlier release would not convert the windows.
        let signatures = CheckpointFormats.hasSections ? manifest.signatures : StateSignatures(manifest.operators)
        var stored = StateComparison.Side(
            isSameStream ? stream.name : manifest.job,
            signatures,
            parallelism: manifest.parallelism
        )
        (stored.fingerprints, stored.channelIDs) = (manifest.fingerprints, manifest.channelIDs)
        (stored.ownerIDs, stored.hasDiscardedState) = (
            Set(manifest.owners.map(\.operatorID)), manifest.hasDiscardedState
        )
        let open = manifest.pieces.filter { $0.keyCount > 0 && !LateHistory.owns(piece: $0.name) }
        stored.occupiedIDs = Set(open.map(\.owner.operatorID))
        stored.operatorsWithGaps = manifest.operatorsWithGaps
        var program = StateComparison.Side(stream.name, stream.signatures, parallelism: stream.parallelism)
        (program.fingerprints, program.isQuery) = (job.fingerprints, stream.external != nil)
        program.hasSeparateTables = job.options.view?.tableNumbers.isEmpty == false
        if !stored.channelIDs.isEmpty {
            program.channelIDs = Set((0..<stream.stageCount).map { stream.channelsID(before: $0) })
        }
        // A changed view is rebuilt unless its state remains valid.
        let (allowsDrop, keepsState) = (job.options.allowsDrop, job.options.keepsState || job.options.view != nil)
        return StateComparison(manifest.number, stored, with: program, allowsDrop: allowsDrop, keepsState: keepsState)
    }
}

extension CheckpointManifest {
    /// The IDs under which in-flight records are stored, which exist only in an unaligned checkpoint.
    var channelIDs: Set<String> {
        Set(self.pieces.map(\.owner.operatorID)).filter { $0.hasPrefix(CompiledStream.channelsPrefix) }
    }
}
