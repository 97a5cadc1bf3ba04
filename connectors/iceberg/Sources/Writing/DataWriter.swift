internal import Columns
internal import ConnectorKit
internal import ObjectStorage
internal import Parquet
internal import Platform
internal import QueryEngine
internal import TableFormats
internal import TableKit

/// A writer of the data files of one schema, and of the manifests that list them.
///
/// It sorts rows by partition and encodes one file at a time, so its memory does not depend on the number of partitions.
final class DataWriter {
    static var context: OperatorContext {
        OperatorContext(sortBytes: 16 << 20, directory: LocalScratchSpace.standardDirectory)
    }

    /// The number of data files at which a manifest is written.
    private static let manifestEntryLimit = 4_096

    private struct OpenFile {
        let name: String
        let partition: [Scalar]
        let encoder: ParquetEncoder
        let start: Int
        var rowCount = 0
    }

    private let storages: [Storage]
    private(set) var byteCount = 0
    private let schema: TableSchema
    private let manifest: ManifestWriter
    private let objects: ObjectWriter
    private let folderKey: String
    private let sort: ExternalSort?
    private let fileBytes: Int
    private var options = ParquetEncoder.Options()
    private var file: OpenFile?
    private var entries: [AvroRecord] = []
    private var manifests: [AvroRecord] = []

    init(_ table: LoadedTable, schemaID: Int, attempt: CommitAttempt) throws(QueryError) {
        let metadata = table.metadata
        self.schema = try metadata.schema(schemaID)
        self.storages = self.schema.columns.map(\.type.storage)
        let spec = try metadata.spec(metadata.defaultSpecID, in: self.schema)
        self.manifest = ManifestWriter(table, spec, attempt: attempt)
        let (store, key) = try table.files.locate(metadata.folder("data") + "/")
        (self.objects, self.folderKey) = (ObjectWriter(store, publishes: true), key)
        self.fileBytes = metadata.setting("write.target-file-size-bytes", or: 512 << 20)
        let keys = spec.fields.map(\.result.type.storage)
        let order = SortSchema(
            storages: keys + self.storages,
            keys: Array(keys.indices),
            orders: keys.map { _ in KeyOrder() }
        )
        let context = Self.context
        self.sort =
            keys.isEmpty ? nil : ExternalSort(order, allowanceBytes: context.memory.operatorBytes, context: context)
        let codec = metadata.properties["write.parquet.compression-codec"]?.lowercased() ?? ""
        self.options.compression = codec == "uncompressed" ? .none : .init(rawValue: codec) ?? .zstd
        self.options.layout = self.schema.columns
    }

    func write(_ batch: ColumnBatch) throws(QueryError) {
        guard batch.count > 0 else { return }
        guard let sort = self.sort else { return try self.append(batch, to: []) }
        try sort.append(
            ColumnBatch(self.manifest.spec.keys(of: batch, in: self.schema) + batch.columns, count: batch.count)
        )
    }

    /// Writes the remaining files, and returns the entries for the manifest list.
    func finish() throws(QueryError) -> [AvroRecord] {
        let keyCount = self.manifest.spec.fields.count
        let next = try self.sort?.finish().read(Array(0..<keyCount + self.storages.count))
        while let batch = try next?() {
            guard ConnectorCaller.current?.isCancelled() != true else { throw .cancelled }
            let keys = Array(batch.columns.prefix(keyCount))
            let rows = ColumnBatch(Array(batch.columns.dropFirst(keyCount)), count: batch.count)
            let encoded = try Column.structures(
                of: keys,
                self.manifest.spec.fields.map(\.result.type),
                count: batch.count
            )
            defer { extendLifetime(encoded) }
            var start = 0
            for end in 1...batch.count where end == batch.count || !encoded.texts[end].equals(encoded.texts[start]) {
                try self.append(rows[start..<end], to: keys.map { $0[start] })
                start = end
            }
        }
        try self.closeFile()
        do { _ = try self.objects.finish() } catch { throw QueryError(error) }
        if !self.entries.isEmpty { self.manifests.append(try self.manifest.write(self.entries, as: .added)) }
        return self.manifests
    }

    func discard() { self.objects.discard() }

    private func append(_ rows: ColumnBatch, to partition: [Scalar]) throws(QueryError) {
        if let file = self.file,
            self.byteCount - file.start >= self.fileBytes
                || Partition(specID: 0, file.partition) != Partition(specID: 0, partition)
        {
            try self.closeFile()
        }
        if self.file == nil {
            let name = self.manifest.attempt.makeDataName()
            do { try self.objects.open(self.folderKey + name) } catch { throw QueryError(error) }
            let encoder = try ParquetEncoder(fields: self.schema.columns.map(\.field), options: self.options)
            self.file = OpenFile(name: name, partition: partition, encoder: encoder, start: self.byteCount)
        }
        try self.file?.encoder.encode(rows, to: self.send)
        self.file?.rowCount += rows.count
    }

    private func send(_ bytes: Bytes) throws(QueryError) {
        do { unsafe try self.objects.write(bytes.raw) } catch { throw QueryError(error) }
        self.byteCount += bytes.count
    }

    private func closeFile() throws(QueryError) {
        guard let file = self.file.take() else { return }
        try file.encoder.finish(to: self.send)
        var entry = try self.metrics(of: file)
        entry[.content] = .int64(0)
        entry[.snapshotID] = Scalar(self.manifest.snapshotID)
        entry[.path] = .text("\(self.manifest.table.metadata.folder("data"))/\(file.name)")
        entry[.format] = .text("PARQUET")
        entry[.recordCount] = Scalar(file.rowCount)
        entry[.fileBytes] = Scalar(self.byteCount - file.start)
        entry[.splitOffsets] = try AvroField.splitOffsets.value(
            file.encoder.metrics.rowGroupOffsets.map { [Scalar($0)] }
        )
        for (field, value) in zip(self.manifest.partition, file.partition) { entry[field] = value }
        self.entries.append(entry)
        guard self.entries.count == Self.manifestEntryLimit else { return }
        self.manifests.append(try self.manifest.write(exchange(&self.entries, with: []), as: .added))
    }

    private func metrics(of file: OpenFile) throws(QueryError) -> AvroRecord {
        let (properties, prefix) = (self.manifest.table.metadata.properties, "write.metadata.metrics.")
        let fields: [AvroField] = [.valueCounts, .nullCounts, .nanCounts, .lowerBounds, .upperBounds]
        var maps = fields.map { _ in [[Scalar]]() }
        for column in self.schema.columns {
            let mode = (properties["\(prefix)column.\(column.name)"] ?? properties[prefix + "default"])?.lowercased()
            guard mode != "none", let limits = file.encoder.metrics.columns[column.id] else { continue }
            var values = [
                Scalar(file.rowCount), Scalar(limits.nullCount),
                column.type == .double ? Scalar(limits.nanCount) : .null,
            ]
            if mode != "counts", limits.nanCount == 0 {
                values += [(limits.minimum, false), (limits.maximum, true)].map {
                    column.encoded(column.shortened($0, isUpper: $1), isUpper: $1)
                }
            }
            for (index, value) in values.enumerated() where value != .null {
                maps[index].append([Scalar(column.id), value])
            }
        }
        var entry = AvroRecord()
        for (field, map) in zip(fields, maps) { entry[field] = try field.value(map) }
        return entry
    }
}
