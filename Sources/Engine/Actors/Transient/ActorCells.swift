/// A hash table of the actor states in a shard, indexed by encoded key.
///
/// It uses open addressing with linear probing. A state is stored either as its ``ValueCodec`` encoding or, if it is
/// large and recently used, as a ``LiveState``.
@safe
struct ActorCells: ~Copyable {
    @safe
    struct Cell {
        /// The key followed by the encoded state, or nil if the slot is free.
        fileprivate var storage: UnsafeMutablePointer<UInt8>?
        fileprivate var hash: UInt32 = 0
        fileprivate var keyCount: UInt32 = 0
        fileprivate var stateCapacity: UInt32 = 0
        fileprivate var stateCount: UInt32 = 0

        /// The index of the actor's cached ``LiveState``, or -1 if the state is stored in encoded form.
        fileprivate var liveIndex: Int32 = -1
        fileprivate var type: UInt16 = 0

        /// Whether direct delivery is paused for the actor.
        ///
        /// If so, its messages are handed to the runtime code that drives the shard.
        fileprivate(set) var isHeld = false

        /// Whether the cached decoded state has been used since the last eviction check.
        fileprivate var isRecent = false

        var isFree: Bool { unsafe self.storage == nil }
        var isLive: Bool { self.liveIndex >= 0 }
        var id: TransientID { TransientID(type: Int(self.type), key: self.key.array) }

        /// The encoded size of the state in bytes, even if the state is currently cached in decoded form.
        var stateBytes: Int { Int(self.stateCount) }

        @inline(__always)
        fileprivate var key: Bytes { unsafe Bytes(start: self.storage.unsafelyUnwrapped, count: Int(self.keyCount)) }

        /// The encoded state.
        ///
        /// It is valid only if the state is not cached in decoded form, and only until the state changes.
        @inline(__always)
        var encoding: Bytes { self.key.slice(Int(self.keyCount), Int(self.keyCount) &+ self.stateBytes) }
    }

    private var slots: UnsafeMutablePointer<Cell>

    /// The number of slots.
    ///
    /// It is a power of two, and at least half of the slots are free.
    private(set) var slotCount = 16
    private(set) var count = 0

    /// The encoded size of all keys and states, plus a fixed overhead per actor.
    private(set) var byteCount = 0

    private var liveStates: [LiveState] = []

    /// The total heap capacity of all cached decoded states, in bytes.
    private(set) var liveBytes = 0
    var liveBytesLimit = 0

    /// The number of times that a state could not be cached in decoded form because of ``liveBytesLimit``.
    private var refusalCount = 0

    private static var overheadBytes: Int { 128 }

    /// The number of rejected cache insertions between eviction attempts.
    ///
    /// Infrequent eviction keeps the overhead low if the working set exceeds the memory limit.
    private static var refusalsPerEviction: Int { 8 }

    init() { unsafe self.slots = Self.makeSlots(self.slotCount) }

    deinit {
        for slot in 0..<self.slotCount { unsafe self.slots[slot].storage?.deallocate() }
        unsafe self.slots.deallocate()
    }

    private static func makeSlots(_ count: Int) -> UnsafeMutablePointer<Cell> {
        let slots = UnsafeMutablePointer<Cell>.allocate(capacity: count)
        unsafe slots.initialize(repeating: Cell(), count: count)
        return unsafe slots
    }

    @inline(__always)
    private(set) subscript(slot: Int) -> Cell {
        unsafeAddress { unsafe UnsafePointer(self.slots + slot) }
        unsafeMutableAddress { unsafe self.slots + slot }
    }

    /// Returns the first slot to probe.
    ///
    /// The hash is remixed because all actors of a shard share some hash bits.
    @inline(__always)
    private func firstSlot(_ hash: UInt32) -> Int {
        Int(truncatingIfNeeded: (UInt64(hash) &* 0x9E37_79B9_7F4A_7C15) >> 32) & (self.slotCount &- 1)
    }

    @inline(__always)
    private func slot(after slot: Int) -> Int { (slot &+ 1) & (self.slotCount &- 1) }

    @inline(__always)
    func slot(of name: ActorName) -> Int? {
        var slot = self.firstSlot(name.hash)
        while !self[slot].isFree {
            if self[slot].hash == name.hash, self[slot].type == name.type, self[slot].key.matches(name.key) {
                return slot
            }
            slot = self.slot(after: slot)
        }
        return nil
    }

    func slot(of actor: TransientID) -> Int? { actor.withName { self.slot(of: $0) } }

    /// Inserts an actor, which must not be in the table yet.
    mutating func insert(_ actor: TransientID, state: [UInt8]) {
        if 2 * (self.count + 1) > self.slotCount {
            let (old, oldCount) = unsafe (self.slots, self.slotCount)
            self.slotCount *= 2
            unsafe self.slots = Self.makeSlots(self.slotCount)
            for slot in 0..<oldCount where unsafe !old[slot].isFree { self.place(unsafe old[slot]) }
            unsafe old.deallocate()
        }
        var cell = Cell()
        (cell.hash, cell.type, cell.keyCount) = (actor.nameHash, UInt16(actor.type), UInt32(actor.key.count))
        actor.key.withBytes { Self.allocate(&cell, key: $0, stateCapacity: state.count) }
        self.count += 1
        self.byteCount += actor.key.count + Self.overheadBytes
        let slot = self.place(cell)
        state.withBytes { self.setState($0, at: slot) }
    }

