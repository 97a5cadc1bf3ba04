package import CoreTypes
package import JobsCore

/// The result of a submitted program, as stored by the cluster and returned as JSON by `/v1/jobs/ID`.
package struct ProgramResult: Codable, Hashable, Sendable {
    package struct Job: Codable, Hashable, Sendable {
        package let name: String
        package let state: String
        package let failure: String
        package let input: String
        package let output: String
        package let inputBytes: Int64
        package let inputRecords: Int64
        package let outputRecords: Int64
        package let outputBytes: Int64
        package let seconds: Double

        /// The number of skipped records.
        ///
        /// `rejectedExamples` describes some of them. Both are nil in results from older versions.
        package let rejectedRecords: Int64?
        package let rejectedExamples: [String]?

        /// The values of the job's counters, or nil if it has none.
        package var counters: [String: Int64]?

        /// The final metrics of each stage, or nil if the job is not a graph or the result would be too long.
        package var stages: [OperatorStatus]?
    }

    /// The files of an input that are on the same nodes.
    package struct Files: Codable, Hashable, Sendable {
        package let input: String
        package let nodes: [UInt32]
        package let count: Int
        package let bytes: Int64
    }

    package let failure: String?
    package let jobs: [Job]

    /// The lines that the program printed and logged.
    package let lines: [String]

    /// The input files of each node, or nil if the nodes are one machine with one file system.
    package var files: [Files]?

    /// The end time in milliseconds since 1970, or nil in results from older versions.
    package var endedAt: Int64?

    /// The cause of ``failure``, or nil in results from older versions.
    package var fault: JobFault?

    /// The worst verdict on the jobs, or nil if the program failed or ran on an older version.
    package var health: JobHealth?
}

extension ProgramResult {
    /// The cause of the failure, if the program has failed.
    package var knownFault: JobFault? { self.fault ?? self.failure.map { JobFault(oldFailure: $0) } }
}
