internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import WorkerService

extension DistributedJob {
    /// Starts listening for connections from workers.
    func listen(_ description: JobDescription) throws(EnvironmentError) {
        let entropy = SystemEntropy()
        let token = JobToken(high: entropy.next(), low: entropy.next())
        let listener = WorkerListener(
            token: token,
            description: description,
            security: self.settings.cluster?.security,
            events: WorkerListener.Events(
                receive: { self.receive($0, from: $1) },
                lose: { worker, reason in self.drop(worker, because: "lost its connection: \(reason)") },
                note: self.ends.note
            )
        )
        let host = self.settings.cluster?.host ?? "127.0.0.1"
        let port = try listener.listen(on: host)
        self.state.withLock { state in
            state.listener = listener
            state.manager = ManagerAddress(host: host, port: port, token: token)
        }
    }

    func launch(_ worker: WorkerID) {
        guard let manager = self.state.withLock({ $0.manager }) else {
            preconditionFailure("workers are started only after the sinks are prepared")
        }
        do {
            self.state.withLock { $0.launchedCount += 1 }
            let process = try self.launcher.launch(worker, manager: manager) { self.end(worker, $0) }
            let isUnwanted = self.state.withLock { state in
                state.processes[worker] = process
                if !state.endedWorkers.contains(worker) { state.spans.begin(worker, process.summary) }
                return state.verdicts[worker] != nil
            }
            if isUnwanted { process.end() }
        } catch {
            self.state.withLock { $0.lose(worker, JobFailure(.permanent, message: "\(error)")) }
            self.wakeup.signal()
        }
    }

    /// Handles the exit of a worker process.
    private func end(_ worker: WorkerID, _ end: ProcessEnd) {
        self.state.withLock { state in
            // If this process stopped the worker, report the original reason for stopping it.
            let dropReason = end == .unneeded ? state.dropReasons[worker] : nil
            let how = dropReason ?? end.text
            let message = "worker \(worker.place) \(how)"
            // A job kills its workers when it ends, so an exit after that point is not a failure.
            state.spans.end(worker, how: state.coordinator.state.isTerminal ? nil : how)
            state.lose(worker, JobFailure(.transient, message: message))
        }
        self.wakeup.signal()
    }

    /// Stops a worker that is no longer usable.
    ///
    /// Its work is treated as lost once the process has exited.
    private func drop(_ worker: WorkerID, because reason: String, cause: JobFailure.Cause = .transient) {
        let process = self.state.withLock { state in
            // If the worker has died, its exit status is more informative than this reason.
            if cause == .transient {
                state.dropReasons[worker] = reason
            } else {
                state.verdicts[worker] = JobFailure(cause, message: "worker \(worker.place) \(reason)")
            }
            return state.processes[worker]
        }
        process?.end()
    }

    private func receive(_ message: WorkerMessage, from worker: WorkerID) {
        if let conflict = self.ends.work.warnings?.conflict {
            return self.drop(worker, because: "cannot continue: \(conflict)", cause: .permanent)
        }
        if case .piece(let piece) = message { return self.keep(piece, from: worker) }
        let isRight = self.state.withLock { $0.take(message, from: worker) }
        switch message {
        case .refused(let reason): self.drop(worker, because: "cannot run the job: \(reason)", cause: .permanent)
        case .notice(.retrying(let reason)): self.ends.retries.report(reason)
        case .notice(.profile(let loads)): self.profile.accept(loads, of: worker.place)
        case .note(let text) where self.ends.work.warnings?.accept(note: text) == true: break
        case .note(let text): self.ends.note("worker \(worker.place): \(text)")
        case .output(let attempt, let result): self.complete(result, of: attempt, on: worker)
        default: break
        }
        if !isRight { self.drop(worker, because: "sent an inconsistent report", cause: .permanent) }
        self.wakeup.signal()
    }

    /// Stores output on behalf of a worker that cannot write to the sink directly.
    private func keep(_ piece: RelayedPiece, from worker: WorkerID) {
        guard let sink = self.sinks.dropFirst(piece.sink).first else {
            return self.drop(worker, because: "sent output for a sink that the job does not have", cause: .permanent)
        }
        do {
            guard try sink.take(piece), self.state.withLock({ $0.unseen.insert(sink.summary).inserted }) else { return }
            let place = self.settings.cluster?.place ?? "this machine"
            self.ends.note("not all nodes can access '\(sink.summary)': it is stored on \(place)")
        } catch {
            self.drop(worker, because: "sent output that cannot be stored: \(error)", cause: .permanent)
        }
    }

