/// The progress of a job, as counters for progress bars and summaries.
package struct JobProgress: Hashable, Sendable {
    package let splitCount: Int
    package let finishedSplitCount: Int
    package let weightBytes: Int64
    package let finishedWeightBytes: Int64

    /// The progress of each stage, in stage order.
    package let stages: [StageProgress]
    package let restartCount: Int

    /// The empty progress value, used for unbounded jobs.
    package static let none = JobProgress(
        splitCount: 0,
        finishedSplitCount: 0,
        weightBytes: 0,
        finishedWeightBytes: 0,
        stages: [],
        restartCount: 0
    )

    package struct StageProgress: Hashable, Sendable {
        package let subtaskCount: Int
        package let runningCount: Int
        package let finishedCount: Int
    }
}
