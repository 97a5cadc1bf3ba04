internal import Environment
internal import Platform
internal import Storage
internal import Synchronization

/// A check that reads every blob of a checkpoint, in parallel on all processors, before the checkpoint is used.
///
/// Isolation: its threads take blobs from ``State``, and one caller waits for them.
final class CheckpointVerification: Sendable {
    private struct State {
        var blobs: ArraySlice<CheckpointManifest.Blob>
        var damage: CheckpointError?
    }

    private let manifest: CheckpointManifest
    private let store: any CheckpointStore
    private let state: Mutex<State>

    /// The state size below which reading on one thread is faster than starting more threads.
    private static let bytesForThreads: Int64 = 4 << 20

    init(_ manifest: CheckpointManifest, of store: any CheckpointStore) {
        self.manifest = manifest
        self.store = store
        self.state = Mutex(State(blobs: manifest.blobs[...]))
    }

    /// Reads all blobs, and throws an error if one is damaged or missing.
    func run() throws(CheckpointError) {
        let bytes = self.manifest.blobs.reduce(0) { $0 &+ $1.storedByteCount }
        let count = bytes < Self.bytesForThreads ? 1 : min(self.manifest.blobs.count, Processors.count)
        if count > 1, let threads = try? PinnedThreads(count: count, name: "weir-verify", body: { _ in self.readAll() })
        {
            threads.join()
        } else {
            self.readAll()
        }
        if let damage = self.state.withLock({ $0.damage }) { throw damage }
    }

    /// Continues after an error, because a store in a cluster replaces each blob that is found to be damaged.
    private func readAll() {
        while let blob = self.state.withLock({ $0.blobs.popFirst() }) {
            do throws(CheckpointError) {
                try self.store.check(blob, in: self.manifest)
            } catch {
                self.state.withLock { state in state.damage = state.damage ?? error }
            }
        }
    }
}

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
    mutating func check(_ manifest: CheckpointManifest, in store: any CheckpointStore) throws(CheckpointError) {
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
