internal import Columns
internal import Parquet
internal import RecordCodecs
internal import Synchronization

/// One snapshot of a table as the input of a job.
///
/// A split is a data file or some of its row groups. Its version is the ID of the snapshot, from whose manifests a
/// worker learns the file's size, partition and deletes.
final class ScannedTable: Table {
    /// The size up to which a file is one split, so that planning does not read its footer.
    private static let wholeFile = (rowCount: 131_072, bytes: 16 << 20)

    /// The number of listings that are kept, beyond which the oldest is discarded.
    private static let scanLimit = 8

    let summary: String
    let fields: [Field]

    /// The position of each field among the columns of the schema.
    let sources: [Int]
    private let description: ScanDescription
    private let scans = Mutex<[SnapshotScan]>([])

    init(_ description: ScanDescription, summary: String, fields: [Field]) throws(QueryError) {
        (self.description, self.summary, self.fields) = (description, summary, fields)
        self.sources = try Self.sources(of: fields, in: description.version.schema.columns)
    }

    static func sources(of fields: [Field], in columns: [IdentifiedField]) throws(QueryError) -> [Int] {
        try fields.map { field throws(QueryError) in
            let position = try columns.position(of: field.name)
            _ = try ExactCast(from: columns[position].type, to: field.type, of: field.name)
            return position
        }
    }

    func column(of field: Int) -> IdentifiedField { self.description.version.schema.columns[self.sources[field]] }

    /// Returns the ID of a field's column if it is read without a cast, so that its statistics apply.
    func plainID(of field: Int) -> Int? {
        self.column(of: field).type == self.fields[field].type ? self.column(of: field).id : nil
    }

    var statistics: TableStatistics {
        let columns = self.fields.indices.map {
            ColumnStatistics(range: self.plainID(of: $0).flatMap { self.description.ranges[$0] })
        }
        return TableStatistics(rowCount: self.description.rowCount, columns: columns)
    }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        try SnapshotReader(self, request)
    }

    private func listing(for request: ScanRequest) -> FileListing.Request {
        let bounds = request.bounds.compactMap { bound in
            self.plainID(of: bound.field).map { ColumnBound(field: $0, lower: bound.lower, upper: bound.upper) }
        }
        return FileListing.Request(
            snapshotID: self.description.version.snapshotID,
            bounds: bounds,
            described: request.describedFields.compactMap(self.plainID)
        )
    }

    private func scan(_ request: FileListing.Request, orWith path: String? = nil) throws(QueryError) -> SnapshotScan {
        try self.scans.withLock { scans throws(QueryError) -> SnapshotScan in
            let known = scans.last { $0.request.snapshotID == request.snapshotID && path.flatMap($0.file) != nil }
            if let known = scans.last(where: { $0.request == request }) ?? known { return known }
            let scan = try explaining("cannot read the \(self.summary)") { () throws(QueryError) in
                try SnapshotScan(request, self.description)
            }
            scans = scans.suffix(Self.scanLimit - 1) + [scan]
            return scan
        }
    }

    /// Finds the file of a split, which may have been listed in another process and with wider bounds.
    func file(of split: TableSplit, _ request: ScanRequest) throws(QueryError) -> (SnapshotScan, ListedFile) {
        let listing = self.listing(for: request)
        for bounds in [listing.bounds, []] {
            let snapshotID = split.version.flatMap { Int($0) } ?? listing.snapshotID
            let scan = try self.scan(
                FileListing.Request(snapshotID: snapshotID, bounds: bounds),
                orWith: split.resource
            )
            if let file = scan.file(at: split.resource) { return (scan, file) }
        }
        throw QueryError(
            "file-changed",
            "cannot read the \(self.summary): its snapshot has no file '\(split.resource)'"
        )
    }

    /// Returns the request for those columns, and the `added` ones, that are read from a file.
    func storedRequest(
        _ request: ScanRequest,
        adding added: [Int] = [],
        _ scan: SnapshotScan,
        constantIDs: some Collection<Int>
    ) -> ScanRequest {
        func isStored(_ column: Int) -> Bool { !constantIDs.contains(scan.columns[column].id) }
        var stored = ScanRequest(
            columns: Set(request.columns.map { self.sources[$0] } + added).filter(isStored).sorted()
        )
        for bound in request.bounds where self.plainID(of: bound.field) != nil && isStored(self.sources[bound.field]) {
            stored.bounds.append(ColumnBound(field: self.sources[bound.field], lower: bound.lower, upper: bound.upper))
        }
        stored.codedFields = Set(request.codedFields.map { self.sources[$0] })
        return stored
    }

    private func split(of file: ListedFile, part: TableSplit? = nil, _ request: ScanRequest) -> TableSplit {
        let weight = part?.weightBytes ?? Int64(file.byteCount / max(self.fields.count, 1) * request.columns.count + 1)
        let version = self.description.version.snapshotID.map { String($0) }
        var split = TableSplit(
            resource: file.path,
            start: part?.start ?? 0,
            end: part?.end,
            weightBytes: weight,
            version: version
        )
        for field in request.describedFields {
            guard let id = self.plainID(of: field) else { continue }
            split.ranges[field] = (file.constants[id].map(ValueRange.init(constant:)) ?? file.ranges[id])
        }
        return split
    }

    func partitions(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        try self.scan(self.listing(for: request)).listing.files.map { self.split(of: $0, request) }
    }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        let scan = try self.scan(self.listing(for: request))
        let files = scan.listing.files.filter { request.resources?.contains($0.path) != false }
        let large = files.filter { $0.rowCount > Self.wholeFile.rowCount || $0.byteCount > Self.wholeFile.bytes }
        var stored = self.storedRequest(request, scan, constantIDs: Set(large.flatMap(\.constants.keys)))
        stored.resources = Set(large.map(\.path))
        var parts = Dictionary(grouping: try scan.data.splits(for: stored), by: \.resource)
        return files.flatMap { file in
            guard stored.resources?.contains(file.path) == true else { return [self.split(of: file, request)] }
            return parts.removeValue(forKey: file.path)?.map { self.split(of: file, part: $0, request) } ?? []
        }
    }
}
