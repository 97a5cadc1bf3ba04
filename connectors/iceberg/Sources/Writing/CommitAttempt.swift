internal import Columns
internal import ConnectorKit
internal import ObjectStorage

/// One attempt to add a snapshot, whose text starts the names of the files that it writes.
///
/// The attempts of a stream that start from the same marker for the same checkpoint have the same group. At most one of
/// them can commit, so that one may remove the files of the others.
struct CommitAttempt: Sendable {
    /// The maximum number of files of one group that are examined.
    private static let fileLimit = 100_000

    let snapshotID: Int
    private let group: String?

    init(snapshotID: Int = StagedFiles.randomID()) { (self.snapshotID, self.group) = (snapshotID, nil) }

    init(stream key: String, checkpoint: Int64, in metadata: TableMetadata) {
        // A marker that a user has removed must not put the files of an earlier commit into the group.
        let start = metadata.properties[key] ?? "after \(metadata.currentSnapshotID ?? 0)"
        let last = metadata.properties[SnapshotMarker(streamKey: key).key] ?? ""
        let hash = "\(key) \(checkpoint) \(start) \(last)".utf8.reduce(UInt64(1)) { RowHashes.mix($0, UInt64($1)) }
        (self.snapshotID, self.group) = (StagedFiles.randomID(), String(hash, radix: 36))
    }

    init?(ticket: some StringProtocol) {
        let fields = ticket.split(separator: "-", maxSplits: 2)
        guard fields.count >= 2, let id = Int(fields[1]), UInt64(fields[0], radix: 36) != nil else { return nil }
        (self.snapshotID, self.group) = (id, String(fields[0]))
    }

    /// The start of each file's name, from which another process can also restore the attempt.
    var ticket: String { self.group.map { "\($0)-\(self.snapshotID)-" } ?? "" }

    func makeName() -> String { self.ticket + .randomUUID() }

    /// Removes the files and uploads of the group's failed attempts, if the table shows which attempt has committed.
    func removeFailed(from catalog: any Catalog) throws {
        guard let group = self.group else { return }
        let table = try catalog.table()
        let metadata = table.metadata
        var removals: [(attempt: Int, start: () -> Pending<Void>)] = []
        for folder in ["data", "metadata"] {
            let (store, key) = try table.files.locate(metadata.folder(folder) + "/")
            let id = { (name: String) in
                name.firstRange(of: key).flatMap { Self(ticket: name[$0.upperBound...]) }?.snapshotID
            }
            let prefix = key + group + "-"
            for object in try store.listAll(prefix: prefix, limit: Self.fileLimit).objects {
                if let id = id(object.key) { removals.append((id, { store.remove(object.key) })) }
            }
            for upload in (try? store.uploads(prefix: prefix).wait()) ?? [] {
                if let id = id(upload.key) { removals.append((id, { store.abort(upload) })) }
            }
        }
        let ids = Set(removals.map(\.attempt))
        let failed = ids.filter { (try? metadata.snapshot($0)) == nil }
        guard failed.count < ids.count else { return }
        let (store, key) = try table.files.locate(metadata.folder("metadata") + "/")
        for id in failed {
            for list in try store.listAll(prefix: "\(key)snap-\(id)-", limit: Self.fileLimit).objects {
                removals.append((id, { store.remove(list.key) }))
            }
        }
        try store.perform(removals.filter { failed.contains($0.attempt) }) { $1.start() }
    }
}
