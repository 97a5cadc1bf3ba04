package import CoreTypes

/// Coordination of jobs with a stored shuffle.
///
/// Readers run first and store their outputs on their workers' disks. Once the output of every split is stored, the
/// downstream subtasks start and are sent all outputs.
///
/// Source: MapReduce stores map output in the same way (Dean, Ghemawat, OSDI 2004, section 3.3). Its backup tasks
/// correspond to the speculative attempts here.
extension BatchCoordinator {
    var storesShuffle: Bool { self.stages.count > 1 && self.configuration.shuffle == .stored }

    /// The indices of the subtasks that read splits.
    var readers: [Int] { self.subtasks.indices.filter { self.subtasks[$0].readsSplits } }

    /// Returns the shuffle outputs on the given worker that must be sent to newly started subtasks.
    package func outputs(on worker: WorkerID) -> [ShuffleOutput.ID] { self.outputs.ids(on: worker) }

    /// The indexes of the workers that have stored outputs.
    package var outputPlaces: [Int] { self.outputs.places }

    /// The outputs that the job has accepted so far.
    package var outputIDs: [ShuffleOutput.ID] { self.outputs.ids }

    /// Returns whether a worker process was lost while processing the given split.
    package func isSuspect(_ split: SplitID) -> Bool { self.lossCounts[.split(split)] != nil }

    // MARK: Reading

    /// Responds to a reader that has nothing left to read, or marks it idle if the response has to wait.
    mutating func reply(_ position: Int, _ effects: inout [Effect]) {
        let execution = self.subtasks[position]
        if !execution.readSplits.isEmpty, self.isOutputDue(execution) {
            return effects.append(.store(execution.current))
        }
        let group = self.takeSplits(for: execution.current)
        if !group.isEmpty {
            if execution.readSplits.isEmpty { self.subtasks[position].startedAt = self.now }
            self.subtasks[position].openSplits += group
            effects.append(.assign(group, to: execution.current))
        } else if self.splits.isStored {
            self.subtasks[position].hasSplitsEnd = true
            effects.append(.noMoreSplits(execution.current))
        } else {
            self.subtasks[position].isIdle = true
        }
    }

    /// Returns whether any unassigned split can be assigned to the given reader.
    private func hasSplits(for position: Int) -> Bool {
        self.splits.waitingCount(at: self.placement.place(of: self.subtasks[position].current)) > 0
    }

    private func isOutputDue(_ execution: SubtaskExecution) -> Bool {
        self.splits.waitingCount(at: self.placement.place(of: execution.current)) == 0 || execution.original != nil
            || self.copy(of: execution.id) != nil
            || self.now - execution.startedAt >= self.configuration.outputMilliseconds
            || execution.readWeightBytes >= self.configuration.outputWeightBytes
    }

    /// Returns the position of the reader that speculatively reads the same splits as `subtask`.
    private func copy(of subtask: SubtaskID) -> Int? {
        self.subtasks.firstIndex { $0.original == subtask && !$0.hasEnded && $0.state != .cancelling }
    }

    mutating func note(
        _ output: ShuffleOutput,
        by attempt: SubtaskAttempt,
        on worker: WorkerID,
        _ effects: inout [Effect]
    ) {
        guard let position = self.position(of: attempt), self.subtasks[position].state != .cancelling else { return }
        let execution = self.subtasks[position]
        precondition(
            Set(execution.readSplits) == Set(output.splits),
            "an output holds the splits that were read since the previous output"
        )
        self.splits.store(output.splits)
        self.outputs.add(output, on: worker)
        self.stored.weightBytes += output.splits.reduce(0) { $0 + self.splits.weight(of: $1) }
        self.stored.milliseconds += self.now - execution.startedAt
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
        self.subtasks[position].forgetRead()
        self.subtasks[position].original = nil
        self.subtasks[position].isIdle = false
        guard execution.original == nil, !(execution.openSplits + execution.readSplits).isEmpty else { return }
        if let copy = self.copy(of: execution.id) {
            let other = self.subtasks[copy]
            self.splits.give(read: other.readSplits, open: other.openSplits, to: other.current)
            self.subtasks[copy].original = nil
        } else {
            self.splits.takeBack(from: [execution.id])
        }
    }

    // MARK: Advancing between stages

