internal import Engine
internal import SimulationSwitch

/// The features of checkpoints that this process may write, because every node that could resume them can read them.
package enum CheckpointFormats {
    private static let isRestricted = ProcessWord()
    private static let lacksSections = ProcessWord()

    /// Makes the process write what releases without shares read, because its cluster is being upgraded.
    package static func restrict() {
        self.isRestricted.store(1)
        PanePiece.disable()
    }

    /// Makes the process write what 0.5.0 reads, because its cluster is being upgraded.
    package static func omitSections() { self.lacksSections.store(1) }

    package static var hasSections: Bool { self.isRestricted.load() == 0 && self.lacksSections.load() == 0 }
    package static var hasDividedRuns: Bool { self.isRestricted.load() == 0 }
    static var hasShares: Bool { self.isRestricted.load() == 0 }
    static var hasSettledSplits: Bool { self.isRestricted.load() == 0 }
}
