import APIClient
import ArgumentParser
import BackupStorage
import ControlAPI
import Foundation
import ObjectStorage
import Platform
import ProgramRuntime
import Storage

/// The command `weir savepoint ORIGIN TARGET`, which copies a stream's latest checkpoint to a separate directory.
struct SavepointCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "savepoint",
        abstract: "Copy the latest checkpoint of a running or stopped stream into a separate directory.",
        discussion: """
            The copy is self-contained and is never deleted automatically. It does not include input that the \
            stream has read after its latest checkpoint.

              weir savepoint state/clickstream savepoints
              weir run job.fl --from savepoints/checkpoint-12 --state elsewhere

            For a cluster job, the node that receives the request writes the savepoint, with one directory \
            per stream:

              weir savepoint job-12 /shared/savepoints
              weir submit job.fl --from /shared/savepoints
              weir savepoint job-12 s3://bucket/savepoints
            """
    )

    /// The maximum number of attempts to copy a checkpoint.
    ///
    /// An attempt fails if the running stream deletes the checkpoint during the copy. Repeated failures mean that the
    /// stream retains too few checkpoints.
    private static let attemptLimit = 5

    @Argument(
        help: "A cluster job, or a stream's state directory (the --state directory followed by the stream's name)."
    )
    var origin: String

    @Argument(
        help: "The directory or s3:// prefix in which checkpoint-N is created. It may contain other savepoints.",
        transform: OptionValue.pathOrBucket
    )
    var target: String

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var options: ServerOptions

    private struct Request: Encodable {
        let directory: String
        let args: [String: String]
    }

    /// The request timeout, which is long because the state can be large.
    private static let seconds: Int64 = 3_600

    func perform(_ console: Console) -> CommandStatus {
        guard ConnectorDefaults.accepts(self.bucket.values.keys.sorted(), console) else { return .refused }
        return ServerOptions.isJob(self.origin) ? self.copyJob(console) : self.copyDirectory(console)
    }

    private func copyJob(_ console: Console) -> CommandStatus {
        let request = Request(directory: self.target, args: self.bucket.values)
        // Encoding strings cannot fail.
        guard let body = try? JSONEncoder().encode(request) else { return .refused }
        let path = "/v1/jobs/\(self.origin)/savepoint"
        switch self.options.ask(
            .post,
            path,
            body: Array(body),
            seconds: Self.seconds,
            as: SavepointsDocument.self,
            console
        ) {
        case .failure(let problem): return problem.status
        case .success(let reply):
            if !self.options.json { for path in reply.savepoints { console.write(path) } }
            return .done
        }
    }

    private func export(_ number: Int64, of store: DiskCheckpointStore) throws -> (String, CheckpointManifest) {
        guard let url = ObjectURL(self.target) else {
            let copies = DiskCheckpointStore(disk: LocalDisk(), directory: self.target)
            return ("\(self.target)/checkpoint-\(number)", try store.export(number, to: copies))
        }
        // A running stream could remove the checkpoint before a slow upload has ended.
        return try StagingDirectory().use { path in
            let copy = DiskCheckpointStore(disk: PrivateDisk(), directory: path)
            try copy.adopt(number, from: store)
            let saved = try self.bucket.folder(url).upload(copy.manifest(number), of: copy)
            return (saved.folder.address, saved.manifest)
        }
    }

    private func copyDirectory(_ console: Console) -> CommandStatus {
        let store = DiskCheckpointStore(disk: LocalDisk(), directory: self.origin)
        do {
            var problem: CheckpointError?
            for _ in 0..<Self.attemptLimit {
                guard let number = try store.list().numbers.last else {
                    console.note("error: cannot create a savepoint: there is no checkpoint in '\(self.origin)' yet")
                    console.note("help: the checkpoints of a stream that runs with --state DIR are in DIR/STREAM_NAME")
                    return .failed
                }
                do {
                    let (path, manifest) = try self.export(number, of: store)
                    console.write(path)
                    console.note(CheckpointReport(manifest).line)
                    return .done
                } catch let error as CheckpointError {
                    // If the checkpoint was deleted during the copy, there is a newer one to try.
                    guard try store.list().numbers.last != number else { throw error }
                    problem = error
                    store.requestHold()
                }
            }
            throw problem ?? .state("cannot create a savepoint: every checkpoint was deleted while it was being copied")
        } catch {
            console.note("error: \(error)")
            return .failed
        }
    }
}
