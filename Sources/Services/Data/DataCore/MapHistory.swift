internal import DequeModule
package import WireFormat

/// The changes to a map since a given version, as reported to a watcher.
package struct MapChanges: Hashable, Sendable {
    package struct Change: Hashable, Sendable {
        package let key: DataKey

        /// The new value, or nil if the entry was removed or has expired.
        package let value: [UInt8]?
        package let version: UInt64

        package init(key: DataKey, value: [UInt8]?, version: UInt64) {
            (self.key, self.value, self.version) = (key, value, version)
        }
    }

    /// The changes in order, or nil if some of them are no longer retained.
    ///
    /// A transaction is never split across pages.
    package let changes: [Change]?

    /// The version to use as the cursor in the next request for changes.
    package let through: UInt64

    /// Whether the page is full, so that more changes may follow.
    package var mayBeCut: Bool {
        let changes = self.changes ?? []
        return !DataQuery.fits(changes.count, changes.reduce(0) { $0 + DataStore.cost($1.key, $1.value ?? []) })
    }
}

extension MapChanges {
    func write(to writer: inout MessageWriter) {
        writer.write(self.changes != nil)
        writer.write(self.changes ?? []) { (change: Change, writer) in
            writer.write(change.key.bytes)
            writer.write(change.value) { (value: [UInt8], writer) in writer.write(value) }
            writer.write(change.version)
        }
        writer.write(self.through)
    }

    /// Decodes the response to ``DataQuery/changes(space:after:)``.
    package init(from reply: [UInt8]) throws(MessageError) {
        var reader = MessageReader(reply)
        let isKnown = try reader.readFlag()
        let changes = try reader.readArray { reader throws(MessageError) in
            try Change(
                key: reader.readKey(),
                value: reader.readFlag() ? reader.readContent() : nil,
                version: reader.read()
            )
        }
        self.init(changes: isKnown ? changes : nil, through: try reader.read())
    }
}

/// The most recent changes of all maps, with their values.
///
/// Each replica keeps its own history, and snapshots do not include it.
struct MapHistory: Sendable {
    private var changes = Deque<MapChanges.Change>()
    private var byteCount = 0

    /// The version after which the history contains every change.
    private var completeAfter: UInt64

    static let bytesLimit = 8 << 20

    init(after version: UInt64 = 0) { self.completeAfter = version }

    /// The version of the most recent change to any map.
    var newest: UInt64 { self.changes.last?.version ?? self.completeAfter }

    mutating func add(_ change: MapChanges.Change) {
        self.changes.append(change)
        self.byteCount += Self.cost(change)
        while self.byteCount > Self.bytesLimit, let first = self.changes.popFirst() {
            self.byteCount -= Self.cost(first)
            self.completeAfter = first.version
        }
    }

    /// Returns a page of a map's changes after `version`.
    ///
    /// `newest` is the store's current version.
    func changes(in space: String, after version: UInt64, newest: UInt64) -> MapChanges {
        guard version >= self.completeAfter else { return MapChanges(changes: nil, through: newest) }
        let start = self.changes.lastIndex { $0.version <= version }.map { $0 + 1 } ?? 0
        var found: [MapChanges.Change] = []
        var byteCount = 0
        for change in self.changes[start...] where change.key.space == space {
            if let last = found.last?.version, last != change.version, !DataQuery.fits(found.count, byteCount) {
                return MapChanges(changes: found, through: last)
            }
            found.append(change)
            byteCount += Self.cost(change)
        }
        return MapChanges(changes: found, through: newest)
    }

    private static func cost(_ change: MapChanges.Change) -> Int { DataStore.cost(change.key, change.value ?? []) }
}
