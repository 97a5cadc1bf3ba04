internal import Columns
internal import ConnectorKit
internal import ObjectStorage
internal import Platform
internal import RecordCodecs
internal import WireFormat

/// The removal of the old snapshots of the main branch, if a table's properties ask for it.
///
/// Weir removes no data files, and a table's maintenance finds them through the snapshots that it expires. The snapshots
/// that lead to an unused file are therefore left to that maintenance.
///
/// Source: "Snapshot Retention Policy" in the Apache Iceberg table specification.
struct SnapshotExpiry {
    private static let ageProperty = "history.expire.max-snapshot-age-ms"

    /// The numbers of snapshots for which an expiry is worth a commit, and that one commit removes at most.
    private static let countRange = 16...256

    /// The number of snapshots outside the main branch up to which their manifests are compared.
    private static let otherLimit = 512

    /// The number of snapshots at which a history causes a warning, which is repeated whenever it has doubled.
    private static let warningCount = 1_024

    /// The number of detached snapshots whose files one expiry examines.
    private static let detachedLimit = 8

    /// The snapshots that expire.
    private var ids: [Int]

    /// The old snapshots that belong to no branch or tag.
    private let detached: [Int]

    /// Returns nil if the table has no policy, or if too few snapshots are due.
    init?(_ metadata: TableMetadata, now: Int) {
        guard let age = Self.maximumAge(metadata) else { return nil }
        let references = metadata.document["refs"]?.objectMembers ?? []
        let minimum =
            metadata.document["refs"]?["main"]?["min-snapshots-to-keep"]?.integerValue
            ?? metadata.setting("history.expire.min-snapshots-to-keep", or: 1)
        var pinned: Set<Int> = []
        for reference in references where reference.name != "main" {
            let id = reference.value["snapshot-id"]?.integerValue
            let isBranch = reference.value["type"] != .string("tag")
            pinned.formUnion(Self.ancestors(of: id, in: metadata).prefix(isBranch ? .max : 1).map(\.id))
        }
        let history = Self.ancestors(of: metadata.currentSnapshotID, in: metadata)
        // A gap in the history would make other tools take the earlier snapshots for rolled-back ones.
        let keptCount = history.lastIndex(where: \.removesFiles).map { $0 + 2 } ?? 1
        let due = history.dropFirst(max(minimum, keptCount)).drop { now &- $0.time <= age }.filter {
            !pinned.contains($0.id)
        }
        guard !due.isEmpty, due.count >= min(Self.countRange.lowerBound, history.count - due.count) else { return nil }
        // Removing a tag leaves its snapshot detached. A newer one could share manifests with any snapshot of the branch.
        let known = pinned.union(history.map(\.id) + SnapshotMarker.snapshotIDs(in: metadata))
        let start = history.map(\.time).min() ?? .min
        self.detached = (metadata.document["snapshots"]?.arrayElements ?? [])
            .filter { $0["timestamp-ms"]?.integerValue ?? .max < start }
            .compactMap { $0["snapshot-id"]?.integerValue }.filter { !known.contains($0) }
        self.ids = due.reversed().prefix(Self.countRange.upperBound).map(\.id)
    }

    /// Also expires the detached snapshots whose files all belong to the oldest snapshot of the main branch.
    private mutating func addDetached(of table: LoadedTable) throws(QueryError) {
        guard !self.detached.isEmpty else { return }
        func files(of id: Int?) throws(QueryError) -> [String: Int] {
            try FileListing(.init(), of: table.manifests(of: id), in: table, schema: table.metadata.schema).sizes
        }
        let kept = try files(of: Self.ancestors(of: table.metadata.currentSnapshotID, in: table.metadata).last?.id)
        for id in self.detached.suffix(Self.detachedLimit) {
            if try files(of: id).keys.allSatisfy({ kept[$0] != nil }) { self.ids.append(id) }
        }
    }

    /// Returns whether a snapshot may lack a file of its parent; the counts of a summary are optional.
    private static func removesFiles(_ snapshot: JSONValue) -> Bool {
        let summary = snapshot["summary"]
        let counts = ["deleted-data-files", "removed-delete-files"].compactMap { summary?[$0]?.integerValue }
        return counts.contains { $0 > 0 }
            || summary?["operation"]?.stringValue != "append" && summary?["total-data-files"] == nil
    }

    private static func maximumAge(_ metadata: TableMetadata) -> Int? {
        guard metadata.properties["gc.enabled"]?.lowercased() != "false",
            let age = metadata.properties[self.ageProperty].flatMap({ Int($0) }), age > 0
        else { return nil }
        return metadata.document["refs"]?["main"]?["max-snapshot-age-ms"]?.integerValue ?? age
    }

