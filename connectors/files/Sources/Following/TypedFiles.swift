internal import ConnectorKit
private import Locks

/// The decoding of the followed Parquet files of one source, each of which is read only when it is complete.
///
/// Isolation: any thread.
final class TypedFiles: Sendable {
    /// The number of columns that are warned about; later warnings are dropped.
    private static let warnedLimit = 256

    let options: [String: String]
    let decoder: FileDecoder
    private let warned = Mutex<Set<String>>([])

    init(options: [String: String], decoder: @escaping FileDecoder) {
        (self.options, self.decoder) = (options, decoder)
    }

    /// Opens a file at a row, and passes the source's first warning about each column to `advise`.
    func open(
        _ file: any RandomAccessFile,
        path: String,
        from row: Int64,
        advise: @escaping @Sendable (String) -> Void
    ) throws(ConnectorError) -> any DecodedFile {
        let place = FolderFields.place(of: path)
        let decoding = FileDecoding(place: place, options: self.options, firstRow: row) { text, column in
            if self.warned.withLock({ $0.count < Self.warnedLimit && $0.insert(column).inserted }) { advise(text) }
        }
        return try self.decoder(file, decoding)
    }
}

/// The test of whether the writer of a Parquet file has finished, which it does by appending the footer.
enum ParquetEnvelope {
    /// The size of the footer's length and of the signature after it.
    static let tailBytes: Int64 = 8

    /// The length below which the number before a signature is that of a stored string, and not that of a footer.
    private static let footerBytesMinimum: Int64 = 8

    /// The signatures of a plain and of an encrypted file.
    private static let signatures = [Array("PAR1".utf8), Array("PARE".utf8)]

    /// Returns whether a file has its footer, and throws if it cannot become a Parquet file.
    static func isComplete(
        _ path: String,
        size: Int64,
        read: (_ offset: Int64, _ count: Int) throws(ConnectorError) -> [UInt8]
    ) throws(ConnectorError) -> Bool {
        let head = try read(0, Int(min(size, 4)))
        // A writer may preallocate its file.
        guard head.contains(where: { $0 != 0 }) else { return false }
        guard Self.signatures.contains(where: { $0.starts(with: head) }) else {
            throw Self.refusal(path, "it does not start with the signature `PAR1`")
        }
        guard size >= Self.tailBytes + 4 else { return false }
        let tail = try read(size - Self.tailBytes, Int(Self.tailBytes))
        guard Array(tail.dropFirst(4)) == head else { return false }
        let length = tail.prefix(4).reversed().reduce(Int64(0)) { $0 << 8 | Int64($1) }
        guard length <= size - Self.tailBytes - 4 else {
            throw Self.refusal(path, "its footer is longer than the file")
        }
        return length >= Self.footerBytesMinimum
    }

    static func unfinishedWarning(_ path: String) -> String {
        "'\(path)' has no Parquet footer and will be read when it is complete; remove it if its writer has failed"
    }

    private static func refusal(_ path: String, _ reason: String) -> ConnectorError {
        let advice = "remove the file, or use a pattern that excludes it"
        return ConnectorError(.user, retry: .never, "cannot read '\(path)' as Parquet: \(reason); \(advice)")
    }
}

/// One version of a followed local file, which stays readable if the file is renamed or deleted.
struct FollowedVersion: RandomAccessFile {
    let shared: SharedFile
    let stamp: FileStamp

    var byteCount: Int64 { self.stamp.size }

    /// Whether the file is known to have been written since the scan that found this version.
    var isOutdated: Bool {
        guard let status = try? self.shared.file.status() else { return false }
        return FileStamp(size: status.size, modified: status.modifiedNanoseconds) != self.stamp
    }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) {
        try unsafe self.shared.file.fill(buffer, at: offset)
        if self.isOutdated { throw ConnectorError.changed(self.shared.file.path, "was modified") }
    }
}

extension RandomAccessFile {
    func bytes(at offset: Int64, count: Int) throws(ConnectorError) -> [UInt8] {
        guard count > 0 else { return [] }
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 16)
        defer { unsafe buffer.deallocate() }
        try unsafe self.read(at: offset, into: buffer)
        return unsafe Array(buffer)
    }
}
