/// Log-structured storage for pages in a scratch file, which is divided into extents that are filled sequentially and
/// reused when empty.
///
/// A *location* holds the offset of a page in its high bits and the size in its low bits, both in units of 16 bytes. It
/// is never zero.
@safe final class ScratchLog {
    private struct Extent {
        var liveBytes: Int32 = 0
        var isInUse = false
        /// Whether a snapshot refers to the extent, which prevents its reuse.
        var isPinned = false
        /// Whether the extent belongs to one large page, which is never moved.
        var isExclusive = false
    }

    private static var sizeBits: UInt64 { 22 }
    private static var fileByteLimit: Int { 1 << 42 }

    let file: any ScratchFile
    private let extentShift: Int
    private let buffer: UnsafeMutableRawPointer
    @exclusivity(unchecked) private var extents: [Extent] = []
    @exclusivity(unchecked) private var freeCount = 0
    @exclusivity(unchecked) private var searchStart = 0
    @exclusivity(unchecked) private var liveBytes = 0

    private(set) var writes: (count: Int, bytes: Int64) = (0, 0)

    /// The extent that `buffer` mirrors, or -1.
    @exclusivity(unchecked) private var current = -1
    @exclusivity(unchecked) private var filledBytes = 0
    @exclusivity(unchecked) private var writtenBytes = 0

    init(_ file: any ScratchFile, budgetBytes: Int) {
        self.file = file
        self.extentShift = min(max(63 - (budgetBytes / 32).leadingZeroBitCount, 10), 18)
        unsafe self.buffer = .allocate(byteCount: 1 << self.extentShift, alignment: 16)
    }

    deinit { unsafe self.buffer.deallocate() }

    private var extentBytes: Int { 1 &<< self.extentShift }
    var fileBytes: Int { unsafe self.extents.count &<< self.extentShift }
    var memoryBytes: Int { unsafe self.extentBytes + self.extents.capacity * MemoryLayout<Extent>.stride }

    static func byteCount(at location: UInt64) -> Int { Int(location & (1 << self.sizeBits - 1)) << 4 }
    static func offset(of location: UInt64) -> Int { Int(location >> self.sizeBits) << 4 }

    private func extents(at location: UInt64) -> ClosedRange<Int> {
        let offset = Self.offset(of: location)
        return (offset &>> self.extentShift)...((offset + Self.byteCount(at: location) - 1) &>> self.extentShift)
    }

    /// Stores a page and returns its location.
    func append(_ page: Page) throws(RowStateError) -> UInt64 {
        let byteCount = page.imageBytes
        let offset: Int
        if byteCount > self.extentBytes / 2 {
            let count = (byteCount + self.extentBytes - 1) &>> self.extentShift
            let first = try self.allocate(count)
            offset = first &<< self.extentShift
            for index in first..<first + count {
                unsafe self.extents[index] = Extent(liveBytes: 1, isInUse: true, isExclusive: true)
            }
            unsafe try self.write(page.image, byteCount, at: offset)
        } else {
            if unsafe self.current < 0 || self.filledBytes + byteCount > self.extentBytes { try self.startExtent() }
            offset = unsafe self.current &<< self.extentShift + self.filledBytes
            unsafe (self.buffer + self.filledBytes).copyMemory(from: page.image, byteCount: byteCount)
            unsafe self.filledBytes += byteCount
            unsafe self.extents[self.current].liveBytes += Int32(byteCount)
        }
        unsafe self.liveBytes += byteCount
        return UInt64(offset >> 4) << Self.sizeBits | UInt64(byteCount >> 4)
    }

    private func startExtent() throws(RowStateError) {
        try self.flush()
        let previous = unsafe self.current
        unsafe self.current = try self.allocate(1)
        unsafe self.extents[self.current] = Extent(isInUse: true)
        unsafe (self.filledBytes, self.writtenBytes) = (0, 0)
        if previous >= 0 { self.freeIfEmpty(previous) }
    }

