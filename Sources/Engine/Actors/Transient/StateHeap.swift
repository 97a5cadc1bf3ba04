/// An append-only memory region that holds a large actor state in decoded form, so that receive clauses can read it in
/// place.
///
/// Values are immutable, so a new state shares its unchanged parts with the old one, and only the changed parts are
/// copied into the heap. Nothing is overwritten, so the old state remains valid if the clause fails.
///
/// The heap has no garbage collector. When it is full, the state is encoded, and the next message decodes it into a new
/// heap.
///
/// Collections are allocated upwards from the start, and strings downwards from the end. A header before each
/// collection records its encoded size and its nesting depth, so that limits can be checked without visiting shared
/// parts.
@safe
struct StateHeap: ~Copyable {
    /// A value in the heap.
    struct Entry {
        var value: Value

        /// The size of the value's encoding.
        var encodedBytes: Int

        /// The nesting depth of collections in the value.
        fileprivate var height = 0
    }

    let capacity: Int
    private let start: UnsafeMutablePointer<UInt8>
    private var collectionsEnd = 0
    private var textStart: Int

    /// The tag that identifies a collection header.
    ///
    /// No value uses this tag, so it distinguishes a whole collection from a slice such as the result of `rest`.
    private static var headerTag: UInt64 { 0xFD }

    /// The size in bytes of the type tag and length prefix that precede a nested string or collection in the encoding.
    private static var prefixBytes: Int { 5 }

    init(capacity: Int) {
        (self.capacity, self.textStart) = (capacity, capacity)
        // The padding ensures that a value's end address is never the start address of an arena.
        let memory = UnsafeMutableRawPointer.allocate(byteCount: capacity + 16, alignment: 16)
        unsafe self.start = memory.assumingMemoryBound(to: UInt8.self)
    }

    deinit { unsafe self.start.deallocate() }

    /// Copies the parts of a state that are not in the heap yet.
    ///
    /// Returns nil if the heap is full, or if the state cannot be encoded within ``ActorLimits/valueBytes``.
    mutating func add(_ state: Value) -> Entry? {
        guard var entry = self.add(state, depth: 0) else { return nil }
        // A top-level string is encoded without a length prefix.
        if !state.isScalar, !state.isCollection { entry.encodedBytes -= Self.prefixBytes - 1 }
        return entry.encodedBytes <= ActorLimits.valueBytes ? entry : nil
    }

    @inline(__always)
    private mutating func add(_ value: Value, depth: Int) -> Entry? {
        if value.isScalar { return Entry(value: value, encodedBytes: value.has(.nil) || value.has(.boolean) ? 1 : 9) }
        if value.isText || value.has(.longInteger) { return self.add(text: value) }
        return value.isCollection ? self.add(collection: value, depth: depth) : self.add(function: value)
    }

    /// Returns the offset of a value's contents from the start of the heap.
    ///
    /// The offset is out of bounds if the value is stored elsewhere.
    @inline(__always)
    private func offset(of value: Value) -> Int {
        Int(truncatingIfNeeded: value.bits) &- Int(bitPattern: unsafe self.start)
    }

    @inline(__always)
    private mutating func add(text value: Value) -> Entry? {
        var entry = Entry(value: value, encodedBytes: Self.prefixBytes &+ value.count)
        let offset = self.offset(of: value)
        if offset >= self.textStart, offset < self.capacity { return entry }
        guard value.count <= self.textStart &- self.collectionsEnd else { return nil }
        self.textStart &-= value.count
        unsafe value.text.copy(to: self.start + self.textStart)
        entry.value.bits = UInt64(UInt(bitPattern: unsafe self.start + self.textStart))
        return entry
    }

    @inline(never)
    private mutating func add(collection value: Value, depth: Int) -> Entry? {
        let (parts, offset) = (value.parts, self.offset(of: value))
        let meta = Self.headerTag | UInt64(truncatingIfNeeded: parts.count) << 16
        if offset > 0, offset <= self.collectionsEnd, parts[-1].meta == meta {
            let (encodedBytes, height) = (Int(parts[-1].bits & 0xFFFF_FFFF), Int(parts[-1].bits >> 32))
            guard depth + height - 1 <= ValueWalk.depthLimit else { return nil }
            return Entry(value: value, encodedBytes: encodedBytes, height: height)
        }
        guard depth <= ValueWalk.depthLimit, let space = self.makeElements(parts.count + 1) else { return nil }
        var (encodedBytes, height) = (Self.prefixBytes, 0)
        for index in 0..<parts.count {
            guard let part = self.add(parts[index], depth: depth &+ 1) else { return nil }
            space[index &+ 1] = part.value
            (encodedBytes, height) = (encodedBytes &+ part.encodedBytes, max(height, part.height))
        }
        guard encodedBytes <= ActorLimits.valueBytes else { return nil }
        space[0] = Value(bits: UInt64(encodedBytes) | UInt64(height + 1) << 32, meta: meta)
        let copy = Value(value.tag, of: space.slice(1, space.count))
        return Entry(value: copy, encodedBytes: encodedBytes, height: height + 1)
    }

    /// Stores a function as a reference by name.
    ///
    /// This matches the result of decoding, and stays valid after the compiled program is released.
    @inline(never)
    private mutating func add(function value: Value) -> Entry? {
        guard value.isFunction, let name = value.functionName,
            let text = Array(name.utf8).withBytes({ self.add(text: Value(.string, text: $0)) }),
            let closure = self.makeElements(2)
        else { return nil }
        return Entry(value: Value.function(named: text.value, in: closure), encodedBytes: text.encodedBytes)
    }

    @inline(__always)
    private mutating func makeElements(_ count: Int) -> Elements? {
        let byteCount = count * MemoryLayout<Value>.stride
        guard byteCount <= self.textStart &- self.collectionsEnd else { return nil }
        defer { self.collectionsEnd &+= byteCount }
        let memory = unsafe UnsafeMutableRawPointer(self.start + self.collectionsEnd)
        return unsafe Elements(start: memory.assumingMemoryBound(to: Value.self), count: count)
    }
}

/// An actor state that is cached in decoded form (a "live" state).
///
/// A running or suspended clause retains it, so the clause's values stay valid if the shard discards it.
///
/// Isolation: confined to its shard.
final class LiveState {
    let owner: TransientID
    var heap: StateHeap

    /// The state that the last successful receive clause produced.
    var value: Value

    /// The minimum encoded size, in bytes, for a state to be cached in decoded form.
    ///
    /// Smaller states are quick to decode, and take much less memory when encoded.
    static var minimumBytes: Int { 1 << 10 }

    init(_ value: Value, in heap: consuming StateHeap, of owner: TransientID) {
        self.owner = owner
        self.heap = heap
        self.value = value
    }

    /// Encodes a value that has already been added to a ``StateHeap`` successfully.
    static func encoding(of value: Value) -> [UInt8] {
        var buffer = ByteBuffer(capacity: 4 * Self.minimumBytes)
        guard (try? ValueCodec.encodeNamingFunctions(value, into: &buffer)) != nil else {
            preconditionFailure("a heap accepts only values that can be encoded")
        }
        return buffer.bytes.array
    }
}
