import CoreTypes
import Engine
import JobsCore

@testable import WorkerService

extension Worker {
    /// Creates a worker with its own threads that runs one attempt of all subtasks of a map-reduce job.
    convenience init(
        job: CompiledJob,
        endpoints: WorkerEndpoints,
        attempt: Int,
        threadCount: Int,
        counters: WorkerCounters,
        report: any WorkerReport
    ) {
        let work = BatchWork(job, endpoints)
        let subtasks = work.stages.enumerated().flatMap { stage, shape in
            (0..<shape.parallelism).map { SubtaskID(stage: StageIndex(rawValue: stage), index: $0) }
        }
        var share = WorkerShare(subtasks.map { SubtaskAttempt(subtask: $0, attempt: AttemptNumber(rawValue: attempt)) })
        share.consumingStage = work.stages.count > 1 ? 1 : nil
        self.init(
            work: work,
            share: share,
            threads: SubtaskThreads(count: threadCount, name: Self.threadName),
            counters: { _ in counters },
            report: report
        )
    }
}