    /// Returns the first of `count` consecutive free extents.
    private func allocate(_ count: Int) throws(RowStateError) -> Int {
        var length = 0
        for step in unsafe 0..<(self.freeCount >= count ? self.extents.count : 0) {
            let index = unsafe (self.searchStart + step) % self.extents.count
            length = unsafe self.extents[index].isInUse ? 0 : index == 0 ? 1 : length + 1
            guard length == count else { continue }
            unsafe self.freeCount -= count
            unsafe self.searchStart = count == 1 ? index : 0
            return index + 1 - count
        }
        guard self.fileBytes + count * self.extentBytes <= Self.fileByteLimit else {
            throw .scratchFile("the scratch file of one subtask has reached its limit of 4 TiB")
        }
        unsafe self.extents.append(contentsOf: repeatElement(Extent(), count: count))
        return unsafe self.extents.count - count
    }

    /// Writes the buffered pages, so that another thread can read them from the file.
    func flush() throws(RowStateError) {
        guard unsafe self.filledBytes > self.writtenBytes else { return }
        let offset = unsafe self.current &<< self.extentShift + self.writtenBytes
        unsafe try self.write(self.buffer + self.writtenBytes, self.filledBytes - self.writtenBytes, at: offset)
        unsafe self.writtenBytes = unsafe self.filledBytes
    }

    private func write(_ start: UnsafeRawPointer, _ count: Int, at offset: Int) throws(RowStateError) {
        do { unsafe try self.file.write(UnsafeRawBufferPointer(start: start, count: count), at: Int64(offset)) } catch {
            throw .scratchFile("\(error)")
        }
        self.writes = (self.writes.count + 1, self.writes.bytes + Int64(count))
    }

    /// Reads the spilled bytes of a page.
    func read(_ location: UInt64, into image: UnsafeMutableRawPointer) throws(RowStateError) {
        let offset = Self.offset(of: location)
        guard unsafe offset &>> self.extentShift == self.current else {
            return unsafe try Self.read(location, of: self.file, into: image)
        }
        unsafe image.copyMemory(
            from: self.buffer + offset & (self.extentBytes - 1),
            byteCount: Self.byteCount(at: location)
        )
    }

    /// Reads the spilled bytes of a page that has been flushed.
    ///
    /// It can be called on any thread.
    static func read(
        _ location: UInt64,
        of file: any ScratchFile,
        into image: UnsafeMutableRawPointer
    ) throws(RowStateError) {
        let bytes = unsafe UnsafeMutableRawBufferPointer(start: image, count: self.byteCount(at: location))
        do { unsafe try file.read(into: bytes, at: Int64(self.offset(of: location))) } catch {
            throw .scratchFile("\(error)")
        }
        let count = unsafe Int(UInt32(littleEndian: bytes.loadUnaligned(as: UInt32.self)))
        guard (count + 4 + 15) & ~15 == bytes.count else { throw .scratchFile("the scratch file has been damaged") }
    }

    /// Marks a page as garbage.
    func release(_ location: UInt64) {
        let byteCount = Self.byteCount(at: location)
        unsafe self.liveBytes -= byteCount
        for index in self.extents(at: location) {
            unsafe self.extents[index].liveBytes -= self.extents[index].isExclusive ? 1 : Int32(byteCount)
            self.freeIfEmpty(index)
        }
    }

    private func freeIfEmpty(_ index: Int) {
        let extent = unsafe self.extents[index]
        guard extent.liveBytes == 0, extent.isInUse, !extent.isPinned, unsafe index != self.current else { return }
        unsafe self.extents[index] = Extent()
        unsafe self.freeCount += 1
    }

    /// Returns whether a page should be moved so that its extent can be reused.
    ///
    /// Moving is cheap if an extent is nearly empty. Half-empty extents are compacted only to limit the amount of
    /// garbage.
    func isSparse(_ location: UInt64) -> Bool {
        let index = Self.offset(of: location) &>> self.extentShift
        let extent = unsafe self.extents[index]
        guard extent.liveBytes < self.extentBytes / 2, !extent.isExclusive, !extent.isPinned,
            unsafe index != self.current
        else { return false }
        let usedBytes = unsafe (self.extents.count - self.freeCount) &<< self.extentShift
        return unsafe extent.liveBytes < self.extentBytes / 8 || usedBytes > 3 * self.liveBytes
    }

    func pin(_ location: UInt64) {
        for index in self.extents(at: location) { unsafe self.extents[index].isPinned = true }
    }

    func unpinAll() {
        for index in unsafe self.extents.indices where unsafe self.extents[index].isPinned {
            unsafe self.extents[index].isPinned = false
            self.freeIfEmpty(index)
        }
    }
}