    /// Allocates new storage for a cell and copies the key into it, leaving the state empty.
    private static func allocate(_ cell: inout Cell, key: Bytes, stateCapacity: Int) {
        let byteCount = (key.count + stateCapacity) | 7
        let storage = UnsafeMutablePointer<UInt8>.allocate(capacity: byteCount)
        unsafe key.copy(to: storage)
        unsafe cell.storage?.deallocate()
        unsafe cell.storage = storage
        cell.stateCapacity = UInt32(byteCount - key.count)
    }

    @discardableResult
    private mutating func place(_ cell: Cell) -> Int {
        var slot = self.firstSlot(cell.hash)
        while !self[slot].isFree { slot = self.slot(after: slot) }
        self[slot] = cell
        return slot
    }

    mutating func remove(at slot: Int) {
        if self[slot].isLive { self.discardLiveState(at: slot) }
        self.count -= 1
        self.byteCount -= self[slot].key.count + self[slot].stateBytes + Self.overheadBytes
        unsafe self[slot].storage?.deallocate()
        var (hole, next) = (slot, self.slot(after: slot))
        let mask = self.slotCount - 1
        // Backward-shift deletion: move up any later cells that the gap would hide from linear probing.
        while !self[next].isFree {
            if (next - self.firstSlot(self[next].hash)) & mask >= (next - hole) & mask {
                self[hole] = self[next]
                hole = next
            }
            next = self.slot(after: next)
        }
        self[hole] = Cell()
    }

    mutating func hold(_ isHeld: Bool, at slot: Int) { self[slot].isHeld = isHeld }

    // MARK: Encoded states

    /// Returns an actor's state in encoded form, whether it is stored encoded or decoded.
    func state(at slot: Int) -> [UInt8] {
        guard self[slot].isLive else { return self[slot].encoding.array }
        return LiveState.encoding(of: self.liveStates[Int(self[slot].liveIndex)].value)
    }

    /// Replaces a state, reusing the old allocation unless it is much larger than needed.
    @inline(__always)
    mutating func setState(_ state: Bytes, at slot: Int) {
        let cell = self[slot]
        if cell.isLive || state.count > cell.stateCapacity || cell.stateCapacity > 4 &* state.count &+ 64 {
            self.resize(at: slot, for: state.count)
        }
        unsafe state.copy(to: self[slot].storage.unsafelyUnwrapped + Int(cell.keyCount))
        self.setStateBytes(state.count, at: slot)
    }

    @inline(__always)
    private mutating func setStateBytes(_ count: Int, at slot: Int) {
        self.byteCount &+= count &- self[slot].stateBytes
        self[slot].stateCount = UInt32(truncatingIfNeeded: count)
    }

    @inline(never)
    private mutating func resize(at slot: Int, for count: Int) {
        if self[slot].isLive { self.discardLiveState(at: slot) }
        let key = self[slot].key
        Self.allocate(&self[slot], key: key, stateCapacity: count + count / 4)
    }

    // MARK: Live states

    /// Returns an actor's cached decoded state, which must exist, and marks it as recently used.
    @inline(__always)
    mutating func useLiveState(at slot: Int) -> LiveState {
        self[slot].isRecent = true
        return self.liveStates[Int(self[slot].liveIndex)]
    }

    /// Stores a new state that has been allocated in the heap of `live`.
    mutating func setState(_ entry: StateHeap.Entry, in live: LiveState, at slot: Int) {
        // The live state may have been evicted or replaced while the clause was suspended.
        guard self[slot].isLive, self.liveStates[Int(self[slot].liveIndex)] === live else {
            return withExtendedLifetime(live) {
                LiveState.encoding(of: entry.value).withBytes { self.setState($0, at: slot) }
            }
        }
        live.value = entry.value
        self.setStateBytes(entry.encodedBytes, at: slot)
    }

    /// Caches a state in decoded form, replacing its encoding with a copy of `value`.
    ///
    /// `decodedBytes` is the arena space that `value` occupies. The state stays encoded if the cache has reached its
    /// memory limit.
    mutating func makeLive(_ value: Value, decodedBytes: Int, at slot: Int) {
        // Collection headers can double the size. The remaining capacity holds updates until the heap is rebuilt.
        let capacity = 3 * decodedBytes + 4 * LiveState.minimumBytes
        guard self.liveBytes + capacity <= self.liveBytesLimit else { return self.considerEviction() }
        var heap = StateHeap(capacity: capacity)
        guard let entry = heap.add(value) else { return }
        (self[slot].liveIndex, self[slot].isRecent) = (Int32(self.liveStates.count), true)
        self.liveStates.append(LiveState(entry.value, in: heap, of: self[slot].id))
        self.liveBytes += capacity
        let key = self[slot].key
        Self.allocate(&self[slot], key: key, stateCapacity: 0)
    }

    /// Advances the clock eviction algorithm, which converts unused decoded states back to encoded form.
    private mutating func considerEviction() {
        self.refusalCount += 1
        let (step, remainder) = self.refusalCount.quotientAndRemainder(dividingBy: Self.refusalsPerEviction)
        guard remainder == 0, !self.liveStates.isEmpty,
            let slot = self.slot(of: self.liveStates[step % self.liveStates.count].owner),
            !exchange(&self[slot].isRecent, with: false)
        else { return }
        self.state(at: slot).withBytes { self.setState($0, at: slot) }
    }

    private mutating func discardLiveState(at slot: Int) {
        let index = exchange(&self[slot].liveIndex, with: -1)
        self.liveBytes -= self.liveStates[Int(index)].heap.capacity
        let last = self.liveStates.removeLast()
        guard index < self.liveStates.count, let moved = self.slot(of: last.owner) else { return }
        (self.liveStates[Int(index)], self[moved].liveIndex) = (last, index)
    }
}
