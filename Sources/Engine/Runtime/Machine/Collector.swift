/// A copying garbage collector, which moves live values from one arena to another.
///
/// It preserves sharing, including cycles of closures. Values that are pinned or outside the arena are not moved. They
/// are older, so they cannot point to anything that moves. Copied collections wait in a work list until their elements
/// are copied, so deep nesting does not use the stack.
@safe
struct Collector: ~Copyable {
    /// The identity of a string or collection in the old arena.
    private struct Identity: Hashable {
        let bits: UInt64
        let meta: UInt64
    }

    private var target: Arena
    private var copies: [Identity: Value] = [:]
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
        let identity = Identity(bits: value.bits, meta: value.meta)
        if let copy = self.copies[identity] {
            value = copy
            return true
        }
        guard let copy = isBuilder ? self.copyBuilder(value) : self.copy(value) else { return false }
        self.copies[identity] = copy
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
            if copy.count > 0 { self.waiting.append(copy.parts) }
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

extension Value {
    /// Whether `bits` holds a pointer that may point into an arena.
    var holdsAddress: Bool {
        self.rawTag >= Tag.string.rawValue && self.rawTag <= Tag.function.rawValue || self.has(.longInteger)
    }
}
