internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// The methods that carry out the decisions of ``CheckpointCoordinator``.
extension StreamRunner {
    mutating func take(_ snapshot: SubtaskSnapshot, of subtask: StreamSubtaskID, checkpoint number: Int64) {
        self.ledger.add(snapshot.outputs, of: number)
        // If the checkpoint has been abandoned in the meantime, its snapshot will never be read.
        guard self.coordinator.pendingNumber == number else { return self.worker.settle(number, isStored: false) }
        self.parts[number, default: [:]][subtask] = snapshot
        if subtask.stage == .source { self.barriers = self.barriers.lowerBound...self.job.now }
        let index = subtask.position(in: self.job.stream) * self.job.stream.parallelism + subtask.index
        self.perform(self.coordinator.step(.acknowledged(number, subtask: index)))
    }

    mutating func perform(_ effects: [CheckpointCoordinator.Effect], stored: CheckpointManifest? = nil) {
        let isLast = effects.contains(.stop)
        for effect in effects {
            switch effect {
            case .trigger(let number): self.trigger(number, isLast: false)
            case .triggerLast(let number): self.trigger(number, isLast: true)
            case .unalign(let number): self.worker.unalign(number)
            case .stop: self.stop()
            case .failStop: self.failStop()
            case .store(let number): self.store(number)
            case .complete:
                guard let stored else { preconditionFailure("only a stored checkpoint completes") }
                self.complete(stored)
            case .abandon(let number, let reason): self.abandon(number, reason)
            case .remove(let number) where isLast: self.surplus.append(number)
            case .remove(let number): self.writer?.remove(number)
            }
        }
    }

    private mutating func trigger(_ number: Int64, isLast: Bool) {
        let now = self.job.now
        self.barriers = now...now
        self.view?.schedule.noteStarted()
        for order in self.deliveries.orders { order.takeNewOutput() }
        self.job.state.withLock { $0.spans.begin(checkpoint: number) }
        self.post(.checkpoint(number, isLast: isLast))
        Failpoint.checkpointTriggered.reach()
        for (subtask, snapshot) in self.finished { self.take(snapshot, of: subtask, checkpoint: number) }
    }

    private mutating func abandon(_ number: Int64, _ reason: CheckpointCoordinator.AbandonReason) {
        self.parts[number] = nil
        self.pace.hold()
        self.ledger.abandon(number)
        self.worker.settle(number, isStored: false)
        self.settledSplits.settle(number, isStored: false)
        self.writer?.abandon(number)
        self.job.state.withLock { state in
            state.checkpoints.noteAbandoned(number, reason)
            state.spans.end(checkpoint: number, failure: "the checkpoint was abandoned: \(reason.rawValue)")
        }
    }

    /// Fails a stopping stream whose final checkpoint keeps failing.
    ///
    /// The checkpoint store may be permanently unavailable, and the stop must not hang.
    private func failStop() {
        let message = self.job.state.withLock { $0.checkpoints.stopFailure }
        self.job.fail(JobFailure(ConnectorError(.external, retry: .never, message)))
    }

    private mutating func store(_ number: Int64) {
        guard let parts = self.parts[number], self.job.stream.warnings?.conflict == nil else { return }
        Failpoint.partsCollected.reach()
        self.job.state.withLock { $0.spans.go("write state", checkpoint: number) }
        var draft = self.draft(parts, self.ledger.outputs(of: number), number)
        draft.arrange = self.arrangement(of: parts)
        self.addViewInput(to: &draft.manifest)
        self.forgetExpiredSplits(of: draft.manifest)
        self.moveSettledSplits(of: &draft)
        self.writer?.add(draft)
    }

