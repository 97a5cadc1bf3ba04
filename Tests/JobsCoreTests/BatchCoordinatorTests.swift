import CoreTypes
import Testing

@testable import JobsCore

struct BatchCoordinatorTests {
    @Test func `a job that is planned prepares its sinks`() {
        var coordinator = BatchCoordinator.make()

        let effects = coordinator.step(.splitsEnumerated([]))

        #expect(effects == [.stateChanged(.planned), .prepareSinks])
    }

    @Test func `consumers start before producers`() {
        var coordinator = BatchCoordinator.make(stages: [(2, true), (1, false)])
        _ = coordinator.step(.splitsEnumerated([]))

        let effects = coordinator.step(.sinksPrepared)

        #expect(
            effects == [.stateChanged(.running), .start(.make(1, 0)), .start(.make(0, 0)), .start(.make(0, 1))]
        )
    }

    @Test func `sinks are committed only when every subtask of every stage has finished`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true), (1, false)], weights: [])
        _ = coordinator.step(.splitsRequested(.make(0, 0)))

        let early = coordinator.step(.subtaskFinished(.make(0, 0)))
        let late = coordinator.step(.subtaskFinished(.make(1, 0)))

        #expect(early == [])
        #expect(late == [.stateChanged(.finishing), .commitSinks([.make(1, 0)])])
        #expect(coordinator.step(.sinksCommitted) == [.stateChanged(.finished)])
    }

    @Test func `a user error fails the job immediately, even if restarts are allowed`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(2, true)], weights: [1, 1], restartLimit: 3)
        let failure = JobFailure(.userError, message: "division by zero")

        let effects = coordinator.step(.subtaskFailed(.make(0, 0), failure))

        #expect(effects == [.failed(failure), .stateChanged(.failing), .cancel(.make(0, 1))])
        #expect(coordinator.failure == failure)
    }

    @Test func `sinks are aborted only after all subtasks have stopped`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(2, true)], weights: [1, 1])
        _ = coordinator.step(.subtaskFailed(.make(0, 0), .transient))

        let effects = coordinator.step(.subtaskCancelled(.make(0, 1)))

        #expect(effects == [.abortSinks])
        #expect(coordinator.step(.sinksAborted) == [.stateChanged(.failed)])
    }

    @Test func `a failure of an attempt that is being cancelled is treated as a stop`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(2, true)], weights: [1, 1])
        _ = coordinator.step(.subtaskFailed(.make(0, 0), .transient))

        let effects = coordinator.step(.subtaskFailed(.make(0, 1), JobFailure(.userError, message: "another")))

        #expect(effects == [.abortSinks])
        #expect(coordinator.failure == .transient)
    }

    @Test func `without an exchange, a failed subtask restarts alone and rereads its splits`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(2, true)], weights: [5, 4], restartLimit: 1)
        _ = coordinator.step(.splitsRequested(.make(0, 0)))
        _ = coordinator.step(.splitFinished(.make(0), by: .make(0, 0)))
        _ = coordinator.step(.splitsRequested(.make(0, 1)))

        let effects = coordinator.step(.subtaskFailed(.make(0, 0), .transient))

        let second = SubtaskAttempt.make(0, 0, attempt: 2)
        #expect(
            effects == [
                .failed(.transient), .stateChanged(.restarting), .stateChanged(.running), .start(second),
            ]
        )
        #expect(coordinator.step(.splitsRequested(second)) == [.assign([.make(0)], to: second)])
        #expect(coordinator.progress.finishedSplitCount == 0)
    }

    @Test func `with an exchange, all subtasks restart once all have stopped`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true), (1, false)], weights: [5], restartLimit: 1)
        _ = coordinator.step(.splitsRequested(.make(0, 0)))

        let failing = coordinator.step(.subtaskFailed(.make(0, 0), .transient))
        let stopped = coordinator.step(.subtaskCancelled(.make(1, 0)))

        #expect(failing == [.failed(.transient), .stateChanged(.restarting), .cancel(.make(1, 0))])
        #expect(
            stopped == [.stateChanged(.running), .start(.make(1, 0, attempt: 2)), .start(.make(0, 0, attempt: 2))]
        )
    }

    @Test func `the second failure ends a job that may restart once`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true)], weights: [5], restartLimit: 1)
        _ = coordinator.step(.subtaskFailed(.make(0, 0), .transient))

        let effects = coordinator.step(.subtaskFailed(.make(0, 0, attempt: 2), .transient))

        #expect(effects == [.failed(.transient), .stateChanged(.failing), .abortSinks])
    }

    @Test func `reports of an attempt that has been replaced are ignored`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true)], weights: [5], restartLimit: 1)
        _ = coordinator.step(.splitsRequested(.make(0, 0)))
        _ = coordinator.step(.subtaskFailed(.make(0, 0), .transient))
        let before = coordinator.progress

        let effects = [
            BatchCoordinator.Input.subtaskStarted(.make(0, 0)), .splitsRequested(.make(0, 0)),
            .splitFinished(.make(0), by: .make(0, 0)), .subtaskFinished(.make(0, 0)),
            .subtaskFailed(.make(0, 0), .transient), .subtaskCancelled(.make(0, 0)),
        ].flatMap { coordinator.step($0) }

        #expect(effects == [])
        #expect(coordinator.progress == before)
    }

    @Test func `a commit that fails aborts the sinks and fails the job`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true)], weights: [])
        _ = coordinator.step(.splitsRequested(.make(0, 0)))
        _ = coordinator.step(.subtaskFinished(.make(0, 0)))

        let effects = coordinator.step(.commitFailed(.transient))

        #expect(effects == [.failed(.transient), .stateChanged(.failing), .abortSinks])
        #expect(coordinator.step(.sinksAborted) == [.stateChanged(.failed)])
    }

    @Test func `a failure before the sinks are prepared aborts nothing`() {
        var coordinator = BatchCoordinator.make()

        let effects = coordinator.step(.preparationFailed(.transient))

        #expect(effects == [.failed(.transient), .stateChanged(.failed)])
    }

    @Test func `progress counts splits, their weights and subtasks`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(2, true), (1, false)], weights: [5, 4])
        _ = coordinator.step(.subtaskStarted(.make(0, 0)))
        _ = coordinator.step(.splitsRequested(.make(0, 0)))
        _ = coordinator.step(.splitFinished(.make(0), by: .make(0, 0)))

        let progress = coordinator.progress

        #expect(progress.splitCount == 2)
        #expect(progress.finishedSplitCount == 1)
        #expect(progress.weightBytes == 9)
        #expect(progress.finishedWeightBytes == 5)
        #expect(progress.stages.map(\.subtaskCount) == [2, 1])
        #expect(progress.stages.map(\.runningCount) == [1, 0])
    }

    @Test func `a reader that reports completion before its splits are read causes a trap`() async {
        await #expect(processExitsWith: .failure) {
            var coordinator = BatchCoordinator.makeRunning(stages: [(1, true)], weights: [5])
            _ = coordinator.step(.splitsRequested(.make(0, 0)))
            _ = coordinator.step(.subtaskFinished(.make(0, 0)))
        }
    }
}
