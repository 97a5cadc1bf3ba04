package import CoreTypes
package import Environment

/// An error in a replica's storage.
package enum RaftStorageError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A disk operation failed.
    ///
    /// The last write may or may not be stored, and the store must be reopened.
    case disk(EnvironmentError)
    /// The hard state cannot be read, so the replica's vote is unknown and it cannot start.
    case hardStateLost(directory: String)
    /// The directory contains files from another program or from a newer version.
    case notEmpty(directory: String)
    /// A snapshot file has the expected length but the wrong contents.
    case snapshotDamaged(LogPosition, reason: String)

    package var description: String {
        switch self {
        case .disk(let error): error.description
        case .hardStateLost(let directory):
            "cannot open the Raft log in '\(directory)': neither slot of its 'state' file can be read, so this "
                + "replica's vote is unknown; remove the directory, and join the node to the cluster as a new node"
        case .notEmpty(let directory):
            "cannot create a Raft log in '\(directory)': the directory is not empty; open the existing log, or choose "
                + "another directory"
        case .snapshotDamaged(let position, let reason):
            "cannot read the snapshot at \(position): \(reason); it will be fetched again from another replica"
        }
    }
}
