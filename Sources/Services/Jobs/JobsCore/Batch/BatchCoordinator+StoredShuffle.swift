package import CoreTypes

/// Coordination of jobs with a stored shuffle.
///
/// A stage stores its outputs on its workers' disks. Once all outputs of its input stages are stored, a stage starts
/// and receives those outputs.
///
/// Source: MapReduce stores map output in the same way (Dean, Ghemawat, OSDI 2004, section 3.3). Its backup tasks
/// correspond to the speculative attempts here.
extension BatchCoordinator {
    var storesShuffle: Bool { self.stages.count > 1 && self.configuration.shuffle == .stored }

    /// Returns the readable outputs on the given worker.
    package func outputs(on worker: WorkerID) -> [ShuffleOutput.ID] { self.outputs.ids(on: worker) }

    /// Returns the outputs on the given worker that must be sent to newly started subtasks of a stage.
    package func outputs(on worker: WorkerID, for stage: Int) -> [ShuffleOutput.ID] {
        let inputs = self.stages[stage].shape.inputs
        return self.outputs(on: worker).filter { self.stage(of: $0).map(inputs.contains) == true }
    }

    /// Returns the indexes of the workers that hold input for a stage.
    package func senders(to stage: Int) -> [Int] { self.outputs.places(of: self.stages[stage].shape.inputs) }

    /// Returns the stage that produced an output, or nil if the job has not accepted the output.
    package func stage(of output: ShuffleOutput.ID) -> Int? { self.outputs.stage(of: output) }

    /// The outputs that the job has accepted so far.
    package var outputIDs: [ShuffleOutput.ID] { self.outputs.ids }

    /// Returns whether a worker process died while processing the given split.
    package func isSuspect(_ split: SplitID) -> Bool { self.lossCounts[.split(split)] != nil }

    // MARK: Reading

    /// Responds to a reader's request for more splits, or marks the reader idle if the response has to wait.
    mutating func reply(_ position: Int, _ effects: inout [Effect]) {
        let execution = self.subtasks[position]
        if !execution.readSplits.isEmpty, self.isOutputDue(at: position) {
            return effects.append(.store(execution.current))
        }
        let group = self.takeSplits(for: execution.current)
        if !group.isEmpty {
            if execution.readSplits.isEmpty { self.subtasks[position].startedAt = self.now }
            self.subtasks[position].openSplits += group
            effects.append(.assign(group, to: execution.current))
        } else if self.stages[execution.stage].splits.isStored {
            self.subtasks[position].hasSplitsEnd = true
            effects.append(.noMoreSplits(execution.current))
        } else {
            self.subtasks[position].isIdle = true
        }
    }

    mutating func replyToIdleReaders(of stage: Int, _ effects: inout [Effect]) {
        for position in self.stages[stage].positions where self.subtasks[position].isWaitingForSplits {
            guard self.hasSplits(for: position) || self.stages[stage].splits.isStored else { continue }
            self.subtasks[position].isIdle = false
            self.reply(position, &effects)
        }
    }

    /// Returns whether any unassigned split can be assigned to the given reader.
    func hasSplits(for position: Int) -> Bool {
        let place = self.placement.place(of: self.subtasks[position].current)
        return self.stages[self.subtasks[position].stage].splits.waitingCount(at: place) > 0
    }

    private func isOutputDue(at position: Int) -> Bool {
        let execution = self.subtasks[position]
        guard self.hasSplits(for: position) else { return true }
        guard !self.stages[execution.stage].isSequential else { return false }
        return execution.original != nil
            || self.copy(of: execution.id) != nil
            || self.now - execution.startedAt >= self.configuration.outputMilliseconds
            || execution.readWeightBytes >= self.configuration.outputWeightBytes
    }

    /// Returns the index of the speculative reader that duplicates the splits of `subtask`.
    private func copy(of subtask: SubtaskID) -> Int? {
        self.subtasks[self.stages[subtask.stage.rawValue].positions].firstIndex {
            $0.original == subtask && $0.isWorking
        }
    }

    mutating func note(
        _ output: ShuffleOutput,
        by attempt: SubtaskAttempt,
        on worker: WorkerID,
        _ effects: inout [Effect]
    ) {
        guard let position = self.position(of: attempt), self.subtasks[position].state != .cancelling else { return }
        let execution = self.subtasks[position]
        guard execution.readsSplits else {
            self.subtasks[position].result = (output, worker)
            return
        }
        precondition(
            Set(execution.readSplits) == Set(output.splits),
            "an output holds the splits that were read since the previous output"
        )
        self.stages[execution.stage].splits.store(output.splits)
        self.outputs.add(output, of: execution.stage, on: worker)
        self.stages[execution.stage].stored.weightBytes += execution.readWeightBytes
        self.stages[execution.stage].stored.milliseconds += self.now - execution.startedAt
        self.subtasks[position].forgetRead()
        self.subtasks[position].original = nil
        // If two readers read the same splits, the slower one is no longer needed.
        let original = execution.original.map { self.position(of: $0) }
        for rival in [original, self.copy(of: execution.id)].compactMap(\.self) where !self.subtasks[rival].hasEnded {
            self.subtasks[rival].openSplits = []
            self.subtasks[rival].forgetRead()
            self.cancelSubtask(at: rival, &effects)
        }
        self.advance(&effects)
    }

