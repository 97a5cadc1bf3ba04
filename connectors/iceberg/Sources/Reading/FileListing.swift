internal import Columns
internal import Parquet

/// A partition of one spec.
struct Partition: Hashable, Sendable {
    let specID: Int

    /// The values, in which doubles are replaced by their bits so that NaN equals itself.
    private let values: [Scalar]

    init(specID: Int, _ values: [Scalar]) {
        self.specID = specID
        self.values = values.map {
            if case .double(let value) = $0 { .int128(Int128((value.isNaN ? .nan : value).bitPattern)) } else { $0 }
        }
    }
}

/// A data file or a delete file of a snapshot.
struct ListedFile: Sendable {
    let path: String
    let byteCount: Int
    let rowCount: Int
    let sequence: Int
    let partition: Partition

    /// The values of the columns by which the file is partitioned and which it need not store, by field ID.
    var constants: [Int: Scalar] = [:]
    var ranges: [Int: ValueRange] = [:]
}

/// The files of a snapshot that may contain rows within some bounds, and the delete files that apply to them.
struct FileListing: Sendable {
    /// The arguments of a listing, in which fields are identified by their IDs.
    struct Request: Hashable {
        var snapshotID: Int?
        var bounds: [ColumnBound] = []
        var described: [Int] = []
    }

    private(set) var files: [ListedFile] = []
    private(set) var deletes = DeleteIndex()

    /// The sizes of the data files and the delete files.
    private(set) var sizes: [String: Int] = [:]

    init(_ request: Request, of manifests: [AvroRecord], in table: LoadedTable, schema: TableSchema) throws(QueryError)
    {
        // Writers put new manifests first, so the reverse order is close to the order of insertion.
        let groups = Dictionary(grouping: manifests.reversed()) { $0.number(.specID) }
        for (id, group) in groups.sorted(by: { $0.key < $1.key }) {
            let spec = try table.metadata.spec(id, in: schema)
            let (bounds, fields) = (spec.project(request.bounds), spec.fields.map { AvroField($0) })
            try table.readEntries(of: group.filter { Self.mayMatch($0, spec, bounds) }, spec) {
                manifest,
                batch throws(QueryError) in
                for bound in bounds {
                    let values = try batch.column(fields[bound.field])
                    batch.keep { ValueRange(constant: values[$0]).maySatisfy(bound) }
                }
                guard batch.count > 0 else { return }
                if manifest.number(.manifestContent) == 0 {
                    try self.addData(&batch, of: manifest, spec, request, schema)
                } else {
                    try self.deletes.add(self.entries(batch, of: manifest, spec), batch, isGlobal: !spec.isPartitioned)
                }
            }
        }
    }

    private static func mayMatch(_ manifest: AvroRecord, _ spec: PartitionSpec, _ bounds: [ColumnBound]) -> Bool {
        let summaries = bounds.isEmpty ? [] : AvroField.partitions.rows(of: manifest[.partitions])
        return summaries.count != spec.fields.count
            || bounds.allSatisfy { bound in
                let (summary, type) = (summaries[bound.field], spec.fields[bound.field].result)
                return type.range(
                    lower: summary[2].data,
                    upper: summary[3].data,
                    mayHaveNaN: summary[1] != .boolean(false)
                ).maySatisfy(bound)
            }
    }

    private mutating func addData(
        _ batch: inout AvroRecords.Batch,
        of manifest: AvroRecord,
        _ spec: PartitionSpec,
        _ request: Request,
        _ schema: TableSchema
    ) throws(QueryError) {
        guard try batch.column(.content).scalars.allSatisfy({ $0.number ?? 0 == 0 }) else {
            throw .damaged("a manifest of data files lists a delete file")
        }
        let stored = schema.columns.filter { column in
            !spec.fields.contains { $0.transform == .identity && $0.source.id == column.id }
        }
        for bound in request.bounds {
            guard let column = stored.first(where: { $0.id == bound.field }) else { continue }
            let ranges = try batch.ranges(of: column)
            batch.keep { ranges[$0].maySatisfy(bound) }
        }
        var files = try self.entries(batch, of: manifest, spec)
        for column in stored where request.described.contains(column.id) {
            for (row, range) in try batch.ranges(of: column).enumerated() { files[row].ranges[column.id] = range }
        }
        self.files += files
    }

