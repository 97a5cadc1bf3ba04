internal import Columns
internal import Parquet
internal import WireFormat

/// A writer of the manifests that one snapshot adds for a partition spec.
struct ManifestWriter {
    /// The maximum number of entries and of bytes that one commit merges; further manifests wait for a later commit.
    private static let mergeLimit = (entries: 16_384, bytes: 8 << 20)

    let table: LoadedTable
    let spec: PartitionSpec
    let partition: [AvroField]
    let attempt: CommitAttempt

    var snapshotID: Int { self.attempt.snapshotID }

    init(_ table: LoadedTable, _ spec: PartitionSpec, attempt: CommitAttempt) {
        (self.table, self.spec, self.attempt) = (table, spec, attempt)
        self.partition = spec.fields.map { AvroField($0) }
    }

    /// Writes a manifest, and returns its entry for the manifest list without the sequence number of its commit.
    func write(_ entries: consuming [AvroRecord], as status: EntryStatus) throws(QueryError) -> AvroRecord {
        let metadata = self.table.metadata
        var files = entries
        for index in files.indices {
            files[index][.status] = Scalar(status.rawValue)
            if metadata.version == 1 { files[index][.blockBytes] = .int64(64 << 20) }
        }
        let header = [
            "schema": metadata.schema.document.text, "schema-id": String(metadata.schema.id),
            "partition-spec": self.spec.document["fields"]?.text ?? "[]", "partition-spec-id": String(self.spec.id),
            "format-version": String(metadata.version), "content": "data",
        ]
        let schema = AvroField.record(
            "manifest_entry",
            AvroField.manifest(self.spec, version: metadata.version, isFlat: false)
        )
        let bytes = try AvroRecord.file(
            files,
            fields: AvroField.manifest(self.spec, version: metadata.version),
            declaring: schema,
            metadata: header
        )
        let path = "\(metadata.folder("metadata"))/\(self.attempt.makeManifestName())"
        try self.table.files.put(bytes, at: path)
        var manifest = AvroRecord()
        for field in AvroField.counts + [.manifestContent] { manifest[field] = .int64(0) }
        manifest[.manifestPath] = .text(path)
        manifest[.manifestLength] = Scalar(bytes.count)
        manifest[.specID] = Scalar(self.spec.id)
        manifest[.addedSnapshot] = Scalar(self.snapshotID)
        manifest[.minimumSequence] = Scalar(files.compactMap { $0[.sequence].number }.min())
        manifest[status == .added ? .addedFiles : .existingFiles] = Scalar(files.count)
        manifest[status == .added ? .addedRows : .existingRows] = Scalar(
            files.reduce(0) { $0 &+ $1.number(.recordCount) }
        )
        manifest[.partitions] = try self.summaries(of: files)
        return manifest
    }

    private func summaries(of files: [AvroRecord]) throws(QueryError) -> Scalar {
        // Readers disagree about the order of UUIDs, and take a summary without bounds to mean that all values are NULL.
        guard !self.spec.fields.contains(where: { $0.result.narrow == .uuid }) else { return .null }
        let rows = zip(self.spec.fields, self.partition).map { field, column -> [Scalar] in
            let values = files.map { $0[column] }
            let ordered = values.filter { $0 != .null && !$0.isNaN }
            let (lower, upper) = (ordered.min(by: Scalar.isLess) ?? .null, ordered.max(by: Scalar.isLess) ?? .null)
            return [
                .boolean(values.contains(.null)), .boolean(values.contains(where: \.isNaN)),
                field.result.encoded(lower, isUpper: false), field.result.encoded(upper, isUpper: true),
            ]
        }
        return try AvroField.partitions.value(rows)
    }

    /// Returns the positions of the manifests to merge, which are none until the table has many small ones.
    static func mergeable(_ manifests: [AvroRecord], in metadata: TableMetadata) -> [Int] {
        guard metadata.properties["commit.manifest-merge.enabled"]?.lowercased() != "false" else { return [] }
        var left = Self.mergeLimit
        left.bytes = min(left.bytes, metadata.setting("commit.manifest.target-size-bytes", or: .max))
        let sizes = manifests.map {
            (entries: $0.number(.addedFiles) + $0.number(.existingFiles), bytes: $0.number(.manifestLength))
        }
        let small = manifests.indices.filter {
            manifests[$0].number(.manifestContent) == 0 && manifests[$0].number(.specID) == metadata.defaultSpecID
                && sizes[$0].entries <= left.entries / 2 && (0...left.bytes / 2).contains(sizes[$0].bytes)
        }
        guard small.count >= max(metadata.setting("commit.manifest.min-count-to-merge", or: 100), 2) else { return [] }
        return Array(small.reversed()).prefix { index in
            left = (left.entries - sizes[index].entries, left.bytes - sizes[index].bytes)
            return left.entries >= 0 && left.bytes >= 0
        }
    }

    /// Writes the live entries of manifests as one, and makes explicit the numbers that they inherited.
    func merge(_ manifests: [AvroRecord]) throws(QueryError) -> AvroRecord {
        let fields = AvroField.manifest(self.spec, version: 2)
        var entries: [AvroRecord] = []
        try self.table.readEntries(of: manifests, self.spec) { manifest, batch throws(QueryError) in
            let sequence = Scalar(manifest.number(.manifestSequence))
            for var entry in try batch.records(fields) {
                let inherits = entry.number(.status) == EntryStatus.added.rawValue || sequence == .int64(0)
                if entry[.snapshotID] == .null { entry[.snapshotID] = manifest[.addedSnapshot] }
                if entry[.sequence] == .null { entry[.sequence] = sequence }
                if entry[.fileSequence] == .null, inherits { entry[.fileSequence] = sequence }
                entry[.content] = Scalar(entry.number(.content))
                entries.append(entry)
            }
        }
        return try self.write(entries, as: .existing)
    }
}
