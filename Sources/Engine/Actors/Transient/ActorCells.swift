/// A hash table of the actor states in a shard, indexed by encoded key.
///
/// It uses open addressing with linear probing.
struct ActorCells {
    struct Cell {
        var key: [UInt8] = []

        /// The state as encoded by ``ValueCodec``.
        ///
        /// An encoding is never empty, so an empty array marks a free slot.
        var state: [UInt8] = []
        var hash: UInt32 = 0
        var type: UInt16 = 0

        /// Whether direct delivery is paused for the actor.
        ///
        /// If so, its messages are returned to the shard's driver.
        var isHeld = false

        var isFree: Bool { self.state.isEmpty }
        var id: TransientID { TransientID(type: Int(self.type), key: self.key) }
    }

    /// The hash table's slots.
    ///
    /// The slot count is a power of two, and at least half of the slots are free.
    private(set) var slots = Array(repeating: Cell(), count: 16)
    private(set) var count = 0

    /// The size of all keys and states, plus a fixed overhead per actor.
    private(set) var byteCount = 0

    private static var overheadBytes: Int { 128 }

    /// Returns the first slot to probe.
    ///
    /// The hash is remixed because all actors of a shard share some hash bits.
    @inline(__always)
    private func firstSlot(_ hash: UInt32) -> Int {
        Int(truncatingIfNeeded: (UInt64(hash) &* 0x9E37_79B9_7F4A_7C15) >> 32) & (self.slots.count &- 1)
    }

    @inline(__always)
    private func slot(after slot: Int) -> Int { (slot &+ 1) & (self.slots.count &- 1) }

    @inline(__always)
    func slot(of name: ActorName) -> Int? {
        var slot = self.firstSlot(name.hash)
        while !self.slots[slot].isFree {
            if self.slots[slot].hash == name.hash, self.slots[slot].type == name.type,
                self.slots[slot].key.withBytes({ Bytes.areEqual($0, name.key) })
            {
                return slot
            }
            slot = self.slot(after: slot)
        }
        return nil
    }

    func slot(of actor: TransientID) -> Int? { actor.withName { self.slot(of: $0) } }

    /// Inserts an actor, which must not be in the table yet.
    mutating func insert(_ actor: TransientID, state: [UInt8]) {
        if 2 * (self.count + 1) > self.slots.count {
            let old = exchange(&self.slots, with: Array(repeating: Cell(), count: 2 * self.slots.count))
            for cell in old where !cell.isFree { self.place(cell) }
        }
        self.place(Cell(key: actor.key, state: state, hash: actor.nameHash, type: UInt16(actor.type)))
        self.count += 1
        self.byteCount += actor.key.count + state.count + Self.overheadBytes
    }

    private mutating func place(_ cell: Cell) {
        var slot = self.firstSlot(cell.hash)
        while !self.slots[slot].isFree { slot = self.slot(after: slot) }
        self.slots[slot] = cell
    }

    mutating func remove(at slot: Int) {
        self.count -= 1
        self.byteCount -= self.slots[slot].key.count + self.slots[slot].state.count + Self.overheadBytes
        var (hole, next) = (slot, self.slot(after: slot))
        let mask = self.slots.count - 1
        // Shift back the cells that probing would no longer find after the hole.
        while !self.slots[next].isFree {
            if (next - self.firstSlot(self.slots[next].hash)) & mask >= (next - hole) & mask {
                self.slots.swapAt(hole, next)
                hole = next
            }
            next = self.slot(after: next)
        }
        self.slots[hole] = Cell()
    }

    /// Replaces a state, reusing the old state's memory unless that is much larger than needed.
    @inline(__always)
    mutating func setState(_ state: Bytes, at slot: Int) {
        let oldCount = self.slots[slot].state.count
        guard oldCount != state.count else {
            return unsafe self.slots[slot].state.withUnsafeMutableBytes {
                unsafe $0.copyMemory(from: UnsafeRawBufferPointer(state.buffer))
            }
        }
        self.byteCount &+= state.count &- oldCount
        let keepsCapacity = self.slots[slot].state.capacity <= 4 * state.count + 64
        self.slots[slot].state.removeAll(keepingCapacity: keepsCapacity)
        unsafe self.slots[slot].state.append(contentsOf: state.buffer)
    }

    mutating func hold(_ isHeld: Bool, at slot: Int) { self.slots[slot].isHeld = isHeld }
}
