internal import Columns
internal import ConnectorKit
internal import ObjectStorage

/// One attempt to add a snapshot, whose text starts the names of the files that it writes.
///
/// The attempts of a stream that start from the same marker for the same checkpoint have the same group. At most one of
/// them can commit, so that one may remove the files of the others. The group and the snapshot ID are written in the
/// form of a UUID, because table buckets refuse manifests with other names.
struct CommitAttempt: Sendable {
    /// The maximum number of files of one group that are examined.
    private static let fileLimit = 100_000

    let snapshotID: Int
    private let group: UInt64?

    init(snapshotID: Int = StagedFiles.randomID()) { (self.snapshotID, self.group) = (snapshotID, nil) }

    init(stream key: String, checkpoint: Int64, in metadata: TableMetadata) {
        // A marker that a user has removed must not put the files of an earlier commit into the group.
        let start = metadata.properties[key] ?? "after \(metadata.currentSnapshotID ?? 0)"
        let last = metadata.properties[SnapshotMarker(streamKey: key).key] ?? ""
        let hash = "\(key) \(checkpoint) \(start) \(last)".utf8.reduce(UInt64(1)) { RowHashes.mix($0, UInt64($1)) }
        (self.snapshotID, self.group) = (StagedFiles.randomID(), hash)
    }

    init?(ticket: some StringProtocol) {
        let digits = ticket.prefix(36).filter { $0 != "-" }
        guard digits.count == 32, let group = UInt64(String(digits.prefix(16)), radix: 16),
            let id = Int(String(digits.suffix(16)), radix: 16)
        else { return nil }
        (self.snapshotID, self.group) = (id, group)
    }

    /// The start of each file's name, from which another process can also restore the attempt.
    var ticket: String {
        guard let group = self.group else { return "" }
        let id = UInt64(self.snapshotID)
        return "\(Self.prefix(of: group))\(Self.hex(id >> 48, 4))-\(Self.hex(id, 12))-"
    }

    func makeDataName() -> String { self.ticket + .randomUUID() + ".parquet" }

    func makeManifestName() -> String {
        self.group == nil ? .randomUUID() + "-m0.avro" : "\(self.ticket)m\(StagedFiles.randomID()).avro"
    }

    private static func prefix(of group: UInt64) -> String {
        "\(self.hex(group >> 32, 8))-\(self.hex(group >> 16, 4))-\(self.hex(group, 4))-"
    }

    /// The last `count` hexadecimal digits of a number.
    private static func hex(_ number: UInt64, _ count: Int) -> Substring {
        (String(repeating: "0", count: count) + String(number, radix: 16)).suffix(count)
    }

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
            let prefix = key + Self.prefix(of: group)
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
