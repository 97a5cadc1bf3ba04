internal import APIClient
import ClusterService
import HTTPTypes
internal import JobManagement
import JobsCore

extension JobRoutes {
    /// Checks that all nodes can run SQL, and that the request has no option that the job does not support.
    func checkAccepts(queries body: SubmissionDocument, isStream: Bool, hasTimedOut: Bool) async throws {
        let options = [
            ("replace", body.replace == true), ("from", body.from != nil),
            ("checkpointInterval", body.settings.checkpointInterval != nil),
            ("untilIdle", body.settings.untilIdle != nil),
        ]
        guard body.job == nil else {
            throw Problem(.badRequest, "cannot use 'job': a SQL file always runs as a single job; remove the option")
        }
        if !isStream, let name = options.first(where: \.1)?.0 {
            // A check that timed out may not have reached the statement that starts a stream.
            guard !hasTimedOut else {
                throw Problem(.serviceUnavailable, "cannot accept the SQL job: its check timed out; try again")
            }
            throw Problem(.badRequest, "cannot use '\(name)': this SQL job is a batch job; remove the option")
        }
        if isStream, try await !self.jobs.supportsStreamingSQL {
            let message = "cannot run streaming SQL: some nodes run an older version of Weir; upgrade them first"
            throw Problem(.conflict, message)
        }
        guard try await self.jobs.supportsSQL else {
            throw Problem(.conflict, "cannot run SQL: some nodes run an older version of Weir; upgrade them first")
        }
    }
}

extension SubmissionDocument {
    private static let statementKeywords = [
        "select", "with", "from", "values", "create", "insert", "copy", "describe", "explain", "set",
    ]

    /// The program name from the request, or a default name whose extension matches the source language.
    var programName: String {
        if let name { return name }
        let text = self.source.drop(while: \.isWhitespace)
        let word = text.prefix { !$0.isWhitespace }.lowercased()
        let isSQL = text.hasPrefix("--") || text.hasPrefix("/*") || Self.statementKeywords.contains(word)
        return isSQL ? "query.sql" : "program.fl"
    }
}
