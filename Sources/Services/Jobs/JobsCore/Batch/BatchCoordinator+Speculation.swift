import CoreTypes

/// Speculative execution of slow downstream subtasks (those that read no splits) in a job with a stored shuffle.
///
/// A speculative attempt runs on another worker and receives all of its shuffle input again. The attempt that finishes
/// first wins. The other attempt is cancelled and must stop before anything is committed.
extension BatchCoordinator {
    /// Starts a speculative attempt on an idle worker for a subtask that is much slower than those that have finished.
    mutating func speculateOnSlowSubtasks(of stage: Int, _ effects: inout [Effect]) {
        let (shape, finished) = (self.stages[stage].shape, self.stages[stage].finished)
        let open = self.stages[stage].positions.filter { self.subtasks[$0].state != .finished }
        // Sending input to a speculative attempt now would divert the senders from subtasks that are still waiting for
        // their input.
        let haveInput = (open.map { self.subtasks[$0] } + self.speculative.values).allSatisfy { execution in
            execution.state == .running && execution.hasInput
        }
        let isAnyReceiving = self.subtasks.contains { $0.isWorking && !$0.hasInput }
        let isInputStored = shape.inputs.allSatisfy { self.isComplete($0) && !self.outputs.hasLost(of: $0) }
        guard haveInput, !isAnyReceiving, finished.count >= open.count, isInputStored else { return }
        let taken = Set(
            (open.map { self.subtasks[$0] } + self.speculative.values).map { self.placement.place(of: $0.current) }
        )
        let usual = Double(finished.milliseconds) / Double(max(finished.count, 1))
        for position in open
        where self.speculative[position] == nil && self.isSlow(self.subtasks[position], usual: usual) {
            var copy = SubtaskExecution(id: self.subtasks[position].id, shape: shape)
            copy.attempt = self.subtasks[position].newest.next()
            copy.newest = copy.attempt
            copy.state = .scheduled
            // A subtask that crashed one worker would crash the next one too.
            guard !taken.contains(self.placement.place(of: copy.current)), self.lossCounts[.subtask(copy.id)] == nil
            else {
                continue
            }
            self.subtasks[position].newest = copy.attempt
            self.speculative[position] = copy
            effects.append(.start(copy.current))
            return
        }
    }

    /// Handles a report about a speculative or superseded attempt.
    ///
    /// Returns false if the input needs further handling, because it also concerns other attempts or a speculative
    /// attempt that has just been promoted.
    mutating func noteSpeculative(_ input: Input, _ effects: inout [Effect]) -> Bool {
        guard !self.speculative.isEmpty || !self.retired.isEmpty else { return false }
        switch input {
        case .subtaskStarted(let attempt):
            guard let position = self.copy(attempt) else { return false }
            self.speculative[position]?.state = .running
            self.speculative[position]?.startedAt = self.now
        case .inputEnded(let attempt):
            guard let position = self.copy(attempt) else { return false }
            self.speculative[position]?.hasInput = true
        case .outputStored(let output, let attempt, let worker):
            guard let position = self.copy(attempt) else { return false }
            self.speculative[position]?.result = (output, worker)
        case .subtaskFinished(let attempt):
            if let position = self.copy(attempt) {
                self.retire(self.subtasks[position], &effects)
                self.promoteCopy(at: position)
                return false
            }
            guard self.retired.remove(attempt) != nil else { return false }
            self.advance(&effects)
        case .subtaskFailed(let attempt, let failure):
            // A failure caused by the program would recur on any worker.
            if failure.cause == .transient, self.replace([attempt]) { break }
            return self.noteEnd(of: attempt, &effects)
        case .subtaskCancelled(let attempt): return self.noteEnd(of: attempt, &effects)
        case .workerLost(_, let attempts, _):
            for (position, copy) in self.speculative {
                // If no speculative attempt can take over, the failure is counted when the subtask restarts.
                let isReplaced = copy.hasInput && attempts.contains(self.subtasks[position].current)
                guard isReplaced || attempts.contains(copy.current) else { continue }
                self.lossCounts[.subtask(copy.id), default: 0] += 1
            }
            for attempt in attempts { _ = self.noteEnd(of: attempt) }
            _ = self.replace(attempts)
            return false
        default: return false
        }
        return true
    }

    private func copy(_ attempt: SubtaskAttempt) -> Int? { self.speculative.first { $0.value.current == attempt }?.key }

    /// Promotes the speculative attempt of each given ended attempt, provided that it has received all of its input.
    ///
    /// Returns true if any attempt was replaced.
    private mutating func replace(_ attempts: [SubtaskAttempt]) -> Bool {
        let ended = Set(attempts)
        let positions = self.speculative.filter { $0.value.hasInput && ended.contains(self.subtasks[$0.key].current) }
            .keys
        for position in positions { self.promoteCopy(at: position) }
        return !positions.isEmpty
    }

    private mutating func promoteCopy(at position: Int) {
        if let copy = self.speculative.removeValue(forKey: position) { self.subtasks[position] = copy }
    }

    /// Records that an attempt has ended.
    ///
    /// Returns true if it was speculative or had been superseded.
    private mutating func noteEnd(of attempt: SubtaskAttempt) -> Bool {
        guard let position = self.copy(attempt) else { return self.retired.remove(attempt) != nil }
        self.speculative[position] = nil
        return true
    }

    private mutating func noteEnd(of attempt: SubtaskAttempt, _ effects: inout [Effect]) -> Bool {
        guard self.noteEnd(of: attempt) else { return false }
        self.advance(&effects)
        return true
    }

    mutating func retireSpeculative(
        _ effects: inout [Effect],
        where isMeant: (SubtaskExecution) -> Bool = { _ in true }
    ) {
        for (position, copy) in self.speculative.sorted(by: { $0.key < $1.key }) where isMeant(copy) {
            self.retireCopy(at: position, &effects)
        }
    }

    mutating func retireCopy(at position: Int, _ effects: inout [Effect]) {
        if let copy = self.speculative.removeValue(forKey: position) { self.retire(copy, &effects) }
    }

    /// Cancels an attempt that another attempt has made redundant.
    private mutating func retire(_ execution: SubtaskExecution, _ effects: inout [Effect]) {
        guard !execution.hasEnded else { return }
        self.retired.insert(execution.current)
        if execution.state != .cancelling { effects.append(.cancel(execution.current)) }
    }
}
