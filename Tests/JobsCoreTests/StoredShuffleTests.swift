import CoreTypes
import SeedKit
import Testing

@testable import JobsCore

/// Jobs that store their shuffle.
struct StoredShuffleTests {
    private static let lost = JobFailure(.transient, message: "worker 0 was terminated by signal 9 (Killed)")
    private static let workers = [WorkerID(place: 0, incarnation: 1), WorkerID(place: 1, incarnation: 1)]

    @Test(arguments: Seeds.first(2).map { $0 * 1_000 })
    func `under any losses, every subtask after the shuffle gets every split once`(firstSeed: UInt64) {
        var (lossCount, copyCount, reduceCopyCount, foundCount, rereadCount) = (0, 0, 0, 0, 0)

        for seed in firstSeed..<firstSeed + 100 {
            var world = StoredShuffleWorld(seed: seed)
            world.run()
            lossCount += world.lossCount
            copyCount += world.copyCount
            reduceCopyCount += world.reduceCopyCount
            foundCount += world.foundCount
            rereadCount += world.rereadCount
        }

        // Ensure that every kind of event occurs, so that the invariants do not hold vacuously.
        #expect(lossCount > 50 && copyCount > 10 && foundCount > 10 && rereadCount > 10)
        #expect(reduceCopyCount > 3)
    }

    @Test func `subtasks after the shuffle start when every split is stored`() {
        var coordinator = Self.makeRunning()

        let asked = coordinator.step(.splitsRequested(.make(0, 0)))
        _ = coordinator.step(.splitFinished(.make(0), by: .make(0, 0)))
        let due = coordinator.step(.splitsRequested(.make(0, 0)))
        let stored = coordinator.step(.outputStored(Self.output(1, [0]), by: .make(0, 0), on: Self.workers[0]))
        let done = coordinator.step(.splitsRequested(.make(0, 0)))
        let finished = coordinator.step(.subtaskFinished(.make(0, 0)))

        #expect(asked == [.assign([.make(0)], to: .make(0, 0))])
        #expect(due == [.store(.make(0, 0))])
        #expect(stored == [])
        #expect(done == [.noMoreSplits(.make(0, 0))])
        #expect(finished == [.start(.make(1, 0)), .start(.make(1, 1))])
    }

