/// The storage of a large collection, with spare capacity and, for a map or set, a hash index.
///
/// A header precedes the elements, and the index follows the spare capacity. Each value that refers to the buffer is a
/// prefix of its entries, so the longest one can be extended without changing the others.
@safe
struct CollectionBuffer: Equatable {
    struct Header: BitwiseCopyable {
        let capacity: Int
        let slotCount: Int
        var count: Int = 0

        /// The address of the ``DecodedState`` that contains the buffer, or 0.
        var owner: UInt = 0

        /// The size of the encoding and the depth of nesting, which only an owner maintains.
        var encodedBytes: Int = 0
        var height: Int16 = 0

        /// The low byte of the number of the owner's last write whose value has referred to the buffer.
        var lastWrite: UInt8 = 0

        /// Whether a reference that a write does not examine may exist, such as one from another buffer.
        var isRetained: Bool = false

        /// The number of values that decoding would allocate, which only an owner maintains.
        var partCount: Int32 = 0
    }

    /// The number of entries from which a buffer is cheaper than copies and linear searches.
    static var minimumCount: Int { 32 }
    private static var flag: UInt64 { 1 << 8 }

    private let start: UnsafeMutablePointer<Header>
    private let tag: Value.Tag

    /// Finds the buffer of a collection, if it has one.
    @inline(__always)
    init?(of collection: Value) {
        guard collection.meta & Self.flag != 0 else { return nil }
        unsafe self.start =
            UnsafeMutableRawPointer(mutating: collection.address).assumingMemoryBound(to: Header.self) - 1
        self.tag = collection.tag
    }

    /// Allocates an empty buffer, unless the arena would then be more than half full.
    init?(_ tag: Value.Tag, capacity: Int, in arena: inout Arena) {
        let slotCount: Int = tag == .list ? 0 : 1 << (Int.bitWidth - (capacity + capacity / 2).leadingZeroBitCount)
        let entryBytes: Int = (tag == .map ? 2 : 1) * MemoryLayout<Value>.stride
        let byteCount: Int =
            MemoryLayout<Header>.stride + capacity * entryBytes + slotCount * MemoryLayout<UInt32>.stride
        guard capacity < Int32.max, arena.usedBytes + byteCount <= arena.limitBytes / 2,
            let memory = unsafe arena.allocate(byteCount)
        else { return nil }
        unsafe self.start = memory.initializeMemory(
            as: Header.self,
            to: Header(capacity: capacity, slotCount: slotCount)
        )
        self.tag = tag
        unsafe self.slots.initialize(repeating: 0, count: slotCount)
    }

    static func == (left: Self, right: Self) -> Bool { unsafe left.start == right.start }

    init?(copying collection: Value, capacity: Int, in arena: inout Arena) {
        self.init(collection.tag, capacity: capacity, in: &arena)
        self.header.count = collection.count
        self.value.parts.copy(collection.parts)
        if let old = Self(of: collection), old.header.count == collection.count,
            old.header.slotCount == self.header.slotCount
        {
            unsafe self.slots.update(from: old.slots, count: self.header.slotCount)
        } else {
            self.indexEntries(from: 0)
        }
    }

    @inline(__always)
    var header: Header {
        get { unsafe self.start.pointee }
        nonmutating set { unsafe self.start.pointee = newValue }
    }

    /// The collection of all entries.
    @inline(__always)
    var value: Value {
        var value = Value(self.tag, bits: UInt64(UInt(bitPattern: unsafe self.start + 1)), count: self.header.count)
        value.meta |= Self.flag
        return value
    }

    @inline(__always)
    private var width: Int { self.tag == .map ? 2 : 1 }

    /// The hash table, whose slots hold the position of an entry plus one, or zero.
    @inline(__always)
    private var slots: UnsafeMutablePointer<UInt32> {
        unsafe UnsafeMutableRawPointer(self.value.elements.start + self.header.capacity &* self.width)
            .assumingMemoryBound(to: UInt32.self)
    }

    @inline(__always)
    func canExtend(_ collection: Value) -> Bool {
        collection.count == self.header.count && collection.count < self.header.capacity
    }

    /// Appends an element, or a new key with its value.
    func append(_ first: Value, _ second: Value) -> Value {
        let position: Int = self.header.count
        self.header.count = position &+ 1
        self.value.parts[position &* self.width] = first
        if self.tag == .map { self.value.parts[2 &* position &+ 1] = second }
        self.indexEntries(from: position)
        return self.value
    }

    /// The number of slots that a key may be from its first choice.
    ///
    /// A key that finds none of them free is not indexed, and a search that finds none of them free scans all entries.
    private static var probeLimit: Int { 128 }

