internal import Columns
internal import RecordCodecs
internal import WireFormat

/// The authority that knows the current metadata of one table, and replaces it atomically.
protocol Catalog: Sendable {
    /// Returns the current state of the table, or nil if it does not exist.
    func load() throws(QueryError) -> LoadedTable?

    /// Throws if commits to the table are impossible or unsafe.
    func checkWritable(_ table: LoadedTable?) throws(QueryError)

    /// Creates the table unless it exists.
    func create(_ schema: TableSchema, _ spec: PartitionSpec, properties: [String: String]) throws(QueryError)

    /// Applies an update if the table's current snapshot is still that of `table`.
    func commit(_ update: TableUpdate, to table: LoadedTable) throws(QueryError) -> CommitOutcome
}

extension Catalog {
    func table() throws(QueryError) -> LoadedTable {
        guard let table = try self.load() else { throw QueryError("unknown-table", "it does not exist") }
        return table
    }
}

/// The result of an attempt to commit.
enum CommitOutcome {
    case committed

    /// Another writer committed first.
    case conflict

    /// The update is invalid, which may also be the effect of a commit to another branch.
    case refused(QueryError)

    /// The update may have been applied, or may still be applied.
    case unknown(QueryError)
}

/// The changes that one commit makes to a table's metadata.
struct TableUpdate {
    var snapshot: JSONValue?
    var properties: [String: String]
    var removals: [String]

    /// The IDs of the snapshots that expire.
    var expired: [Int] = []

    /// Returns the main branch after the update, which keeps its retention settings.
    private func branch(of metadata: TableMetadata) -> JSONValue {
        var branch = metadata.document["refs"]?["main"] ?? JSONValue(["type": .string("branch")])
        branch["snapshot-id"] = self.snapshot?["snapshot-id"]
        return branch
    }

    /// Returns the body of the request to a REST catalog.
    func request(for metadata: TableMetadata) -> JSONValue {
        let parent = metadata.currentSnapshotID.map { JSONValue.count($0) } ?? .null
        var requirements = [
            JSONValue(["type": .string("assert-ref-snapshot-id"), "ref": .string("main"), "snapshot-id": parent])
        ]
        if !metadata.uuid.isEmpty {
            requirements.append(JSONValue(["type": .string("assert-table-uuid"), "uuid": .string(metadata.uuid)]))
        }
        if let id = metadata.document["current-schema-id"] {
            requirements.append(JSONValue(["type": .string("assert-current-schema-id"), "current-schema-id": id]))
        }
        var updates = [
            JSONValue(["action": .string("set-properties"), "updates": JSONValue(properties: self.properties)])
        ]
        if !self.removals.isEmpty {
            updates.append(
                JSONValue([
                    "action": .string("remove-properties"), "removals": .array(self.removals.map(JSONValue.string)),
                ])
            )
        }
        // Catalogs that use an older version of Iceberg's Java library accept only one ID in each update.
        for id in self.expired {
            updates.append(JSONValue(["action": .string("remove-snapshots"), "snapshot-ids": .array([.count(id)])]))
        }
        if let snapshot = self.snapshot {
            var branch = self.branch(of: metadata)
            branch["action"] = .string("set-snapshot-ref")
            branch["ref-name"] = .string("main")
            updates += [JSONValue(["action": .string("add-snapshot"), "snapshot": snapshot]), branch]
        }
        return JSONValue(["requirements": .array(requirements), "updates": .array(updates)])
    }

    /// Returns the content of the metadata file that follows the one at `path`.
    func applied(to metadata: TableMetadata, at path: String) throws(QueryError) -> JSONValue {
        var document = metadata.document
        let previous = JSONValue(["timestamp-ms": document["last-updated-ms"], "metadata-file": .string(path)])
        let log = try document.list("metadata-log", or: []) + [previous]
        document["metadata-log"] = .array(log.suffix(metadata.setting("write.metadata.previous-versions-max", or: 100)))
        let kept = metadata.properties.filter { !self.removals.contains($0.key) }
        document["properties"] = JSONValue(properties: kept.merging(self.properties) { $1 })
        if !self.expired.isEmpty { try self.removeExpired(from: &document) }
        guard let snapshot = self.snapshot else { return document }
        let entry = JSONValue(["timestamp-ms": snapshot["timestamp-ms"], "snapshot-id": snapshot["snapshot-id"]])
        var references = document["refs"] ?? .object([])
        references["main"] = self.branch(of: metadata)
        document["refs"] = references
        document["snapshots"] = .array(try document.list("snapshots", or: []) + [snapshot])
        document["snapshot-log"] = .array(try document.list("snapshot-log", or: []) + [entry])
        document["current-snapshot-id"] = snapshot["snapshot-id"]
        document["last-sequence-number"] = snapshot["sequence-number"]
        document["last-updated-ms"] = snapshot["timestamp-ms"]
        return document
    }

    private func removeExpired(from document: inout JSONValue) throws(QueryError) {
        let ids = Set(self.expired)
        let isKept = { (entry: JSONValue) in !ids.contains(entry["snapshot-id"]?.integerValue ?? -1) }
        for name in ["snapshots", "statistics", "partition-statistics"] where document[name] != nil {
            document[name] = .array(try document.list(name).filter(isKept))
        }
        // With a gap in the log, a query for a time in that gap would read an older snapshot.
        let log = try document.list("snapshot-log", or: [])
        document["snapshot-log"] = .array(log.reversed().prefix(while: isKept).reversed())
    }
}
