import APIClient
import BackupStorage
import CoreTypes
import Credentials
import Environment
import EventLoops
import HTTPTypes
import Hummingbird
internal import JobManagement
import JobsCore
import ObjectStorage
import Platform
import ProgramRuntime

/// The requests that name a savepoint in a bucket.
extension JobRoutes {
    /// The time after which a submission is refused if its bucket does not respond.
    private static let bucketTimeout = Duration.seconds(15)

    /// The threads that upload savepoints; further requests wait for one.
    private static let uploaders = {
        let threads = BlockingThreads(count: 2)
        threads.start()
        return threads
    }()

    /// Keeps a token that is limited to one program from the backups, which hold the state of all programs.
    private func checkAccess(to url: ObjectURL, _ context: ControlContext) throws {
        guard context.caller.grant?.program != nil, self.reviews.runtime.backups?.location.encloses(url) == true else {
            return
        }
        throw Problem.insufficientScope(
            "this token is limited to one program, and '\(url)' holds the cluster's backups"
        )
    }

    /// Checks the savepoint in a bucket that a submission names, and returns its address, or nil if it names none.
    func bucketSavepoint(of body: SubmissionDocument, _ context: ControlContext) async throws -> String? {
        guard var address = body.from.flatMap({ SavepointAddress($0) }) else {
            guard body.takeOver == true else { return nil }
            throw Problem(.badRequest, "--take-over requires --from with the s3:// URL of a savepoint")
        }
        address.takesOver = body.takeOver ?? false
        let (url, runtime) = (address.url, self.reviews.runtime)
        try self.checkAccess(to: url, context)
        try await self.reviews.onThread {
            let end = SystemMonotonicClock().now + Self.bucketTimeout
            do {
                let folder = try runtime.folder(url, parameters: body.args ?? [:]) { SystemMonotonicClock().now > end }
                if try folder.isEmpty() { throw BackupError("there is no savepoint with this prefix") }
            } catch {
                throw Problem(.conflict, "cannot start from '\(url)': \(error)")
            }
        }
        return address.text
    }

    /// Uploads a savepoint with the job's own settings for S3, which `args` overrides.
    func savepoint(
        of job: JobCatalog.Job,
        to url: ObjectURL,
        args: [String: String],
        _ context: ControlContext
    ) async throws -> Response {
        try self.checkAccess(to: url, context)
        let (client, runtime, node) = (await context.presence(), self.reviews.runtime, self.node)
        do {
            let saved = try await Self.uploaders.runIfActive {
                let parameters = job.program.runParameters.merging(args) { $1 }
                let folder = try runtime.folder(url, parameters: parameters) { client.isGone }
                return try StagedSavepoints(of: job.id, on: node) { client.isGone }.upload(to: folder)
            }
            return try .json(SavepointsDocument(savepoints: saved.map(\.url)))
        } catch {
            throw Problem(.conflict, "cannot create a savepoint of \(JobName.text(of: job.id)): \(error)")
        }
    }
}
