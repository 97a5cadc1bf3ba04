internal import CKernels
internal import FluentSyntax
internal import WireFormat

/// A table that collects encoded values by key, for a reduce that needs the individual values.
///
/// A key's slot holds the first and last node of a linked list `[next address, length, bytes…]`, in arrival order.
/// Memory: the bytes of values and long keys, 16 bytes per value, and one slot per key.
@safe
struct GroupTable: ~Copyable {
    var short = KeyTable(payloadWordCount: 2, hasAddress: false)
    var long = KeyTable(payloadWordCount: 2, hasAddress: true)
    private var store = ByteStore()

    var keyCount: Int { self.short.count + self.long.count }
    var bytes: Int { self.short.bytes + self.long.bytes + self.store.usedBytes }
    var bytesAtNextGrowth: Int { self.bytes + 2 * max(self.short.bytes, self.long.bytes) }

    mutating func merge(_ batch: RecordBatch) {
        var offset = 0
        let base = unsafe batch.base
        while offset < batch.count {
            let row = unsafe RecordRow(base + offset)
            let key = KeyWords(a: row.a, b: row.b)
            let payload = unsafe Bytes(start: row.payload.assumingMemoryBound(to: UInt8.self), count: row.payloadBytes)
            unsafe self.append(payload, to: key, longKey: row.keyBytes > 0 ? row.key : nil)
            offset += row.size
        }
    }

    /// Appends a value to the list for the given key.
    mutating func append(_ value: Bytes, to key: KeyWords, longKey: UnsafeRawPointer?) {
        let node = unsafe self.store.reserve(16 + value.count)
        unsafe node.storeBytes(of: 0, as: UInt64.self)
        unsafe node.storeBytes(of: UInt64(value.count), toByteOffset: 8, as: UInt64.self)
        unsafe (node + 16).copyMemory(from: value.start, byteCount: value.count)
        let ends = unsafe self.ends(of: key, longKey: longKey)
        let address = UInt64(UInt(bitPattern: node))
        if unsafe ends[0] == 0 {
            unsafe ends[0] = address
        } else {
            unsafe UnsafeMutableRawPointer(bitPattern: UInt(ends[1])).unsafelyUnwrapped
                .storeBytes(of: address, as: UInt64.self)
        }
        unsafe ends[1] = address
    }

    private mutating func ends(of key: KeyWords, longKey: UnsafeRawPointer?) -> UnsafeMutablePointer<UInt64> {
        guard let longKey = unsafe longKey else { return unsafe self.short.payload(of: key) }
        let words = unsafe self.long.longSlot(of: key, bytes: longKey)
        if unsafe words[2] == 0 {
            unsafe words[2] = UInt64(UInt(bitPattern: self.store.store(longKey, count: key.count)))
        }
        return unsafe words + 3
    }

    /// Returns a cursor at the first value of a row.
    static func firstValue(of row: KeyedRow) -> ValueChain {
        unsafe ValueChain(address: UInt(row.payload.load(as: UInt64.self)))
    }

    mutating func removeAll() {
        self.short.removeAll()
        self.long.removeAll()
        self.store.removeAll()
    }
}

/// A cursor in the linked list of one key's values.
@safe
struct ValueChain {
    private var address: UInt

    init(address: UInt) {
        self.address = address
    }

    /// Whether another value follows the current one.
    var hasSeveral: Bool {
        guard let node = unsafe UnsafeRawPointer(bitPattern: self.address) else { return false }
        return unsafe node.load(as: UInt64.self) != 0
    }

    /// Returns the current value and advances, or returns nil at the end.
    mutating func next() -> Bytes? {
        guard let node = unsafe UnsafeRawPointer(bitPattern: self.address) else { return nil }
        let count = unsafe Int(node.load(fromByteOffset: 8, as: UInt64.self))
        self.address = unsafe UInt(node.load(as: UInt64.self))
        unsafe weir_prefetch(UnsafeRawPointer(bitPattern: self.address))
        unsafe weir_prefetch(UnsafeRawPointer(bitPattern: self.address &+ 63))
        return unsafe Bytes(start: (node + 16).assumingMemoryBound(to: UInt8.self), count: count)
    }

    /// Returns the next value, decoded for use by a function.
    mutating func next(in arena: inout Arena) throws(EvaluationError) -> Value? {
        guard let bytes = self.next() else { return nil }
        return try Self.decode(bytes, in: &arena)
    }

    static func decode(_ bytes: Bytes, in arena: inout Arena) throws(EvaluationError) -> Value {
        do {
            return try ValueCodec.decode(bytes, in: &arena, text: .borrowed)
        } catch {
            let code: EvaluationError.Code =
                error == .outOfMemory
                ? .memoryLimit(bytes: Int64(arena.limitBytes)) : .host(message: "cannot decode a value: \(error)")
            throw EvaluationError(code, at: SourceRange(start: 0, end: 0))
        }
    }
}