    @Test func `a lost worker loses only the splits that it read, and no other subtask restarts`() {
        var coordinator = Self.makeRunning(weights: [5, 4, 3], readers: 2)
        Self.store(0, by: .make(0, 0), as: 1, on: Self.workers[0], in: &coordinator)
        Self.store(1, by: .make(0, 1), as: 2, on: Self.workers[1], in: &coordinator)

        let effects = coordinator.step(.workerLost(Self.workers[0], [.make(0, 0)], Self.lost))

        #expect(
            effects == [
                .failed(Self.lost), .stateChanged(.restarting), .stateChanged(.running),
                .start(.make(0, 0, attempt: 2)),
            ]
        )
        #expect(coordinator.progress.finishedSplitCount == 1)
        #expect(coordinator.outputIDs == [ShuffleOutput.ID(rawValue: 2)])
    }

    @Test func `a subtask that has all its input continues when its senders are lost`() {
        var coordinator = Self.makeReducing()
        _ = coordinator.step(.inputEnded(.make(1, 0)))

        let lost = coordinator.step(.workerLost(Self.workers[0], [], Self.lost))
        let stopped = coordinator.step(.subtaskCancelled(.make(1, 1)))

        #expect(lost == [.failed(Self.lost), .stateChanged(.restarting), .cancel(.make(1, 1))])
        #expect(stopped == [.stateChanged(.running), .start(.make(0, 0, attempt: 2))])
        #expect(coordinator.attempt(of: SubtaskAttempt.make(1, 0).subtask)?.state == .scheduled)
    }

    @Test func `a subtask that was cancelled before it had all its input restarts with the others`() {
        var coordinator = Self.makeReducing()
        _ = coordinator.step(.subtaskFailed(.make(1, 0), .transient))
        _ = coordinator.step(.inputEnded(.make(1, 1)))

        let stopped = coordinator.step(.subtaskCancelled(.make(1, 1)))

        #expect(
            stopped == [
                .stateChanged(.running), .start(.make(1, 0, attempt: 2)), .start(.make(1, 1, attempt: 2)),
            ]
        )
    }

    @Test func `an output that is no longer needed is not recomputed`() {
        var coordinator = Self.makeReducing()
        for index in 0..<2 { _ = coordinator.step(.inputEnded(.make(1, index))) }

        #expect(coordinator.step(.workerLost(Self.workers[0], [], Self.lost)) == [])
    }

    @Test func `splits whose output a new worker finds on the disk of a lost one are not read again`() {
        var coordinator = Self.makeReducing()
        let next = WorkerID(place: 0, incarnation: 2)
        _ = coordinator.step(.workerLost(Self.workers[0], [], Self.lost))
        for index in 0..<2 { _ = coordinator.step(.subtaskCancelled(.make(1, index))) }

        _ = coordinator.step(.outputsFound([Self.output(1, [0])], on: next))
        let asked = coordinator.step(.splitsRequested(.make(0, 0, attempt: 2)))

        #expect(asked == [.noMoreSplits(.make(0, 0, attempt: 2))])
        #expect(coordinator.outputs(on: next) == [ShuffleOutput.ID(rawValue: 1)])
    }

    @Test func `the splits of a slow reader are read speculatively, and the first stored output wins`() {
        var coordinator = Self.makeRunning(weights: [5, 5], readers: 2)
        for index in 0..<2 { _ = coordinator.step(.subtaskStarted(.make(0, index))) }
        _ = coordinator.step(.splitsRequested(.make(0, 0)))
        Self.store(1, by: .make(0, 1), as: 1, on: Self.workers[1], in: &coordinator)
        _ = coordinator.step(.splitsRequested(.make(0, 1)))

        let early = coordinator.step(.timePassed(2_000))
        let late = coordinator.step(.timePassed(10_000))
        _ = coordinator.step(.splitFinished(.make(0), by: .make(0, 1)))
        let asked = coordinator.step(.splitsRequested(.make(0, 1)))
        let stored = coordinator.step(.outputStored(Self.output(2, [0]), by: .make(0, 1), on: Self.workers[1]))

        #expect(early == [])
        #expect(late == [.assign([.make(0)], to: .make(0, 1))])
        #expect(asked == [.store(.make(0, 1))])
        #expect(stored == [.cancel(.make(0, 0))])
        #expect(coordinator.accepts(.splitFinished(.make(0), by: .make(0, 0))))
    }

    @Test func `a slow reduce runs speculatively, and nothing commits until the other attempt stops`() {
        var coordinator = Self.makeReducing()
        for index in 0..<2 {
            _ = coordinator.step(.subtaskStarted(.make(1, index)))
            _ = coordinator.step(.inputEnded(.make(1, index)))
        }
        _ = coordinator.step(.subtaskFinished(.make(1, 1)))

        let copied = coordinator.step(.timePassed(10_000))
        let finished = coordinator.step(.subtaskFinished(.make(1, 0, attempt: 2)))
        let stopped = coordinator.step(.subtaskCancelled(.make(1, 0)))

        #expect(copied == [.start(.make(1, 0, attempt: 2))])
        #expect(finished == [.cancel(.make(1, 0))])
        #expect(stopped == [.stateChanged(.finishing), .commitSinks([.make(1, 0, attempt: 2), .make(1, 1)])])
    }

    @Test func `if the map is not deterministic, everything restarts`() {
        var coordinator = Self.makeRunning(weights: [5, 4], readers: 2, isRepeatable: false)
        Self.store(0, by: .make(0, 0), as: 1, on: Self.workers[0], in: &coordinator)

        let lost = coordinator.step(.workerLost(Self.workers[1], [.make(0, 1)], Self.lost))
        let stopped = coordinator.step(.subtaskCancelled(.make(0, 0)))

        #expect(lost == [.failed(Self.lost), .stateChanged(.restarting), .cancel(.make(0, 0))])
        #expect(
            stopped == [
                .stateChanged(.running), .removeOutputs, .start(.make(0, 0, attempt: 2)),
                .start(.make(0, 1, attempt: 2)),
            ]
        )
        #expect(coordinator.outputIDs == [])
    }

    private static func output(_ number: UInt64, _ splits: [Int]) -> ShuffleOutput {
        ShuffleOutput(id: ShuffleOutput.ID(rawValue: number), splits: splits.map { .make($0) })
    }

    private static func makeRunning(
        weights: [Int64] = [5],
        readers: Int = 1,
        isRepeatable: Bool = true
    ) -> BatchCoordinator {
        var configuration = CoordinationConfiguration()
        configuration.shuffle = .stored
        configuration.isRepeatable = isRepeatable
        configuration.restartLimit = 10
        configuration.workerCount = 2
        configuration.groupCountLimit = 1
        configuration.splitOrder = .enumeration
        configuration.outputWeightBytes = 1
        var coordinator = BatchCoordinator(
            job: JobID(rawValue: "job-1"),
            stages: [
                StageShape(parallelism: readers, readsSplits: true),
                StageShape(parallelism: 2, readsSplits: false, inputs: [0]),
            ],
            configuration: configuration
        )
        _ = coordinator.step(.splitsEnumerated(SplitDescriptor.make(weights: weights)))
        _ = coordinator.step(.sinksPrepared)
        return coordinator
    }

    /// Makes a reader take the next split, read it and store its output.
    private static func store(
        _ split: Int,
        by reader: SubtaskAttempt,
        as output: UInt64,
        on worker: WorkerID,
        in coordinator: inout BatchCoordinator
    ) {
        _ = coordinator.step(.splitsRequested(reader))
        _ = coordinator.step(.splitFinished(.make(split), by: reader))
        _ = coordinator.step(.splitsRequested(reader))
        _ = coordinator.step(.outputStored(Self.output(output, [split]), by: reader, on: worker))
    }

    /// Returns a job whose only split is stored by the first worker and consumed by two subtasks.
    private static func makeReducing() -> BatchCoordinator {
        var coordinator = Self.makeRunning()
        Self.store(0, by: .make(0, 0), as: 1, on: Self.workers[0], in: &coordinator)
        _ = coordinator.step(.splitsRequested(.make(0, 0)))
        _ = coordinator.step(.subtaskFinished(.make(0, 0)))
        return coordinator
    }
}
