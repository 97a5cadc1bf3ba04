internal import ConnectorKit
internal import PathCalls

/// A ``FileInspector`` backed by the real file system.
///
/// Each instance is used for a single scan or verification.
final class DiskInspector: FileInspector {
    private let held: [FileID: SharedFile]
    private let encoding: TextEncoding?
    private let tree: WatchedTree?
    private let isTyped: Bool
    private var listings: [String: [String]] = [:]

    /// The most recently used reader of a plain text file, cached because such a file is usually read several times in
    /// a row.
    private var lastPlain: (id: FileID, reader: ContentReader)?

    init(held: [FileID: SharedFile], encoding: TextEncoding?, tree: WatchedTree? = nil, isTyped: Bool = false) {
        self.isTyped = isTyped
        self.tree = tree
        self.held = held
        self.encoding = encoding
    }

    func file(at path: String) -> DiskFile? {
        // A path that cannot be examined is not a candidate. If a pattern matches it, the listing reports the error.
        (try? FileStatus(of: path)).flatMap { DiskFile(path: path, status: $0) }
    }

    func heldFile(_ id: FileID) -> (file: DiskFile, isUnlinked: Bool)? {
        // NFS returns ESTALE for a file that another machine has removed, and such a file cannot be read either.
        guard let shared = self.held[id], let status = try? shared.file.status(),
            let hasName = try? shared.file.hasName()
        else { return nil }
        let path = PathCalls.real("/proc/self/fd/\(shared.file.descriptor)") ?? shared.file.path
        let stamp = FileStamp(size: status.size, modified: status.modifiedNanoseconds)
        return (DiskFile(path: path, id: id, stamp: stamp), !hasName)
    }

    func target(of path: String) -> String {
        guard (try? FileStatus(of: path, followsLinks: false))?.kind == .symbolicLink else { return path }
        return PathCalls.real(path) ?? path
    }

    func names(in directory: String) -> [String] {
        if let names = self.listings[directory] { return names }
        // If a directory cannot be listed, any content in it remains missing and is reported as such.
        let names =
            self.tree?.names(in: directory) ?? (try? DirectoryListing(of: directory.isEmpty ? "." : directory))?.names
            ?? []
        self.listings[directory] = names
        return names
    }

    func isDirectory(_ path: String) -> Bool { (try? FileStatus(of: path))?.kind == .directory }

    /// Opens the raw bytes of a file, or returns nil if it has moved since it was listed.
    func share(_ file: DiskFile) throws(ConnectorError) -> SharedFile? {
        if let held = self.held[file.id] { return held }
        do throws(SystemFailure) { return try SharedFile(file) } catch { throw error.error("read '\(file.path)'") }
    }

    /// Opens a file, or returns nil if it has moved since it was listed.
    func open(_ file: DiskFile, blockBytes: Int) throws(ConnectorError) -> ContentReader? {
        guard let shared = try self.share(file) else { return nil }
        return try ContentReader(shared, path: file.path, encoding: self.encoding, blockBytes: blockBytes)
    }

    private func reader(of file: DiskFile, at offset: Int64) throws(ConnectorError) -> ContentReader? {
        var reader = self.lastPlain?.id == file.id ? self.lastPlain?.reader : nil
        if reader == nil {
            let isNearHead = offset < ContentReader.blockBytes
            reader = try self.open(
                file,
                blockBytes: isNearHead ? ContentReader.headBlockBytes : ContentReader.blockBytes
            )
        }
        if let reader, reader.kind == .plain { self.lastPlain = (file.id, reader) }
        try reader?.seek(to: offset)
        return reader
    }

    func inspect(_ file: DiskFile) -> Inspection {
        guard file.stamp.size > 0 else { return .empty }
        do throws(ConnectorError) {
            if self.isTyped { return try self.inspectTyped(file) }
            guard var reader = try self.reader(of: file, at: 0) else { return .moved }
            var (start, head) = (Int64(0), try reader.read(count: ByteDigest.headLimit))
            if head.prefix(ZeroHole.leadingMinimum).allSatisfy({ $0 == 0 }) {
                guard let again = try self.reader(of: file, at: 0) else { return .moved }
                reader = again
                try reader.skipZeros()
                (start, head) = (reader.position, try reader.read(count: ByteDigest.headLimit))
            }
            var tail: ByteDigest?
            if reader.kind == .plain, !head.isEmpty {
                tail = try Self.tail(of: reader, from: start, size: file.stamp.size)
                head = Array(head.prefix(Int((tail?.end ?? start) - start)))
            }
            guard !head.isEmpty else { return .empty }
            let generation = reader.shared.generation
            return .content(
                ContentSample(kind: reader.kind, start: start, head: head, tail: tail, generation: generation)
            )
        } catch {
            return error.isTruncation ? .incomplete(error) : .failed(error)
        }
    }

    private func inspectTyped(_ file: DiskFile) throws(ConnectorError) -> Inspection {
        guard let shared = try self.share(file) else { return .moved }
        let (version, size) = (FollowedVersion(shared: shared, stamp: file.stamp), file.stamp.size)
        do throws(ConnectorError) {
            guard try ParquetEnvelope.isComplete(file.path, size: size, read: version.bytes) else { return .unfinished }
            let offset = max(size - Int64(ByteDigest.footerLimit), 0)
            let head = try version.bytes(at: 0, count: Int(min(size, Int64(ByteDigest.headLimit))))
            let tail = ByteDigest(of: try version.bytes(at: offset, count: Int(size - offset)), at: offset)
            return .content(
                ContentSample(kind: .typed, start: 0, head: head, tail: tail, generation: shared.generation)
            )
        } catch {
            guard version.isOutdated else { throw error }
            return .moved
        }
    }

    /// Hashes the last bytes of a file, excluding trailing zeros.
    ///
    /// A writer that preallocates its log overwrites those zeros later.
    private static func tail(
        of reader: ContentReader,
        from start: Int64,
        size: Int64
    ) throws(ConnectorError) -> ByteDigest? {
        var (end, step) = (size, Int64(ByteDigest.anchorLimit))
        while end > start {
            let offset = max(start, end - step)
            try reader.seek(to: offset)
            let bytes = try reader.read(count: Int(end - offset))
            if bytes.count == end - offset, bytes.last != 0, step == ByteDigest.anchorLimit {
                return ByteDigest(of: bytes, at: offset)
            }
            let last = bytes.lastIndex { $0 != 0 }
            end = offset + Int64(last.map { $0 + 1 } ?? 0)
            step = Int64(last == nil ? ContentReader.blockBytes : ByteDigest.anchorLimit)
        }
        return nil
    }

    func bytes(of file: DiskFile, at offset: Int64, count: Int) -> [UInt8]? {
        // The tracker retries in the next scan, and `inspect` reports the error if it persists.
        try? self.reader(of: file, at: offset)?.read(count: count)
    }

    func length(of file: DiskFile) -> Int64? { (try? self.reader(of: file, at: .max))?.position }
}
