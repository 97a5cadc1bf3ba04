internal import Engine
internal import SimulationSwitch
internal import WorkerService

/// The features of checkpoints that this process may write, because every node that could resume them can read them.
package enum CheckpointFormats {
    private static let isRestricted = ProcessWord()

    /// Makes the process write what releases without shares read, because its cluster is being upgraded.
    package static func restrict() {
        self.isRestricted.store(1)
        self.omitSections()
        PanePiece.disable()
    }

    /// Makes the process write what 0.5.0 reads, because its cluster is being upgraded.
    package static func omitSections() { MessageSections.disable() }

    /// Makes the process write what 0.6.0 reads, because its cluster is being upgraded.
    package static func omitHistory() { ReleasedStreams.require() }

    package static var hasSections: Bool { MessageSections.areEnabled }
    package static var hasDividedRuns: Bool { self.isRestricted.load() == 0 }
    static var hasShares: Bool { self.isRestricted.load() == 0 }
    static var hasSettledSplits: Bool { self.isRestricted.load() == 0 }
}
