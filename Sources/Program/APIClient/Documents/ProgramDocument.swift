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
    /// chosen it. The parameters named in `hidden` are treated as secret too.
    package init(_ program: JobSubmission, hasStream: Bool, hiding hidden: [String] = []) {
        let parameters = program.visibleParameters
        self.secrets = parameters.secrets + hidden.filter { parameters.values[$0] != nil }
        self.submission = SubmissionDocument(
            source: program.source,
            name: program.name,
            args: parameters.values.filter { !hidden.contains($0.key) },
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
