package import ClusterCore

extension ServiceKind {
    /// The service for user-created key-value groups, served at `/v1/raft`.
    ///
    /// The name `maps` is stored on disk and cannot change.
    package static let raftKV = ServiceKind(
        name: "maps",
        version: KeyValueCommand.fingerprintVersion,
        machine: KeyValueStore.self
    )
}
