import Testing

@testable import JobsCore

@Suite struct CheckpointCoordinatorTests {
    @Test func `the first checkpoint starts one interval after the first tick`() {
        var coordinator = CheckpointCoordinator.make()

        #expect(coordinator.step(.tick(now: 5_000)) == [])
        #expect(coordinator.step(.tick(now: 14_999)) == [])
        #expect(coordinator.step(.tick(now: 15_000)) == [.trigger(1)])
        #expect(coordinator.pendingNumber == 1)
    }

    @Test func `a checkpoint is stored when all parts have arrived, and completes when it is stored`() {
        var coordinator = CheckpointCoordinator.make(pendingAt: 10_000)

        #expect(coordinator.step(.acknowledged(1, subtask: 1)) == [])
        #expect(coordinator.step(.acknowledged(1, subtask: 1)) == [])
        #expect(coordinator.step(.acknowledged(1, subtask: 0)) == [.store(1)])
        #expect(coordinator.newest == nil)
        #expect(coordinator.step(.stored(1, now: 10_500)) == [.complete(1)])
        #expect(coordinator.newest == 1)
        #expect(coordinator.pendingNumber == nil)
    }

    @Test func `nothing is stored before all parts have arrived`() {
        var coordinator = CheckpointCoordinator.make(pendingAt: 10_000)
        _ = coordinator.step(.acknowledged(1, subtask: 0))

        #expect(coordinator.step(.stored(1, now: 10_500)) == [])
        #expect(coordinator.newest == nil)
        #expect(coordinator.pendingNumber == 1)
    }

    @Test func `the interval is measured from start to start`() {
        var coordinator = CheckpointCoordinator.make(pendingAt: 10_000)
        coordinator.complete(1, now: 13_000)

        #expect(coordinator.step(.tick(now: 19_999)) == [])
        #expect(coordinator.step(.tick(now: 20_000)) == [.trigger(2)])
    }

    @Test func `the minimum pause is kept after a slow checkpoint`() {
        var coordinator = CheckpointCoordinator.make(pendingAt: 10_000) { $0.minimumPause = 3_000 }
        coordinator.complete(1, now: 19_000)

        #expect(coordinator.step(.tick(now: 21_999)) == [])
        #expect(coordinator.step(.tick(now: 22_000)) == [.trigger(2)])
    }

    @Test func `a checkpoint that times out is abandoned, and the next one is taken`() {
        var coordinator = CheckpointCoordinator.make(pendingAt: 10_000) { $0.timeout = 4_000 }
        _ = coordinator.step(.acknowledged(1, subtask: 0))

        #expect(coordinator.step(.tick(now: 13_999)) == [])
        #expect(coordinator.step(.tick(now: 14_000)) == [.abandon(1, .timeout)])
        #expect(coordinator.step(.acknowledged(1, subtask: 1)) == [])
        #expect(coordinator.step(.stored(1, now: 14_500)) == [])
        #expect(coordinator.step(.tick(now: 20_000)) == [.trigger(2)])
    }

    @Test func `a checkpoint that exceeds the alignment timeout becomes unaligned, once`() {
        var coordinator = CheckpointCoordinator.make(pendingAt: 10_000) { $0.alignmentTimeout = 4_000 }
        _ = coordinator.step(.acknowledged(1, subtask: 0))

        #expect(coordinator.step(.tick(now: 13_999)) == [])
        #expect(coordinator.step(.tick(now: 14_000)) == [.unalign(1)])
        #expect(coordinator.step(.tick(now: 14_100)) == [])
        #expect(coordinator.step(.acknowledged(1, subtask: 1)) == [.store(1)])
        #expect(coordinator.step(.stored(1, now: 15_000)) == [.complete(1)])
        #expect(coordinator.step(.tick(now: 20_000)) == [.trigger(2)])
        #expect(coordinator.step(.tick(now: 24_000)) == [.unalign(2)])
    }

    @Test func `a requested or final checkpoint stays aligned`() {
        var asked = CheckpointCoordinator.make { $0.alignmentTimeout = 1_000 }
        var stopped = asked

        #expect(asked.step(.requested(now: 0)) == [.trigger(1)])
        #expect(asked.step(.tick(now: 50_000)) == [])
        #expect(stopped.step(.stopRequested(now: 0)) == [.triggerLast(1)])
        #expect(stopped.step(.tick(now: 50_000)) == [])
    }

    @Test func `a checkpoint that is being stored does not time out`() {
        var coordinator = CheckpointCoordinator.make(pendingAt: 10_000) { $0.timeout = 4_000 }
        coordinator.acknowledgeAll(1)

        #expect(coordinator.step(.tick(now: 50_000)) == [])
        #expect(coordinator.step(.stored(1, now: 51_000)) == [.complete(1)])
    }

    @Test func `a checkpoint that cannot be stored is abandoned, and the previous one is kept`() {
        var coordinator = CheckpointCoordinator.make(pendingAt: 10_000)
        coordinator.complete(1, now: 11_000)
        _ = coordinator.step(.tick(now: 20_000))
        coordinator.acknowledgeAll(2)

        #expect(coordinator.step(.storeFailed(2, now: 20_100)) == [.abandon(2, .storeFailed)])
        #expect(coordinator.newest == 1)
        #expect(coordinator.step(.tick(now: 30_000)) == [.trigger(3)])
    }

    @Test func `a requested checkpoint starts immediately`() {
        var coordinator = CheckpointCoordinator.make { $0.interval = nil }

        #expect(coordinator.step(.tick(now: 1_000_000)) == [])
        #expect(coordinator.step(.requested(now: 1_000_001)) == [.trigger(1)])
    }

