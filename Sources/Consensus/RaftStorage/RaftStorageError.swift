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
            "can't open the Raft log in '\(directory)': neither slot of its 'state' can be read, and whom this replica voted for "
                + "isn't known; remove the directory, and let the node join as a new one"
        case .notEmpty(let directory):
            "can't begin a Raft log in '\(directory)': one is there; open it, or choose another directory"
        case .snapshotDamaged(let position, let reason):
            "can't read the snapshot of \(position): \(reason); it is fetched again from another replica"
        }
    }
}
