internal import Columns
internal import ObjectStorage
internal import Parquet
internal import RecordCodecs
internal import WireFormat

/// The version of a table that all processes of a query read, and the estimates from which they plan.
struct ScanDescription: Sendable {
    /// The size of the manifests up to which all are read for the ranges of the columns.
    private static let sampledBytesLimit = 128 << 10

    let table: LoadedTable
    let version: TableVersion
    private(set) var rowCount = 0.0

    /// The ranges of the numeric columns, by field ID.
    private(set) var ranges: [Int: ClosedRange<Double>] = [:]

    /// The manifest list, if this process has read it.
    private(set) var manifests: [AvroRecord]?

    init(_ table: LoadedTable, _ version: TableVersion) throws(QueryError) {
        (self.table, self.version) = (table, version)
        self.manifests = try table.manifests(of: version.snapshotID)
        let data = self.manifests?.filter { $0.number(.manifestContent) == 0 } ?? []
        func total(_ field: AvroField) -> Double { data.reduce(0) { $0 + Double(max($1.number(field), 0)) } }
        self.rowCount = total(.addedRows) + total(.existingRows)
        guard total(.manifestLength) <= Double(Self.sampledBytesLimit) else { return }
        // Errors are left for the scan, which may not need the same manifests.
        self.ranges = (try? self.sampleRanges(data)) ?? [:]
    }

    private func sampleRanges(_ manifests: [AvroRecord]) throws(QueryError) -> [Int: ClosedRange<Double>] {
        let columns = self.version.schema.columns.filter { $0.type.storage == .int64 }.prefix(64)
        var ranges: [Int: ValueRange] = [:]
        for (id, group) in Dictionary(grouping: manifests, by: { $0.number(.specID) }) {
            try self.table.readEntries(of: group, self.table.metadata.spec(id, in: self.version.schema)) {
                _,
                batch throws(QueryError) in
                for column in columns {
                    for range in try batch.ranges(of: column) {
                        ranges[column.id] = ranges[column.id]?.union(range) ?? range
                    }
                }
            }
        }
        return ranges.compactMapValues { range in
            guard let lower = range.lower?.number, let upper = range.upper?.number, lower <= upper else { return nil }
            return Double(lower)...Double(upper)
        }
    }

    func encoded() throws(QueryError) -> [UInt8] {
        var document = self.table.metadata.document
        for name in ["snapshots", "snapshot-log", "metadata-log", "refs", "statistics", "partition-statistics"] {
            document[name] = nil
        }
        if let id = self.version.snapshotID { document["snapshots"] = .array([try self.table.metadata.snapshot(id)]) }
        document["current-snapshot-id"] = .count(self.version.snapshotID ?? -1)
        document["current-schema-id"] = .count(self.version.schema.id)
        var writer = MessageWriter()
        writer.write(document.text)
        writer.write(self.table.files.hasCatalogSettings)
        writer.write(self.table.files.move?.to ?? "")
        writer.write(self.rowCount)
        for (id, range) in self.ranges.sorted(by: { $0.key < $1.key }) {
            writer.write(id)
            writer.write(range.lowerBound)
            writer.write(range.upperBound)
        }
        return writer.bytes
    }

    init(_ bytes: [UInt8], of catalog: any Catalog, stores: any ObjectStores) throws(QueryError) {
        var reader = MessageReader(bytes)
        guard let text = try? reader.readBytes(), let hasSettings = try? reader.readFlag(),
            let moved = try? reader.readText(), let rowCount = try? reader.readDouble()
        else {
            throw QueryError(
                "different-plan",
                "the description of a table is invalid",
                help: "use the same version of Weir on all nodes"
            )
        }
        let metadata = try TableMetadata(JSONValue(parsing: text))
        var files = try hasSettings ? catalog.table().files : TableFiles(stores: stores)
        if !moved.isEmpty { files.move = (metadata.location, moved) }
        (self.table, self.version, self.rowCount) = (
            LoadedTable(metadata: metadata, path: "", files: files), metadata.current, rowCount
        )
        while let id = try? reader.read(Int.self), let lower = try? reader.readDouble(),
            let upper = try? reader.readDouble(), lower <= upper
        {
            self.ranges[id] = lower...upper
        }
    }
}
