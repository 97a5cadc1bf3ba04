internal import Compression
internal import ConnectorKit

/// A factory that opens a file split with the appropriate reader for the file's content.
struct SplitOpening {
    let split: Split
    let framing: Framing

    /// The encoding that the program specifies, or nil if it specifies none.
    let encoding: TextEncoding?
    var delimiter: RecordDelimiter?

    /// Whether the file is followed, and may end within a character.
    var mayGrow = false

    private var path: String { self.split.resource }

    /// Whether each whole file is one record, which is delivered unchanged.
    private var isOfBytes: Bool { if case .whole = self.framing { self.delimiter == nil } else { false } }

    func makeReader(_ file: consuming OpenFile) throws(ConnectorError) -> any SourceReader {
        let status: FileStatus
        let isUnsized: Bool
        let content: FileContent
        let hasOldLineEnds: Bool
        do {
            status = try file.status()
            isUnsized = self.split.start == 0 ? try file.hidesContent(status) : false
            content = try Self.content(of: file, encoding: self.encoding)
            // The CSV reader handles line endings itself.
            hasOldLineEnds = self.isOfLines && content.isPlain ? try OldLineEnds.end(linesOf: file) : false
        } catch {
            throw error.error("read '\(self.path)'")
        }
        // A compressed file is a single split, and its positions are not file offsets.
        let listed = self.split.end ?? (self.split.start == 0 ? self.split.weightBytes : 0)
        if status.size < listed {
            throw ConnectorError.changed(self.path, "shrank below its listed size of \(listed) bytes")
        }
        if hasOldLineEnds, !isUnsized {
            return try self.reader(PlainSupply(file, status: status, start: 0, end: status.size))
        }
        return try self.makeReader(file, isUnsized ? nil : status, content)
    }

    /// Creates a reader for a pipe.
    ///
    /// It takes ownership of the descriptor and blocks until the first bytes arrive.
    func makeReader(pipe descriptor: Int32) throws(ConnectorError) -> any SourceReader {
        let pipe = try self.open(pipe: descriptor)
        let content: FileContent
        do {
            content = try Self.content(of: pipe, encoding: self.encoding)
        } catch {
            throw error.error("read \(self.path)")
        }
        return try self.makeReader(pipe, nil, content)
    }

    private func open(pipe descriptor: Int32) throws(ConnectorError) -> OpenFile {
        do {
            return try OpenFile(pipe: descriptor, name: self.path, headLength: FileContent.headLength)
        } catch {
            throw error.error("read \(self.path)")
        }
    }

    private var isOfLines: Bool { if case .lines = self.framing { true } else { false } }

    /// Creates the reader for an open file.
    ///
    /// `status` is nil for input that has no size and cannot be read again.
    func makeReader(
        _ file: consuming OpenFile,
        _ status: FileStatus?,
        _ content: FileContent
    ) throws(ConnectorError) -> any SourceReader {
        switch content {
        case .compressed(let format):
            return try self.compressedReader(CompressedSupply(file, status: status, format: format), format)
        case .encoded(let encoding) where !self.isOfBytes || self.encoding != nil:
            let converter = try TextConverter(encoding, for: self.path, mayGrow: self.mayGrow)
            guard let status else { return try self.reader(ConvertedSupply(UnsizedSupply(file), converter)) }
            let supply = PlainSupply(file, status: status, start: 0, end: status.size)
            return try self.reader(ConvertedSupply(supply, converter))
        case .foreign(let format) where !self.isOfBytes:
            throw format.error(self.path, in: nil)
        case .plain, .encoded, .foreign:
            guard let status else { return try self.reader(UnsizedSupply(file)) }
            return try self.plainReader(file, status)
        }
    }

    /// Creates a reader that starts at the split's position.
    ///
    /// Positions refer to the decoded content, so all earlier bytes must be decoded and skipped.
    private func reader<Supply: ByteSupply & ~Copyable>(
        _ supply: consuming Supply
    ) throws(ConnectorError) -> any SourceReader {
        if let delimiter, case .whole(let limit) = self.framing {
            return DelimitedReader(supply, of: self.split, end: .max, delimiter: delimiter, limit: limit)
        }
        guard self.isOfLines else { return try self.framedReader(supply) }
        return try self.framedReader(LineEndSupply(supply))
    }

