import CoreTypes

extension BatchCoordinator {
    /// Returns the index of an attempt's subtask, or nil if the attempt has ended or has been superseded.
    func position(of attempt: SubtaskAttempt) -> Int? {
        let position = self.position(of: attempt.subtask)
        let execution = self.subtasks[position]
        return execution.attempt == attempt.attempt && !execution.hasEnded ? position : nil
    }

    /// Returns whether a report is consistent with the current state.
    ///
    /// Reports from other processes are validated before they are applied.
    package func accepts(_ report: Input) -> Bool {
        switch report {
        case .subtaskStarted(let attempt), .subtaskFailed(let attempt, _): self.isMember(attempt.subtask)
        case .splitsRequested(let attempt):
            self.isMember(attempt.subtask) && self.shape(of: attempt).readsSplits
                && self.holds(attempt) { ($0.openSplits.isEmpty && !$0.isIdle) || $0.state == .cancelling }
        case .splitFinished(let split, let attempt):
            // The splits of an attempt that is being cancelled may already have been reassigned.
            self.holds(attempt) { $0.openSplits.contains(split) || $0.state == .cancelling }
        case .outputStored(let output, let attempt, _):
            self.holds(attempt) { $0.state == .cancelling || self.expects(output, from: $0) }
        case .inputEnded(let attempt): self.isMember(attempt.subtask) && !self.shape(of: attempt).inputs.isEmpty
        case .subtaskFinished(let attempt): self.holds(attempt) { $0.state == .cancelling || self.isDone($0) }
        case .subtaskCancelled(let attempt): self.holds(attempt) { $0.state == .cancelling }
        case .outputLost: self.storesShuffle
        case .splitsEnumerated, .preparationFailed, .sinksPrepared, .workerLost, .outputsFound, .timePassed,
            .cancelRequested, .sinksCommitted, .commitFailed, .sinksAborted:
            false
        }
    }

    private func shape(of attempt: SubtaskAttempt) -> StageShape { self.stages[attempt.subtask.stage.rawValue].shape }

    private func expects(_ output: ShuffleOutput, from execution: SubtaskExecution) -> Bool {
        guard self.stages[execution.stage].storesOutput else { return false }
        guard execution.readsSplits else { return output.producer == execution.id && execution.result == nil }
        return execution.openSplits.isEmpty && !execution.readSplits.isEmpty
            && Set(execution.readSplits) == Set(output.splits)
    }

    /// Returns whether an attempt has completed all work that is required before it can finish.
    private func isDone(_ execution: SubtaskExecution) -> Bool {
        guard execution.readsSplits else {
            return !self.stages[execution.stage].storesOutput || execution.result != nil
        }
        return execution.hasSplitsEnd && execution.openSplits.isEmpty && execution.readSplits.isEmpty
    }

    /// Returns whether `condition` holds for an attempt, or true if the attempt is stale.
    private func holds(_ attempt: SubtaskAttempt, _ condition: (SubtaskExecution) -> Bool) -> Bool {
        guard self.isMember(attempt.subtask) else { return false }
        if let copy = self.speculative[self.position(of: attempt.subtask)], copy.current == attempt {
            return condition(copy)
        }
        return self.position(of: attempt).map { condition(self.subtasks[$0]) } ?? true
    }

    mutating func noteStart(of attempt: SubtaskAttempt) {
        guard let position = self.position(of: attempt), self.subtasks[position].state == .scheduled else { return }
        self.subtasks[position].state = .running
        self.subtasks[position].startedAt = self.now
    }

    mutating func handOut(to attempt: SubtaskAttempt, _ effects: inout [Effect]) {
        guard let position = self.position(of: attempt), self.subtasks[position].state != .cancelling else { return }
        precondition(self.subtasks[position].readsSplits, "only subtasks at a source ask for splits")
        if self.stages[self.subtasks[position].stage].storesOutput { return self.reply(position, &effects) }
        let group = self.takeSplits(for: attempt)
        self.subtasks[position].openSplits += group
        self.subtasks[position].hasSplitsEnd = group.isEmpty
        effects.append(group.isEmpty ? .noMoreSplits(attempt) : .assign(group, to: attempt))
    }

    mutating func takeSplits(for attempt: SubtaskAttempt) -> [SplitID] {
        let (place, readerCount) = (self.placement.place(of: attempt), self.shape(of: attempt).parallelism)
        return self.stages[attempt.subtask.stage.rawValue].splits.take(
            for: attempt,
            at: place,
            readerCount: readerCount,
            configuration: self.configuration
        )
    }

