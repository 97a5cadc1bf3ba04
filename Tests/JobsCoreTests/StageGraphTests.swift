import CoreTypes
import SeedKit
import Testing

@testable import JobsCore

/// Jobs whose stages form a graph.
struct StageGraphTests {
    private static let workers = (0..<3).map { WorkerID(place: $0, incarnation: 1) }

    @Test(arguments: Seeds.first(2).map { $0 * 1_000 })
    func `under any losses, every stage of a random graph gets each of its inputs once`(firstSeed: UInt64) {
        var (lossCount, copyCount, subtaskCopyCount, foundCount, recomputedCount) = (0, 0, 0, 0, 0)

        for seed in firstSeed..<firstSeed + 100 {
            var world = StoredShuffleWorld(seed: seed, isGraph: true)
            world.run()
            lossCount += world.lossCount
            copyCount += world.copyCount
            subtaskCopyCount += world.reduceCopyCount
            foundCount += world.foundCount
            recomputedCount += world.recomputedCount
        }

        // Ensure that every kind of event occurs, so that the invariants do not hold vacuously.
        let counts = [lossCount, copyCount, subtaskCopyCount, foundCount, recomputedCount]
        #expect(counts.allSatisfy { $0 > 5 }, "\(counts)")
    }

    @Test func `stages start one at a time in index order, and all stages without consumers are committed`() {
        var coordinator = Self.make(inputs: [[], [], [0], [0, 1]])

        let first = coordinator.step(.sinksPrepared)
        let effects = (0..<4).map { Self.run(.make($0, 0), in: &coordinator) }

        #expect(first == [.stateChanged(.running), .start(.make(0, 0))])
        #expect(Array(effects[..<3]) == (1...3).map { [.start(.make($0, 0))] })
        #expect(effects[3] == [.stateChanged(.finishing), .commitSinks([.make(2, 0), .make(3, 0)])])
    }

    @Test func `a lost output is recomputed only when it is needed, together with its own lost inputs`() {
        var coordinator = Self.make(inputs: [[], [0], [1], [2]])
        _ = coordinator.step(.sinksPrepared)
        for stage in 0..<3 { _ = Self.run(.make(stage, 0), in: &coordinator) }

        let unneeded = coordinator.step(.workerLost(Self.workers[1], [], .transient))
        _ = coordinator.step(.workerLost(Self.workers[2], [], .transient))
        let stopped = coordinator.step(.subtaskCancelled(.make(3, 0)))

        #expect(unneeded == [])
        #expect(stopped == [.stateChanged(.running), .start(.make(1, 0, attempt: 2))])
        #expect(coordinator.outputIDs == [ShuffleOutput.ID(rawValue: 0)])
    }

    @Test func `an output that a new worker finds is not recomputed, and its inputs are then not needed`() {
        var coordinator = Self.make(inputs: [[], [0], [1]])
        _ = coordinator.step(.sinksPrepared)
        for stage in 0..<2 { _ = Self.run(.make(stage, 0), in: &coordinator) }
        for place in 0..<2 { _ = coordinator.step(.workerLost(Self.workers[place], [], .transient)) }
        _ = coordinator.step(.subtaskCancelled(.make(2, 0)))

        let found = coordinator.step(.outputsFound([Self.output(of: .make(1, 0))], on: Self.workers[2]))

        #expect(found == [.cancel(.make(0, 0, attempt: 2)), .start(.make(2, 0, attempt: 2))])
    }

    @Test func `a subtask with consumers must store its own output before it finishes`() {
        var coordinator = Self.make(inputs: [[], [0]])
        _ = coordinator.step(.sinksPrepared)

        let other = Self.output(of: .make(1, 0))

        #expect(!coordinator.accepts(.subtaskFinished(.make(0, 0))))
        #expect(!coordinator.accepts(.outputStored(other, by: .make(0, 0), on: Self.workers[0])))
        #expect(!coordinator.accepts(.inputEnded(.make(0, 0))))
    }

    /// Returns a planned job whose stages have one subtask and no splits.
    private static func make(inputs: [[Int]]) -> BatchCoordinator {
        var configuration = CoordinationConfiguration()
        configuration.shuffle = .stored
        configuration.restartLimit = 10
        configuration.workerCount = Self.workers.count
        let stages = inputs.map { StageShape(parallelism: 1, readsSplits: false, inputs: $0) }
        var coordinator = BatchCoordinator(job: JobID(rawValue: "job-1"), stages: stages, configuration: configuration)
        _ = coordinator.step(.splitsEnumerated([]))
        return coordinator
    }

    private static func output(of attempt: SubtaskAttempt) -> ShuffleOutput {
        let id = ShuffleOutput.ID(rawValue: UInt64(attempt.subtask.stage.rawValue))
        return ShuffleOutput(id: id, producer: attempt.subtask)
    }

    /// Runs an attempt to its end, and returns the effects of that end.
    private static func run(_ attempt: SubtaskAttempt, in job: inout BatchCoordinator) -> [BatchCoordinator.Effect] {
        let worker = Self.workers[attempt.subtask.stage.rawValue % Self.workers.count]
        let stored = BatchCoordinator.Input.outputStored(Self.output(of: attempt), by: attempt, on: worker)
        for input in [.inputEnded(attempt), stored] where job.accepts(input) { _ = job.step(input) }
        return job.step(.subtaskFinished(attempt))
    }
}
