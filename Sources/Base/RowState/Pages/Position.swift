/// Borrowed bytes, or one of two sentinels that sort before and after all byte strings.
@safe struct RawBytes {
    let start: UnsafeRawPointer
    /// The number of bytes, which is negative for a sentinel.
    let count: Int

    /// An address that is never dereferenced.
    private static var nowhere: UnsafeRawPointer { unsafe UnsafeRawPointer(bitPattern: 16).unsafelyUnwrapped }

    static var empty: RawBytes { unsafe RawBytes(self.nowhere, 0) }
    /// The lowest entry key, which is reserved for a key's last modification time.
    static var lowest: RawBytes { unsafe RawBytes(self.nowhere, -1) }
    /// A sentinel that sorts after all entry keys and is never stored.
    static var highest: RawBytes { unsafe RawBytes(self.nowhere, -2) }

    init(_ start: UnsafeRawPointer, _ count: Int) {
        unsafe self.start = unsafe start
        self.count = count
    }

    init(_ buffer: UnsafeRawBufferPointer) { unsafe self.init(buffer.baseAddress ?? Self.nowhere, buffer.count) }

    var byteCount: Int { max(self.count, 0) }
    var isLowest: Bool { self.count == -1 }
    var buffer: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(start: self.start, count: self.byteCount) }

    func copy(to destination: UnsafeMutableRawPointer) {
        if self.count > 0 { unsafe destination.copyMemory(from: self.start, byteCount: self.count) }
    }

    /// Returns a number that is negative, zero or positive if these bytes sort before, equal to or after the others.
    @inline(__always) func compare(_ other: RawBytes) -> Int {
        let common = min(self.count, other.count)
        guard common > 0 else {
            return (self.count == -2 ? 1 << 40 : self.count) &- (other.count == -2 ? 1 << 40 : other.count)
        }
        var offset = 0
        while offset &+ 8 <= common {
            let left = unsafe self.start.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            let right = unsafe other.start.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            if left != right { return left.bigEndian < right.bigEndian ? -1 : 1 }
            offset &+= 8
        }
        if offset < common, common >= 4 {
            // Two overlapping loads cover the remaining bytes.
            let first = min(offset, common &- 4)
            let left = self.halfWord(at: first) << 32 | self.halfWord(at: common &- 4)
            let right = other.halfWord(at: first) << 32 | other.halfWord(at: common &- 4)
            return left == right ? self.count &- other.count : left < right ? -1 : 1
        }
        while offset < common {
            let difference = Int(self[offset]) &- Int(other[offset])
            if difference != 0 { return difference }
            offset &+= 1
        }
        return self.count &- other.count
    }

    @inline(__always) private func halfWord(at offset: Int) -> UInt64 {
        unsafe UInt64(self.start.loadUnaligned(fromByteOffset: offset, as: UInt32.self).bigEndian)
    }

    subscript(offset: Int) -> UInt8 { unsafe self.start.load(fromByteOffset: offset, as: UInt8.self) }

    /// Returns the shortest prefix that sorts after `lower`, which must sort before these bytes.
    func separator(after lower: RawBytes) -> RawBytes {
        var count = 0
        while count < lower.count, self[count] == lower[count] { count += 1 }
        return unsafe RawBytes(self.start, min(count + 1, self.count))
    }
}

/// A position in the sort order of a ``PageTree``.
struct Position {
    /// The primary sort key: a key's hash or a timer's timestamp.
    var lead: UInt64
    var key: RawBytes
    var entry: RawBytes

    static var first: Position { Position(lead: 0, key: .empty, entry: .lowest) }

    func with(_ entry: RawBytes) -> Position { Position(lead: self.lead, key: self.key, entry: entry) }

    @inline(__always) func compare(_ other: Position) -> Int {
        guard self.lead == other.lead else { return self.lead < other.lead ? -1 : 1 }
        let order = self.key.compare(other.key)
        return order != 0 ? order : self.entry.compare(other.entry)
    }
}

extension Position {
    init(_ key: RowKey, _ entry: RawBytes) { unsafe self.init(lead: key.hash, key: RawBytes(key.bytes), entry: entry) }
}

/// A reusable buffer that owns a copy of some bytes.
@safe struct HeldBytes: ~Copyable {
    /// The capacity above which the buffer shrinks when it is reused for fewer bytes.
    private static var keptCapacityLimit: Int { 1 << 16 }

    private var start = UnsafeMutableRawPointer.allocate(byteCount: 64, alignment: 8)
    private var capacity = 64
    private var count = 0

    deinit { unsafe self.start.deallocate() }

    var bytes: RawBytes { unsafe RawBytes(self.start, self.count) }

    /// Copies bytes or a sentinel.
    ///
    /// The bytes may overlap the current content.
    @inline(__always) mutating func set(_ bytes: RawBytes) {
        if bytes.count > self.capacity || self.capacity > Self.keptCapacityLimit {
            self.replace(capacity: bytes.count, with: bytes)
        } else {
            unsafe bytes.copy(to: self.start)
        }
        self.count = bytes.count
    }

    /// Stores the entry key of a timer, which is the big-endian hash followed by the key.
    mutating func set(timerOf key: Position) {
        self.count = key.key.count + 8
        if self.count > self.capacity || self.capacity > Self.keptCapacityLimit {
            self.replace(capacity: self.count, with: .empty)
        }
        unsafe self.start.storeBytes(of: key.lead.bigEndian, as: UInt64.self)
        unsafe key.key.copy(to: self.start + 8)
    }

    /// Stores the lowest byte string that sorts after the given one.
    mutating func set(successorOf bytes: RawBytes) {
        self.count = bytes.count + 1
        if self.count > self.capacity {
            self.replace(capacity: self.count, with: bytes)
        } else {
            unsafe bytes.copy(to: self.start)
        }
        if self.count > 0 { unsafe self.start.storeBytes(of: 0, toByteOffset: bytes.count, as: UInt8.self) }
    }

    private mutating func replace(capacity: Int, with bytes: RawBytes) {
        self.capacity = max(capacity + capacity / 4, 64)
        let start = UnsafeMutableRawPointer.allocate(byteCount: self.capacity, alignment: 8)
        unsafe bytes.copy(to: start)
        unsafe self.start.deallocate()
        unsafe self.start = unsafe start
    }
}
