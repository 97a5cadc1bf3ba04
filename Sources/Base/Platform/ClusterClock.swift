internal import Locks
internal import SimulationSwitch

/// The time of the cluster, which a node with a slow clock passes to its workers in shared memory.
///
/// It is passed as an origin, which is the time since 1970 at which the machine's monotonic clock was zero. An origin
/// stays correct when the wall clock is set. It is zero if the wall clock needs no correction.
package enum ClusterClock {
    package enum Origin: Int, CaseIterable, Sendable {
        /// The time that more than half of the nodes have reached.
        case agreed
        /// The time that at least half of the nodes have reached.
        case latest
    }

    private static let published = ProcessLocal { Origins() }
    private static let address = ProcessWord()

    private final class Origins: Sendable {
        let values = Mutex<[Origin: Int64]>([:])
    }

    /// Sets the origins that a node passes on, and does not use itself.
    package static func publish(_ origins: [Origin: Int64]) { self.published.value.values.withLock { $0 = origins } }

    /// Copies the published origins to the words from `start`, unless they are unchanged.
    package static func write(to words: MappedWords, at start: Int) {
        for origin in Origin.allCases {
            let value = UInt64(clamping: self.published.value.values.withLock { $0[origin] } ?? 0)
            if words[start + origin.rawValue] != value { words[start + origin.rawValue] = value }
        }
    }

    /// Makes the wall clock of this process follow the origins that its node writes.
    package static func follow(_ words: MappedWords, at start: Int) {
        self.address.store(words.permanentAddress(of: start))
    }

    /// The latest time that may be the present, in milliseconds since 1970.
    package static var latestMilliseconds: Int64 {
        self.corrected(SystemWallClock().millisecondsSince1970, to: .latest)
    }

    static func corrected(_ wall: Int64, to origin: Origin) -> Int64 {
        // SAFETY: the words stay mapped until the process ends, and each is aligned and written as a whole.
        let start = unsafe UnsafePointer<Int64>(bitPattern: self.address.load())?[origin.rawValue] ?? 0
        return start == 0 ? wall : max(wall, start + SystemMonotonicClock().milliseconds)
    }
}
