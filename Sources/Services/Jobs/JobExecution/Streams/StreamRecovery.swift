internal import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import Engine
internal import JobPlan
internal import Platform
internal import Storage
internal import WorkerService

/// The state from which a stream starts, which is its newest readable checkpoint if there is one.
struct StreamRecovery {
    private(set) var manifest: CheckpointManifest?
    private(set) var start = StreamStart()
    private(set) var splits: [String: SplitProgress] = [:]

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

    /// A warning that the restored state was computed with different parameters or definitions.
    private(set) var changedDefinitions: String?

    func isFinished(_ split: String) -> Bool { self.splits[split]?.isFinished ?? false }

    static func find(_ job: StreamJob) -> StreamRecovery {
        var recovery = StreamRecovery()
        guard let store = job.options.store else {
            recovery.begin(job)
            return recovery
        }
        do {
            if let directory = job.options.stateDirectory {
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
            (recovery.retained, recovery.lastNumber) = try store.list()
            recovery.start.lastNumber = recovery.lastNumber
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
                if let mismatch = Self.mismatch(manifest, job) ?? Self.channelMismatch(manifest, job) {
                    // Another node may have an intact copy of a newer checkpoint.
                    let cause = damages.isEmpty ? ResumeRefusal() : nil
                    self.problem = ConnectorError(.user, retry: .never, mismatch.message, cause: cause).with(
                        mismatch.fault
                    )
                    return
                }
                var lost = Self.lostOperators(manifest, job)
                if job.options.allowsDrop, manifest.hasDiscardedState {
                    lost = manifest.operators.keys.sorted()
                }
                try CheckpointVerification(manifest, of: store).run()
                self.start.state = RestoredState(
                    manifest: manifest,
                    store: try Self.blobs(of: manifest, in: store, isOwn ? job.options.locator : nil),
                    lost: Set(lost),
                    isContinued: isOwn && job.hasLayout(of: manifest)
                )
                self.start.watermark = manifest.watermark
                self.manifest = manifest
                let changes =
                    [Self.changedDefinitions(manifest, job, lost: lost), Self.addedOperators(manifest, job)]
                    .compactMap(\.self) + Self.removedTimers(manifest, job, lost: lost)
                self.changedDefinitions = changes.isEmpty ? nil : changes.joined(separator: "; ")
                for split in manifest.splits { self.splits[split.name] = split }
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

    /// The maximum number of changed definitions that a warning names.
    private static let changeLimit = 5

    private static func changedDefinitions(_ manifest: CheckpointManifest, _ job: StreamJob, lost: [String]) -> String?
    {
        guard let stored = manifest.fingerprints else { return nil }
        var operators: [String] = []
        var names: Set<String> = []
        for id in Set(manifest.owners.map(\.operatorID)).subtracting(lost).sorted() {
            let (before, now) = (stored[id] ?? [:], job.stream.plan.fingerprints[id] ?? [:])
            var changed = Set(before.keys).union(now.keys).filter { before[$0] != now[$0] }
            let code = (job.stream.plan.fingerprints[CodeFingerprint.owner(id)] ?? [:]).keys
            changed.formUnion(code.filter { Self.hasChanged($0, of: id, manifest, job) })
            if !changed.isEmpty { operators.append(id) }
            names.formUnion(changed)
        }
        guard !names.isEmpty else { return nil }
        let list = names.sorted().prefix(self.changeLimit).joined(separator: ", ")
        let rest = names.count > self.changeLimit ? " and \(names.count - self.changeLimit) more" : ""
        return "\(list)\(rest) changed since checkpoint \(manifest.number), so the restored state of "
            + "\(operators.joined(separator: ", ")) mixes keys or values from the old and new programs; if that is not "
            + "intended, restore the old definitions or start without the checkpoint"
    }

    /// Returns whether a hash of an operator's code has changed, or false if the checkpoint does not have that hash.
    private static func hasChanged(
        _ name: String,
        of id: String,
        _ manifest: CheckpointManifest,
        _ job: StreamJob
    ) -> Bool {
        let owner = CodeFingerprint.owner(id)
        guard let stored = manifest.fingerprints?[owner]?[name] else { return false }
        return stored != job.stream.plan.fingerprints[owner]?[name]
    }

    private static func removedTimers(_ manifest: CheckpointManifest, _ job: StreamJob, lost: [String]) -> [String] {
        manifest.operators.keys.sorted()
            .filter { !lost.contains($0) && Self.hasChanged(CodeFingerprint.timer, of: $0, manifest, job) }
            .map { "the on-timer of \($0) was removed, so its pending timers will have no effect" }
    }

    /// Returns a warning if a query has state that the checkpoint lacks.
    private static func addedOperators(_ manifest: CheckpointManifest, _ job: StreamJob) -> String? {
        let added = job.stream.operatorShapes.keys.filter { manifest.operators[$0] == nil }.sorted()
        // A checkpoint with operators but no fingerprints may come from a version that did not list sink stages as
        // operators.
        guard job.stream.external != nil, !added.isEmpty, manifest.fingerprints != nil || manifest.operators.isEmpty
        else { return nil }
        return "checkpoint \(manifest.number) has no state for \(added.joined(separator: ", ")), so the new results "
            + "reflect only later input; to include earlier input, start without the checkpoint"
    }

    /// Returns the sorted names of the operators whose state the current job cannot read.
    private static func lostOperators(_ manifest: CheckpointManifest, _ job: StreamJob) -> [String] {
        let now = manifest.job == job.stream.name ? job.stream.operatorShapes : [:]
        return manifest.operators.filter { now[$0.key] != $0.value }.map(\.key).sorted()
    }

    /// Returns an error if the in-flight records of an unaligned checkpoint cannot be restored into the current job.
    private static func channelMismatch(_ manifest: CheckpointManifest, _ job: StreamJob) -> ConnectorError? {
        let stream = job.stream
        let channels = manifest.channelIDs
        guard !channels.isEmpty else { return nil }
        let reason: String
        let known = (0..<stream.stageCount).map { stream.channelsID(before: $0) }
        if manifest.parallelism != stream.parallelism {
            reason =
                "can only be restored at its original parallelism, \(manifest.parallelism), not at "
                + "\(stream.parallelism): resume with --parallelism \(manifest.parallelism)"
        } else if !job.options.allowsDrop, let lost = channels.subtracting(known).sorted().first {
            reason =
                "holds records for a stage that the program no longer has "
                + "(\(lost.dropFirst(CompiledStream.channelsPrefix.count))): undo the change, or drop them with "
                + "'weir run --allow-drop'"
        } else {
            return nil
        }
        let message =
            "checkpoint \(manifest.number) is unaligned (it includes records in flight between stages) and \(reason); "
            + "stopping a stream with SIGTERM writes a savepoint, which allows changes and rescaling"
        return ConnectorError(.user, retry: .never, message)
    }

    /// Returns an error if an operator would start empty after the snapshot of a database, which is read only once.
    private static func snapshotMismatch(_ manifest: CheckpointManifest, _ job: StreamJob) -> ConnectorError? {
        let sources = job.endpoints.sources
        guard sources.hasReadSnapshot(at: Dictionary(manifest.splits.map { ($0.name, $0.position) }) { $1 }) else {
            return nil
        }
        let isDiscarded = job.options.allowsDrop && manifest.hasDiscardedState
        let kept = isDiscarded || manifest.job != job.stream.name ? [:] : manifest.operators
        let shapes = job.stream.operatorShapes
        let empty = shapes.filter { kept[$0.key] != $0.value }.keys.sorted()
        guard !empty.isEmpty else { return nil }
        let list = StateChanges.text(from: kept, to: shapes) ?? "there is no state for \(empty.joined(separator: ", "))"
        return ConnectorError(
            .user,
            retry: .never,
            "the program is incompatible with its stored state: \(list); new state would lack the rows that the job has "
                + "already read from the database, so undo the change (if a column was altered, declare the earlier "
                + "columns in CREATE TABLE), or \(SnapshotAdvice.text)"
        ).with(.needsSnapshot)
    }

    /// Returns an error if the state in a checkpoint is incompatible with the current job.
    private static func mismatch(_ manifest: CheckpointManifest, _ job: StreamJob) -> ConnectorError? {
        let name = job.stream.name
        guard manifest.job == name || job.options.allowsDrop else {
            let message =
                "the state directory belongs to the job \(manifest.job), not to \(name); choose another --state"
            return ConnectorError(.user, retry: .never, message)
        }
        if let refusal = self.snapshotMismatch(manifest, job) { return refusal }
        guard !job.options.allowsDrop,
            let list = StateChanges.text(from: manifest.operators, to: job.stream.operatorShapes)
        else { return nil }
        return ConnectorError(
            .user,
            retry: .never,
            "the program is incompatible with its stored state: \(list); undo the change, start again without the "
                + "stored state, or drop that state with 'weir run --allow-drop'"
        )
    }
}

extension CheckpointManifest {
    /// The IDs under which in-flight records are stored, which exist only in an unaligned checkpoint.
    var channelIDs: Set<String> {
        Set(self.pieces.map(\.owner.operatorID)).filter { $0.hasPrefix(CompiledStream.channelsPrefix) }
    }
}
