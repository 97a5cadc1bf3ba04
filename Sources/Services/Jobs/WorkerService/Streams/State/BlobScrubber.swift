internal import Storage

/// A slow, continuous check of the blobs that checkpoints reuse, while the stream can still write their state again.
struct BlobScrubber {
    private static let bytesPerMillisecond: Int64 = 200

    /// The most that one checkpoint reads, and the charge for opening a blob.
    private static let bytesLimit: Int64 = 8 << 20
    private static let openingBytes: Int64 = 1 << 20

    private var waiting: [CheckpointManifest.Blob] = []
    private var current: (blob: CheckpointManifest.Blob, reader: StateBlobReader)?
    private var damage: (blob: CheckpointManifest.Blob, error: CheckpointError)?
    private var creditBytes: Int64 = 0
    private var checkedAt: Int64?

    /// Reads the next part, and throws for as long as manifests reuse a blob that was found to be damaged.
    mutating func check(_ manifest: CheckpointManifest, in store: any BlobStore) throws(CheckpointError) {
        let reused = manifest.blobs.filter { $0.checkpoint != manifest.number }
        if let damage, reused.contains(damage.blob) { throw damage.error }
        if let blob = self.current?.blob, !reused.contains(blob) { self.current = nil }
        let elapsed = manifest.createdAt - (exchange(&self.checkedAt, with: manifest.createdAt) ?? manifest.createdAt)
        self.creditBytes = min(self.creditBytes + max(elapsed, 0) * Self.bytesPerMillisecond, Self.bytesLimit)
        if self.waiting.isEmpty { self.waiting = reused.reversed() }
        while self.creditBytes > 0, let blob = self.current?.blob ?? self.waiting.popLast() {
            guard reused.contains(blob) else { continue }
            do throws(CheckpointError) {
                if self.current == nil {
                    self.creditBytes -= Self.openingBytes
                    self.current = (blob, try store.reader(of: blob, in: manifest))
                }
                let chunk = try self.current?.reader.next()?.chunk
                if let chunk { self.creditBytes -= Int64(chunk.count) } else { self.current = nil }
            } catch {
                (self.current, self.damage) = (nil, (blob, error))
                throw error
            }
        }
    }
}