    mutating func noteEnd(of split: SplitID, by attempt: SubtaskAttempt) {
        guard let position = self.position(of: attempt), self.subtasks[position].openSplits.contains(split) else {
            return
        }
        let stage = self.subtasks[position].stage
        // A split that is read speculatively is attributed to the original attempt.
        if self.subtasks[position].original == nil {
            guard self.stages[stage].splits.finish(split, by: attempt) else { return }
        }
        self.subtasks[position].openSplits.removeAll { $0 == split }
        if self.stages[stage].storesOutput {
            self.subtasks[position].noteEnd(of: split, weightBytes: self.stages[stage].splits.weight(of: split))
        }
    }

    mutating func finish(_ attempt: SubtaskAttempt, _ effects: inout [Effect]) {
        guard let position = self.position(of: attempt) else { return }
        let execution = self.subtasks[position]
        // A cancelled attempt may stop early and still report that it finished. Its output is discarded.
        precondition(
            execution.state == .cancelling || self.isDone(execution),
            "a subtask finishes when nothing is left to read or to store"
        )
        // If input was lost in the meantime, it is recomputed and this subtask is rerun.
        let isVoid = self.storesShuffle && execution.state == .cancelling
        if !execution.readsSplits, !isVoid {
            self.stages[execution.stage].finished.count += 1
            self.stages[execution.stage].finished.milliseconds += self.now - execution.startedAt
            if let result = execution.result { self.outputs.add(result.output, of: execution.stage, on: result.worker) }
            self.retireCopy(at: position, &effects)
        }
        self.end(attempt, as: isVoid ? .cancelled : .finished, &effects)
    }

    /// Records that an attempt has ended, and advances the job if possible.
    mutating func end(_ attempt: SubtaskAttempt, as state: AttemptState, _ effects: inout [Effect]) {
        precondition(state.hasEnded, "an attempt ends in a final state")
        guard let position = self.position(of: attempt) else { return }
        precondition(
            state != .cancelled || self.subtasks[position].state == .cancelling,
            "only an attempt that is being cancelled ends as cancelled"
        )
        self.subtasks[position].state = state
        self.releaseSplits(of: position)
        self.advance(&effects)
    }

    mutating func fail(_ attempt: SubtaskAttempt, _ failure: JobFailure, _ effects: inout [Effect]) {
        guard let position = self.position(of: attempt) else { return }
        let wasCancelling = self.subtasks[position].state == .cancelling
        self.subtasks[position].state = .failed
        self.releaseSplits(of: position)
        // A failure during cancellation is treated as a normal stop.
        guard !wasCancelling, self.state == .running else { return self.advance(&effects) }
        self.recover(from: failure, &effects)
    }

    /// Restarts the failed pipelined region, or fails the job.
    mutating func recover(from failure: JobFailure, _ effects: inout [Effect]) {
        guard failure.cause == .transient, self.restartCount < self.configuration.restartLimit else {
            return self.failJob(failure, &effects)
        }
        self.failure = failure
        effects.append(.failed(failure))
        self.restartCount += 1
        self.change(to: .restarting, &effects)
        self.retireSpeculative(&effects)
        // Subtasks that exchange records with a failed subtask must restart too, or they would receive duplicates.
        for position in self.subtasks.indices where self.isRestarting(self.subtasks[position]) {
            self.cancelSubtask(at: position, &effects)
        }
        self.advance(&effects)
    }

    /// Returns whether the given subtask must restart when another subtask fails.
    func isRestarting(_ execution: SubtaskExecution) -> Bool {
        guard self.stages.count > 1 else { return false }
        return !self.storesShuffle || !self.configuration.isRepeatable || !execution.hasInput
    }

    private mutating func failJob(_ failure: JobFailure, _ effects: inout [Effect]) {
        self.failure = failure
        effects.append(.failed(failure))
        self.change(to: .failing, &effects)
        self.cancelSubtasks(&effects)
        self.advance(&effects)
    }

