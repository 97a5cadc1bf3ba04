internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import ObjectStorage
internal import Parquet
internal import Synchronization

/// The listed files of a snapshot as Parquet tables, with the deletes that its readers share.
///
/// Isolation: any thread.
final class SnapshotScan: Sendable {
    /// The size of the loaded deletes at which all that no reader uses are discarded.
    private static let cacheBytes = 256 << 20

    /// The maximum size of one file of positions or one group of keys in memory, beyond which the scan fails.
    private static let deleteBytesLimit = 1 << 30

    private struct Cache {
        var positions: [String: [String: [Int64]]] = [:]
        var keys: [DeleteIndex.Group: DeletedKeys] = [:]
        var byteCount = 0
    }

    let request: FileListing.Request
    let listing: FileListing

    /// The columns of the schema, followed by the dropped columns that equality deletes still compare.
    let columns: [IdentifiedField]
    let data: ParquetTable
    private let numbers: [String: Int]
    private let opener: ByteRangeOpener
    private let cache = Mutex(Cache())

    init(_ request: FileListing.Request, _ description: ScanDescription) throws(QueryError) {
        let (table, schema) = (description.table, description.version.schema)
        let manifests =
            if request.snapshotID == description.version.snapshotID, let known = description.manifests { known } else {
                try table.manifests(of: request.snapshotID)
            }
        let listing = try FileListing(request, of: manifests, in: table, schema: schema)
        var columns = schema.columns
        for id in Set(listing.deletes.equalities.keys.flatMap(\.fieldIDs)).sorted() where columns.find(id) == nil {
            guard let older = table.metadata.lastColumns(with: id), let path = older.find(id) else {
                throw .damaged("equality deletes compare the unknown field \(id)")
            }
            columns.append(older[path.column])
            columns[columns.count - 1].name += " (with the dropped field \(id))"
            columns[columns.count - 1].isRequired = false
        }
        let objects = ObjectFiles()
        self.opener = { [sizes = listing.sizes, files = table.files] path throws(QueryError) in
            guard let size = sizes[path] else { throw QueryError.damaged("the snapshot has no file '\(path)'") }
            let (store, key) = try files.locate(path)
            var object = ObjectVersion(key: key, byteCount: Int64(size))
            object.isSizeRecorded = true
            return ConnectorFile(
                name: store.name(of: key),
                file: objects.open(object, in: store)
            )
        }
        (self.request, self.listing, self.columns) = (request, listing, columns)
        self.numbers = Dictionary(zip(listing.files.map(\.path), 0...)) { $1 }
        self.data = ParquetTable(listing.files.map(\.path), layout: columns, open: self.opener)
    }

    func file(at path: String) -> ListedFile? { self.numbers[path].map { self.listing.files[$0] } }

    /// Returns the sorted positions of a data file's deleted rows.
    func deletedPositions(of data: ListedFile) throws(QueryError) -> [Int64] {
        var all: [Int64] = []
        for file in self.listing.deletes.positionFiles(for: data) {
            all += try self.cache.withLock { cache throws(QueryError) -> [Int64] in
                if cache.positions[file.path] == nil {
                    if cache.byteCount > Self.cacheBytes { cache = Cache() }
                    let positions = try self.positions(in: file)
                    cache.positions[file.path] = positions
                    cache.byteCount += positions.reduce(0) { $0 + $1.key.utf8.count + 8 * $1.value.count }
                }
                return cache.positions[file.path]?[data.path] ?? []
            }
        }
        return all.sorted()
    }

    private func positions(in file: ListedFile) throws(QueryError) -> [String: [Int64]] {
        var (positions, byteCount) = ([String: [Int64]](), 0)
        try self.read([file], layout: DeleteIndex.positionColumns) { _, columns in
            let (paths, rows, count) = (columns[0].texts, columns[1].int64s, columns[0].count)
            var start = 0
            for end in 1...count where end == count || !paths[end].equals(paths[start]) {
                positions[paths.bytes(at: start).string, default: []] += (start..<end).lazy.map { rows[$0] }
                start = end
            }
            byteCount += 8 * count
            return byteCount
        }
        return positions
    }

    /// Returns the equality deletes that may apply to a data file.
    func deletedKeys(of data: ListedFile) throws(QueryError) -> [DeletedKeys] {
        try self.cache.withLock { cache throws(QueryError) -> [DeletedKeys] in
            let groups = self.listing.deletes.groups(for: data)
            for group in groups where cache.keys[group] == nil {
                if cache.byteCount > Self.cacheBytes {
                    cache = Cache(keys: cache.keys.filter { groups.contains($0.key) })
                }
                let keys = try self.keys(of: group)
                cache.keys[group] = keys
                cache.byteCount += keys.byteCount
            }
            return groups.compactMap { cache.keys[$0] }
        }
    }

