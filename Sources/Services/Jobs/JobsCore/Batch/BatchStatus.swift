/// A status snapshot of a running batch job, which is displayed to users and evaluated by ``BatchDiagnosis``.
///
/// Nodes exchange it as JSON. Fields that are added later must be optional, so that different versions of Weir stay
/// compatible.
package struct BatchStatus: Hashable, Sendable, Codable {
    package var job: String
    package var state: String

    /// The names of the input and the output, such as patterns or a path.
    package var input = ""
    package var output = ""

    /// The time of the snapshot in milliseconds since 1970.
    ///
    /// `elapsedMilliseconds` is the time since the job started.
    package var writtenAt: Int64 = 0
    package var elapsedMilliseconds: Int64 = 0
    package var splitCount: Int64 = 0
    package var finishedSplitCount: Int64 = 0

    /// The total size of the input on disk.
    ///
    /// `inputBytes` is the number of bytes read so far.
    package var totalBytes: Int64 = 0
    package var inputBytes: Int64 = 0
    package var inputRecords: Int64 = 0
    package var outputRecords: Int64 = 0

    /// The input rate over the last few seconds.
    ///
    /// The following rates cover the same period.
    package var inputPerSecond: Int64 = 0
    package var inputBytesPerSecond: Int64 = 0
    package var outputPerSecond: Int64 = 0

    /// The number of bytes spilled to disk.
    package var spilledBytes: Int64 = 0
    package var rejectedRecords: Int64 = 0

    /// The number of subtask restarts caused by lost workers.
    package var restartCount: Int64 = 0

    /// The reason why requests to an external system are being retried.
    package var retryProblem: String?

    /// The function and line that take the most time, if the program's functions take much.
    package var slowFunction: String?

    /// The status of each stage, in stage order.
    package var operators: [OperatorStatus] = []

    package init(job: String, state: String) {
        self.job = job
        self.state = state
    }
}
