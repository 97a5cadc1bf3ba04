internal import SimulationSwitch

/// Whether the streams of this process must write only what 0.6.0 reads, because its cluster is being upgraded.
///
/// They then send no ``StreamNotice`` or ``MergePosition``, checkpoint no ``LateHistory`` and collect no times.
package enum ReleasedStreams {
    private static let flag = ProcessWord()

    package static func require() { self.flag.store(1) }
    package static var areRequired: Bool { self.flag.load() != 0 }
}
