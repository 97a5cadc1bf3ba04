internal import ConnectorKit

/// A sequential reader of the bytes of a file or other input.
protocol ByteSupply: ~Copyable {
    /// The position of the next byte in the input, after any decompression.
    var position: Int64 { get }

    /// Returns the number of file bytes consumed since the last call.
    mutating func takeConsumed() -> Int64

    /// Fills `buffer` and returns the number of bytes read.
    ///
    /// A short count, including 0, means the end of the input.
    mutating func read(into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) -> Int

    /// Checks that the file has not changed since it was opened.
    func verifyUnchanged() throws(ConnectorError)
}

extension ByteSupply where Self: ~Copyable {
    /// Reads `count` bytes, or fewer at the end of the input.
    mutating func read(count: Int) throws(ConnectorError) -> [UInt8] {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 16)
        defer { unsafe buffer.deallocate() }
        let filled = try unsafe self.read(into: buffer)
        return unsafe Array(buffer[..<filled])
    }

    /// Reads up to the given position and returns the number of zero bytes immediately before it.
    ///
    /// The position must be at most ``ZeroHole/minimum`` bytes ahead.
    mutating func countZeros(before position: Int64) throws(ConnectorError) -> Int {
        guard self.position < position else { return 0 }
        return try self.read(count: Int(position - self.position)).reversed().prefix { $0 == 0 }.count
    }

    /// Advances to a position by reading and discarding the bytes before it.
    mutating func skip(to position: Int64, of path: String) throws(ConnectorError) {
        guard self.position < position else { return }
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 * 1_024, alignment: 64)
        defer { unsafe buffer.deallocate() }
        while self.position < position {
            let wanted = Int(min(Int64(buffer.count), position - self.position))
            let count = try unsafe self.read(into: UnsafeMutableRawBufferPointer(rebasing: buffer[0..<wanted]))
            guard count == wanted else {
                throw ConnectorError.changed(path, "shrank to \(self.position) decompressed bytes")
            }
        }
    }
}