    @Test func `a checkpoint that is requested during another one starts after it`() {
        var coordinator = CheckpointCoordinator.make(pendingAt: 10_000)

        #expect(coordinator.step(.requested(now: 10_001)) == [])
        coordinator.complete(1, now: 10_002)

        #expect(coordinator.step(.tick(now: 10_003)) == [.trigger(2)])
        coordinator.complete(2, now: 10_004)
        #expect(coordinator.step(.tick(now: 10_005)) == [])
    }

    @Test func `only the newest checkpoints are kept, and the oldest is removed first`() {
        var coordinator = CheckpointCoordinator.make(retained: [3, 5, 8]) { $0.retainedCount = 2 }
        _ = coordinator.step(.tick(now: 0))
        _ = coordinator.step(.tick(now: 10_000))
        coordinator.acknowledgeAll(9)

        #expect(coordinator.step(.stored(9, now: 10_001)) == [.complete(9), .remove(3), .remove(5)])
        #expect(coordinator.newest == 9)
    }

    @Test func `a stop takes effect once, after a final checkpoint`() {
        var coordinator = CheckpointCoordinator.make()

        #expect(coordinator.step(.stopRequested(now: 100)) == [.triggerLast(1)])
        #expect(coordinator.isLast(1))
        coordinator.acknowledgeAll(1)
        #expect(coordinator.step(.stored(1, now: 200)) == [.complete(1), .stop])
        #expect(coordinator.step(.stopRequested(now: 300)) == [])
        #expect(coordinator.step(.tick(now: 1_000_000)) == [])
    }

    @Test func `a checkpoint that is in progress when a stop is requested is not the final one`() {
        var coordinator = CheckpointCoordinator.make(pendingAt: 10_000)

        #expect(coordinator.step(.stopRequested(now: 10_001)) == [])
        coordinator.acknowledgeAll(1)
        #expect(coordinator.step(.stored(1, now: 10_002)) == [.complete(1)])
        #expect(coordinator.step(.tick(now: 10_003)) == [.triggerLast(2)])
        coordinator.acknowledgeAll(2)
        #expect(coordinator.step(.stored(2, now: 10_004)) == [.complete(2), .stop])
    }

    @Test func `an abandoned final checkpoint is retried`() {
        var coordinator = CheckpointCoordinator.make()
        _ = coordinator.step(.stopRequested(now: 100))
        coordinator.acknowledgeAll(1)

        #expect(coordinator.step(.storeFailed(1, now: 200)) == [.abandon(1, .storeFailed)])
        #expect(coordinator.step(.tick(now: 300)) == [.triggerLast(2)])
        #expect(!coordinator.isLast(1) && coordinator.isLast(2))
    }

    @Test func `a stop fails if no final checkpoint can be stored for ten seconds`() {
        var coordinator = CheckpointCoordinator.make()
        var effects = coordinator.step(.stopRequested(now: 1_000))

        for (number, now) in [(1, 60_000), (2, 65_000), (3, 69_999), (4, 70_000)] as [(Int64, Int64)] {
            #expect(effects == [.triggerLast(number)])
            for subtask in 0..<2 { _ = coordinator.step(.acknowledged(number, subtask: subtask)) }
            effects = coordinator.step(.storeFailed(number, now: now))
            guard now < 70_000 else { break }
            #expect(effects == [.abandon(number, .storeFailed)])
            effects = coordinator.step(.tick(now: now))
        }

        #expect(effects == [.abandon(4, .storeFailed), .failStop])
        #expect(coordinator.step(.tick(now: 80_000)) == [])
    }

    @Test func `numbering continues after checkpoints that were abandoned before a restart`() {
        var coordinator = CheckpointCoordinator.make(retained: [3], lastNumber: 7)

        #expect(coordinator.newest == 3)
        #expect(coordinator.takeNumber() == 8)
        #expect(coordinator.step(.requested(now: 0)) == [.trigger(9)])
    }

    @Test func `the checkpoint at the end of the input is one of the retained checkpoints`() {
        var coordinator = CheckpointCoordinator.make(retained: [3, 5, 8]) { $0.retainedCount = 3 }

        let number = coordinator.takeNumber()

        #expect(coordinator.ended(number) == [3])
        #expect(coordinator.newest == number)
    }
}

extension CheckpointCoordinator {
    /// Returns a coordinator with two subtasks.
    ///
    /// If `pendingAt` is set, its first checkpoint has just started at that time.
    static func make(
        retained: [Int64] = [],
        lastNumber: Int64 = 0,
        pendingAt: Int64? = nil,
        _ change: (inout Configuration) -> Void = { _ in }
    ) -> CheckpointCoordinator {
        var configuration = Configuration()
        change(&configuration)
        var coordinator = CheckpointCoordinator(
            configuration: configuration,
            subtaskCount: 2,
            retained: retained,
            lastNumber: lastNumber
        )
        if let pendingAt {
            _ = coordinator.step(.tick(now: pendingAt - 10_000))
            _ = coordinator.step(.tick(now: pendingAt))
        }
        return coordinator
    }

    mutating func acknowledgeAll(_ number: Int64) {
        for subtask in 0..<2 { _ = self.step(.acknowledged(number, subtask: subtask)) }
    }

    mutating func complete(_ number: Int64, now: Int64) {
        self.acknowledgeAll(number)
        _ = self.step(.stored(number, now: now))
    }
}
