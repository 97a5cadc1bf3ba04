/// A copying garbage collector, which moves live values from one arena to another.
///
/// It preserves sharing, including cycles of closures. Values that are pinned or outside the arena are not moved. They
/// are older, so they cannot point to anything that moves. Copied collections wait in a work list until their elements
/// are copied, so deep nesting does not use the stack.
@safe
struct Collector: ~Copyable {
    private var target: Arena
    private var copies: CopyTable = CopyTable()
    private var waiting: [Elements] = []

    init(for arena: borrowing Arena) {
        self.target = Arena(collecting: arena)
    }

    /// Copies the object that a value points to and redirects the value to the copy.
    ///
    /// Returns false if memory runs out.
    mutating func move(_ value: inout Value, from source: borrowing Arena) -> Bool {
        let isBuilder = value.rawTag == Value.builderTag
        guard isBuilder || value.holdsAddress, value.bits != 0, source.isCollected(value.bits) else { return true }
        let slot = self.copies.slot(of: value)
        if let copy = self.copies[slot] {
            value = copy
            return true
        }
        guard let copy = isBuilder ? self.copyBuilder(value) : self.copy(value) else { return false }
        self.copies.add(copy, of: value, at: slot)
        value = copy
        return true
    }

    /// Processes the work list.
    ///
    /// Returns false if memory runs out.
    mutating func finish(from source: borrowing Arena) -> Bool {
        while let elements = self.waiting.popLast() {
            for index in 0..<elements.count {
                var value = elements[index]
                guard self.move(&value, from: source) else { return false }
                elements[index] = value
            }
        }
        return true
    }

    consuming func takeArena() -> Arena { self.target }

    private mutating func copy(_ value: Value) -> Value? {
        switch value.tag {
        case .string, .symbol, .keyword, .longInteger: return self.target.makeText(value.tag, copying: value.text)
        case .list, .set, .map:
            guard let copy = self.target.copy(collection: value) else { return nil }
            let parts = copy.parts
            let isLeaf = (0..<parts.count).allSatisfy {
                !parts[$0].holdsAddress && parts[$0].rawTag != Value.builderTag
            }
            if !isLeaf { self.waiting.append(parts) }
            return copy
        default: return self.copyClosure(value)
        }
    }

    private mutating func copyClosure(_ closure: Value) -> Value? {
        let size = Value.closureHeaderBytes + closure.count * MemoryLayout<Value>.stride
        guard let memory = unsafe self.target.allocate(size) else { return nil }
        unsafe memory.copyMemory(from: closure.address, byteCount: size)
        let copy = Value(bits: UInt64(UInt(bitPattern: memory)), meta: closure.meta)
        if copy.count > 0 { self.waiting.append(copy.closureCaptures) }
        return copy
    }

    /// Copies a list builder with its full capacity.
    ///
    /// Without the spare capacity, the next append would reallocate the builder and turn the copy into garbage.
    private mutating func copyBuilder(_ list: Value) -> Value? {
        let capacity = list.builderCapacity
        let size = Value.builderHeaderBytes + capacity * MemoryLayout<Value>.stride
        guard let memory = unsafe self.target.allocate(size) else { return nil }
        unsafe memory.copyMemory(from: list.address - Value.builderHeaderBytes, byteCount: Value.builderHeaderBytes)
        let start = unsafe memory + Value.builderHeaderBytes
        let copy = Value(bits: UInt64(UInt(bitPattern: start)), meta: list.meta)
        copy.elements.copy(list.elements)
        if copy.count > 0 { self.waiting.append(copy.elements) }
        return copy
    }
}

/// A hash table from the values of the old arena to their copies.
///
/// It takes less memory than a dictionary, and a cheap hash suffices because programs do not choose addresses.
private struct CopyTable {
    /// A copy has the tag and the count of its original, so only the original's address is stored.
    private var entries: [(address: UInt64, copy: Value)] = []

    /// For each slot, zero or the position after its entry.
    private var slots = [UInt32](repeating: 0, count: 64)

    subscript(slot: Int) -> Value? { self.slots[slot] == 0 ? nil : self.entries[Int(self.slots[slot]) - 1].copy }

    /// Returns the slot that has the value, or the free slot in which it belongs.
    func slot(of value: Value) -> Int { self.slot(at: value.bits, like: value) }

    private func slot(at address: UInt64, like value: Value) -> Int {
        let mask = self.slots.count - 1
        let hash: UInt64 = (address ^ (UInt64(value.count) &* 0xC2B2_AE3D_27D4_EB4F)) &* 0x9E37_79B9_7F4A_7C15
        var slot = Int(truncatingIfNeeded: hash >> UInt64(mask.leadingZeroBitCount))
        while self.slots[slot] != 0 {
            let entry = self.entries[Int(self.slots[slot]) - 1]
            if entry.address == address, entry.copy.count == value.count, entry.copy.rawTag == value.rawTag { break }
            slot = (slot + 1) & mask
        }
        return slot
    }

    mutating func add(_ copy: Value, of original: Value, at slot: Int) {
        self.entries.append((original.bits, copy))
        self.slots[slot] = UInt32(self.entries.count)
        guard 2 * self.entries.count > self.slots.count else { return }
        self.slots = [UInt32](repeating: 0, count: 2 * self.slots.count)
        for (index, entry) in self.entries.enumerated() {
            self.slots[self.slot(at: entry.address, like: entry.copy)] = UInt32(index + 1)
        }
    }
}

extension Value {
    /// Whether `bits` holds a pointer that may point into an arena.
    var holdsAddress: Bool {
        self.rawTag >= Tag.string.rawValue && self.rawTag <= Tag.function.rawValue || self.has(.longInteger)
    }
}