    func indexEntries(from first: Int) {
        guard self.tag != .list else { return }
        let (parts, mask): (Elements, Int) = (self.value.parts, self.header.slotCount &- 1)
        for position in first..<self.header.count {
            let hash = Int(truncatingIfNeeded: parts[position &* self.width].keyHash())
            for probe in 0..<Self.probeLimit where unsafe self.slots[(hash &+ probe) & mask] == 0 {
                unsafe self.slots[(hash &+ probe) & mask] = UInt32(truncatingIfNeeded: position &+ 1)
                break
            }
        }
    }

    /// Returns the position of a key among the first `count` entries of a map or set.
    func position(of key: Value, among count: Int, walk: inout ValueWalk, depth: Int) throws(ValueWalkError) -> Int? {
        let (parts, mask): (Elements, Int) = (self.value.parts, self.header.slotCount &- 1)
        let hash = Int(truncatingIfNeeded: key.keyHash())
        let runLength: Int? = (0..<Self.probeLimit).first { unsafe self.slots[(hash &+ $0) & mask] == 0 }
        for probe in 0..<(runLength ?? count) {
            let position: Int = runLength == nil ? probe : Int(unsafe self.slots[(hash &+ probe) & mask]) &- 1
            guard position < count else { continue }
            try walk.visit(1, depth: depth)
            if try Value.areEqual(parts[position &* self.width], key, asKeys: true, walk: &walk, depth: depth + 1) {
                return position
            }
        }
        return nil
    }
}

extension Value {
    /// Returns a hash that is the same for equal keys, and that reads only a bounded part of a collection.
    fileprivate func keyHash(levels: Int = 2) -> UInt64 {
        var word: UInt64 = 0
        switch self.tag {
        case .string, .keyword, .symbol, .longInteger: return ValueCodec.hash(self.text)
        case .integer, .boolean: word = self.bits
        case .float: word = Int64(exactly: self.float).map { UInt64(bitPattern: $0) } ?? (self.isNaN ? 0 : self.bits)
        case .list where levels > 0:
            for index in 0..<min(self.count, CollectionBuffer.minimumCount) {
                word = word &* 31 &+ self.elements[index].keyHash(levels: levels - 1)
            }
        case .map, .set:
            guard levels > 0, self.count <= CollectionBuffer.minimumCount else { break }
            for index in 0..<self.parts.count { word &+= self.parts[index].keyHash(levels: levels - 1) }
        default: break
        }
        return KeyWords.mix(KeyWords.mix(word ^ 0x9E37_79B9_7F4A_7C15, 0xCEE6_4E97_A552_C32B), 0xA076_1D64_78BD_642F)
    }
}

extension Arena {
    /// Returns a large map or set with a hash index if there is space for it, and any other collection unchanged.
    mutating func indexed(_ collection: Value) -> Value {
        guard collection.count >= CollectionBuffer.minimumCount, !collection.has(.list) else { return collection }
        return self.buffer(copying: collection, capacity: collection.count, countedParts: 0)?.value ?? collection
    }

    /// Does the same for a collection that may have an index already, if the searches repay a new one.
    mutating func indexed(_ collection: Value, searchCount: Int) -> Value {
        let needsIndex: Bool = searchCount >= CollectionBuffer.minimumCount && CollectionBuffer(of: collection) == nil
        return needsIndex ? self.indexed(collection) : collection
    }

    /// Copies a collection to a buffer, of which only `countedParts` values count towards the memory limit.
    ///
    /// A program therefore fits in the limit if it would fit without buffers.
    mutating func buffer(copying collection: Value, capacity: Int, countedParts: Int) -> CollectionBuffer? {
        let countedBytes: Int = self.usedBytes + countedParts * MemoryLayout<Value>.stride
        var buffer: CollectionBuffer? = CollectionBuffer(copying: collection, capacity: capacity, in: &self)
        if buffer == nil, countedParts > 0, countedBytes <= self.limitBytes {
            // Without any spare capacity, every append in the second half of the limit would copy the collection.
            let (count, usedBytes): (Int, Int) = (countedParts / (collection.has(.map) ? 2 : 1), self.usedBytes)
            self.discount(usedBytes + self.limitBytes)
            buffer = CollectionBuffer(copying: collection, capacity: min(capacity, count + count / 8), in: &self)
            self.discount(self.usedBytes - usedBytes)
        }
        if buffer != nil { self.discount(self.usedBytes - countedBytes) }
        return buffer
    }

    /// Returns a shallow copy of a collection, which keeps its buffer if there is space for it.
    mutating func copy(collection: Value) -> Value? {
        if let header = CollectionBuffer(of: collection)?.header, header.count == collection.count,
            let copy = self.buffer(copying: collection, capacity: header.capacity, countedParts: collection.parts.count)
        {
            return copy.value
        }
        guard let parts = self.makeElements(collection.parts.count) else { return nil }
        parts.copy(collection.parts)
        return Value(collection.tag, of: parts)
    }
}