    /// Transfers the splits of an ended attempt to its speculative attempt, or returns them to the pool if there is
    /// none.
    mutating func releaseSplits(of position: Int) {
        guard self.storesShuffle, self.subtasks[position].readsSplits else { return }
        let execution = self.subtasks[position]
        self.subtasks[position].openSplits = []
        guard self.stages[execution.stage].storesOutput else {
            // The attempt's own sink part holds the results of all splits that it has read.
            if execution.state != .finished { self.stages[execution.stage].splits.takeBack(from: [execution.id]) }
            return
        }
        self.subtasks[position].forgetRead()
        self.subtasks[position].original = nil
        self.subtasks[position].isIdle = false
        guard execution.original == nil, !(execution.openSplits + execution.readSplits).isEmpty else { return }
        if let copy = self.copy(of: execution.id) {
            let other = self.subtasks[copy]
            self.stages[execution.stage].splits.give(read: other.readSplits, open: other.openSplits, to: other.current)
            self.subtasks[copy].original = nil
        } else {
            self.stages[execution.stage].splits.takeBack(from: [execution.id])
        }
    }

    mutating func noteEndOfInput(of attempt: SubtaskAttempt, _ effects: inout [Effect]) {
        // An attempt that is being cancelled is restarted together with the others.
        guard self.storesShuffle, let position = self.position(of: attempt), self.subtasks[position].isWorking else {
            return
        }
        self.subtasks[position].hasInput = true
        self.proceed(&effects)
    }

    // MARK: Losing and finding outputs

    mutating func lose(_ output: ShuffleOutput.ID, _ failure: JobFailure, _ effects: inout [Effect]) {
        self.outputs.lose(output)
        self.retireSpeculative(&effects) { !$0.hasInput }
        guard self.removeLostOutputs(), self.state == .running else { return }
        self.recover(from: failure, &effects)
    }

    mutating func find(_ outputs: [ShuffleOutput], on worker: WorkerID, _ effects: inout [Effect]) {
        guard self.storesShuffle, self.configuration.isRepeatable else { return }
        for output in outputs where !self.outputs.revive(output.id, on: worker) {
            if let stage = self.adopt(output) { self.outputs.add(output, of: stage, on: worker) }
        }
        self.advance(&effects)
    }

    /// Adopts an output that was recovered from disk, marks its work as done and returns its stage.
    ///
    /// Returns nil if that work is not pending.
    private mutating func adopt(_ output: ShuffleOutput) -> Int? {
        guard let producer = output.producer else {
            let stage = self.stages.firstIndex { $0.storesOutput && $0.splits.areWaiting(output.splits) }
            guard let stage, !output.splits.isEmpty else { return nil }
            self.stages[stage].splits.store(output.splits)
            return stage
        }
        guard self.isMember(producer) else { return nil }
        let position = self.position(of: producer)
        let execution = self.subtasks[position]
        guard self.stages[execution.stage].storesOutput, !execution.readsSplits,
            execution.state == .failed || execution.state == .cancelled
        else { return nil }
        self.subtasks[position].state = .finished
        return execution.stage
    }

    // MARK: Slow readers

    mutating func advanceTime(to now: Int64, _ effects: inout [Effect]) {
        self.now = max(now, self.now)
        guard self.storesShuffle, self.configuration.isRepeatable, self.state == .running else { return }
        for stage in self.activeStages {
            if self.stages[stage].storesSplits { self.speculateOnSlowReaders(of: stage, &effects) }
            if !self.stages[stage].shape.readsSplits { self.speculateOnSlowSubtasks(of: stage, &effects) }
        }
    }

    /// Lets idle readers speculatively read the splits of slow readers.
    private mutating func speculateOnSlowReaders(of stage: Int, _ effects: inout [Effect]) {
        let readers = self.stages[stage].positions
        let copied = Set(self.subtasks[readers].compactMap(\.original))
        var slow = readers.filter { position in
            let execution = self.subtasks[position]
            return execution.state == .running && execution.original == nil && !copied.contains(execution.id)
                && self.isSlow(execution)
        }
        guard !slow.isEmpty else { return }
        slow.sort { (self.subtasks[$0].startedAt, $0) < (self.subtasks[$1].startedAt, $1) }
        for position in readers where self.subtasks[position].isWaitingForSplits {
            // The cause of a subtask's slowness may affect its whole worker.
            let place = self.placement.place(of: self.subtasks[position].current)
            let other = slow.firstIndex { position in
                let execution = self.subtasks[position]
                return self.placement.place(of: execution.current) != place
                    && self.stages[stage].splits.areReadable(execution.readSplits + execution.openSplits, at: place)
            }
            if let other { self.copy(slow.remove(at: other), by: position, &effects) }
        }
    }

    private func isSlow(_ execution: SubtaskExecution) -> Bool {
        let splits = execution.readSplits + execution.openSplits
        // Until an output has been stored, there is no baseline to compare with.
        let stage = self.stages[execution.stage]
        guard !splits.isEmpty, stage.stored.weightBytes > 0 else { return false }
        let weight = splits.reduce(0) { $0 + stage.splits.weight(of: $1) }
        let usual = Double(weight) / Double(stage.stored.weightBytes) * Double(stage.stored.milliseconds)
        return self.isSlow(execution, usual: usual)
    }

    func isSlow(_ execution: SubtaskExecution, usual: Double) -> Bool {
        let limit = Double(self.configuration.slowFactor) * usual + Double(self.configuration.slowMilliseconds)
        return Double(self.now - execution.startedAt) > limit
    }

    private mutating func copy(_ original: Int, by position: Int, _ effects: inout [Effect]) {
        let splits = self.subtasks[original].readSplits + self.subtasks[original].openSplits
        self.subtasks[position].isIdle = false
        self.subtasks[position].original = self.subtasks[original].id
        self.subtasks[position].startedAt = self.now
        self.subtasks[position].openSplits = splits
        effects.append(.assign(splits, to: self.subtasks[position].current))
    }
}