    /// Ends all attempts of a lost process and discards the outputs that it had stored.
    ///
    /// Crashes are counted per unit of work, so that poison input cannot cause endless restarts.
    mutating func lose(
        _ worker: WorkerID,
        _ attempts: [SubtaskAttempt],
        _ failure: JobFailure,
        _ effects: inout [Effect]
    ) {
        let lost = attempts.compactMap { self.position(of: $0) }
        let isAnyNew = lost.contains { self.subtasks[$0].state != .cancelling }
        let fatal = self.notePlaces(ofLost: lost)
        for position in lost {
            self.subtasks[position].state = .failed
            self.releaseSplits(of: position)
        }
        self.outputs.lose(worker)
        if self.outputs.hasLost { self.retireSpeculative(&effects) { !$0.hasInput } }
        let isNew = self.removeLostOutputs() || isAnyNew
        guard isNew || !lost.isEmpty else {
            // The job may have been waiting only for this process to end.
            return self.advance(&effects)
        }
        switch self.state {
        case .running, .restarting:
            if !fatal.isEmpty {
                self.failJob(JobFailure(.permanent, message: failure.message, places: fatal), &effects)
            } else if isNew, self.state == .running {
                self.recover(from: failure, &effects)
            } else {
                self.advance(&effects)
            }
        case .created, .planned, .finishing, .finished, .failing, .failed, .cancelling, .cancelled:
            self.advance(&effects)
        }
    }

    /// Increments the crash count of each split or subtask that a lost process was working on, and returns those that
    /// have reached the limit.
    private mutating func notePlaces(ofLost positions: [Int]) -> [WorkPlace] {
        var places = positions.compactMap { self.subtasks[$0].openSplits.first }.map { WorkPlace.split($0) }
        // Downstream subtasks start their own work only after all input has been read. Until then, attribute the crash
        // to the readers.
        if places.isEmpty {
            let suspects = positions.map { self.subtasks[$0] }.filter { execution in
                !execution.readsSplits
                    && self.stages[execution.stage].shape.inputs.allSatisfy { self.stages[$0].splits.isFinished }
            }
            places = suspects.map { .subtask($0.id) }
        }
        for place in places { self.lossCounts[place, default: 0] += 1 }
        return places.filter { (self.lossCounts[$0] ?? 0) >= self.configuration.lossLimit }
    }

    /// Cancels every running attempt.
    mutating func cancelSubtasks(_ effects: inout [Effect]) {
        self.retireSpeculative(&effects)
        for position in self.subtasks.indices { self.cancelSubtask(at: position, &effects) }
    }

    /// Cancels an attempt, unless it has ended or is already being cancelled.
    mutating func cancelSubtask(at position: Int, _ effects: inout [Effect]) {
        guard self.subtasks[position].isWorking else { return }
        self.subtasks[position].state = .cancelling
        effects.append(.cancel(self.subtasks[position].current))
    }

    /// Starts new attempts after a failure.
    ///
    /// With a pipelined exchange, all subtasks form one region and restart together. Without an exchange, each subtask
    /// is its own region.
    mutating func restart(_ effects: inout [Effect]) {
        guard !self.storesShuffle else { return self.restartStored(&effects) }
        let isWhole = self.stages.count > 1
        let positions = self.subtasks.indices.filter { isWhole || self.subtasks[$0].state == .failed }
        let restarted = Set(positions.map { self.subtasks[$0].id })
        for stage in self.stages.indices { self.stages[stage].splits.takeBack(from: restarted) }
        self.change(to: .running, &effects)
        self.schedule(positions, &effects)
    }

    /// Starts the next attempt of each of the given subtasks.
    ///
    /// Consumers start first, so that every record has a receiver.
    mutating func schedule(_ positions: [Int], _ effects: inout [Effect]) {
        let ordered = positions.sorted { left, right in
            let stages = (self.subtasks[left].id.stage, self.subtasks[right].id.stage)
            return stages.0 == stages.1 ? left < right : stages.0 > stages.1
        }
        for position in ordered {
            let stage = self.subtasks[position].stage
            self.stages[stage].hasStarted = true
            if !self.activeStages.contains(stage) { self.activeStages = (self.activeStages + [stage]).sorted() }
            self.subtasks[position].begin(in: self.stages[stage].shape)
            effects.append(.start(self.subtasks[position].current))
        }
    }
}

extension SubtaskExecution {
    /// Advances to the next attempt, which inherits no state from earlier ones.
    fileprivate mutating func begin(in shape: StageShape) {
        var next = SubtaskExecution(id: self.id, shape: shape)
        next.attempt = self.state == nil ? self.attempt : self.newest.next()
        next.newest = next.attempt
        next.state = .scheduled
        self = next
    }
}
