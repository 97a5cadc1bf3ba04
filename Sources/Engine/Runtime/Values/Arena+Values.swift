/// Creates values in an arena.
///
/// Each function returns nil if the arena's limit is reached.
extension Arena {
    /// Allocates space for `count` values, which the caller must initialise before they are used.
    @inline(__always)
    package mutating func makeElements(_ count: Int) -> Elements? {
        guard let memory = unsafe self.allocate(count &* MemoryLayout<Value>.stride) else { return nil }
        return unsafe Elements(start: memory.assumingMemoryBound(to: Value.self), count: count)
    }

    @inline(__always)
    package mutating func makeText(_ tag: Value.Tag, copying bytes: Bytes) -> Value? {
        guard let memory = unsafe self.allocate(bytes.count) else { return nil }
        unsafe memory.copyMemory(from: bytes.start, byteCount: bytes.count)
        return unsafe Value(tag, text: memory, count: bytes.count)
    }

    package mutating func makeText(_ tag: Value.Tag, utf8 text: String) -> Value? {
        var text = text
        return text.withUTF8 { buffer in
            guard let start = buffer.baseAddress else { return self.makeEmptyText(tag) }
            return unsafe self.makeText(tag, copying: Bytes(start: start, count: buffer.count))
        }
    }

    private mutating func makeEmptyText(_ tag: Value.Tag) -> Value? {
        guard let memory = unsafe self.allocate(0) else { return nil }
        return unsafe Value(tag, text: memory, count: 0)
    }
}
