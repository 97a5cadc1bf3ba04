package import FoundationEssentials
package import JobsCore

/// The request body of `POST /v1/jobs`.
package struct SubmissionDocument: Codable, Sendable {
    package var source: String
    package var name: String?
    package var args: [String: String]?
    package var workers: UInt32?
    package var parallelism: UInt32?
    package var overwrite: Bool?

    /// Whether to take over the streams and actors of the running job that has the same program name.
    package var replace: Bool?

    /// The labels that a node must have to run the job, each as `NAME=VALUE`.
    package var on: [String]?

    /// The checkpoint interval in milliseconds.
    package var checkpointInterval: UInt32?
    package var untilIdle: UInt32?

    /// The maximum number of consecutive restarts.
    ///
    /// The delay between them doubles from `restartDelay` up to `longestRestartDelay` milliseconds.
    package var restarts: UInt32?
    package var restartDelay: UInt32?
    package var longestRestartDelay: UInt32?

    /// The stopped job to resume from, or the absolute path or URL of a savepoint.
    package var from: String?

    /// Whether the streams continue to write to the sinks of the job whose savepoint is in the bucket.
    package var takeOver: Bool?

    /// Whether a stream without a checkpoint may start although an earlier job has written its sinks.
    package var fromStart: Bool?

    /// Whether the streams keep state that other definitions have computed.
    package var keepState: Bool?

    /// The top-level calls that a restored job has already made, as its backup stores them.
    package var calls: String?

    /// The client's working directory, with which the meaning of relative paths is compared.
    package var directory: String?

    /// The job to run on its own, or nil to run the whole program.
    ///
    /// `options` holds its evaluated options, in an encoding specific to this version of Weir.
    package var job: String?
    package var options: Data?

    package init(source: [UInt8], name: String, args: [String: String], _ settings: RunSettings) {
        self.source = String(decoding: source, as: UTF8.self)
        self.name = name
        self.args = args
        self.workers = settings.workerCount.map { UInt32(clamping: $0) }
        self.parallelism = settings.parallelism.map { UInt32(clamping: $0) }
        self.overwrite = settings.overwritesOutput
        self.checkpointInterval = settings.checkpointInterval.map { UInt32(clamping: $0) }
        self.untilIdle = settings.untilIdle.map { UInt32(clamping: $0) }
    }

    /// The run settings.
    ///
    /// A value of 0 is treated as unset.
    package var settings: RunSettings {
        let given = { (number: UInt32?) in number == 0 ? nil : number }
        var settings = RunSettings()
        settings.workerCount = given(self.workers).map { Int($0) }
        settings.parallelism = given(self.parallelism).map { Int($0) }
        settings.overwritesOutput = self.overwrite ?? false
        settings.checkpointInterval = given(self.checkpointInterval).map { Int64($0) }
        settings.untilIdle = given(self.untilIdle).map { Int64($0) }
        return settings
    }
}
