internal import ClusterService
package import JobsCore
internal import Storage

/// The newest checkpoint of a stream on a cluster, without its state.
package struct StoredCheckpoint: Codable, Sendable {
    package let stream: String

    /// The text of the manifest.
    package let manifest: String

    /// The number of the last delivered checkpoint, for each sink that has output in this checkpoint.
    package let delivered: [String: Int64]
}

extension JobsClient {
    /// Asks a job's manager to delay the early checkpoints that would replace the next one while it is being read.
    package func holdCheckpoints(of job: JobCatalog.Job, milliseconds: UInt32) {
        guard let manager = job.manager, !job.state.isTerminal else { return }
        let request = NodeRequest.hold(job: job.id, interval: milliseconds).bytes
        self.node.post { $0.ask(request, of: manager, .jobs, milliseconds: 1_000) { _ in } }
    }

    /// Reads a checkpoint from the nodes that store it, or returns nil if no responding node still has it.
    ///
    /// This method blocks the calling thread.
    package func read(_ checkpoint: StreamCheckpoint) -> StoredCheckpoint? {
        var (text, delivered): (String?, [String: Int64]) = (nil, [:])
        let directory = "\(StateKeeper.folder(of: checkpoint.job))/\(checkpoint.stream)"
        for holder in checkpoint.holders {
            let store = DiskCheckpointStore(disk: PeerDisk(node: self.node, peer: holder), directory: directory)
            guard let stored = try? store.storedManifest(checkpoint.number), stored.digest == checkpoint.digest,
                let manifest = try? store.expanded(stored)
            else { continue }
            text = manifest.text
            // Only the node that ran the stream has recorded the latest deliveries.
            for sink in Set(manifest.deliveries.map(\.sink)) {
                delivered[sink] = max(delivered[sink] ?? 0, (try? store.deliveredCheckpoint(of: sink)) ?? 0)
            }
            if delivered.values.allSatisfy({ $0 >= checkpoint.number }) { break }
        }
        return text.map { StoredCheckpoint(stream: checkpoint.stream, manifest: $0, delivered: delivered) }
    }
}
