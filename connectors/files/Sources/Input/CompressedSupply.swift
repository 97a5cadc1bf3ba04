internal import Compression
internal import ConnectorKit

/// A reader of the decompressed bytes of a file.
@safe
struct CompressedSupply: ByteSupply, ~Copyable {
    /// The number of compressed bytes to read at a time.
    private static let inputLimit = 128 * 1_024

    private let file: OpenFile

    /// The file's metadata at the time it was opened, or nil for a pipe, which is not checked for changes.
    private let status: FileStatus?
    private var decompressor: StreamDecompressor
    private let input: UnsafeMutableRawBufferPointer
    private var pending = 0..<0
    private var fileOffset: Int64 = 0
    private var reported: Int64 = 0
    private(set) var position: Int64 = 0
    private var peeked: [UInt8] = []

    init(_ file: consuming OpenFile, status: FileStatus?, format: CompressionFormat) throws(ConnectorError) {
        do throws(CompressionError) {
            self.decompressor = try StreamDecompressor(format)
        } catch {
            throw ConnectorError(.external, retry: .never, "cannot read '\(file.path)': \(error); free some memory")
        }
        let size = status.map { max(64, Int($0.size)) } ?? Self.inputLimit
        unsafe self.input = .allocate(byteCount: min(Self.inputLimit, size), alignment: 64)
        self.file = file
        self.status = status
    }

    deinit {
        unsafe self.input.deallocate()
    }

    /// Returns the first decompressed bytes without consuming them.
    mutating func peek(_ count: Int) throws(ConnectorError) -> [UInt8] {
        precondition(self.position == 0 && self.peeked.isEmpty, "peek must precede the first read")
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 64)
        defer { unsafe buffer.deallocate() }
        let known = try unsafe self.decompress(into: buffer)
        self.peeked = unsafe Array(buffer[0..<known])
        return self.peeked
    }

    mutating func takeConsumed() -> Int64 {
        defer { self.reported = self.decompressor.offset }
        return self.decompressor.offset - self.reported
    }

    mutating func read(into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) -> Int {
        let known = min(self.peeked.count, buffer.count)
        if known > 0 {
            for index in 0..<known { unsafe buffer[index] = self.peeked[index] }
            self.peeked.removeFirst(known)
        }
        let count = try unsafe self.decompress(into: UnsafeMutableRawBufferPointer(rebasing: buffer[known...]))
        self.position += Int64(known + count)
        return known + count
    }

    /// Decompresses until the buffer is full or the input ends.
    private mutating func decompress(into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) -> Int {
        var produced = 0
        while produced < buffer.count {
            if self.pending.isEmpty { try self.refill() }
            let isLastInput = self.pending.isEmpty
            let progress: CompressionProgress
            do throws(CompressionError) {
                progress = try unsafe self.decompressor.decompress(
                    UnsafeRawBufferPointer(rebasing: self.input[self.pending]),
                    into: UnsafeMutableRawBufferPointer(rebasing: buffer[produced...])
                )
                if isLastInput && progress.producedCount == 0 { try self.decompressor.finish() }
            } catch {
                throw self.failure(error)
            }
            self.pending = self.pending.lowerBound + progress.consumedCount..<self.pending.upperBound
            produced += progress.producedCount
            if progress.producedCount == 0 && progress.consumedCount == 0 {
                guard isLastInput else {
                    throw self.failure(
                        .corrupt(offset: self.decompressor.offset, reason: "the decompressor cannot make progress")
                    )
                }
                break
            }
        }
        return produced
    }

    func verifyUnchanged() throws(ConnectorError) {
        if let status = self.status { try self.file.verify(against: status) }
    }

    private mutating func refill() throws(ConnectorError) {
        do {
            let count = try unsafe self.file.read(at: self.fileOffset, into: self.input)
            self.fileOffset += Int64(count)
            self.pending = 0..<count
        } catch {
            throw error.error("read '\(self.file.path)' at byte \(self.fileOffset)")
        }
    }

    private func failure(_ error: CompressionError) -> ConnectorError {
        let format = self.decompressor.format.rawValue
        var advice = "fetch the file again or check it with '\(format) --test'"
        if case .needsMemory = error {
            advice = "decompress it with '\(format) -d', or compress it with a smaller window"
        }
        var message = "cannot decompress '\(self.file.path)' (\(format)): \(error)"
        if case .unsupported = error {} else { message += "; \(advice)" }
        return ConnectorError(.user, retry: .never, message, cause: error)
    }
}