    private func keys(of group: DeleteIndex.Group) throws(QueryError) -> DeletedKeys {
        let paths = group.fieldIDs.compactMap(self.columns.find)
        let used = Set(paths.map(\.column)).sorted()
        var (keys, sequences) = (ColumnBuilder(.bytes), [Int]())
        try self.read(self.listing.deletes.equalities[group] ?? [], layout: used.map { self.columns[$0] }) {
            file,
            columns throws(QueryError) in
            keys.append(try DeletedKeys.keys(paths) { columns[used.firstIndex(of: $0) ?? 0] })
            sequences += repeatElement(file.sequence, count: columns[0].count)
            return keys.byteCount + 16 * sequences.count
        }
        return DeletedKeys(paths, keys: keys.column, sequences: sequences)
    }

    /// Calls `body` with each batch of some delete files; it returns the memory that it has used so far.
    private func read(
        _ files: [ListedFile],
        layout: [IdentifiedField],
        _ body: (ListedFile, [Column]) throws(QueryError) -> Int
    ) throws(QueryError) {
        let reader = ParquetTable(files.map(\.path), layout: layout, open: self.opener).makePositionedReader(
            for: ScanRequest(columns: Array(layout.indices))
        )
        let splits = files.enumerated().map {
            Split(id: SplitID(rawValue: $0), resource: $1.path, start: 0, end: nil, weightBytes: Int64($1.byteCount))
                .with(version: "")
        }
        try ReadAhead().visit(splits) { split throws(QueryError) in
            try reader.open(TableSplit(resource: split.resource, start: 0, end: nil, weightBytes: split.weightBytes))
            if let missing = layout.indices.first(where: { !reader.stores($0) }) {
                throw .damaged("the delete file '\(split.resource)' has no column '\(layout[missing].name)'")
            }
            while try reader.advance() > 0 {
                let columns = try layout.indices.map { position throws(QueryError) in
                    try reader.column(position, rows: nil)
                }
                guard try body(files[split.id.rawValue], columns) <= Self.deleteBytesLimit else {
                    throw .unsupported(
                        "more than \(Self.deleteBytesLimit >> 20) MiB of deletes in one partition",
                        help: "compact the table"
                    )
                }
            }
        }
    }
}

/// A hash table of deleted keys, each with the sequence number of its latest deletion.
struct DeletedKeys: Sendable {
    let paths: [FieldPath]
    private let keys: Column
    private let sequences: [Int]

    /// The row of the key in each slot, or -1.
    private var slots: [Int32]

    /// Encodes the key of each row as bytes, in which NULL equals NULL.
    static func keys(_ paths: [FieldPath], column: (Int) throws(QueryError) -> Column) throws(QueryError) -> Column {
        let values = try paths.map { path throws(QueryError) in path.values(in: try column(path.column)) }
        return try .structures(of: values, paths.map(\.field.type), count: values[0].count)
    }

    init(_ paths: [FieldPath], keys: Column, sequences: [Int]) {
        (self.paths, self.keys, self.sequences) = (paths, keys, sequences)
        self.slots = Array(repeating: -1, count: 2 << (Int.bitWidth - keys.count.leadingZeroBitCount))
        let hashes = RowHashes(of: [keys], count: keys.count)
        defer { extendLifetime(hashes) }
        for row in 0..<keys.count {
            let slot = self.slot(of: keys.texts[row], hash: hashes.values[row])
            if self.slots[slot] < 0 || sequences[Int(self.slots[slot])] < sequences[row] {
                self.slots[slot] = Int32(row)
            }
        }
    }

    var byteCount: Int { self.keys.byteCount + 8 * self.sequences.count + 4 * self.slots.count }

    @inline(__always) private func slot(of key: TextView, hash: UInt64) -> Int {
        let (mask, known) = (self.slots.count - 1, self.keys.texts)
        var slot = Int(hash >> 32) & mask
        while self.slots[slot] >= 0, !known[Int(self.slots[slot])].equals(key) { slot = (slot + 1) & mask }
        return slot
    }

    /// Clears the flag of each row whose key was deleted after the given sequence number.
    func clear(_ flags: Cells<UInt8>, keys: Column, sequence: Int) {
        let hashes = RowHashes(of: [keys], count: keys.count)
        defer { extendLifetime(hashes) }
        let (texts, values) = (keys.texts, hashes.values)
        for row in 0..<keys.count {
            let found = Int(self.slots[self.slot(of: texts[row], hash: values[row])])
            if found >= 0, self.sequences[found] > sequence { flags[row] = 0 }
        }
    }
}
