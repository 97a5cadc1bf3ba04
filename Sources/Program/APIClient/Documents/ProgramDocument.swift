import ClusterCore
import CoreTypes
import JobManagement
package import JobsCore

/// A job's program as JSON, with all fields needed to resubmit it except its secrets.
package struct ProgramDocument: Encodable {
    private enum CodingKeys: CodingKey { case secrets }

    package private(set) var submission: SubmissionDocument

    /// The names of the arguments whose values are secret.
    package let secrets: [String]

    /// Creates the document.
    ///
    /// Parallelism is omitted unless `hasStream` is true, because for a batch job the node, not the user, may have
    /// chosen it.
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
