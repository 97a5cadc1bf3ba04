package import Columns
internal import Environment
internal import Storage
internal import Synchronization
package import ViewSnapshots

/// The compressed blobs of a checkpoint that is being loaded.
///
/// Nodes delete a checkpoint soon after the next one. The blobs that have arrived are kept for another attempt with the
/// newer checkpoint, so a large view finishes loading even if its checkpoints are frequent.
package final class FetchedBlobs: Sendable {
    private let files = Mutex<[String: [UInt8]]>([:])

    package init() {}

    /// Fetches the blobs that `previous` lacks, and decodes them.
    package func load(
        _ checkpoint: ViewCheckpoint,
        _ fields: [Field],
        after previous: ViewSnapshot?,
        fetch: (_ file: String, _ byteCount: Int) throws -> [UInt8]
    ) throws -> ViewSnapshot {
        // The newest blobs are the first to be merged and deleted.
        let missing = checkpoint.missingBlobs(after: previous).sorted { $0.checkpoint > $1.checkpoint }
        self.files.withLock { $0 = $0.filter { file in missing.contains { $0.file == file.key } } }
        for blob in missing where self.files.withLock({ $0[blob.file] == nil }) {
            let bytes = try fetch(blob.file, Int(blob.storedByteCount))
            self.files.withLock { $0[blob.file] = bytes }
        }
        let store = DiskCheckpointStore(
            disk: BlobDisk(files: self.files.withLock { exchange(&$0, with: [:]) }),
            directory: ""
        )
        return try checkpoint.load(fields, after: previous) { blob throws(CheckpointError) in
            try store.reader(of: blob, in: checkpoint.manifest)
        }
    }
}

private struct BlobDisk: ReadOnlyDisk {
    let files: [String: [UInt8]]

    func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        guard let name = path.split(separator: "/").last, let bytes = self.files[String(name)] else {
            throw self.refusal("open '\(path)'")
        }
        return BlobFile(path: path, bytes: bytes)
    }

    func list(_ directory: String) -> [String] { self.files.keys.sorted() }

    func refusal(_ attempt: String) -> EnvironmentError {
        EnvironmentError(attempt, reason: .notPermitted, detail: "only the fetched blobs can be read")
    }
}

private final class BlobFile: ReadOnlyFile {
    let path: String
    private let bytes: [UInt8]

    init(path: String, bytes: [UInt8]) { (self.path, self.bytes) = (path, bytes) }

    var size: Int64 { Int64(self.bytes.count) }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) -> Int {
        let part = self.bytes.dropFirst(Int(offset)).prefix(buffer.count)
        unsafe part.withUnsafeBytes { unsafe buffer.copyMemory(from: $0) }
        return part.count
    }
}