    /// Removes the splits that no longer exist, and that a manifest names as finished, from all later checkpoints.
    private mutating func forgetExpiredSplits(of manifest: CheckpointManifest) {
        for part in self.job.endpoints.sources.parts {
            let prefix = part.name.isEmpty ? "" : part.name + ":"
            var positions: [String: Int64] = [:]
            let expired = part.source.capabilities.takeExpired? {
                for split in manifest.splits where split.name.utf8.starts(with: prefix.utf8) {
                    positions[String(decoding: split.name.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)] =
                        split.position
                }
                return Array(positions.keys)
            }
            guard let expired, !expired.isEmpty else { continue }
            for split in expired { self.knownSplits[prefix + split.name] = nil }
            self.view?.input.noteForgotten(expired.count { positions[$0.checkpointName] ?? 0 > 0 }, of: part.name)
            self.hasForgottenSplits = true
            self.post(.forget(expired.map { prefix + $0.name }))
        }
    }

    /// Moves the splits of files and objects to pieces, except in a savepoint, which every release must be able to read.
    private mutating func moveSettledSplits(of draft: inout CheckpointDraft) {
        guard !draft.manifest.isSavepoint, CheckpointFormats.hasSettledSplits else { return }
        let (known, sources) = (self.knownSplits, self.job.endpoints.sources)
        let hasFiles = sources.parts.map { !($0.source is any StreamSource) || $0.source.capabilities.followsFiles }
        guard hasFiles.contains(true) else { return }
        // Only a followed file or object has another name in a checkpoint than in its run.
        let pieces = self.settledSplits.freeze(&draft.manifest) { split in
            split.gap == 0 && (known[split.name].map { hasFiles[$0.part] } ?? true)
        }
        guard !pieces.isEmpty else { return }
        draft.states.append(
            (SettledSplits.owner, StageSnapshot(pieces: pieces, keyCount: 0, watermark: WatermarkTracker.none))
        )
    }

    /// Handles the success or failure of writing a checkpoint.
    mutating func noteStored(_ number: Int64, _ result: Result<CheckpointManifest, CheckpointError>) {
        let now = self.job.now
        switch result {
        case .success(let manifest):
            let bytes = manifest.ownBlobs.reduce(0) { $0 + $1.storedByteCount }
            let began = self.barriers.lowerBound
            let messages = self.deliveries.all.filter { $0.order != nil }.map(\.sink.rawValue)
            let hasBulkOutput = manifest.deliveries.contains { !messages.contains($0.sink) }
            self.pace.noteStored(startedAt: began, now: now, byteCount: bytes, hasBulkOutput: hasBulkOutput)
            self.keeper.noteStored(manifest)
            let kept = manifest.keptOutput.reduce(0) { $0 + $1.count }
            self.job.state.withLock {
                $0.checkpoints.noteStored(number, since: began, bytes: bytes, keptCount: kept, now: now)
            }
            self.perform(self.coordinator.step(.stored(number, now: now)), stored: manifest)
        case .failure(let error):
            if self.job.state.withLock({ $0.checkpoints.noteFailure("checkpoint \(number): \(error)") }) {
                self.job.warnings.log("cannot write checkpoint \(number): \(error)")
            }
            self.view?.schedule.noteFailed(now: now)
            // The job continues, because the previous checkpoint still exists and the next one may succeed.
            self.perform(self.coordinator.step(.storeFailed(number, now: now)))
        }
    }

