import CoreTypes

@testable import JobsCore

extension BatchCoordinator {
    static func make(
        stages: [(parallelism: Int, readsSplits: Bool)] = [(1, true)],
        restartLimit: Int = 0
    ) -> BatchCoordinator {
        var configuration = CoordinationConfiguration()
        configuration.restartLimit = restartLimit
        return BatchCoordinator(
            job: JobID(rawValue: "job-1"),
            stages: stages.map { stage in
                let inputs = stage.readsSplits ? [] : [0]
                return StageShape(parallelism: stage.parallelism, readsSplits: stage.readsSplits, inputs: inputs)
            },
            configuration: configuration
        )
    }

    static func makeRunning(
        stages: [(parallelism: Int, readsSplits: Bool)],
        weights: [Int64],
        restartLimit: Int = 0
    ) -> BatchCoordinator {
        var coordinator = BatchCoordinator.make(stages: stages, restartLimit: restartLimit)
        _ = coordinator.step(.splitsEnumerated(SplitDescriptor.make(weights: weights)))
        _ = coordinator.step(.sinksPrepared)
        return coordinator
    }
}

extension SplitDescriptor {
    static func make(weights: [Int64]) -> [SplitDescriptor] {
        weights.enumerated().map { SplitDescriptor(id: .make($0.offset), weightBytes: $0.element) }
    }
}

extension SplitID {
    static func make(_ number: Int) -> SplitID {
        SplitID(rawValue: number)
    }
}

extension JobFailure {
    static let transient = JobFailure(.transient, message: "cannot read: the disk went away")
}

extension SubtaskAttempt {
    static func make(_ stage: Int, _ index: Int, attempt: Int = 1) -> SubtaskAttempt {
        SubtaskAttempt(
            subtask: SubtaskID(stage: StageIndex(rawValue: stage), index: index),
            attempt: AttemptNumber(rawValue: attempt)
        )
    }
}
