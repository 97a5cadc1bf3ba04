internal import ConnectorKit

/// A reader for a file of unknown size, such as a file under `/proc` or a file that is still being written.
///
/// It reads until the end of the file.
struct UnsizedSupply: ByteSupply, ~Copyable {
    private let file: OpenFile
    private(set) var position: Int64
    private var reported: Int64

    init(_ file: consuming OpenFile, from position: Int64 = 0) {
        self.file = file
        self.position = position
        self.reported = position
    }

    mutating func takeConsumed() -> Int64 {
        defer { self.reported = self.position }
        return self.position - self.reported
    }

    mutating func read(into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) -> Int {
        var filled = 0
        while filled < buffer.count {
            let rest = unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[filled...])
            let count: Int
            do {
                count = try unsafe self.file.read(at: self.position, into: rest)
            } catch {
                throw error.error("read '\(self.file.path)' at byte \(self.position)")
            }
            guard count > 0 else { break }
            filled += count
            self.position += Int64(count)
        }
        return filled
    }

    /// Does nothing, because such a file is regenerated on every read and cannot be compared with its earlier state.
    func verifyUnchanged() throws(ConnectorError) {}
}

extension OpenFile {
    /// Returns whether the file has content even though its reported size is 0.
    ///
    /// The result is false for a regular file that has just been written to, because its size is then non-zero.
    func hidesContent(_ status: FileStatus) throws(SystemFailure) -> Bool {
        guard status.size == 0 else { return false }
        var byte: UInt8 = 0
        // Use the bytes of a local variable, because a typed error cannot otherwise be rethrown through the closure.
        let count = try unsafe withUnsafeMutableBytes(of: &byte) { buffer throws(SystemFailure) in
            try unsafe self.read(at: 0, into: buffer)
        }
        guard count > 0 else { return false }
        return try self.status().size == 0
    }
}
