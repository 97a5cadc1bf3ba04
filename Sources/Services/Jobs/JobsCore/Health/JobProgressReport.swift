/// A report on the progress of a job.
package struct JobProgressReport: Hashable, Sendable {
    /// A summary of the progress.
    ///
    /// For a job with streams, it states where the program runs or why it is not running.
    package let situation: String

    /// The ``StreamStatus`` of each stream, as text.
    package let streams: [String]

    package var batches: [BatchStatus]

    /// The startup status, or nil once the job has started.
    package var startup: JobStartup?

    package init(situation: String, streams: [String], batches: [BatchStatus] = [], startup: JobStartup? = nil) {
        self.situation = situation
        self.streams = streams
        self.batches = batches
        self.startup = startup
    }
}
