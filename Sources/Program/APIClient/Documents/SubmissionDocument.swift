package import FoundationEssentials
package import JobsCore

/// A program as `POST /v1/jobs` takes it.
package struct SubmissionDocument: Codable, Sendable {
    package var source: String
    package var name: String?
    package var args: [String: String]?
    package var workers: UInt32?
    package var parallelism: UInt32?
    package var overwrite: Bool?

    /// Takes over the streams and actors of the job that runs a program with this name.
    package var replace: Bool?

    /// Labels of the nodes that it may run on, each `NAME=VALUE`.
    package var on: [String]?

    /// Milliseconds.
    package var checkpointInterval: UInt32?
    package var untilIdle: UInt32?

    /// How often in a row it may begin again, after so many milliseconds, doubled up to the last.
    package var restarts: UInt32?
    package var restartDelay: UInt32?
    package var longestRestartDelay: UInt32?

    /// The job that was stopped and that this one goes on from, or a savepoint's absolute path.
    package var from: String?

    /// One job of the program, with its options as the program evaluated them, for this version of weir; missing: the program
    /// runs as a whole.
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

    /// How it is to be run; 0 means what a missing member does.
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
