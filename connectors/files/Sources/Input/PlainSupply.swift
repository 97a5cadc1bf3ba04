internal import ConnectorKit

/// A reader of the raw bytes of a file.
struct PlainSupply: ByteSupply, ~Copyable {
    private let file: OpenFile
    private let status: FileStatus
    private(set) var position: Int64
    private var reported: Int64

    /// The offset up to which this reader reports bytes as consumed.
    ///
    /// Later bytes are reported by the next split.
    private let countedEnd: Int64

    /// Creates a reader for a split that extends from `start` to the end of the line that reaches `end`.
    ///
    /// `status` is the file's metadata at the time it was opened. Bytes appended later are not read.
    init(_ file: consuming OpenFile, status: FileStatus, start: Int64, end: Int64) {
        self.file = file
        self.status = status
        self.position = start
        self.reported = start
        self.countedEnd = end
    }

    /// Advances to the first line that starts at or after the current position and before `end`.
    ///
    /// Returns false if there is no such line.
    mutating func skipToLineStart(before end: Int64) throws(ConnectorError) -> Bool {
        guard self.position > 0 else { return true }
        // Check the previous byte: if it is a newline, the line that starts here belongs to this split.
        var offset = self.position - 1
        let windowLimit = 64 * 1_024
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: windowLimit + ZeroHole.minimum, alignment: 64)
        defer { unsafe memory.deallocate() }
        // Most lines are short, so the first read is only 4 KiB.
        var window = 4 * 1_024
        while offset < end - 1 {
            let wanted = Int(min(Int64(window), end - 1 - offset))
            // Recognising a hole that starts in the window requires the bytes after the window too.
            let buffer = unsafe UnsafeMutableRawBufferPointer(rebasing: memory[0..<wanted + ZeroHole.minimum])
            let count = try unsafe self.fill(buffer, at: offset)
            if let base = memory.baseAddress,
                let start = unsafe ZeroHole.firstLineStart(in: base, count: count, limit: min(wanted, count))
            {
                self.position = offset + Int64(start)
                return true
            }
            guard count >= wanted else { return false }
            offset += Int64(wanted)
            window = windowLimit
        }
        return false
    }

    /// Reads the bytes before the split too, without reporting them as consumed.
    mutating func moveBack(by count: Int) { self.position = max(self.position - Int64(count), 0) }

    /// Counts the zero bytes immediately before the current position, up to ``ZeroHole/minimum``.
    mutating func countPrecedingZeros() throws(ConnectorError) -> Int {
        let start = self.position
        defer { self.position = start }
        self.position = max(start - Int64(ZeroHole.minimum), 0)
        return try self.countZeros(before: start)
    }

    mutating func takeConsumed() -> Int64 {
        let counted = min(self.position, self.countedEnd)
        defer { self.reported = max(counted, self.reported) }
        return max(counted - self.reported, 0)
    }

    mutating func read(into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) -> Int {
        let count = try unsafe self.fill(buffer, at: self.position)
        self.position += Int64(count)
        return count
    }

    func verifyUnchanged() throws(ConnectorError) {
        try self.file.verify(against: self.status)
    }

    private func fill(_ buffer: UnsafeMutableRawBufferPointer, at offset: Int64) throws(ConnectorError) -> Int {
        let wanted = min(buffer.count, Int(max(0, self.status.size - offset)))
        var filled = 0
        while filled < wanted {
            let rest = unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[filled..<wanted])
            let count: Int
            do {
                count = try unsafe self.file.read(at: offset + Int64(filled), into: rest)
            } catch {
                throw error.error("read '\(self.file.path)' at byte \(offset + Int64(filled))")
            }
            guard count > 0 else {
                throw ConnectorError.changed(self.file.path, "shrank to \(offset + Int64(filled)) bytes")
            }
            filled += count
        }
        return filled
    }
}

extension OpenFile {
    /// Checks that the file has only been appended to since `status` was read.
    func verify(against status: FileStatus) throws(ConnectorError) {
        let now: FileStatus
        do {
            now = try self.status()
        } catch {
            throw error.error("recheck '\(self.path)'")
        }
        if now.size < status.size {
            throw ConnectorError.changed(self.path, "shrank from \(status.size) to \(now.size) bytes")
        }
        if now.size == status.size && now.modifiedNanoseconds != status.modifiedNanoseconds {
            throw ConnectorError.changed(self.path, "was modified")
        }
    }
}

extension ConnectorError {
    static func changed(_ path: String, _ what: String, file: String = #fileID, line: Int = #line) -> ConnectorError {
        let message =
            "cannot read '\(path)': the file \(what) while it was being read; run the job when no other process is "
            + "modifying it"
        return ConnectorError(.external, retry: .never, message, file: file, line: line)
    }
}
