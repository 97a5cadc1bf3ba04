internal import ClusterService
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage

/// A service that exports a job's stream state as a savepoint, to a directory on this node that the cluster does not
/// manage.
///
/// Isolation: any thread. A dedicated thread makes the copies one at a time.
final class SavepointCopier: Sendable {
    private let node: ClusterNode
    private let thread: WorkThread
    private let isClosed = Mutex(false)
    private let replies = Mutex(RememberedReplies<UInt64>(limit: 64))

    /// The maximum number of queued copies.
    private static let waitingLimit = 16

    init(node: ClusterNode) throws(EnvironmentError) {
        self.node = node
        self.thread = try WorkThread(name: "weir-saves")
    }

    /// Aborts the copies that are in progress.
    func close() {
        self.isClosed.withLock { $0 = true }
        self.thread.close()
    }

    /// Copies the newest checkpoint of each stream of a job to `directory/STREAM/checkpoint-N`.
    ///
    /// `request` identifies the operation, so that the caller can poll it. The reply is ``NodeReply/working`` until the
    /// copies are complete, and then lists their paths.
    func save(_ request: UInt64, job: UInt64, to directory: String) -> NodeReply {
        let known = self.replies.withLock { replies -> NodeReply? in
            if let known = replies[request] { return known }
            guard replies.workingCount < Self.waitingLimit else {
                return .problem("too many savepoints are in progress; try again later")
            }
            replies.begin(request)
            return nil
        }
        if let known { return known }
        self.thread.post {
            let reply: NodeReply
            do throws(CheckpointError) {
                reply = .names(try self.copyStreams(of: job, to: directory, draft: "copying-\(request)"))
            } catch {
                reply = .problem("\(error)")
            }
            self.replies.withLock { $0.end(request, with: reply) }
        }
        return .working
    }

    /// Copies the checkpoints of all of a job's streams.
    ///
    /// If an error occurs, none are copied.
    ///
    /// `draft` must be a unique name, because other nodes may write to the same directory.
    private func copyStreams(
        of job: UInt64,
        to directory: String,
        draft: String
    ) throws(CheckpointError) -> [String] {
        var paths: [String] = []
        do throws(CheckpointError) {
            for checkpoint in try self.fetcher.checkpoints(of: job).sorted(by: { $0.stream < $1.stream }) {
                paths.append(try self.copy(checkpoint, of: job, to: "\(directory)/\(checkpoint.stream)", draft: draft))
            }
            return paths
        } catch {
            for path in paths { LocalDisk().removeTree(path) }
            throw error
        }
    }

    private func copy(
        _ checkpoint: StreamCheckpoint,
        of job: UInt64,
        to target: String,
        draft: String
    ) throws(CheckpointError) -> String {
        let disk = PrivateDisk()
        let draft = "\(target)/\(draft)"
        defer { disk.removeTree(draft) }
        let store = DiskCheckpointStore(disk: disk, directory: "\(draft)/shared")
        let number = try self.fetcher.adopt(checkpoint, of: job, in: store)
        _ = try store.export(number, to: DiskCheckpointStore(disk: disk, directory: "\(draft)/whole"))
        let path = "\(target)/checkpoint-\(number)"
        do throws(EnvironmentError) {
            // The rename fails if the target exists.
            try disk.rename("\(draft)/whole/checkpoint-\(number)", to: path)
            try disk.synchronizeDirectory(target)
        } catch {
            guard (try? disk.list(path)) == nil else {
                throw .state("'\(path)' already exists; specify another directory")
            }
            throw .disk(error)
        }
        return path
    }

    private var fetcher: CheckpointFetcher { CheckpointFetcher(node: self.node) { !self.isClosed.withLock { $0 } } }
}
