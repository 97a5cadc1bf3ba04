internal import ClusterService
internal import JobsCore
internal import Storage

/// A reader that copies a job's newest checkpoints from the nodes that hold them.
struct CheckpointFetcher {
    let node: ClusterNode
    let isWanted: @Sendable () -> Bool

    /// The maximum number of copy attempts.
    ///
    /// A copy is retried if a newer checkpoint replaces the one being copied.
    private static let attemptLimit = 20

    /// The time by which each failed attempt makes the next checkpoint last longer.
    private static let holdMilliseconds: UInt32 = 500

    func checkpoints(of job: UInt64, failureCount: Int = 0) throws(CheckpointError) -> [StreamCheckpoint] {
        guard let known = CatalogClient(node: self.node, job: job).read() else {
            throw .state("cannot read the job's checkpoints from the catalog; try again")
        }
        if failureCount > 0 {
            JobsClient(self.node).holdCheckpoints(of: known, milliseconds: UInt32(failureCount) * Self.holdMilliseconds)
        }
        return known.checkpoints
    }

    /// Makes a complete copy of a stream's latest checkpoint and returns the checkpoint number.
    ///
    /// If the checkpoint is deleted during the copy, its successor is copied instead. The two share most blobs, which
    /// are not read again, so the copy finishes even if checkpoints are frequent.
    func adopt(
        _ checkpoint: StreamCheckpoint,
        of job: UInt64,
        in store: DiskCheckpointStore
    ) throws(CheckpointError) -> Int64 {
        var checkpoint = checkpoint
        var problem = CheckpointError.state("no node has checkpoint \(checkpoint.number) of \(checkpoint.stream)")
        for attempt in 1...Self.attemptLimit {
            for holder in checkpoint.holders {
                let source = DiskCheckpointStore(
                    disk: PeerDisk(node: self.node, peer: holder, isWanted: self.isWanted),
                    directory: "\(StateKeeper.folder(of: checkpoint.job))/\(checkpoint.stream)"
                )
                do throws(CheckpointError) {
                    guard try source.offers(checkpoint.number, digest: checkpoint.digest) else { continue }
                    try store.adopt(checkpoint.number, from: source, gathering: self.sources(of: checkpoint))
                    return checkpoint.number
                } catch {
                    problem = error
                }
            }
            let newest = try self.checkpoints(of: job, failureCount: attempt).first { $0.stream == checkpoint.stream }
            guard let newest, newest != checkpoint else { break }
            checkpoint = newest
        }
        throw problem
    }

    private func sources(of checkpoint: StreamCheckpoint) -> ShareSources {
        let (node, isWanted) = (self.node, self.isWanted)
        let present =
            checkpoint.shares.isEmpty ? [] : (try? JobsLink(node, isWanted: isWanted).generations().present) ?? []
        return { share in
            let holders = checkpoint.shares.indices.contains(share) ? checkpoint.shares[share].holders : []
            // Each request to a node that is down would wait for its timeout.
            return (holders.filter(present.contains) + holders.filter { !present.contains($0) }).map {
                ShareDirectory(
                    on: PeerDisk(node: node, peer: $0, isWanted: isWanted),
                    in: JobsLink.directory(of: checkpoint)
                )
            }
        }
    }
}
