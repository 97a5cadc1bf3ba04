internal import Columns
internal import ConnectorKit
internal import ObjectStorage
internal import Platform
internal import RecordCodecs
internal import WireFormat

/// The manifests of a snapshot that has not been committed yet.
struct StagedFiles: Sendable {
    /// The number of attempts after which a commit fails.
    private static let attemptLimit = 100
    private static let pauseMillisecondsLimit: Int64 = 2_500

    let tableUUID: String

    /// The table's schema when the files were written, and the fields that they fill if these are known.
    let schema: TableSchema
    var fields: [Field]?
    let attempt: CommitAttempt
    var manifests: [AvroRecord] = []
    var byteCount = 0

    var snapshotID: Int { self.attempt.snapshotID }

    static func randomID() -> Int { .random(in: 1...Int.max) }

    /// Appends the files to the table, unless the marker shows that this has already happened.
    ///
    /// No file is deleted after a failure, because the catalog may still apply a request whose response was lost.
    func commit(to catalog: any Catalog, marker: CommitMarker) throws(QueryError) {
        var last: (outcome: CommitOutcome, sequence: JSONValue?)?
        var doubt: QueryError?
        let history = marker.value == nil ? nil : SnapshotMarker(streamKey: marker.key)
        do throws(QueryError) {
            for attempt in 0...Self.attemptLimit {
                let table = try catalog.table()
                let sequence = table.metadata.document["last-sequence-number"]
                guard table.metadata.uuid == self.tableUUID else { throw .tableReplaced }
                try history?.check(table, in: catalog)
                guard var update = try marker.update(of: table.metadata.properties),
                    (try? table.metadata.snapshot(self.snapshotID)) == nil
                else { return }
                if case .refused(let error) = last?.outcome, last?.sequence == sequence { throw error }
                guard attempt < Self.attemptLimit else { break }
                guard ConnectorCaller.current?.isCancelled() != true else { throw .cancelled }
                try self.checkSchema(of: table, canRewrite: marker.value != nil)
                do throws(QueryError) { update.snapshot = try self.snapshot(of: table) } catch {
                    // Other writers may have expired the parent, and removed its manifests.
                    guard error.code == "missing-file",
                        try catalog.table().metadata.currentSnapshotID != table.metadata.currentSnapshotID
                    else { throw error }
                    continue
                }
                if let history { update.properties[history.key] = update.snapshot.map(SnapshotMarker.value) }
                let outcome = try catalog.commit(update, to: table)
                if case .committed = outcome { return SnapshotExpiry.run(after: table.metadata, in: catalog) }
                if case .unknown(let error) = outcome {
                    doubt = error
                    // The engine retries a stream's delivery, and reports the reason while it does.
                    if marker.value != nil { throw error }
                }
                last = (outcome, sequence)
                Wakeup().wait(milliseconds: .random(in: 1...min(20 << min(attempt, 10), Self.pauseMillisecondsLimit)))
            }
            throw doubt
                ?? QueryError("conflict", "other writers committed first \(Self.attemptLimit) times", cause: .transient)
        } catch var error {
            guard marker.value == nil else { throw error }
            if doubt != nil { error.help = "the rows were committed if the table has the property \(marker.key)" }
            if error.cause == .transient { error.cause = .permanent }
            throw error
        }
    }

    /// Throws if the files no longer fit the table, or if the schema has changed and the caller can write them again.
    private func checkSchema(of table: LoadedTable, canRewrite: Bool) throws(QueryError) {
        guard table.metadata.schema.id != self.schema.id else { return }
        let conflict = SchemaChange(from: self.schema, to: table.metadata.schema, writing: self.fields).conflict
        guard canRewrite || conflict != nil else { return }
        let detail = conflict.map { " (\($0))" } ?? ""
        let message =
            "its schema has changed\(detail) while the rows were being written, so they were not committed"
        throw QueryError(SchemaChange.code, message, cause: .transient)
    }

