private import Synchronization

/// The wall clock and the random numbers of a process in which `weir test` runs jobs (decision 0199).
package enum FixedEnvironment {
    private static let time = Atomic<Int64>(0)
    private static let drawnCount = Atomic<UInt64>(0)

    /// The time in milliseconds since 1970, or nil if the process uses the system's clock.
    package static var milliseconds: Int64? {
        let time = self.time.load(ordering: .relaxed)
        return time == 0 ? nil : time
    }

    package static var isOn: Bool { self.milliseconds != nil }

    /// Stops the clock at a positive time, and restarts the sequence of seeds.
    package static func begin(at milliseconds: Int64) {
        self.drawnCount.store(0, ordering: .relaxed)
        self.setClock(to: milliseconds)
    }

    package static func setClock(to milliseconds: Int64) { self.time.store(milliseconds, ordering: .relaxed) }

    /// Returns a seed for a random number generator.
    package static func nextSeed() -> UInt64 {
        guard self.isOn else { return .random(in: .min ... .max) }  // tidy:allow the caller asks for a new value
        return self.drawnCount.add(1, ordering: .relaxed).newValue &* 0xD134_2543_DE82_EF95
    }
}
