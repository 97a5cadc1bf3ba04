import CoreTypes
import Testing

@testable import JobsCore

/// Jobs whose worker processes are lost.
struct JobMasterLossTests {
    private static let lost = JobFailure(.transient, message: "worker 1 was terminated by signal 9 (Killed)")

    @Test func `the subtasks of a lost worker restart with all that exchanged records with them`() {
        var coordinator = BatchCoordinator.makeRunning(
            stages: [(2, true), (1, false)],
            weights: [1, 1],
            restartLimit: 1
        )

        let lost = coordinator.step(.workerLost(WorkerID(place: 0, incarnation: 1), [.make(0, 1)], Self.lost))
        _ = coordinator.step(.subtaskCancelled(.make(0, 0)))
        let stopped = coordinator.step(.subtaskCancelled(.make(1, 0)))

        #expect(
            lost == [
                .failed(Self.lost), .stateChanged(.restarting), .cancel(.make(0, 0)), .cancel(.make(1, 0)),
            ]
        )
        #expect(
            stopped == [
                .stateChanged(.running), .start(.make(1, 0, attempt: 2)), .start(.make(0, 0, attempt: 2)),
                .start(.make(0, 1, attempt: 2)),
            ]
        )
    }

    @Test func `the loss of a worker with several subtasks causes one restart`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(3, true)], weights: [1, 1], restartLimit: 1)

        let effects = coordinator.step(
            .workerLost(WorkerID(place: 0, incarnation: 1), [.make(0, 0), .make(0, 2)], Self.lost)
        )

        #expect(
            effects == [
                .failed(Self.lost), .stateChanged(.restarting), .stateChanged(.running),
                .start(.make(0, 0, attempt: 2)), .start(.make(0, 2, attempt: 2)),
            ]
        )
        #expect(coordinator.progress.restartCount == 1)
    }

    @Test func `the third worker that is lost at a split ends the job, and the failure names the split`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true)], weights: [5, 1], restartLimit: 10)
        var effects: [BatchCoordinator.Effect] = []

        for attempt in 1...3 {
            _ = coordinator.step(.splitsRequested(.make(0, 0, attempt: attempt)))
            effects = coordinator.step(
                .workerLost(WorkerID(place: 0, incarnation: 1), [.make(0, 0, attempt: attempt)], Self.lost)
            )
        }

        let failure = JobFailure(.permanent, message: Self.lost.message, places: [.split(.make(0))])
        #expect(effects == [.failed(failure), .stateChanged(.failing), .abortSinks])
    }

    @Test func `workers that are lost at different splits do not end the job`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true)], weights: [9, 5, 1], restartLimit: 10)

        for attempt in 1...3 {
            let reader = SubtaskAttempt.make(0, 0, attempt: attempt)
            for split in 0..<attempt - 1 {
                _ = coordinator.step(.splitsRequested(reader))
                _ = coordinator.step(.splitFinished(.make(split), by: reader))
            }
            _ = coordinator.step(.splitsRequested(reader))
            _ = coordinator.step(.workerLost(WorkerID(place: 0, incarnation: 1), [reader], Self.lost))
        }

        #expect(coordinator.state == .running)
    }

    @Test func `the third worker that is lost while a subtask reduces ends the job`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true), (1, false)], weights: [], restartLimit: 10)
        var effects: [BatchCoordinator.Effect] = []

        for attempt in 1...3 {
            _ = coordinator.step(.splitsRequested(.make(0, 0, attempt: attempt)))
            _ = coordinator.step(.subtaskFinished(.make(0, 0, attempt: attempt)))
            effects = coordinator.step(
                .workerLost(WorkerID(place: 0, incarnation: 1), [.make(1, 0, attempt: attempt)], Self.lost)
            )
        }

        let place = WorkPlace.subtask(SubtaskID(stage: StageIndex(rawValue: 1), index: 0))
        #expect(effects.first == .failed(JobFailure(.permanent, message: Self.lost.message, places: [place])))
        #expect(coordinator.state == .failing)
    }

    @Test func `a worker that is lost during cancellation is treated as stopped`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true)], weights: [1], restartLimit: 10)
        _ = coordinator.step(.cancelRequested)

        let effects = coordinator.step(.workerLost(WorkerID(place: 0, incarnation: 1), [.make(0, 0)], Self.lost))

        #expect(effects == [.abortSinks])
    }

    @Test func `impossible reports are not accepted`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true), (1, false)], weights: [1, 1])
        _ = coordinator.step(.splitsRequested(.make(0, 0)))

        #expect(coordinator.accepts(.splitFinished(.make(0), by: .make(0, 0))))
        #expect(!coordinator.accepts(.splitFinished(.make(1), by: .make(0, 0))))
        #expect(!coordinator.accepts(.subtaskFinished(.make(0, 0))))
        #expect(coordinator.accepts(.subtaskFinished(.make(1, 0))))
        #expect(!coordinator.accepts(.splitsRequested(.make(1, 0))))
        #expect(!coordinator.accepts(.subtaskStarted(.make(2, 0))))
        #expect(!coordinator.accepts(.subtaskCancelled(.make(1, 0))))
        #expect(coordinator.accepts(.subtaskCancelled(.make(1, 0, attempt: 7))))
        #expect(!coordinator.accepts(.sinksCommitted))
    }
}