    /// Writes the manifest list of the snapshot that follows the table's current one.
    private func snapshot(of table: LoadedTable) throws(QueryError) -> JSONValue? {
        guard !self.manifests.isEmpty else { return nil }
        let (metadata, parentID) = (table.metadata, table.metadata.currentSnapshotID)
        let sequence = metadata.version == 1 ? 0 : try metadata.document.int("last-sequence-number") &+ 1
        var older = try table.manifests(of: parentID).map { Self.numbered($0, 0) }
        if case let merged = ManifestWriter.mergeable(older, in: metadata), let oldest = merged.first {
            let writer = ManifestWriter(
                table,
                try metadata.spec(metadata.defaultSpecID, in: metadata.schema),
                attempt: self.attempt
            )
            older[oldest] = Self.numbered(try writer.merge(merged.map { older[$0] }), sequence)
            for index in merged.dropFirst() { older.remove(at: index) }
        }
        let header = [
            "snapshot-id": String(self.snapshotID), "parent-snapshot-id": parentID.map { String($0) } ?? "null",
            "sequence-number": String(sequence), "format-version": String(metadata.version),
        ]
        let path = "\(metadata.folder("metadata"))/snap-\(self.snapshotID)-1-\(String.randomUUID()).avro"
        let all = self.manifests.reversed().map { Self.numbered($0, sequence) } + older
        try table.files.put(Self.list(all, version: metadata.version, header: header), at: path)
        // The log of snapshots must stay in order even if another writer's clock is ahead.
        let time = max(
            Int(SystemWallClock().millisecondsSince1970),
            try metadata.document.int("last-updated-ms", or: 0) &+ 1
        )
        let summary = JSONValue(properties: self.summary(after: try parentID.map(metadata.snapshot)))
        return JSONValue([
            "snapshot-id": .count(self.snapshotID), "parent-snapshot-id": parentID.map { JSONValue.count($0) },
            "sequence-number": metadata.version == 1 ? nil : JSONValue.count(sequence), "timestamp-ms": .count(time),
            "manifest-list": .string(path), "summary": summary, "schema-id": .count(metadata.schema.id),
        ])
    }

    /// Returns the entry of a manifest with the fields of format version 2 that it lacks.
    private static func numbered(_ manifest: AvroRecord, _ sequence: Int) -> AvroRecord {
        var manifest = manifest
        manifest[.manifestContent] = Scalar(manifest.number(.manifestContent))
        for field in [AvroField.manifestSequence, .minimumSequence] where manifest[field] == .null {
            manifest[field] = Scalar(sequence)
        }
        return manifest
    }

    private static func list(
        _ manifests: [AvroRecord],
        version: Int,
        header: [String: String]
    ) throws(QueryError) -> [UInt8] {
        let fields = AvroField.manifestList(version: version)
        return try AvroRecord.file(
            manifests,
            fields: fields,
            declaring: AvroField.record("manifest_file", fields),
            metadata: header
        )
    }

    private func summary(after parent: JSONValue?) -> [String: String] {
        func total(_ field: AvroField) -> Int { self.manifests.reduce(0) { $0 &+ $1.number(field) } }
        let added = ["data-files": total(.addedFiles), "records": total(.addedRows), "files-size": self.byteCount]
        var summary = ["operation": "append", "engine-name": "weir"]
        for name in added.keys + ["delete-files", "position-deletes", "equality-deletes"] {
            let earlier = parent == nil ? 0 : parent?["summary"]?["total-" + name]?.integerValue
            summary["added-" + name] = added[name].map { String($0) }
            summary["total-" + name] = earlier.map { String($0 &+ added[name, default: 0]) }
        }
        return summary
    }

    /// Returns a text that carries the manifests to another process, which is a manifest list in Latin-1.
    func token() throws(QueryError) -> String {
        String(
            String.UnicodeScalarView(try Self.list(self.manifests, version: 1, header: [:]).map { Unicode.Scalar($0) })
        )
    }

    /// Throws if another process has written a manifest to a disk that this one does not share.
    func checkAreVisible(in table: LoadedTable) throws(QueryError) {
        for path in self.manifests.compactMap({ $0[.manifestPath].string }) where ObjectURL(path) == nil {
            if try table.files.exists(path) { continue }
            throw QueryError(
                "unsupported",
                "a worker wrote '\(path)' on another machine",
                help: "keep the table in a bucket or on a shared disk"
            )
        }
    }

    mutating func add(_ parts: [SinkPart]) throws(QueryError) {
        let reader = AvroRecords()
        for part in parts.sorted(by: { $0.partition < $1.partition }) {
            self.byteCount += Int(part.bytes)
            try reader.read(part.token.unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) }) {
                batch throws(QueryError) in
                self.manifests += try batch.records(reader.fields)
            }
        }
    }
}
