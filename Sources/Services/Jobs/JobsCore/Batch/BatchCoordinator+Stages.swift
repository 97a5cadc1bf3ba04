import CoreTypes

/// Stage scheduling for jobs with a stored shuffle.
///
/// A stage is needed if it has no consumers, or if a needed consumer still has to receive its output. The first stage
/// that is needed and incomplete runs. A lost output makes its stage incomplete again only if that stage is needed, so
/// outputs that are no longer required are not recomputed.
///
/// Source: Spark recomputes lost partitions from their lineage in the same way (Zaharia et al., NSDI 2012).
extension BatchCoordinator {
    /// Assigns waiting splits to idle readers, and starts the subtasks that can run next.
    mutating func proceed(_ effects: inout [Effect]) {
        guard self.storesShuffle, self.state == .running else { return }
        // A subtask that starts now may need an output whose loss did not matter until now.
        let needed = self.updateNeeds().stages
        for stage in self.activeStages {
            if needed[stage] { self.replyToIdleReaders(of: stage, &effects) } else { self.stop(stage, &effects) }
        }
        self.activeStages = self.activeStages.filter { stage in
            self.subtasks[self.stages[stage].positions].contains { !$0.hasEnded }
        }
        guard let stage = self.stages.indices.first(where: { needed[$0] && !self.isComplete($0) }) else { return }
        let waiting = self.waitingSubtasks(of: stage)
        guard !waiting.isEmpty, self.mayStart(stage) else { return }
        if !self.stages[stage].shape.inputs.isEmpty { self.retireSpeculative(&effects) { !$0.hasInput } }
        self.schedule(waiting, &effects)
    }

    /// Returns whether a stage is complete, which means that all of its outputs are stored or, if it stores none, that
    /// all of its subtasks have finished.
    ///
    /// A lost output still counts as stored until a consumer needs it.
    func isComplete(_ stage: Int) -> Bool {
        guard self.stages[stage].hasStarted else { return false }
        if self.stages[stage].storesSplits { return self.stages[stage].splits.isStored }
        return self.subtasks[self.stages[stage].positions].allSatisfy { $0.state == .finished }
    }

    /// Reschedules the work of lost outputs if a subtask still needs those outputs.
    ///
    /// Returns true if any work was rescheduled.
    mutating func removeLostOutputs() -> Bool { self.outputs.hasLost && self.updateNeeds().hasRemovedOutputs }

    /// Determines which stages are needed, and removes their lost outputs.
    private mutating func updateNeeds() -> (stages: [Bool], hasRemovedOutputs: Bool) {
        var needed = self.stages.indices.map { !self.stages[$0].storesOutput }
        var hasRemoved = false
        for stage in self.stages.indices.reversed() where needed[stage] {
            for output in self.outputs.removeLost(of: stage) {
                hasRemoved = true
                self.stages[stage].splits.lose(output.splits)
                if let producer = output.producer { self.subtasks[self.position(of: producer)].state = .cancelled }
            }
            guard !self.stages[stage].shape.inputs.isEmpty, self.awaitsInput(stage) else { continue }
            for input in self.stages[stage].shape.inputs { needed[input] = true }
        }
        return (needed, hasRemoved)
    }

    /// Returns whether a current or future attempt in a stage still has to receive its input.
    private func awaitsInput(_ stage: Int) -> Bool {
        guard self.stages[stage].hasStarted else { return true }
        return self.stages[stage].positions.contains { position in
            self.subtasks[position].isWorking ? !self.subtasks[position].hasInput : self.hasWork(at: position)
        }
    }

    /// Returns whether a new attempt of a subtask would have any work.
    private func hasWork(at position: Int) -> Bool {
        self.stages[self.subtasks[position].stage].storesSplits
            ? self.hasSplits(for: position) : self.subtasks[position].state != .finished
    }

    /// Returns the positions of the subtasks of a stage that need a new attempt.
    private func waitingSubtasks(of stage: Int) -> [Int] {
        let positions = self.stages[stage].positions
        guard self.stages[stage].hasStarted else { return Array(positions) }
        let ended = positions.filter { self.subtasks[$0].hasEnded && self.hasWork(at: $0) }
        guard self.stages[stage].storesSplits else { return ended }
        // Each worker may have splits that no other worker can read.
        let places = Dictionary(grouping: ended) { self.placement.place(of: self.subtasks[$0].current) }
        return places.sorted { $0.key < $1.key }.flatMap { place, readers in
            readers.prefix(self.stages[stage].splits.waitingCount(at: place))
        }
    }

    /// Returns whether no running attempt prevents a stage from starting.
    ///
    /// Earlier stages must have ended. A worker serves its outputs to one pipelined region at a time, so a stage with
    /// inputs also waits until all running attempts have received their input.
    private func mayStart(_ stage: Int) -> Bool {
        let hasInputs = !self.stages[stage].shape.inputs.isEmpty
        return !self.activeStages.contains { other in
            self.subtasks[self.stages[other].positions].contains { execution in
                execution.isWorking && (other < stage || (hasInputs && !execution.hasInput))
            }
        }
    }

    /// Cancels the attempts of a stage whose output is no longer needed.
    private mutating func stop(_ stage: Int, _ effects: inout [Effect]) {
        for position in self.stages[stage].positions {
            self.retireCopy(at: position, &effects)
            self.cancelSubtask(at: position, &effects)
        }
    }

    /// Resumes after a failure, once all subtasks that must restart have stopped.
    mutating func restartStored(_ effects: inout [Effect]) {
        self.change(to: .running, &effects)
        if !self.configuration.isRepeatable {
            self.outputs.removeAll()
            effects.append(.removeOutputs)
            for stage in self.stages.indices {
                self.stages[stage].splits.takeBackAll()
                self.stages[stage].hasStarted = false
            }
            // The results of finished subtasks are discarded too.
            for position in self.subtasks.indices { self.subtasks[position].state = .cancelled }
        }
        self.proceed(&effects)
    }
}
