internal import Engine
internal import Synchronization

/// The features of checkpoints that this process may write, because every node that could resume them can read them.
package enum CheckpointFormats {
    private static let isRestricted = Atomic(false)

    /// Makes the process write what the previous release reads, because its cluster is being upgraded.
    package static func restrict() {
        self.isRestricted.store(true, ordering: .relaxed)
        PanePiece.disable()
    }

    package static var hasDividedRuns: Bool { !self.isRestricted.load(ordering: .relaxed) }
    static var hasShares: Bool { !self.isRestricted.load(ordering: .relaxed) }
    static var hasSettledSplits: Bool { !self.isRestricted.load(ordering: .relaxed) }
}
