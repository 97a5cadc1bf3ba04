package import CoreTypes
package import Environment
package import JobsCore
private import Locks
internal import Platform
package import Storage

/// A worker's access to the state of streams on the nodes of its cluster.
package struct NodeDisks: Sendable {
    /// The directory in which the worker's own node keeps that state.
    let directory: String
    let ownNode: @Sendable () -> ReplicaID?

    /// Returns the read-only disk of a node, whose paths are relative to that node's directory.
    let disk: @Sendable (ReplicaID) -> any Disk

    package init(
        directory: String,
        ownNode: @escaping @Sendable () -> ReplicaID?,
        disk: @escaping @Sendable (ReplicaID) -> any Disk
    ) {
        (self.directory, self.ownNode, self.disk) = (directory, ownNode, disk)
    }
}

/// The places of the shares of a stream's newest checkpoint.
///
/// Isolation: any thread.
package final class ShareLocator: Sendable {
    let disks: NodeDisks
    let job: UInt64
    private let stream: String
    private let newest = Mutex<StreamCheckpoint?>(nil)

    package init(_ disks: NodeDisks, job: UInt64, stream: String) {
        (self.disks, self.job, self.stream) = (disks, job, stream)
    }

    /// A checkpoint whose shares are on the same nodes as those of the newest one.
    package var placement: StreamCheckpoint? {
        get { self.newest.withLock { $0 } }
        set { self.newest.withLock { $0 = newValue } }
    }

    private func directory(of job: UInt64) -> String { "\(JobName.text(of: job))/\(self.stream)" }

    package var own: ShareDirectory {
        ShareDirectory(on: LocalDisk(), in: "\(self.disks.directory)/\(self.directory(of: self.job))")
    }

    /// Returns the directories other than ``own`` that have a share, starting with any on this node.
    package func sources(of share: Int) -> [ShareDirectory] {
        guard let placement, placement.shares.indices.contains(share) else { return [] }
        let (holders, own) = (placement.shares[share].holders, self.disks.ownNode())
        return (holders.filter { $0 == own && placement.job != self.job } + holders.filter { $0 != own }).map {
            ShareDirectory(on: self.disks.disk($0), in: self.directory(of: placement.job), node: "\($0)")
        }
    }

    /// Returns a store that reads the blobs in shares, and all other blobs from `common`.
    package func restoring(_ common: any BlobStore) -> any BlobStore {
        ShareStore(restoring: common, self.own, sources: self.sources)
    }
}
