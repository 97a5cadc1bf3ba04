package import CoreTypes
package import DataCore
internal import DataService

/// A comparison of the positions that checkpoints hold for each ``StoreSource`` with a snapshot of the store.
package struct StorePositions {
    /// The splits that read a queue of the snapshot.
    package private(set) var queueSplits: Set<String> = []

    /// Whether a later checkpoint has removed items that these checkpoints have not read.
    package private(set) var lacksUnreadItems = false

    /// Whether the snapshot still has items that the checkpoints have read.
    package private(set) var hasReadItems = false

    package init(_ splits: [SplitProgress], in store: DataStore) {
        for reader in QueueCursor.readers(in: store) {
            for split in splits where split.name.hasSuffix("#\(String(reader.id, radix: 16))") {
                self.queueSplits.insert(split.name)
                if reader.removed >= split.position { self.lacksUnreadItems = true }
                if let first = reader.first, first < split.position { self.hasReadItems = true }
            }
        }
    }

    /// Returns whether a split reads the changes of a map, which no snapshot contains.
    package static func isChangeFeed(_ split: SplitProgress) -> Bool {
        split.name.contains("changes of map ") && split.name.contains("#")
    }
}
