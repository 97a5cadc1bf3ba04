internal import Compression
internal import Environment
internal import WireFormat

/// A parser that splits the bytes of a connection into frames and their rows.
///
/// Rows are read directly into the batch that the subtask processes, except for the few bytes that were read ahead with
/// their header.
///
/// Isolation: the reading thread.
@safe
struct FrameReader: ~Copyable {
    private let token: JobToken

    /// The maximum batch size, which is checked before a batch is allocated.
    private let batchBytesLimit: Int

    /// The read-ahead buffer.
    ///
    /// The range from `start` to `end` holds the bytes that follow the last frame read.
    private let ahead: UnsafeMutableRawBufferPointer
    private var start = 0
    private var end = 0

    /// The frame that is being read.
    ///
    /// `filled` is the number of its bytes that have arrived.
    private var open: (frame: ExchangeFrame, batch: RecordBatch)?
    private var filled = 0

    /// The buffer for incoming compressed rows.
    private var compressed = unsafe UnsafeMutableRawBufferPointer(start: nil, count: 0)
    private var decompressor: ZstdBlockDecompressor?

    /// The size of the read-ahead buffer.
    ///
    /// It is sized for frame headers, because any row data that lands in it is copied twice.
    private static let aheadBytes = 4 << 10

    init(token: JobToken, batchBytesLimit: Int) {
        self.token = token
        self.batchBytesLimit = batchBytesLimit
        unsafe self.ahead = .allocate(byteCount: Self.aheadBytes, alignment: 16)
    }

    deinit {
        unsafe self.ahead.deallocate()
        unsafe self.compressed.deallocate()
    }

    /// Reads the next frame.
    ///
    /// - Parameters:
    ///   - source: The source of the bytes.
    ///   - check: Called with each frame before memory is allocated for its rows.
    /// - Returns: The next frame, or nil if the source has no more data for now.
    /// - Throws: An error if the data is invalid or the connection is lost. Nothing can be read afterwards.
    mutating func next(
        from source: any ByteSource,
        check: (ExchangeFrame) throws(ExchangeError) -> Void
    ) throws(ExchangeError) -> (frame: ExchangeFrame, batch: RecordBatch?)? {
        if self.open == nil {
            guard try self.fillHead(from: source) else { return nil }
            let head = unsafe UnsafeRawBufferPointer(rebasing: self.ahead[self.start..<self.end])
            let frame = try unsafe ExchangeFrame(from: head, token: self.token)
            self.start += ExchangeFrame.byteCount
            try check(frame)
            guard frame.kind.hasRows else { return (frame, nil) }
            guard frame.payloadBytes <= self.batchBytesLimit else {
                throw .tooLarge(byteCount: frame.payloadBytes, limit: self.batchBytesLimit)
            }
            let capacity = max(frame.payloadBytes, RecordBatch.headerBytes)
            self.open = (frame, RecordBatch(form: frame.form, capacity: capacity))
            self.filled = 0
        }
        guard let (frame, batch) = self.open, try self.fill(batch, of: frame, from: source) else { return nil }
        self.open = nil
        do {
            try batch.accept(byteCount: frame.payloadBytes, rowCount: frame.rowCount)
        } catch {
            throw .rows(error)
        }
        return (frame, batch)
    }

    /// Reads until the buffer holds a complete header, or returns false if none is available yet.
    private mutating func fillHead(from source: any ByteSource) throws(ExchangeError) -> Bool {
        while self.end - self.start < ExchangeFrame.byteCount {
            if self.start > 0 {
                unsafe self.ahead.copyMemory(from: UnsafeRawBufferPointer(rebasing: self.ahead[self.start..<self.end]))
                (self.start, self.end) = (0, self.end - self.start)
            }
            let got = try unsafe self.read(UnsafeMutableRawBufferPointer(start: nil, count: 0), from: source)
            guard got > 0 else { return false }
            self.end += got
        }
        return true
    }

    private mutating func fill(
        _ batch: RecordBatch,
        of frame: ExchangeFrame,
        from source: any ByteSource
    ) throws(ExchangeError) -> Bool {
        let rows = unsafe UnsafeMutableRawBufferPointer(start: batch.base, count: frame.payloadBytes)
        guard frame.compressedBytes > 0 else { return try unsafe self.fill(rows, from: source) }
        if unsafe self.compressed.count < frame.compressedBytes {
            unsafe self.compressed.deallocate()
            unsafe self.compressed = .allocate(byteCount: frame.compressedBytes, alignment: 64)
        }
        let block = unsafe UnsafeMutableRawBufferPointer(rebasing: self.compressed[..<frame.compressedBytes])
        guard try unsafe self.fill(block, from: source) else { return false }
        do throws(CompressionError) {
            if self.decompressor == nil { self.decompressor = try ZstdBlockDecompressor() }
            let count = try unsafe self.decompressor?.decompress(UnsafeRawBufferPointer(block), into: rows)
            guard count == rows.count else { throw .corrupt(offset: 0, reason: "it is too short") }
        } catch {
            throw .compression("\(error)")
        }
        return true
    }

    private mutating func fill(
        _ rows: UnsafeMutableRawBufferPointer,
        from source: any ByteSource
    ) throws(ExchangeError) -> Bool {
        let byteCount = rows.count
        let known = min(byteCount - self.filled, self.end - self.start)
        if known > 0 {
            let part = unsafe UnsafeRawBufferPointer(rebasing: self.ahead[self.start..<self.start + known])
            unsafe UnsafeMutableRawBufferPointer(rebasing: rows[self.filled...]).copyMemory(from: part)
            self.start += known
            self.filled += known
        }
        while self.filled < byteCount {
            // The read-ahead buffer is empty.
            (self.start, self.end) = (0, 0)
            let got = try unsafe self.read(UnsafeMutableRawBufferPointer(rebasing: rows[self.filled...]), from: source)
            guard got > 0 else { return false }
            self.end = max(0, got - (byteCount - self.filled))
            self.filled += got - self.end
        }
        return true
    }

    /// Reads into `buffer`, and reads any further bytes into the read-ahead buffer.
    private func read(
        _ buffer: UnsafeMutableRawBufferPointer,
        from source: any ByteSource
    ) throws(ExchangeError) -> Int {
        do {
            let free = unsafe UnsafeMutableRawBufferPointer(rebasing: self.ahead[self.end...])
            return try unsafe source.read(into: buffer, then: free)
        } catch {
            throw .broken("\(error)")
        }
    }
}
