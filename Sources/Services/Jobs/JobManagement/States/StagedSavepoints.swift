package import BackupStorage
package import ClusterService
package import CoreTypes
internal import JobsCore
internal import Platform
internal import Storage

/// Copies of a job's checkpoints on this node's disk, which its streams cannot remove during a slow upload.
///
/// Isolation: a thread that may block.
package final class StagedSavepoints {
    private let job: UInt64
    private let fetcher: CheckpointFetcher
    private let staging: StagingDirectory
    private var copies: [String: (store: DiskCheckpointStore, manifest: CheckpointManifest)] = [:]

    package init(of job: UInt64, on node: ClusterNode, isCancelled: @escaping @Sendable () -> Bool) throws {
        self.job = job
        self.fetcher = CheckpointFetcher(node: node) { !isCancelled() }
        self.staging = try StagingDirectory(in: "\(node.configuration.directory)/streams")
        try self.refresh()
    }

    /// The read positions of all streams.
    package var splits: [SplitProgress] { self.copies.values.flatMap(\.manifest.splits) }

    /// Replaces the copies with the newest checkpoints, and transfers only the blobs that are new.
    package func refresh(failureCount: Int = 0) throws {
        for checkpoint in try self.fetcher.checkpoints(of: self.job, failureCount: failureCount) {
            let old = self.copies[checkpoint.stream]?.manifest.number
            guard old != checkpoint.number else { continue }
            let directory = self.staging.use { "\($0)/\(checkpoint.stream)" }
            let store = DiskCheckpointStore(disk: PrivateDisk(), directory: directory)
            let number = try self.fetcher.adopt(checkpoint, of: self.job, in: store)
            self.copies[checkpoint.stream] = (store, try store.manifest(number))
            if let old { store.remove(old) }
        }
    }

    /// Uploads each copy to `folder/STREAM/checkpoint-N`, without the read positions of the given splits.
    package func upload(
        to folder: BackupFolder,
        omitting splits: Set<String> = []
    ) throws -> [(stream: String, url: String)] {
        try self.staging.use { _ in
            try self.copies.sorted { $0.key < $1.key }.map { stream, copy in
                var manifest = copy.manifest
                manifest.splits.removeAll { splits.contains($0.name) }
                return (stream, try folder[stream].upload(manifest, of: copy.store).folder.address)
            }
        }
    }
}
