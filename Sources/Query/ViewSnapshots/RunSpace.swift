package import Columns
internal import MemoryShare
internal import Synchronization

/// A temporary file that is mapped into memory, so that the kernel loads and evicts its pages.
package protocol RunFile: AnyObject, Sendable {
    /// The mapped range, of which only the written part may be read.
    var contents: Bytes { get }

    func write(_ bytes: Bytes, at offset: Int) throws(QueryError)

    /// Ends the writes; the file is deleted when this object is released.
    func finishWriting()
}

/// The disk space for the rows of views that do not fit in memory.
package protocol RunDisk: Sendable {
    func makeFile(capacity: Int) throws(QueryError) -> any RunFile

    /// Records an estimate of the mapped bytes that have been read, so that they do not all stay in the process.
    func noteRead(_ byteCount: Int)
}

/// The memory for the runs of some views, and the disk that holds the rest of them.
package final class RunSpace: Sendable {
    /// The size up to which data always stays in memory, because a file would cost more than it saves.
    static let smallBytes = 128 << 10

    /// The bytes that the kernel maps around an address when it is first read.
    static let faultBytes = 64 << 10

    package let disk: (any RunDisk)?
    private let plannedBytes: Int
    private let used = Atomic(0)

    /// Creates a space, whose memory is unlimited if it has no disk.
    package init(memoryBytes: Int = .max, disk: (any RunDisk)? = nil) {
        (self.plannedBytes, self.disk) = (memoryBytes, disk)
    }

    package var limitBytes: Int { MemoryShare.scaled(self.plannedBytes) }

    /// The memory of all runs, without their mapped pages.
    package var usedBytes: Int { self.used.load(ordering: .relaxed) }

    /// The memory of one run, which is returned to the space when this object is released.
    final class Reservation: Sendable {
        let space: RunSpace
        private let reserved = Atomic(0)

        init(_ space: RunSpace) { self.space = space }

        deinit { self.space.used.subtract(self.byteCount, ordering: .relaxed) }

        var byteCount: Int { self.reserved.load(ordering: .relaxed) }

        /// Reserves memory for a page, or returns false if the page belongs on the disk.
        func extend(by count: Int) -> Bool {
            let fits = self.space.disk == nil || self.space.usedBytes + count <= self.space.limitBytes
            guard fits || self.byteCount + count <= RunSpace.smallBytes else { return false }
            self.space.used.add(count, ordering: .relaxed)
            self.reserved.add(count, ordering: .relaxed)
            return true
        }
    }
}

/// A builder of one buffer, which moves to the disk of a ``RunSpace`` if it becomes large.
package struct SpillingBuffer {
    private let space: RunSpace
    private let capacity: Int
    private let memoryLimit: Int
    private var pending: [UInt8] = []
    private var file: (any RunFile)?
    private var writtenCount = 0

    /// Creates a builder to which at most `capacity` bytes will be appended.
    package init(capacity: Int, in space: RunSpace) {
        (self.space, self.capacity) = (space, capacity)
        self.memoryLimit = max(space.limitBytes / 16, RunSpace.smallBytes)
    }

    package mutating func append(_ bytes: Bytes) throws(QueryError) {
        precondition(self.writtenCount + self.pending.count + bytes.count <= self.capacity, "the capacity is exceeded")
        unsafe self.pending.append(contentsOf: UnsafeRawBufferPointer(start: bytes.base, count: bytes.count))
        guard self.pending.count > (self.file == nil ? self.memoryLimit : RunSpace.smallBytes),
            let disk = self.space.disk
        else { return }
        if self.file == nil { self.file = try disk.makeFile(capacity: self.capacity + Buffer.padding) }
        try self.flush()
    }

    private mutating func flush() throws(QueryError) {
        let buffer = Buffer(copying: exchange(&self.pending, with: []))
        defer { extendLifetime(buffer) }
        try self.file?.write(buffer.bytes, at: self.writtenCount)
        self.writtenCount += buffer.byteCount
    }

    package mutating func finish() throws(QueryError) -> Buffer {
        guard let file = self.file else { return Buffer(copying: exchange(&self.pending, with: [])) }
        self.pending += [UInt8](repeating: 0, count: Buffer.padding)
        try self.flush()
        file.finishWriting()
        return Buffer(borrowing: file.contents[0..<self.writtenCount - Buffer.padding], from: file)
    }
}
