internal import SimulationSwitch
internal import Synchronization

/// The part of their planned memory that the jobs of this process may use now.
///
/// A node lowers the part of its workers while they compete for its memory. It applies only to the limits above which
/// data spills, so it affects the speed of a job, but neither its result nor the size of the records that it accepts.
package enum MemoryShare {
    /// The part that stands for all of the planned memory.
    package static let whole = 1 << 16

    /// The address of the words that the process shares with its node, or 0 if it has none.
    private static let address = ProcessWord()

    /// The words that a worker shares with its node.
    package enum Word: Int, CaseIterable, Sendable {
        /// The part that the node grants.
        case part
        /// Whether a job has its own memory limit, so that the part does not apply.
        case isFixed
    }

    /// Follows the words at an address that stays mapped until the process ends.
    package static func follow(wordsAt address: UInt) { self.address.store(address) }

    private static func word(_ word: Word) -> UnsafeMutablePointer<Atomic<Int>>? {
        unsafe UnsafeMutablePointer<Atomic<Int>>(bitPattern: self.address.load())?
            .advanced(by: word.rawValue)
    }

    /// Exempts the process, because one of its jobs has an explicit limit.
    package static func fix() {
        unsafe self.word(.isFixed)?.pointee.store(1, ordering: .relaxed)
        self.address.store(0)
    }

    /// The current part, from 1 to ``whole``.
    package static var part: Int {
        unsafe min(max(self.word(.part)?.pointee.load(ordering: .relaxed) ?? self.whole, 1), self.whole)
    }

    /// Returns the current value of a planned limit.
    package static func scaled(_ plannedBytes: Int) -> Int {
        let part = self.part
        guard part < self.whole, plannedBytes < .max / self.whole else { return plannedBytes }
        return plannedBytes * part / self.whole
    }
}
