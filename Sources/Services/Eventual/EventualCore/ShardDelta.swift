/// A fragment of a shard's state that is sent to other replicas.
///
/// Merging deltas is commutative, associative and idempotent, so they may be lost, duplicated and reordered.
struct ShardDelta: Hashable, Sendable {
    struct Entry: Hashable, Sendable {
        let key: HashedKey

        /// All of the sender's cells for the key.
        let cells: [Cell]

        var byteCount: Int { self.cells.reduce(self.key.bytes.count) { $0 + $1.byteCount } }
    }

    let bucket: Int
    var entries: [Entry] = []

    /// The IDs of the writes that have been superseded or removed.
    var removed = DotSet()

    /// Whether the removals may affect keys that the delta does not list, in which case the receiver must scan its
    /// whole shard.
    var coversAllKeys = false

    var dots: [Dot] { self.entries.flatMap { $0.cells.map(\.dot) } }

    var byteCount: Int { self.entries.reduce(0) { $0 + $1.byteCount } }

    /// Returns a delta that contains only the resets of the given writer's counter cells.
    func resets(of writer: UInt64) -> ShardDelta {
        let entries = self.entries.map { Entry(key: $0.key, cells: $0.cells.filter { $0.target?.writer == writer }) }
        return ShardDelta(bucket: self.bucket, entries: entries.filter { !$0.cells.isEmpty })
    }

    func highest(of writer: UInt64) -> UInt64 {
        self.dots.reduce(self.removed.highest(of: writer)) { $1.writer == writer ? max($0, $1.sequence) : $0 }
    }
}
