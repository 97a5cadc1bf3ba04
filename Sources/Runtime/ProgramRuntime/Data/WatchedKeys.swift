internal import DataCore

/// A watcher's record of the keys in a map, used to work out which removals it has missed.
///
/// Isolation: the thread of the program. This type is a class so that copies of a watch do not copy the keys.
final class WatchedKeys {
    private var keys: Set<DataKey> = []
    private var byteCount = 0

    /// Whether the set contains all of the map's keys.
    ///
    /// It becomes false if the memory limit is exceeded.
    private(set) var isComplete = true

    static let bytesLimit = 256 << 20

    /// The memory overhead per key, in bytes, in addition to the key itself.
    private static let overheadBytes = 128

    func insert(_ key: DataKey) {
        guard !self.keys.contains(key) else { return }
        guard self.byteCount < Self.bytesLimit else { return self.markIncomplete() }
        self.keys.insert(key)
        self.byteCount += key.bytes.count + Self.overheadBytes
    }

    func markIncomplete() { self.isComplete = false }

    func apply(_ changes: [MapChanges.Change]) {
        for change in changes {
            if change.value != nil {
                self.insert(change.key)
            } else if self.keys.remove(change.key) != nil {
                self.byteCount -= change.key.bytes.count + Self.overheadBytes
            }
        }
    }

    /// Returns a removal for each recorded key that is missing from `present`, in key order.
    func removals(leaving present: [DataKey], version: UInt64) -> [MapChanges.Change] {
        let vanished = self.keys.subtracting(present).sorted()
        (self.keys, self.byteCount, self.isComplete) = ([], 0, true)
        for key in present { self.insert(key) }
        return vanished.map { MapChanges.Change(key: $0, value: nil, version: version) }
    }
}
