/// A variable-length encoding of unsigned integers, with seven bits per byte and the least significant bits first.
enum Varint {
    static func byteCount(of value: Int) -> Int { value < 0x80 ? 1 : (70 - value.leadingZeroBitCount) / 7 }

    /// Reads a number without validation, so the bytes must have been written by this process.
    @inline(__always) static func read(_ cursor: inout UnsafeMutableRawPointer) -> Int {
        var byte = unsafe cursor.load(as: UInt8.self)
        unsafe cursor += 1
        if byte < 0x80 { return Int(byte) }
        var (value, shift) = (Int(byte & 0x7F), 7)
        repeat {
            byte = unsafe cursor.load(as: UInt8.self)
            unsafe cursor += 1
            value |= Int(byte & 0x7F) &<< shift
            shift &+= 7
        } while byte >= 0x80
        return value
    }

    static func write(_ value: Int, _ cursor: inout UnsafeMutableRawPointer) {
        var rest = value
        while rest >= 0x80 {
            unsafe cursor.storeBytes(of: UInt8(truncatingIfNeeded: rest) | 0x80, as: UInt8.self)
            unsafe cursor += 1
            rest >>= 7
        }
        unsafe cursor.storeBytes(of: UInt8(truncatingIfNeeded: rest), as: UInt8.self)
        unsafe cursor += 1
    }
}

/// A block of sorted entries, which is the unit of spilling and of incremental checkpoints.
///
/// The content is a sequence of *runs*, each with consecutive entries of one key. Checkpoints store it unchanged, so
/// its format is frozen. Numbers are little-endian.
///
///     run:   u64 lead, u32 size of the run, varint key size, key, one or more entries
///     entry: varint entry key size + 1 (0 for the time of the last change), varint value size, entry key, value
@safe struct Page {
    /// A decoded entry, with the offset at which the next one starts.
    struct Entry {
        let key: RawBytes
        let value: RawBytes
        let end: Int
    }

    static var headerBytes: Int { 20 }
    static var runHeaderBytes: Int { 12 }

    let address: UnsafeMutableRawPointer

    /// The location of an identical copy in the scratch file, or zero.
    var diskCopy: UInt64 {
        get { unsafe self.address.load(as: UInt64.self) }
        nonmutating set { unsafe self.address.storeBytes(of: newValue, as: UInt64.self) }
    }

    /// The page's index in the most recent snapshot that included it.
    var frozenIndex: Int {
        get { self.number(at: 8) }
        nonmutating set { self.setNumber(newValue, at: 8) }
    }

    /// The size of the allocation, which includes the header and is a multiple of 16.
    var allocatedBytes: Int {
        get { self.number(at: 12) }
        nonmutating set { self.setNumber(newValue, at: 12) }
    }

    /// The size of the content.
    var count: Int {
        get { self.number(at: 16) }
        nonmutating set { self.setNumber(newValue, at: 16) }
    }

    var content: UnsafeMutableRawPointer { unsafe self.address + Self.headerBytes }

    /// The address of the page's on-disk image, which consists of the content size followed by the content.
    var image: UnsafeMutableRawPointer { unsafe self.address + 16 }
    var imageBytes: Int { (self.count + 4 + 15) & ~15 }

    private func number(at offset: Int) -> Int {
        unsafe Int(UInt32(littleEndian: self.address.loadUnaligned(fromByteOffset: offset, as: UInt32.self)))
    }

    private func setNumber(_ value: Int, at offset: Int) {
        unsafe self.address.storeBytes(
            of: UInt32(truncatingIfNeeded: value).littleEndian,
            toByteOffset: offset,
            as: UInt32.self
        )
    }

    func lead(ofRun run: Int) -> UInt64 {
        unsafe UInt64(littleEndian: self.content.loadUnaligned(fromByteOffset: run, as: UInt64.self))
    }

    func end(ofRun run: Int) -> Int { run &+ self.number(at: Self.headerBytes &+ run &+ 8) }
    func setEnd(_ end: Int, ofRun run: Int) { self.setNumber(end &- run, at: Self.headerBytes &+ run &+ 8) }

    @inline(__always) func key(ofRun run: Int) -> RawBytes {
        var cursor = unsafe self.content + run + Self.runHeaderBytes
        let count = unsafe Varint.read(&cursor)
        return unsafe RawBytes(cursor, count)
    }

