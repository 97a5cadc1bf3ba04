internal import CoreTypes
internal import Environment
internal import Locks

/// A deterministic, seeded source of random numbers.
final class SeededEntropy: Entropy {
    private let random: Mutex<SplitMix64>

    init(seed: UInt64) {
        self.random = Mutex(SplitMix64(seed: ~seed))
    }

    func next() -> UInt64 { self.random.withLock { $0.next() } }
}
