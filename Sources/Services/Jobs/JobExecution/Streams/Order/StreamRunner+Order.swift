internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// The order and the latency of exactly-once output across checkpoints.
extension StreamRunner {
    /// The time after a checkpoint from which another one may deliver what it has kept, despite an explicit interval.
    private static let followUpMilliseconds: Int64 = 400

    /// Returns the step that divides and sorts a checkpoint's output, or that delivers all of it if there are no snapshots.
    mutating func arrangement(of parts: [StreamSubtaskID: SubtaskSnapshot]) -> CheckpointDraft.Arrangement {
        var (input, held): (InputFrontier, [Int: InputFrontier]) = (InputFrontier(), [:])
        for (id, part) in parts {
            let stage: Int = id.position(in: self.job.stream) - 1
            if stage < 0 {
                input = input + part.frontier
            } else {
                held[stage] = part.frontier + (held[stage] ?? .init())
            }
            // The records that an unaligned barrier has overtaken are unread input too.
            guard part.inFlight != nil, case .state(let state) = part.content else { continue }
            input.unreadTime = min(input.unreadTime, state.watermark)
        }
        self.keeper.heldAfter = held.values.reduce(InputFrontier(), +).unreadTime
        self.job.warnOfUnevenFiles(unreadTime: input.unreadTime)
        self.keeper.noteOutput(of: self.deliveries.all, now: self.job.now)
        // The output of a source transaction must become visible at once.
        let keeps = CheckpointFormats.hasSections && self.transactionalGroups.isEmpty && !self.job.options.readsViews
        // A cluster discards the checkpoints of a job that ends by itself.
        let options = self.job.options
        let isResumable =
            options.locator == nil || self.coordinator.pendingNumber.map(self.coordinator.isLast) != true
            || options.onlyAligns || self.job.state.withLock { $0.isStopping } && options.isProgramStopping()
        let cuts: [(OutboxDelivery, Int64)] = self.deliveries.all.map { delivery in
            guard keeps, isResumable, !parts.isEmpty else { return (delivery, .max) }
            let frontier: InputFrontier = self.job.stages(before: delivery.sink).compactMap { held[$0] }.reduce(
                input,
                +
            )
            return (delivery, self.keeper.cut(of: delivery, frontier, barriers: self.barriers))
        }
        return { [job, keeper] manifest throws(CheckpointError) in
            for (delivery, cut) in cuts {
                do {
                    try keeper.divide(delivery, at: cut, in: &manifest)
                    try delivery.prepare(manifest.tokens(of: delivery.sink), checkpoint: manifest.number)
                } catch {
                    // Only a restart can replace damaged output, from another copy or by reading the input again.
                    let failure = ConnectorError(cutting: error)
                    if failure.retry == .never { job.fail(JobFailure(failure)) }
                    throw CheckpointError(error)
                }
            }
        }
    }

    /// Starts a checkpoint for messages that are waiting, or returns the time at which to try again.
    mutating func checkpointEarly(_ now: Int64) -> Int64? {
        guard self.coordinator.pendingNumber == nil, !self.deliveries.areBusy, !self.deliveries.orders.isEmpty,
            !self.job.endpoints.sources.areBounded,
            var start = self.pace.earliestStart(leastInterval: self.job.options.leastInterval())
        else { return nil }
        if !self.job.deliversPromptly || !self.deliveries.orders.contains(where: \.hasNewOutput) {
            guard let newest = self.keeper.kept.map(\.newest).max(),
                min(self.worker.unreadTime, self.keeper.heldAfter) >= newest
            else { return nil }
            start += Self.followUpMilliseconds
        }
        // A followed file that keeps growing is read to its end, but never counts as caught up.
        guard self.job.counters.advance(ofSplits: self.splitCount) == .caughtUp || self.worker.unreadTime == .max,
            self.job.counters.lagRecords ?? 0 < CheckpointPace.backlogLimit
        else { return nil }
        start = max(start, self.heldUntil)
        guard now >= start else { return start }
        let store = self.job.options.stateDirectory.map { DiskCheckpointStore(disk: LocalDisk(), directory: $0) }
        switch store?.takeHoldMilliseconds() {
        case nil: self.perform(self.coordinator.step(.outputWaiting(now: now)))
        case UInt32.max?: self.pace.hold()
        case let milliseconds?: self.heldUntil = now + Int64(milliseconds)
        }
        return nil
    }

    /// Writes the restored kept output of the sinks that are no longer exactly-once, and refuses to lose any other.
    func releaseKeptOutput() throws(ConnectorError) {
        guard let state = self.recovery.start.state else { return }
        let claimed = self.deliveries.all.filter { $0.order != nil }.map(\.sink.rawValue)
        for kept in self.keeper.kept where !claimed.contains(kept.sink) {
            guard let sink = self.deliveries.directMessageSink(named: kept.sink) else {
                let name = WrittenOutput.Sink.title(of: kept.sink)
                try self.job.options.recovery(
                    from: state.manifest.number,
                    .removedWithKeptOutput(name: name),
                    recorded: nil
                )
                self.job.options.warn("--allow-drop discards \(kept.count) records that were kept for the sink \(name)")
                continue
            }
            try self.job.waiting(for: sink.summary) { () throws(ConnectorError) in
                let wakeup = Wakeup()
                let writer = try sink.makeStreamWriter(subtask: 0, content: .json) { wakeup.signal() }
                defer { writer.close() }
                do {
                    try kept.read(in: state.manifest, of: state.store) { block in
                        var count = 0
                        while true {
                            if count < block.count { count += try writer.write(block, from: count) }
                            if try writer.flush(), count == block.count { return }
                            if ConnectorCaller.current?.isCancelled() == true { throw CancellationError() }
                            wakeup.wait(milliseconds: Self.tickMilliseconds)
                        }
                    }
                } catch {
                    throw ConnectorError(cutting: error)
                }
            }
        }
    }
}

extension CheckpointManifest {
    func tokens(of sink: WrittenOutput.Sink) -> [String] {
        self.deliveries.filter { $0.sink == sink.rawValue }.map(\.token)
    }
}