    /// Closes the output parts of an attempt that has ended.
    private func complete(_ result: SubtaskResult, of attempt: SubtaskAttempt, on worker: WorkerID) {
        let sink = self.ends.work.stages.dropFirst(attempt.subtask.stage.rawValue).first?.sink
        do {
            if let sink { try self.sinks[sink].finish(result.parts) }
            try self.sinks.dropFirst(BatchWork.deadLetterSink).first?.finish(result.deadLetterParts)
        } catch {
            self.drop(worker, because: "sent output that cannot be stored: \(error)", cause: .permanent)
        }
    }

    /// Stops all workers and waits until they have exited.
    func endWorkers() {
        for process in self.state.withLock({ $0.processes.values.map { $0 } }) { process.end() }
        while self.state.withLock({ $0.endedWorkers.count < $0.launchedCount }) { self.wakeup.wait() }
        let listener = self.state.withLock { state in
            defer {
                // Break the reference cycles.
                state.listener = nil
                state.processes = [:]
                state.scratch = nil
            }
            return state.listener
        }
        listener?.close()
    }
}

extension DistributedJobState {
    /// Applies a message from a worker.
    ///
    /// - Returns: False if the message is inconsistent with the job's state.
    mutating func take(_ message: WorkerMessage, from worker: WorkerID) -> Bool {
        switch message {
        case .join, .piece, .stream: return false
        case .refused, .note, .notice: return true
        case .ready(let found):
            // Ignore a worker that was abandoned before it became ready.
            guard self.fleet.isCurrent(worker) else { return true }
            if !found.isEmpty { self.find(found, on: worker) }
            self.step(.ready(worker))
        case .stored(let stored, let attempt):
            let input = BatchCoordinator.Input.outputStored(stored.output, by: attempt, on: worker)
            guard self.coordinator.accepts(input) else { return false }
            // A superseded attempt may still report work that it did before it learned that it was replaced.
            guard self.fleet.runs(attempt, on: worker) else { return true }
            self.keep(stored, of: attempt)
            self.step(input)
        case .lost(let output, let failure):
            let message = "worker \(worker.place) cannot send its map output: \(failure.message)"
            if self.coordinator.outputs(on: worker).contains(output) {
                self.step(.outputLost(output, JobFailure(.transient, message: message)))
            }
        case .opened(let run): self.step(.opened(run, by: worker))
        case .report(let input):
            guard self.coordinator.accepts(input) else { return false }
            self.step(input)
        case .reading(let split, let offset): self.offsets[split] = offset
        case .output(let attempt, let result):
            if self.fleet.runs(attempt, on: worker), self.coordinator.mayContributeToResult(attempt) {
                self.outputs[attempt] = SubtaskOutput(result)
            }
        case .metrics(let metrics):
            for part in metrics
            where self.fleet.runs(part.attempt, on: worker) && self.coordinator.mayContributeToResult(part.attempt) {
                self.metrics[part.attempt] = part.metrics
            }
        }
        return true
    }
}

extension DistributedJobState {
    /// Registers stored output that a worker has found on disk.
    ///
    /// An earlier worker wrote that output, possibly in another run of the job.
    private mutating func find(_ found: [StoredOutput], on worker: WorkerID) {
        for stored in found { self.keep(stored, of: nil) }
        let before = self.coordinator.progress
        self.step(.outputsFound(found.map(\.output), on: worker))
        let splitCount = self.coordinator.progress.finishedSplitCount - before.finishedSplitCount
        guard splitCount > 0 else { return }
        let text = "worker \(worker.place) already has output for \(splitCount) of \(before.splitCount) splits"
        self.deferred.append(.notify("\(text); those splits will not be read again"))
    }
}

extension SubtaskOutput {
    init(_ result: SubtaskResult) {
        self.init()
        self.counters = result.counters
        self.parts = result.parts
        self.deadLetterParts = result.deadLetterParts
        self.rejectedExamples = result.rejections.map { RejectedRecord($0) }
    }
}