    @inline(__always) func firstEntry(ofRun run: Int) -> Int {
        let key = self.key(ofRun: run)
        return unsafe key.start - UnsafeRawPointer(self.content) &+ key.count
    }

    @inline(__always) func entry(at offset: Int) -> Entry {
        var cursor = unsafe self.content + offset
        let key = unsafe Varint.read(&cursor) &- 1
        let value = unsafe Varint.read(&cursor)
        let start = unsafe cursor + max(key, 0)
        return unsafe Entry(
            key: RawBytes(cursor, key),
            value: RawBytes(start, value),
            end: start - self.content &+ value
        )
    }

    /// Returns the offset of the run that ends at `end`.
    func run(endingAt end: Int) -> Int {
        var run = 0
        while self.end(ofRun: run) < end { run = self.end(ofRun: run) }
        return run
    }

    func position(run: Int, entry: Int) -> Position {
        Position(lead: self.lead(ofRun: run), key: self.key(ofRun: run), entry: self.entry(at: entry).key)
    }
}

/// An index entry with the lower bound of a page and the page's location.
@safe struct Slot {
    /// The primary sort key (`Position.lead`) of the page's lower bound.
    var lead: UInt64

    /// A packed word that contains flags and either the page's location in the scratch file, or its memory address and
    /// size in cache lines.
    var reference: UInt64

    /// The key and entry key of the lower bound, preceded by their 32-bit sizes, or nil if the bound is the lowest
    /// position with this `lead`.
    var tail: UnsafeMutableRawPointer?

    static var spilled: UInt64 { 1 << 63 }
    /// The flag that marks a page whose contents or range have changed since the last `freeze`.
    static var changed: UInt64 { 1 << 62 }
    /// The flag that marks a page that was dirty at the last `freeze`, and must be written again if that checkpoint is
    /// aborted.
    static var unconfirmed: UInt64 { 1 << 61 }
    /// The flag that marks a page that has been accessed since the eviction sweep last visited it.
    static var used: UInt64 { 1 << 60 }
    private static var flags: UInt64 { 0xF << 60 }
    private static var lineLimit: Int { 0xFFF }

    var isSpilled: Bool { self.reference & Self.spilled != 0 }
    var hasTail: Bool { unsafe self.tail != nil }

    var location: UInt64 {
        get { self.reference & ~Self.flags }
        set { self.reference = self.reference & Self.flags | Self.spilled | newValue }
    }

    var page: Page {
        get {
            unsafe Page(
                address: UnsafeMutableRawPointer(bitPattern: UInt(self.reference & (1 << 48 - 1))).unsafelyUnwrapped
            )
        }
        set {
            let lines = UInt64(min((newValue.allocatedBytes + 63) >> 6, Self.lineLimit))
            let flags = self.reference & Self.flags & ~Self.spilled
            self.reference = unsafe flags | lines << 48 | UInt64(UInt(bitPattern: newValue.address))
        }
    }

    var lineCount: Int { Int(self.reference >> 48) & Self.lineLimit }

    /// The approximate size of the page, which can usually be read without a cache miss.
    var byteCount: Int {
        if self.isSpilled { return ScratchLog.byteCount(at: self.location) }
        return self.lineCount < Self.lineLimit ? self.lineCount << 6 : self.page.count
    }

    var lowerBound: Position {
        guard let tail = unsafe self.tail else { return Position(lead: self.lead, key: .empty, entry: .lowest) }
        let key = unsafe RawBytes(tail + 8, Int(tail.load(as: Int32.self)))
        let entry = unsafe RawBytes(key.start + key.count, Int(tail.load(fromByteOffset: 4, as: Int32.self)))
        return Position(lead: self.lead, key: key, entry: entry)
    }

    /// The memory used by `tail`, including allocator overhead.
    var tailBytes: Int { self.hasTail ? 24 + self.lowerBound.key.count + self.lowerBound.entry.byteCount : 0 }

    mutating func allocateTail(key: RawBytes, entry: RawBytes) {
        let tail = UnsafeMutableRawPointer.allocate(byteCount: 8 + key.count + entry.byteCount, alignment: 8)
        unsafe tail.storeBytes(of: Int32(key.count), as: Int32.self)
        unsafe tail.storeBytes(of: Int32(entry.count), toByteOffset: 4, as: Int32.self)
        unsafe key.copy(to: tail + 8)
        unsafe entry.copy(to: tail + 8 + key.count)
        unsafe self.tail = unsafe tail
    }
}
