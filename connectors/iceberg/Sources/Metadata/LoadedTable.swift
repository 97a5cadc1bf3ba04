internal import Columns
internal import RecordCodecs
internal import WireFormat

/// The status of an entry in a manifest.
enum EntryStatus: Int {
    case existing, added, deleted
}

/// The metadata of a table, with access to the files that it names.
struct LoadedTable: Sendable {
    /// The maximum number of manifests in a snapshot, and of files in a scan, beyond which the table is refused.
    static let entryLimit = 5_000_000

    let metadata: TableMetadata

    /// The location of the metadata file.
    let path: String
    let files: TableFiles

    /// The bearer token that the catalog requires for changes to this table, if it has supplied one.
    var token: String?

    /// Returns the entries of a snapshot's manifest list.
    func manifests(of snapshotID: Int?) throws(QueryError) -> [AvroRecord] {
        guard let snapshotID else { return [] }
        let snapshot = try self.metadata.snapshot(snapshotID)
        guard snapshot["manifest-list"] != nil || snapshot["manifests"] == nil else {
            return try self.embeddedManifests(of: snapshot)
        }
        let (path, reader) = (try snapshot.string("manifest-list"), AvroRecords())
        var manifests: [AvroRecord] = []
        try self.files.read([path]) { _, bytes throws(QueryError) in
            try reader.read(bytes) { batch throws(QueryError) in
                manifests += try batch.records(reader.fields)
                guard manifests.count <= Self.entryLimit else {
                    throw .unsupported("more than \(Self.entryLimit) manifests")
                }
            }
            // An Avro file is still valid if it is cut after its header.
            guard !manifests.isEmpty || snapshot["summary"]?["added-data-files"]?.integerValue ?? 0 == 0 else {
                throw .damaged("the file is truncated")
            }
        }
        guard manifests.allSatisfy({ $0[.manifestKey].data?.isEmpty != false }) else {
            throw .unsupported("encrypted manifests")
        }
        return manifests
    }

    /// Describes the manifests of a snapshot in format version 1 that has no manifest list.
    private func embeddedManifests(of snapshot: JSONValue) throws(QueryError) -> [AvroRecord] {
        let paths = try snapshot.list("manifests").map { $0.stringValue ?? "" }
        var manifests = paths.map { _ in AvroRecord() }
        try self.files.read(paths) { index, bytes throws(QueryError) in
            let spec = try AvroRecords.open(bytes).metadata["partition-spec-id"] ?? []
            manifests[index][.manifestPath] = .text(paths[index])
            manifests[index][.manifestLength] = Scalar(bytes.count)
            manifests[index][.specID] = Scalar(Int(String(decoding: spec, as: UTF8.self)) ?? 0)
            manifests[index][.addedSnapshot] = Scalar(try snapshot.int("snapshot-id"))
        }
        return manifests
    }

    /// Calls `body` with the entries of manifests, except those that record the removal of a file.
    func readEntries(
        of manifests: [AvroRecord],
        _ spec: PartitionSpec,
        _ body: (_ manifest: AvroRecord, inout AvroRecords.Batch) throws(QueryError) -> Void
    ) throws(QueryError) {
        let reader = AvroRecords(spec)
        let paths = manifests.map { $0[.manifestPath].string ?? "" }
        try self.files.read(paths, sizes: manifests.map { $0.number(.manifestLength) }) {
            index,
            bytes throws(QueryError) in
            let manifest = manifests[index]
            var missingCount = manifest.number(.addedFiles) + manifest.number(.existingFiles)
            try reader.read(bytes) { batch throws(QueryError) in
                let statuses = try batch.column(.status).scalars.map { EntryStatus(rawValue: $0.number ?? -1) }
                guard !statuses.contains(nil) else { throw .damaged("an entry has an unknown status") }
                batch.keep { statuses[$0] != .deleted }
                missingCount -= batch.count
                try body(manifest, &batch)
            }
            guard missingCount <= 0 || bytes.count == manifest.number(.manifestLength) else {
                throw .damaged("the file is truncated")
            }
        }
    }
}