    /// Writes the end-of-input checkpoint, which has no state and commits the remaining output.
    ///
    /// Does nothing if the stream was stopped with a final checkpoint, because nothing has been read or written since
    /// then, and that checkpoint must remain the newest.
    mutating func writeEnd(_ outputs: [WrittenOutput]) throws(ConnectorError) {
        guard let store = self.job.options.store else { return }
        if self.isSuspended { return }
        let splits = self.job.state.withLock { $0.splits }
        let part = SubtaskSnapshot(content: .source(splits), outputs: [])
        let number = self.coordinator.takeNumber()
        let began = self.job.now
        self.job.state.withLock { $0.spans.begin(checkpoint: number) }
        var draft = self.draft([StreamSubtaskID(.source, 0): part], outputs, number)
        defer { self.witness?.close() }
        do {
            try self.arrangement(of: [:])(&draft.manifest)
            try self.job.members?.write([], known: [], to: &draft.manifest)
            try self.witness?.check(draft.positions)
            try store.commit(draft.manifest)
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
        let now = self.job.now
        self.job.state.withLock { $0.checkpoints.noteStored(number, since: began, bytes: 0, keptCount: 0, now: now) }
        self.deliver(draft.manifest, written: outputs)
        try self.deliveries.finish()
        for (part, splits) in draft.positions {
            try self.job.endpoints.sources.parts[part].source.capabilities.acknowledge?(splits)
        }
        self.endNumber = number
    }

    /// Removes the checkpoints that the end-of-input checkpoint supersedes, and any incomplete checkpoints left by runs
    /// that were killed.
    ///
    /// The thread that writes checkpoints must have exited.
    mutating func removeSurplus() {
        guard let number = self.endNumber, let store = self.job.options.store else { return }
        for surplus in self.coordinator.ended(number) { store.remove(surplus) }
        store.removeLeftovers()
    }

    /// Returns whether the stages finished before the given checkpoint, either in this run or in the run from
    /// which it resumed.
    ///
    /// A barrier reaches all stages or none, so a checkpoint without a barrier contains only the snapshots of finished
    /// subtasks.
    private func hasDiscardedState(at number: Int64) -> Bool {
        guard self.job.stream.external != nil || !self.job.stream.operatorShapes.isEmpty else { return false }
        let wasDiscarded = self.job.stream.operatorShapes.keys.contains {
            self.recovery.start.state?.hasDiscarded($0) == true
        }
        return wasDiscarded || self.lastBarrier < number
    }

    private func draft(
        _ parts: [StreamSubtaskID: SubtaskSnapshot],
        _ outputs: [WrittenOutput],
        _ number: Int64
    ) -> CheckpointDraft {
        var manifest = CheckpointManifest(
            number: number,
            job: self.job.stream.name,
            parallelism: self.job.stream.parallelism,
            createdAt: SystemWallClock().millisecondsSince1970,
            watermark: WatermarkTracker.none
        )
        manifest.isSavepoint = self.coordinator.isLast(number)
        manifest.counts = self.job.state.withLock { self.job.totals($0, at: number) }.table
        manifest.warnings = self.job.warnings.current.all.filter(\.isPermanent)
        self.job.addMismatches(to: &manifest)
        for (name, ends) in self.job.outputEnds { manifest[endsOf: name] = ends.current() }
        manifest.sourceInputs = self.job.options.identity.sources
        if self.job.options.identity.sinks.count > 1 { manifest.sinkOutputs = self.job.options.identity.sinks }
        manifest.operators = self.job.stream.operatorShapes
        manifest.aggregateShapes = self.job.stream.aggregateShapes
        manifest.operatorsWithGaps = self.recovery.operatorsWithGaps
        let fingerprints = self.job.fingerprints.merging(self.catalogFingerprints) { $1 }.filter {
            !$0.value.isEmpty
        }
        manifest.fingerprints = fingerprints.isEmpty ? nil : fingerprints
        manifest.deliveries = outputs.map {
            CheckpointManifest.Delivery(sink: $0.sink.rawValue, subtask: $0.subtask, token: $0.token)
        }
        let stream = self.job.stream
        var states: [OwnedState] = []
        let ordered = parts.sorted { left, right in
            (left.key.position(in: stream), left.key.index) < (right.key.position(in: stream), right.key.index)
        }
        if stream.isDataflow { Self.notePorts(parts, in: stream, &manifest) }
        manifest.hasDiscardedState = self.hasDiscardedState(at: number)
        let isUnaligned = ordered.contains { $0.value.inFlight != nil }
        for (subtask, part) in ordered {
            if isUnaligned { Self.note(part, of: subtask, in: stream, &manifest) }
            if let inFlight = part.inFlight { manifest.watermark = max(manifest.watermark, inFlight.watermark) }
            switch part.content {
            case .source(let progress): manifest.splits += progress
            case .state(let snapshot): manifest.watermark = max(manifest.watermark, snapshot.watermark)
            }
            states += part.states(of: subtask, checkpoint: number, in: stream)
        }
        self.job.addEntries(to: &manifest, hasForgottenSplits: self.hasForgottenSplits)
        // Splits that were fully read or deselected before a restart no longer belong to any subtask.
        let named = Set(self.unassignedSplits.isEmpty ? [] : manifest.splits.map(\.name))
        manifest.splits += self.unassignedSplits.filter { !named.contains($0.name) }
        return CheckpointDraft(manifest: manifest, states: states, positions: self.positions(of: manifest.splits))
    }

    /// Returns the positions at which the sources resume, keyed by source number and using each source's own split
    /// names.
    private func positions(of splits: [SplitProgress]) -> [Int: [StreamSplit]] {
        // Followed files can be many, and their positions are neither verified nor acknowledged.
        if self.job.endpoints.sources.parts.allSatisfy(\.source.capabilities.followsFiles) { return [:] }
        var positions: [Int: [StreamSplit]] = [:]
        for split in splits {
            guard let place = self.knownSplits[split.name] else { continue }
            positions[place.part, default: []].append(
                StreamSplit(name: place.localName, position: split.position, recordTime: split.recordTime)
            )
        }
        return positions
    }

    /// Records the watermark of each port of a dataflow.
    ///
    /// A port's watermark is the last one that its producer sent. A source recomputes its watermark from the restored
    /// splits, so its port records only the consumer's watermark, which determines which records are late.
    private static func notePorts(
        _ parts: [StreamSubtaskID: SubtaskSnapshot],
        in stream: CompiledStream,
        _ manifest: inout CheckpointManifest
    ) {
        manifest.version = 3
        var watermarks: [Int: Int64] = [:]
        for (subtask, part) in parts {
            guard case .state(let snapshot) = part.content else { continue }
            let stage = subtask.position(in: stream) - 1
            watermarks[stage] = min(watermarks[stage] ?? .max, snapshot.watermark)
        }
        for (index, edge) in stream.graph.edges.enumerated() {
            guard case .stage(let consumer) = edge.consumer else { continue }
            var watermark = watermarks[consumer]
            if case .stage(let producer) = edge.producer {
                let isHeld = stream.graph.stages[producer].window?.specification == .global
                watermark = isHeld ? WatermarkTracker.none : watermarks[producer]
            }
            manifest.stageWatermarks[stream.portID(of: index)] = watermark
        }
    }

    /// Records the watermark at the input of a subtask's stage, including any watermark among the in-flight records.
    private static func note(
        _ part: SubtaskSnapshot,
        of subtask: StreamSubtaskID,
        in stream: CompiledStream,
        _ manifest: inout CheckpointManifest
    ) {
        guard case .state(let snapshot) = part.content else { return }
        let watermark = max(snapshot.watermark, part.inFlight?.watermark ?? WatermarkTracker.none)
        let id = stream.channelsID(before: subtask.position(in: stream) - 1)
        manifest.stageWatermarks[id] = max(manifest.stageWatermarks[id] ?? WatermarkTracker.none, watermark)
    }

    /// Starts delivering a checkpoint's output, and ends the checkpoint's span.
    private mutating func deliver(_ manifest: CheckpointManifest, written: [WrittenOutput]) {
        let number = manifest.number
        let span = self.job.state.withLock { $0.spans.parent(checkpoint: number) }
        self.deliveries.start(manifest, written: written, under: span)
        self.job.state.withLock { state in
            let bytes = state.checkpoints.newest.flatMap { $0.number == number ? $0.bytes : nil }
            state.spans.end(checkpoint: number, bytes: bytes)
        }
    }

    private mutating func complete(_ manifest: CheckpointManifest) {
        let number = manifest.number
        defer { self.parts[number] = nil }
        self.worker.settle(number, isStored: true)
        self.settledSplits.settle(number, isStored: true)
        self.view?.schedule.noteCommitted()
        let outputs = self.ledger.outputs(of: number)
        self.ledger.complete(number)
        self.job.state.withLock { $0.spans.go("commit output", checkpoint: number) }
        do throws(ConnectorError) {
            try self.commit(outputs)
        } catch {
            return self.job.fail(JobFailure(error))
        }
        Failpoint.sinksCommitted.reach()
        self.deliver(manifest, written: outputs)
        self.post(.completed(number))
        self.releaseLogs()
    }
}
