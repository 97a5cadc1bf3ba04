import ConnectorKit
import JobsCore
import CoreTypes
import Engine
import Testing

@testable import WorkerService

@Suite struct LateWorkerTests {
    /// Covers the race between a cancellation and a start, in which the cancellation must not be lost.
    @Test func `a worker that is cancelled before it starts ends every subtask immediately`() throws {
        let world = CountedWorld()
        let worker = try world.makeWorker(parallelism: 3)
        world.report.worker = worker

        worker.cancelAll()
        try worker.start()
        worker.join()

        #expect(world.report.cancelled.count == 6)
        #expect(world.report.inputs.count == 6)
        #expect(world.sink.openCount == 0)
    }

    @Test func `a worker that is not cancelled reads, shuffles and writes`() throws {
        let world = CountedWorld()
        let worker = try world.makeWorker(parallelism: 2)
        world.report.worker = worker

        try worker.start()
        worker.join()

        #expect(world.report.finishedCount == 4)
        #expect(world.sink.openCount == 0)
    }

    @Test func `the output writer is discarded if the dead-letter writer cannot be opened`() throws {
        let world = CountedWorld()
        let job = try CompiledJobText(":map (lambda (line) (emit line 1)) :on-error 'skip").compiled(parallelism: 1)

        #expect(throws: EngineError.self) {
            let stage = try job.makeMapStage(subtask: 0, attempt: 1, sink: world.sink, deadLetters: RefusingSink())
            _ = consume stage
        }

        #expect(world.sink.madeCount == 1)
        #expect(world.sink.openCount == 0)
    }

    @Test func `no dead-letter writer is left open if the output writer cannot be opened`() throws {
        let world = CountedWorld()
        let job = try CompiledJobText(":map (lambda (line) (emit line 1)) :on-error 'skip").compiled(parallelism: 1)

        #expect(throws: EngineError.self) {
            let stage = try job.makeMapStage(subtask: 0, attempt: 1, sink: RefusingSink(), deadLetters: world.sink)
            _ = consume stage
        }

        #expect(world.sink.openCount == 0)
    }
}
