package import Columns
internal import Environment
internal import Locks
internal import Storage
package import ViewSnapshots

/// The compressed blobs of a checkpoint that is being loaded.
///
/// Nodes delete a checkpoint soon after the next one. The blobs that have arrived are kept for another attempt with the
/// newer checkpoint, so a large view finishes loading even if its checkpoints are frequent.
package final class FetchedBlobs: Sendable {
    /// The size of the parts in which a blob is fetched.
    private static let partBytes = 4 << 20

    private let files = Mutex<[String: Buffer]>([:])

    package init() {}

    /// Fetches the blobs that `previous` lacks, and decodes them.
    package func load(
        _ checkpoint: ViewCheckpoint,
        _ fields: [Field],
        after previous: ViewSnapshot?,
        in space: RunSpace,
        fetch: (_ file: String, _ range: Range<Int>) throws -> [UInt8]
    ) throws -> ViewSnapshot {
        // The newest blobs are the first to be merged and deleted.
        let missing = checkpoint.missingBlobs(after: previous).sorted { $0.checkpoint > $1.checkpoint }
        self.files.withLock { $0 = $0.filter { file in missing.contains { $0.file == file.key } } }
        for blob in missing where self.files.withLock({ $0[blob.file] == nil }) {
            let size = Int(blob.storedByteCount)
            var contents = SpillingBuffer(capacity: size, in: space)
            for start in stride(from: 0, to: size, by: Self.partBytes) {
                let range = start..<min(start + Self.partBytes, size)
                let part = Buffer(copying: try fetch(blob.file, range))
                defer { extendLifetime(part) }
                try contents.append(part.bytes[0..<min(part.byteCount, range.count)])
                // The decoder reports a truncated file.
                if part.byteCount < range.count { break }
            }
            let buffer = try contents.finish()
            self.files.withLock { $0[blob.file] = buffer }
        }
        let disk = BlobDisk(files: self.files.withLock { exchange(&$0, with: [:]) }, space: space)
        let store = DiskCheckpointStore(disk: disk, directory: "")
        return try checkpoint.load(fields, after: previous, in: space) { blob throws(CheckpointError) in
            try store.reader(of: blob, in: checkpoint.manifest)
        }
    }
}

private struct BlobDisk: ReadOnlyDisk {
    let files: [String: Buffer]
    let space: RunSpace

    func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        guard let name = path.split(separator: "/").last, let bytes = self.files[String(name)] else {
            throw self.refusal("open '\(path)'")
        }
        return BlobFile(path: path, contents: bytes, space: self.space)
    }

    func list(_ directory: String) -> [String] { self.files.keys.sorted() }

    func refusal(_ attempt: String) -> EnvironmentError {
        EnvironmentError(attempt, reason: .notPermitted, detail: "only the fetched blobs can be read")
    }
}

private final class BlobFile: ReadOnlyFile {
    let path: String
    private let contents: Buffer
    private let space: RunSpace

    init(path: String, contents: Buffer, space: RunSpace) {
        (self.path, self.contents, self.space) = (path, contents, space)
    }

    var size: Int64 { Int64(self.contents.byteCount) }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) -> Int {
        let part = self.contents.bytes[(0..<self.contents.byteCount).dropFirst(Int(offset)).prefix(buffer.count)]
        unsafe buffer.copyMemory(from: UnsafeRawBufferPointer(start: part.base, count: part.count))
        self.space.disk?.noteRead(part.count)
        return part.count
    }
}
