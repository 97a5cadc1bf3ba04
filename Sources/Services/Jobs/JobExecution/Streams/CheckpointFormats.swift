internal import Engine
internal import SimulationSwitch

/// The features of checkpoints that this process may write, because every node that could resume them can read them.
package enum CheckpointFormats {
    private static let isRestricted = ProcessWord()

    /// Makes the process write what the previous release reads, because its cluster is being upgraded.
    package static func restrict() {
        self.isRestricted.store(1)
        PanePiece.disable()
    }

    package static var hasDividedRuns: Bool { self.isRestricted.load() == 0 }
    static var hasShares: Bool { self.isRestricted.load() == 0 }
    static var hasSettledSplits: Bool { self.isRestricted.load() == 0 }
}
