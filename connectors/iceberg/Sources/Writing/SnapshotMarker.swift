internal import Columns
internal import RecordCodecs
internal import WireFormat

/// The table property that names a stream's last snapshot, as `ID:SEQUENCE:TIME`.
///
/// A rollback keeps the properties, so the ``CommitMarker`` alone would still report the removed rows as delivered.
struct SnapshotMarker {
    /// The ending that records a rollback, which the history no longer shows after its snapshots have expired.
    private static let lostSuffix = ":rolled-back"

    let key: String

    init(streamKey: String) { self.key = "weir.snapshot." + streamKey.dropFirst(CommitMarker.streamPrefix.count) }

    static func value(of snapshot: JSONValue) -> String {
        ["snapshot-id", "sequence-number", "timestamp-ms"].map { String(snapshot[$0]?.integerValue ?? 0) }.joined(
            separator: ":"
        )
    }

    /// Returns whether the history proves that the current snapshot does not descend from the marked one.
    static func isRolledBack(_ value: String, in metadata: TableMetadata) -> Bool {
        let numbers = value.split(separator: ":").compactMap { Int($0) }
        guard numbers.count == 3 else { return false }
        guard var id = metadata.currentSnapshotID else { return true }
        let (own, wasLost) = (numbers[0], value.hasSuffix(self.lostSuffix))
        guard id != own else { return false }
        let list = metadata.document["snapshots"]?.arrayElements ?? []
        var snapshots = Dictionary(list.map { ($0["snapshot-id"]?.integerValue ?? 0, $0) }) { $1 }
        while let snapshot = snapshots.removeValue(forKey: id) {
            let parent = snapshot["parent-snapshot-id"]?.integerValue
            if parent == own { return false }
            // Format version 1 has no sequence numbers.
            let order = (snapshot["sequence-number"]?.integerValue ?? 0, snapshot["timestamp-ms"]?.integerValue ?? 0)
            if order < (numbers[1], numbers[2]) { return true }
            guard let parent else {
                // Expiry may also clear a parent, but then keeps an older snapshot only for a tag or a branch.
                return wasLost || snapshots[own] != nil && metadata.document["refs"]?.objectMembers?.count ?? 0 <= 1
            }
            id = parent
        }
        return wasLost
    }

    /// Throws if the table has lost rows that the stream has committed.
    func check(_ table: LoadedTable, in catalog: any Catalog) throws(QueryError) {
        guard let value = table.metadata.properties[self.key], Self.isRolledBack(value, in: table.metadata) else {
            return
        }
        if !value.hasSuffix(Self.lostSuffix) {
            _ = try? catalog.commit(
                TableUpdate(properties: [self.key: value + Self.lostSuffix], removals: []),
                to: table
            )
        }
        throw QueryError(
            "table-replaced",
            "it has been rolled back or replaced, and no longer has all rows that this stream has committed",
            help: "make the snapshot \(value.prefix { $0 != ":" }) current again, or remove the table's property "
                + "\(self.key) to continue without those rows",
            cause: .permanent
        )
    }
}
