import CoreTypes

extension BatchCoordinator {
    mutating func plan(_ splits: [SplitDescriptor], _ effects: inout [Effect]) {
        precondition(self.state == .created, "a source is enumerated once")
        for (stage, splits) in Dictionary(grouping: splits, by: \.stage) {
            precondition(self.stages[stage].shape.readsSplits, "splits belong to a stage that reads splits")
            let readers = self.subtasks[self.stages[stage].positions]
            let places = Set(readers.map { self.placement.place(of: $0.current) })
            guard splits.allSatisfy({ $0.places?.isDisjoint(with: places) != true }) else {
                return self.failPreparation(
                    JobFailure(.permanent, message: "part of the input is on nodes where the job has no reader"),
                    &effects
                )
            }
            // A pool sorts splits by location first, so omit the locations for a single reader, which does not need
            // them.
            self.stages[stage].splits =
                self.stages[stage].isSequential
                ? SplitPool(
                    splits.map { SplitDescriptor(id: $0.id, weightBytes: $0.weightBytes, isRemote: $0.isRemote) },
                    order: .enumeration
                )
                : SplitPool(splits, order: self.configuration.splitOrder)
        }
        self.change(to: .planned, &effects)
        effects.append(.prepareSinks)
    }

    mutating func failPreparation(_ failure: JobFailure, _ effects: inout [Effect]) {
        switch self.state {
        case .created:
            // No sink has been prepared yet, so there is nothing to abort.
            self.failure = failure
            effects.append(.failed(failure))
            self.change(to: .failed, &effects)
        case .planned:
            self.failure = failure
            effects.append(.failed(failure))
            self.change(to: .failing, &effects)
            self.abort(&effects)
        case .cancelling:
            self.abort(&effects)
        case .running, .restarting, .finishing, .finished, .failing, .failed, .cancelled:
            preconditionFailure("preparation ends once, before the job runs")
        }
    }

    mutating func start(_ effects: inout [Effect]) {
        switch self.state {
        case .planned:
            self.change(to: .running, &effects)
            guard !self.storesShuffle else { return self.proceed(&effects) }
            self.schedule(Array(self.subtasks.indices), &effects)
        case .cancelling:
            self.abort(&effects)
        case .created, .running, .restarting, .finishing, .finished, .failing, .failed, .cancelled:
            preconditionFailure("sinks are prepared once, when the job is planned")
        }
    }

    /// Advances the job's state if all attempts that it was waiting for have ended.
    mutating func advance(_ effects: inout [Effect]) {
        switch self.state {
        case .running:
            let isDone = self.stages.indices.allSatisfy { self.stages[$0].storesOutput || self.isComplete($0) }
            guard isDone else { return self.proceed(&effects) }
            guard self.speculative.isEmpty, self.retired.isEmpty else { return }
            precondition(
                self.stages.allSatisfy { $0.storesOutput || $0.splits.isFinished },
                "a job finishes when every split was read"
            )
            self.change(to: .finishing, &effects)
            effects.append(.commitSinks(self.finalAttempts))
        case .restarting:
            guard self.subtasks.allSatisfy({ $0.hasEnded || !self.isRestarting($0) }) else { return }
            self.restart(&effects)
        case .failing, .cancelling:
            guard self.subtasks.allSatisfy(\.hasEnded), self.retired.isEmpty else { return }
            self.abort(&effects)
        case .created, .planned, .finishing, .finished, .failed, .cancelled:
            return
        }
    }

    mutating func cancel(_ effects: inout [Effect]) {
        switch self.state {
        case .created:
            self.change(to: .cancelled, &effects)
        case .planned:
            // The sinks are still being prepared, and will be aborted afterwards.
            self.change(to: .cancelling, &effects)
        case .running, .restarting:
            self.change(to: .cancelling, &effects)
            self.cancelSubtasks(&effects)
            self.advance(&effects)
        case .finishing, .finished, .failing, .failed, .cancelling, .cancelled:
            // A commit that has started runs to completion, and a job that is already ending needs no cancellation.
            return
        }
    }

    mutating func endCommit(_ failure: JobFailure?, _ effects: inout [Effect]) {
        precondition(self.state == .finishing, "a commit completes only after it was requested")
        guard let failure else { return self.change(to: .finished, &effects) }
        self.failure = failure
        effects.append(.failed(failure))
        self.change(to: .failing, &effects)
        self.abort(&effects)
    }

    private mutating func abort(_ effects: inout [Effect]) {
        guard !self.isAborting else { return }
        self.isAborting = true
        effects.append(.abortSinks)
    }

    mutating func endAbort(_ effects: inout [Effect]) {
        switch self.state {
        case .failing: self.change(to: .failed, &effects)
        case .cancelling: self.change(to: .cancelled, &effects)
        case .created, .planned, .running, .restarting, .finishing, .finished, .failed, .cancelled:
            preconditionFailure("an abort completes only after it was requested")
        }
    }

    mutating func change(to state: JobState, _ effects: inout [Effect]) {
        precondition(!self.state.isTerminal, "the state \(self.state) is final")
        self.state = state
        effects.append(.stateChanged(state))
    }

    /// The attempts of the terminal stages, whose output no other stage consumes.
    private var finalAttempts: [SubtaskAttempt] {
        let consumers = self.shapes.lastConsumers
        return self.subtasks.filter { consumers[$0.stage] == nil }.map(\.current)
    }
}
