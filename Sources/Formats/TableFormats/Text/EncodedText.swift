internal import Columns

/// A growable buffer for the output of a text encoder.
struct EncodedText {
    private var buffer = Buffer(byteCount: 0)
    private var count = 0

    /// Reserves space for `added` more bytes.
    ///
    /// It must be called before each append.
    @inline(__always) mutating func reserve(_ added: Int) {
        if self.count + added > self.buffer.byteCount { self.grow(to: self.count + added) }
    }

    private mutating func grow(to needed: Int) {
        let larger = Buffer(byteCount: max(needed, 2 * self.buffer.byteCount))
        unsafe larger.base.copyMemory(from: self.buffer.base, byteCount: self.count)
        self.buffer = larger
    }

    @inline(__always) mutating func append(_ byte: UInt8) {
        self.buffer.cells(UInt8.self)[self.count] = byte
        self.count &+= 1
    }

    /// Appends bytes.
    ///
    /// The source must be followed by ``Buffer`` padding.
    @inline(__always) mutating func append(padded bytes: Bytes) {
        if bytes.count <= 16 {
            unsafe (self.buffer.base + self.count).copyMemory(from: bytes.base, byteCount: 16)
        } else {
            unsafe (self.buffer.base + self.count).copyMemory(from: bytes.base, byteCount: bytes.count)
        }
        self.count &+= bytes.count
    }

    mutating func reserveAndAppend(_ text: String) {
        self.reserve(text.utf8.count)
        for byte in text.utf8 { self.append(byte) }
    }

    /// Passes the content to `output`, and empties the buffer.
    mutating func drain(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        defer { self.count = 0 }
        if self.count > 0 { try output(self.buffer.bytes[0..<self.count]) }
    }
}
