internal import Environment
internal import Locks
internal import Platform
internal import Storage

/// A check that reads every blob of a checkpoint, in parallel on all processors, before the checkpoint is used.
///
/// The blobs in shares are checked by the workers that read them.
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
        self.state = Mutex(State(blobs: manifest.commonBlobs[...]))
    }

    /// Reads all blobs, and throws an error if one is damaged or missing.
    func run() throws(CheckpointError) {
        let blobs = self.manifest.commonBlobs
        let bytes = blobs.reduce(0) { $0 &+ $1.storedByteCount }
        let count = bytes < Self.bytesForThreads ? 1 : min(blobs.count, Processors.count)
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
