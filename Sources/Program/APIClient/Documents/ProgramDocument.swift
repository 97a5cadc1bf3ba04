import ClusterCore
import CoreTypes
import JobManagement
package import JobsCore

/// A job's program as JSON: the members that submit it again, but for its secrets.
package struct ProgramDocument: Encodable {
    private enum CodingKeys: CodingKey { case secrets }

    private var submission: SubmissionDocument

    /// Names of args whose values nobody is shown.
    private let secrets: [String]

    /// `hasStream`: Otherwise its threads may be those that a node chose.
    package init(_ program: JobSubmission, hasStream: Bool) {
        let parameters = program.visibleParameters
        self.secrets = parameters.secrets
        self.submission = SubmissionDocument(
            source: program.source,
            name: program.name,
            args: parameters.values,
            program.settings
        )
        if !hasStream { self.submission.parallelism = nil }
        self.submission.on = program.labels.isEmpty ? nil : program.labels.texts
        self.submission.job = program.job.isEmpty ? nil : program.job
    }

    package func encode(to encoder: any Encoder) throws {
        try self.submission.encode(to: encoder)
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(self.secrets, forKey: .secrets)
    }
}