    private func framedReader<Supply: ByteSupply & ~Copyable>(
        _ supply: consuming Supply
    ) throws(ConnectorError) -> any SourceReader {
        var supply = supply
        try supply.skip(to: self.split.start - Int64(ZeroHole.minimum), of: self.path)
        let zeros = try supply.countZeros(before: self.split.start)
        // This throws if the content ends before the split's start position.
        try supply.skip(to: self.split.start, of: self.path)
        return FramedReader(supply, path: self.path, framing: self.framing, end: Int64.max, precedingZeros: zeros)
    }

    /// Creates the reader for a compressed file, detecting the format of the decompressed content.
    private func compressedReader(
        _ supply: consuming CompressedSupply,
        _ format: CompressionFormat
    ) throws(ConnectorError) -> any SourceReader {
        var supply = supply
        guard !self.isOfBytes || self.encoding != nil else { return try self.reader(supply) }
        let head = try supply.peek(FileContent.headLength)
        let content = unsafe head.withUnsafeBytes { bytes in
            unsafe FileContent(head: bytes, fileName: "", encoding: self.encoding)
        }
        switch content {
        case .foreign(let foreign): throw foreign.error(self.path, in: format.rawValue)
        case .encoded(let encoding):
            let converter = try TextConverter(encoding, for: self.path, mayGrow: self.mayGrow)
            return try self.reader(ConvertedSupply(supply, converter))
        case .compressed(let inner):
            let message =
                "cannot read '\(self.path)' as text: it is compressed twice (\(inner.rawValue) within "
                + "\(format.rawValue)); remove one layer with `\(format.rawValue) -dc < '\(self.path)' > unpacked`"
            throw ConnectorError(.user, retry: .never, message)
        case .plain: return try self.reader(supply)
        }
    }

    private func plainReader(
        _ file: consuming OpenFile,
        _ status: FileStatus
    ) throws(ConnectorError) -> any SourceReader {
        let (start, end) = (self.split.start, self.split.end ?? status.size)
        if end - start > 1 << 20 { file.adviseSequential(from: start, count: end - start) }
        var delimiter = self.delimiter
        if start > 0, let given = delimiter {
            do { delimiter = given.adapted(to: try file.head(count: RecordDelimiter.headBytes)) } catch {
                throw error.error("read '\(self.path)'")
            }
        }
        var supply = PlainSupply(file, status: status, start: start, end: end)
        if let delimiter, case .whole(let limit) = self.framing {
            // The reader must see every delimiter that overlaps one which ends at the start of the split.
            supply.moveBack(by: 2 * delimiter.count)
            return DelimitedReader(supply, of: self.split, end: end, delimiter: delimiter, limit: limit)
        }
        guard case .lines = self.framing else {
            let zeros = try supply.countPrecedingZeros()
            return FramedReader(supply, path: self.path, framing: self.framing, end: Int64.max, precedingZeros: zeros)
        }
        guard try supply.skipToLineStart(before: end) else { return EmptyReader(bytes: end - start) }
        return FramedReader(supply, path: self.path, framing: self.framing, end: end)
    }
}

extension SplitOpening {
    static func open(_ path: String) throws(ConnectorError) -> OpenFile {
        do {
            return try OpenFile(reading: path)
        } catch {
            throw error.error("read '\(path)'")
        }
    }

    /// Returns whether a file can be divided into splits.
    static func isPlain(_ file: consuming OpenFile) throws(ConnectorError) -> Bool {
        let path = file.path
        do {
            guard try self.content(of: file, encoding: nil).isPlain else { return false }
            return try !OldLineEnds.end(linesOf: file)
        } catch {
            throw error.error("read '\(path)'")
        }
    }

    /// Detects the kind of content in a file.
    static func content(
        of file: borrowing OpenFile,
        encoding: TextEncoding?
    ) throws(SystemFailure) -> FileContent {
        let head = UnsafeMutableRawBufferPointer.allocate(byteCount: FileContent.headLength, alignment: 16)
        defer { unsafe head.deallocate() }
        let count = try unsafe file.read(at: 0, into: head)
        let bytes = unsafe UnsafeRawBufferPointer(rebasing: head[0..<count])
        return unsafe FileContent(head: bytes, fileName: file.path, encoding: encoding)
    }
}