    /// Returns a snapshot and its ancestors, the newest first.
    private static func ancestors(of id: Int?, in metadata: TableMetadata) -> [(id: Int, time: Int, removesFiles: Bool)]
    {
        let list = metadata.document["snapshots"]?.arrayElements ?? []
        var snapshots = Dictionary(list.map { ($0["snapshot-id"]?.integerValue ?? 0, $0) }) { $1 }
        var (found, next) = ([(id: Int, time: Int, removesFiles: Bool)](), id)
        while let id = next, let snapshot = snapshots.removeValue(forKey: id) {
            found.append((id, snapshot["timestamp-ms"]?.integerValue ?? .max, Self.removesFiles(snapshot)))
            next = snapshot["parent-snapshot-id"]?.integerValue
        }
        return found
    }

    /// Expires snapshots after a commit to the given version of a table, or warns that its history keeps growing.
    ///
    /// The rows have been committed, so a failure is only a warning, and the next commit tries again.
    static func run(after before: TableMetadata, in catalog: any Catalog) {
        let (now, subject) = (Int(SystemWallClock().millisecondsSince1970), "the Iceberg table at '\(before.location)'")
        if case let count = (before.document["snapshots"]?.arrayElements?.count ?? 0) + 1,
            count >= self.warningCount, count.nonzeroBitCount == 1,
            let advice = self.advice(onGrowthOf: before, now: now)
        {
            ConnectorCaller.current?.warn?(
                "\(subject) has \(count) snapshots, and each commit becomes slower with their number; \(advice)"
            )
        }
        guard SnapshotExpiry(before, now: now) != nil else { return }
        do throws(QueryError) {
            let table = try catalog.table()
            guard table.metadata.uuid == before.uuid, var expiry = SnapshotExpiry(table.metadata, now: now) else {
                return
            }
            // A detached snapshot whose files cannot be listed is kept.
            try? expiry.addDetached(of: table)
            switch try catalog.commit(TableUpdate(properties: [:], removals: [], expired: expiry.ids), to: table) {
            case .committed: try expiry.removeFiles(of: table, keeping: try catalog.table())
            case .refused(let error): throw error
            case .conflict: break
            case .unknown(let error):
                let after = try catalog.table()
                guard (try? after.metadata.snapshot(expiry.ids[0])) == nil else { throw error }
                try expiry.removeFiles(of: table, keeping: after)
            }
        } catch {
            // Another writer may have expired the same snapshots, and removed their files.
            guard error.code != "missing-file" else { return }
            ConnectorCaller.current?.warn?("cannot expire the old snapshots of \(subject): \(error.message)")
        }
    }

    /// Returns the remedy for a history that Weir does not limit, or nil if it does.
    private static func advice(onGrowthOf metadata: TableMetadata, now: Int) -> String? {
        guard let age = self.maximumAge(metadata) else {
            return "expire them regularly, or set the table's property \(self.ageProperty) so that Weir does"
        }
        let history = self.ancestors(of: metadata.currentSnapshotID, in: metadata)
        guard history.contains(where: { $0.removesFiles && now &- $0.time > age }) else { return nil }
        return "Weir keeps them because another program has replaced data files; expire them with a tool that also "
            + "removes those files"
    }

    /// Removes the manifest lists of the expired snapshots, and the manifests that no other snapshot has.
    private func removeFiles(of old: LoadedTable, keeping new: LoadedTable) throws(QueryError) {
        let remaining = Set(
            (new.metadata.document["snapshots"]?.arrayElements ?? []).compactMap { $0["snapshot-id"]?.integerValue }
        )
        guard new.metadata.uuid == old.metadata.uuid, remaining.isDisjoint(with: self.ids) else { return }
        func manifests(of ids: some Sequence<Int>, in table: LoadedTable) throws(QueryError) -> Set<String> {
            var paths: Set<String> = []
            for id in ids { paths.formUnion(try table.manifests(of: id).compactMap { $0[.manifestPath].string }) }
            return paths
        }
        // A snapshot has only its own manifests and those of its parent, so the oldest of the branch stands for all.
        let others = remaining.subtracting(
            Self.ancestors(of: new.metadata.currentSnapshotID, in: new.metadata).dropLast().map(\.id)
        )
        var paths: [String] = []
        if others.count <= Self.otherLimit {
            paths = try manifests(of: self.ids, in: old).subtracting(try manifests(of: others, in: new)).sorted()
        } else {
            ConnectorCaller.current?.warn?(
                "the Iceberg table at '\(new.metadata.location)' has more than \(Self.otherLimit) snapshots outside "
                    + "its main branch, so Weir keeps its unused manifests; remove orphan files with another tool"
            )
        }
        paths += self.ids.compactMap { (try? old.metadata.snapshot($0))?["manifest-list"]?.stringValue }
        // The metadata must not be able to name a file outside the table's own folder.
        let folder = new.metadata.folder("metadata") + "/"
        for path in paths
        where path.hasPrefix(folder) && path.hasSuffix(".avro") && !path.dropFirst(folder.count).contains("/") {
            let (store, key) = try new.files.locate(path)
            try store.remove(key).value()
        }
    }
}
