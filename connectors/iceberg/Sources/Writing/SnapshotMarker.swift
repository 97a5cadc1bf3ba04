internal import Columns
internal import ConnectorKit
internal import RecordCodecs
internal import WireFormat

/// The table property that names a stream's last snapshot, as `ID:SEQUENCE:TIME:ROWS`.
///
/// A rollback keeps the properties, so the ``CommitMarker`` alone would still report the removed rows as delivered.
struct SnapshotMarker {
    enum Descent {
        case kept, rolledBack
        /// The snapshots in between have expired, and the table has had fewer rows since.
        case shrunk
        /// The snapshots in between have expired, and the numbers of rows prove nothing.
        case unknown
    }

    /// The ending that records a rollback, which the history no longer shows after its snapshots have expired.
    private static let lostSuffix = ":rolled-back"

    private static let prefix = "weir.snapshot."

    let key: String

    init(streamKey: String) { self.key = Self.prefix + streamKey.dropFirst(CommitMarker.streamPrefix.count) }

    /// The property that records that rows disappeared while the history was expired.
    private var doubtKey: String { self.key + ".doubt" }

    static func value(of snapshot: JSONValue) -> String {
        let numbers = ["snapshot-id", "sequence-number", "timestamp-ms"].map { snapshot[$0]?.integerValue ?? 0 }
        return (numbers + [Self.count("total", in: snapshot) ?? 0]).map { String($0) }.joined(separator: ":")
    }

    /// Returns the last snapshot of each stream, which a user needs to undo a rollback.
    static func snapshotIDs(in metadata: TableMetadata) -> [Int] {
        metadata.properties.compactMap { key, value in
            key.hasPrefix(self.prefix) ? Int(value.prefix { $0 != ":" }) : nil
        }
    }

    private static func count(_ kind: String, in snapshot: JSONValue) -> Int? {
        snapshot["summary"]?[kind + "-records"]?.integerValue
    }

    /// Returns what the history shows about the descent of the current snapshot from the marked one.
    static func descent(from value: String, in metadata: TableMetadata) -> Descent {
        let numbers = value.split(separator: ":").compactMap { Int($0) }
        guard numbers.count >= 3 else { return .kept }
        guard var id = metadata.currentSnapshotID else { return .rolledBack }
        let (own, wasLost) = (numbers[0], value.hasSuffix(self.lostSuffix))
        guard id != own else { return .kept }
        let list = metadata.document["snapshots"]?.arrayElements ?? []
        var snapshots = Dictionary(list.map { ($0["snapshot-id"]?.integerValue ?? 0, $0) }) { $1 }
        var oldest: JSONValue?
        while let snapshot = snapshots.removeValue(forKey: id) {
            let parent = snapshot["parent-snapshot-id"]?.integerValue
            if parent == own { return .kept }
            // Format version 1 has no sequence numbers.
            let order = (snapshot["sequence-number"]?.integerValue ?? 0, snapshot["timestamp-ms"]?.integerValue ?? 0)
            if order < (numbers[1], numbers[2]) { return .rolledBack }
            oldest = snapshot
            guard let parent else {
                // Expiry may also clear a parent, but then keeps an older snapshot only for a tag or a branch.
                if snapshots[own] != nil, metadata.document["refs"]?.objectMembers?.count ?? 0 <= 1 {
                    return .rolledBack
                }
                break
            }
            id = parent
        }
        guard !wasLost else { return .rolledBack }
        guard numbers.count > 3, let oldest, let total = Self.count("total", in: oldest) else { return .kept }
        let before = total &- (Self.count("added", in: oldest) ?? 0) &+ (Self.count("deleted", in: oldest) ?? 0)
        // Some programs compact a table by deleting all rows and adding them again.
        let current = list.first { $0["snapshot-id"]?.integerValue == metadata.currentSnapshotID }
        let most = max(before, current.flatMap { Self.count("total", in: $0) } ?? before)
        return before == numbers[3] ? .kept : most < numbers[3] ? .shrunk : .unknown
    }

    /// Throws if the table has lost rows that the stream has committed, and warns if it may have.
    func check(_ table: LoadedTable, in catalog: any Catalog) throws(QueryError) {
        guard let value = table.metadata.properties[self.key] else { return }
        let descent = Self.descent(from: value, in: table.metadata)
        let subject = "the Iceberg table at '\(table.metadata.location)'"
        if descent == .unknown {
            ConnectorCaller.current?.warn?(
                "the snapshots of \(subject) since this stream's last commit have expired, so a rollback among them "
                    + "cannot be noticed"
            )
        }
        let hasDoubt = table.metadata.properties[self.doubtKey] != nil
        if descent == .shrunk, !hasDoubt {
            _ = try? catalog.commit(TableUpdate(properties: [self.doubtKey: value], removals: []), to: table)
        }
        if descent == .shrunk || hasDoubt {
            ConnectorCaller.current?.reportLoss(
                "\(subject) has lost rows by a deletion or a rollback whose snapshots have expired, and they are not "
                    + "written again; to accept that, remove the table's property \(self.doubtKey) and restart the job"
            )
        }
        guard descent == .rolledBack else { return }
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
