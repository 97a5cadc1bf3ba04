/// What a submitted program came to, as its cluster keeps it and JSON of `/v1/jobs/ID` has it.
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

        /// Records that were left out, and some of them, as people read them; nil in what older versions kept.
        package let rejectedRecords: Int64?
        package let rejectedExamples: [String]?
    }

    package let failure: String?
    package let jobs: [Job]

    /// What it printed and logged.
    package let lines: [String]

    /// Milliseconds since 1970; nil in what older versions kept.
    package var endedAt: Int64?
}
