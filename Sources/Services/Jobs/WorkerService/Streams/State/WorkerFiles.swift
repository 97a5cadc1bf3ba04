internal import Engine
internal import JobsCore
internal import Platform
package import Storage

/// The place where one process of a stream writes its state and its pending output.
///
/// The processes on one machine write to the stream's own directory. On a cluster, each writes a share on its node.
///
/// Isolation: one thread at a time writes state, and any thread may use the other members.
package final class WorkerFiles: Sendable {
    /// The index of the process among the workers, and a text that no other process has.
    package let index: Int
    package let tag = String(SystemEntropy().next(), radix: 36)

    /// The stream's directory on the machine of its manager.
    let directory: String
    package let locator: ShareLocator?
    private let shares: ShareStore?
    private let writer: StateWriter
    package let store: any BlobStore

    package init(index: Int, directory: String, locator: ShareLocator?) {
        (self.index, self.directory, self.locator) = (index, directory, locator)
        self.shares = locator.map { [tag] in ShareStore(writing: index, to: $0.own, tag: tag, sources: $0.sources) }
        var common = DiskCheckpointStore(disk: LocalDisk(), directory: directory)
        common.draftName = "blob-\(self.tag).new"
        self.store = self.shares.map { $0 as any BlobStore } ?? common
        self.writer = StateWriter(self.store)
    }

    /// Writes this process's part of a checkpoint.
    ///
    /// `order` has the process's pending and kept output, and its blobs in the previous checkpoint. The result has its blobs in
    /// this checkpoint, and on a cluster its share.
    package func write(
        _ states: [OwnedState],
        for order: CheckpointManifest
    ) throws(CheckpointError) -> CheckpointManifest {
        var list = order
        list.blobs = try self.writer.write(
            states.filter { !$0.snapshot.pieces.isEmpty },
            for: order,
            known: order.blobs
        )
        list.blobs += order.ownBlobs
        guard let locator else { return list }
        guard let node = locator.disks.ownNode() else { throw .state("worker \(self.index) cannot reach its own node") }
        let isComplete = try locator.own.commit(list, tag: self.tag)
        list.shares = [CheckpointShare(digest: list.digest, writer: node, holders: isComplete ? [node] : [])]
        return list
    }

    /// Removes the blobs of an abandoned checkpoint, unless the manager does so.
    package func abandon(_ checkpoint: Int64) { self.shares?.removeBlobs(of: checkpoint) }

    private func commonOutbox(of sink: WrittenOutput.Sink) -> ShareDirectory {
        ShareDirectory(on: LocalDisk(), path: "\(self.directory)/outbox-\(sink.rawValue)")
    }

    /// Returns the directory to which this process writes the pending output of a sink.
    package func outbox(of sink: WrittenOutput.Sink) -> String {
        (self.locator?.own ?? self.commonOutbox(of: sink)).path
    }

    /// Returns the directories that may have the pending output that a worker has written.
    package func outboxes(of sink: WrittenOutput.Sink, writtenBy worker: Int) -> [ShareDirectory] {
        guard let locator else { return [self.commonOutbox(of: sink)] }
        // A stream that takes over from a savepoint finds the files beside its manifest.
        return (self.index == 0 ? [self.commonOutbox(of: sink)] : []) + [locator.own] + locator.sources(of: worker)
    }
}