    /// Assigns waiting splits to readers or, once all splits are stored, starts the downstream subtasks.
    mutating func proceed(_ effects: inout [Effect]) {
        guard self.storesShuffle, self.state == .running else { return }
        // A subtask that starts now may need an output that no subtask needed when it was lost.
        _ = self.removeLostOutputs()
        for position in self.readers where self.subtasks[position].isIdle {
            guard self.hasSplits(for: position) || self.splits.isStored else { continue }
            self.subtasks[position].isIdle = false
            self.reply(position, &effects)
        }
        guard self.splits.isStored else {
            let ended = self.readers.filter { self.subtasks[$0].hasEnded && self.hasSplits(for: $0) }
            // Each worker may have splits that no other worker can read.
            let places = Dictionary(grouping: ended) { self.placement.place(of: self.subtasks[$0].current) }
            let needed = places.sorted { $0.key < $1.key }.flatMap { place, readers in
                readers.prefix(self.splits.waitingCount(at: place))
            }
            return self.schedule(needed, &effects)
        }
        let areReadersDone = self.readers.allSatisfy { position in
            self.subtasks[position].hasEnded || self.subtasks[position].state == .cancelling
        }
        let waiting = self.subtasks.indices.filter { position in
            let execution = self.subtasks[position]
            return !execution.readsSplits && execution.hasEnded && execution.state != .finished
        }
        if areReadersDone, !waiting.isEmpty { self.schedule(waiting, &effects) }
    }

    mutating func noteEndOfInput(of attempt: SubtaskAttempt) {
        guard self.storesShuffle, let position = self.position(of: attempt) else { return }
        // An attempt that is being cancelled restarts with the others.
        if self.subtasks[position].state != .cancelling { self.subtasks[position].hasInput = true }
    }

    /// Resumes after a failure, once all subtasks that must restart have stopped.
    mutating func restartStored(_ effects: inout [Effect]) {
        self.change(to: .running, &effects)
        guard !self.configuration.isRepeatable else { return self.proceed(&effects) }
        self.outputs.removeAll()
        self.splits.takeBackAll()
        effects.append(.removeOutputs)
        // The results of finished subtasks are discarded too.
        for position in self.subtasks.indices { self.subtasks[position].state = .cancelled }
        self.schedule(self.readers, &effects)
    }

    // MARK: Losing and finding outputs

    /// Reschedules the splits of lost outputs if a subtask still needs those outputs.
    ///
    /// Returns true if any split was rescheduled.
    mutating func removeLostOutputs() -> Bool {
        let isWanted = self.subtasks.contains { execution in
            !execution.readsSplits && execution.state != .finished
                && (execution.hasEnded || execution.state == .cancelling || !execution.hasInput)
        }
        guard isWanted else { return false }
        let splits = self.outputs.removeLost()
        self.splits.lose(splits)
        return !splits.isEmpty
    }

    mutating func lose(_ output: ShuffleOutput.ID, _ failure: JobFailure, _ effects: inout [Effect]) {
        self.outputs.lose(output)
        self.retireSpeculative(&effects) { !$0.hasInput }
        guard self.removeLostOutputs(), self.state == .running else { return }
        self.recover(from: failure, &effects)
    }

    mutating func find(_ outputs: [ShuffleOutput], on worker: WorkerID, _ effects: inout [Effect]) {
        guard self.storesShuffle, self.configuration.isRepeatable else { return }
        for output in outputs where !self.outputs.revive(output.id, on: worker) {
            guard !output.splits.isEmpty, self.splits.areWaiting(output.splits) else { continue }
            self.splits.store(output.splits)
            self.outputs.add(output, on: worker)
        }
        self.advance(&effects)
    }

    // MARK: Slow readers

    mutating func advanceTime(to now: Int64, _ effects: inout [Effect]) {
        self.now = max(now, self.now)
        guard self.storesShuffle, self.configuration.isRepeatable, self.state == .running else { return }
        self.speculateOnSlowReaders(&effects)
        self.speculateOnSlowReduces(&effects)
    }

    /// Lets idle readers speculatively read the splits of slow readers.
    private mutating func speculateOnSlowReaders(_ effects: inout [Effect]) {
        let copied = Set(self.subtasks.compactMap(\.original))
        var slow = self.readers.filter { position in
            let execution = self.subtasks[position]
            return execution.state == .running && execution.original == nil && !copied.contains(execution.id)
                && self.isSlow(execution)
        }
        guard !slow.isEmpty else { return }
        slow.sort { (self.subtasks[$0].startedAt, $0) < (self.subtasks[$1].startedAt, $1) }
        for position in self.readers where self.subtasks[position].isIdle {
            // The cause of a slow subtask may affect its whole worker.
            let place = self.placement.place(of: self.subtasks[position].current)
            let other = slow.firstIndex { position in
                let execution = self.subtasks[position]
                return self.placement.place(of: execution.current) != place
                    && self.splits.areReadable(execution.readSplits + execution.openSplits, at: place)
            }
            if let other { self.copy(slow.remove(at: other), by: position, &effects) }
        }
    }

    private func isSlow(_ execution: SubtaskExecution) -> Bool {
        let splits = execution.readSplits + execution.openSplits
        // Until an output has been stored, there is no baseline to compare with.
        guard !splits.isEmpty, self.stored.weightBytes > 0 else { return false }
        let weight = splits.reduce(0) { $0 + self.splits.weight(of: $1) }
        let usual = Double(weight) / Double(self.stored.weightBytes) * Double(self.stored.milliseconds)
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
