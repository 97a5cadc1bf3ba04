import CoreTypes
import Testing

@testable import JobsCore

struct JobMasterCancelTests {
    @Test func `a job that was only submitted is cancelled immediately`() {
        var coordinator = BatchCoordinator.make()

        let effects = coordinator.step(.cancelRequested)

        #expect(effects == [.stateChanged(.cancelled)])
    }

    @Test func `a cancel while sinks are prepared waits for that and aborts them`() {
        var coordinator = BatchCoordinator.make()
        _ = coordinator.step(.splitsEnumerated([]))

        let cancelled = coordinator.step(.cancelRequested)
        let prepared = coordinator.step(.sinksPrepared)

        #expect(cancelled == [.stateChanged(.cancelling)])
        #expect(prepared == [.abortSinks])
        #expect(coordinator.step(.sinksAborted) == [.stateChanged(.cancelled)])
    }

    @Test func `a cancel stops all subtasks, waits for them and then aborts the sinks`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true), (1, false)], weights: [1])

        let cancelled = coordinator.step(.cancelRequested)
        let first = coordinator.step(.subtaskCancelled(.make(0, 0)))
        let second = coordinator.step(.subtaskFinished(.make(1, 0)))

        #expect(cancelled == [.stateChanged(.cancelling), .cancel(.make(0, 0)), .cancel(.make(1, 0))])
        #expect(first == [])
        #expect(second == [.abortSinks])
    }

    @Test func `a second cancel changes nothing`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true)], weights: [1])
        _ = coordinator.step(.cancelRequested)

        let effects = coordinator.step(.cancelRequested)

        #expect(effects == [])
    }

    @Test func `a commit that has started is completed despite a cancel`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true)], weights: [])
        _ = coordinator.step(.splitsRequested(.make(0, 0)))
        _ = coordinator.step(.subtaskFinished(.make(0, 0)))

        let effects = coordinator.step(.cancelRequested)

        #expect(effects == [])
        #expect(coordinator.step(.sinksCommitted) == [.stateChanged(.finished)])
    }

    @Test func `a cancel during a restart prevents the restart`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true), (1, false)], weights: [1], restartLimit: 1)
        _ = coordinator.step(.subtaskFailed(.make(0, 0), .transient))

        let cancelled = coordinator.step(.cancelRequested)
        let stopped = coordinator.step(.subtaskCancelled(.make(1, 0)))

        #expect(cancelled == [.stateChanged(.cancelling)])
        #expect(stopped == [.abortSinks])
    }

    @Test func `a cancelled subtask gets no more splits`() {
        var coordinator = BatchCoordinator.makeRunning(stages: [(1, true)], weights: [1, 1])
        _ = coordinator.step(.cancelRequested)

        let effects = coordinator.step(.splitsRequested(.make(0, 0)))

        #expect(effects == [])
    }
}
