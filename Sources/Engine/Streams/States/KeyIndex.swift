internal import CKernels

/// An open-addressing hash index that maps hashes to entry numbers and supports removal.
@safe
struct KeyIndex: ~Copyable {
    private struct Slot: BitwiseCopyable {
        var hash: UInt64
        /// The entry number plus one, or 0 if the slot is empty.
        var number: UInt64
    }

    private var slots: UnsafeMutablePointer<Slot>
    private var slotCount: Int
    private(set) var count = 0

    private static let slotCountInitial = 64

    /// The maximum number of bytes used per entry.
    static let bytesPerNumber = MemoryLayout<Slot>.stride * 8 / 3

    /// Creates an index that can hold `space` entries without growing.
    init(space: Int = 0) {
        self.slotCount = Self.slotCountInitial
        while (space + 1) * 4 > self.slotCount * 3 { self.slotCount *= 2 }
        unsafe self.slots = Self.make(self.slotCount)
    }

    deinit { unsafe self.slots.deallocate() }

    private static func make(_ count: Int) -> UnsafeMutablePointer<Slot> {
        let slots = UnsafeMutablePointer<Slot>.allocate(capacity: count)
        unsafe slots.initialize(repeating: Slot(hash: 0, number: 0), count: count)
        return unsafe slots
    }

    var bytes: Int { self.slotCount * MemoryLayout<Slot>.stride }

    private func home(_ hash: UInt64) -> Int { Int(truncatingIfNeeded: hash) & (self.slotCount - 1) }

    private func next(_ position: Int) -> Int { (position + 1) & (self.slotCount - 1) }

    /// Prefetches the slot at which a search for this hash starts.
    func prefetch(hash: UInt64) { unsafe weir_prefetch(self.slots + self.home(hash)) }

    /// Returns the entry number that has the given hash and satisfies the predicate, or nil if there is none.
    func find(hash: UInt64, where matches: (Int) -> Bool) -> Int? {
        var position = self.home(hash)
        while true {
            let slot = unsafe self.slots[position]
            if slot.number == 0 { return nil }
            if slot.hash == hash, matches(Int(slot.number) - 1) { return Int(slot.number) - 1 }
            position = self.next(position)
        }
    }

    /// Whether the next insertion will grow the index.
    var isAboutToGrow: Bool { (self.count + 1) * 4 > self.slotCount * 3 }

    /// Inserts an entry number, which must not be present.
    mutating func insert(_ number: Int, hash: UInt64) {
        if self.isAboutToGrow { self.grow() }
        self.place(Slot(hash: hash, number: UInt64(number + 1)))
        self.count += 1
    }

    private func place(_ slot: Slot) {
        var position = self.home(slot.hash)
        while unsafe self.slots[position].number != 0 { position = self.next(position) }
        unsafe self.slots[position] = slot
    }

    private mutating func grow() {
        let old = unsafe self.slots
        let oldCount = self.slotCount
        self.slotCount *= 2
        unsafe self.slots = Self.make(self.slotCount)
        for position in 0..<oldCount where unsafe old[position].number != 0 { self.place(unsafe old[position]) }
        unsafe old.deallocate()
    }

    /// Removes an entry number, which must be present, and shifts the following entries back if possible.
    ///
    /// Source: Knuth, "The Art of Computer Programming" 3, 6.4, algorithm R.
    mutating func remove(_ number: Int, hash: UInt64) {
        var hole = self.home(hash)
        while unsafe self.slots[hole].number != UInt64(number + 1) {
            precondition(unsafe self.slots[hole].number != 0, "the entry to remove must be in the index")
            hole = self.next(hole)
        }
        var position = self.next(hole)
        while unsafe self.slots[position].number != 0 {
            let home = self.home(unsafe self.slots[position].hash)
            // The entry can move unless its home slot is between the hole and its current slot.
            let distance = (position - home) & (self.slotCount - 1)
            if distance >= (position - hole) & (self.slotCount - 1) {
                unsafe self.slots[hole] = self.slots[position]
                hole = position
            }
            position = self.next(position)
        }
        unsafe self.slots[hole] = Slot(hash: 0, number: 0)
        self.count -= 1
    }
}