    private mutating func entries(
        _ batch: AvroRecords.Batch,
        of manifest: AvroRecord,
        _ spec: PartitionSpec
    ) throws(QueryError) -> [ListedFile] {
        guard max(self.files.count, self.sizes.count) <= LoadedTable.entryLimit else {
            throw .unsupported(
                "scans of more than \(LoadedTable.entryLimit) files",
                help: "add a filter, or compact the table"
            )
        }
        let fields = spec.fields.map { AvroField($0) }
        var files: [ListedFile] = []
        for entry in try batch.records([.path, .format, .recordCount, .fileBytes, .sequence, .fileKey] + fields) {
            guard let path = entry[.path].string, let format = entry[.format].string?.uppercased(),
                (0..<1 << 40).contains(entry.number(.fileBytes))
            else {
                throw .damaged("a file has no path, format or valid size")
            }
            guard format == "PARQUET" else {
                throw .unsupported("files in the format \(format.prefix(20))", help: "rewrite '\(path)' as Parquet")
            }
            guard entry[.fileKey].data?.isEmpty != false else { throw .unsupported("encrypted data files") }
            let values = fields.map { entry[$0] }
            var file = ListedFile(
                path: path,
                byteCount: entry.number(.fileBytes),
                rowCount: entry.number(.recordCount),
                sequence: entry[.sequence].number ?? manifest.number(.manifestSequence),
                partition: Partition(specID: spec.id, values)
            )
            for (field, value) in zip(spec.fields, values) where field.transform == .identity {
                file.constants[field.source.id] = value
            }
            self.sizes[path] = file.byteCount
            files.append(file)
        }
        return files
    }
}

/// The delete files of a scan, arranged by the data files to which they apply.
struct DeleteIndex: Sendable {
    /// The equality deletes that compare the same fields in one partition, or in all if it is nil.
    struct Group: Hashable {
        let partition: Partition?
        let fieldIDs: [Int]
    }

    /// The columns of a file of position deletes.
    static let positionColumns = [(2_147_483_546, "file_path", SQLType.text), (2_147_483_545, "pos", .bigint)].map {
        id,
        name,
        type in
        var column = IdentifiedField(id: id, name: name, type: type)
        (column.isRequired, column.aliases) = (true, [name])
        return column
    }

    private var positionsByPath: [String: [ListedFile]] = [:]
    private var positions: [Partition: [(file: ListedFile, paths: ValueRange)]] = [:]
    private var newestSequences: [Partition?: [[Int]: Int]] = [:]
    private(set) var equalities: [Group: [ListedFile]] = [:]

    fileprivate mutating func add(_ files: [ListedFile], _ batch: AvroRecords.Batch, isGlobal: Bool) throws(QueryError)
    {
        let (entries, paths) = try (
            batch.records([.content, .equalityIDs, .referencedFile]), batch.ranges(of: Self.positionColumns[0])
        )
        for (row, file) in files.enumerated() {
            let ids = AvroField.equalityIDs.rows(of: entries[row][.equalityIDs]).map { $0[0].number ?? -1 }.sorted()
            if entries[row].number(.content) == 2, !ids.isEmpty {
                let partition = isGlobal ? nil : file.partition
                self.equalities[Group(partition: partition, fieldIDs: ids), default: []].append(file)
                self.newestSequences[partition, default: [:]].merge([ids: file.sequence]) { max($0, $1) }
            } else if entries[row].number(.content) != 1 {
                throw .damaged("the delete file '\(file.path)' has neither positions nor equality fields")
            } else if let path = entries[row][.referencedFile].string
                ?? (paths[row].lower == paths[row].upper ? paths[row].lower?.string : nil)
            {
                self.positionsByPath[path, default: []].append(file)
            } else {
                self.positions[file.partition, default: []].append((file, paths[row]))
            }
        }
    }

    /// Returns the position deletes for a data file, which may be in the same commit.
    func positionFiles(for data: ListedFile) -> [ListedFile] {
        let path = ColumnBound(field: 0, lower: .text(data.path), upper: .text(data.path))
        let shared = self.positions[data.partition, default: []].filter { $0.paths.maySatisfy(path) }.map(\.file)
        return (shared + self.positionsByPath[data.path, default: []]).filter { $0.sequence >= data.sequence }
    }

    /// Returns the groups that have a delete file from a later commit than a data file.
    func groups(for data: ListedFile) -> [Group] {
        [data.partition, nil].flatMap { partition in
            self.newestSequences[partition, default: [:]].filter { $0.value > data.sequence }.map {
                Group(partition: partition, fieldIDs: $0.key)
            }
        }
    }
}
