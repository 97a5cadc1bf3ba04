package import Columns
internal import ConnectorKit
private import Synchronization
package import TableKit

/// A table that consists of Parquet files, whose columns are matched by name.
///
/// The table keeps no file open. A split is a range of consecutive row groups, identified by their numbers.
package final class ParquetTable: MemberTable {
    /// A function that receives a warning and the name of its column, possibly many times and from any thread.
    package typealias Warn = @Sendable (_ text: String, _ column: String) -> Void

    /// The size of the cache of parsed footers.
    ///
    /// A footer that does not fit is parsed again whenever it is needed.
    private static let footerCacheBytes = 16 << 20

    /// The number of rows up to which consecutive row groups are combined into one split.
    private static let splitRowCount = 65_536
    private static let splitBytes: Int64 = 4 << 20

    package let summary: String
    package let fields: [Field]
    package let statistics: TableStatistics

    /// The table's files, in row order.
    ///
    /// Another process can recreate the table from this list.
    package let files: [ParquetFileVersion]

    /// The fields without those that ``members`` adds.
    let storedFields: [Field]
    let members: MemberScan

    /// Whether a column whose types conflict between files is read as text instead of causing an error.
    let readsConflictsAsText: Bool
    private let conflicts: [QueryError?]
    private let warn: Warn
    private let rounding: AcceptedRounding

    /// The columns of the examined files, unless they are united by name.
    private let columnSets: ColumnSets
    private let versions: [String: ParquetFileVersion]
    let opener: ByteRangeOpener
    private let cache: Mutex<FooterCache>

    /// The check for the files that were not examined when the table was created, if there are any.
    private let sample: SampledSchema?

    /// A footer cache that keeps the footers of the first files, up to its capacity, plus the most recently used
    /// footer.
    ///
    /// Scans visit the files in order, so evicting the oldest footer would evict each one before its next use.
    private struct FooterCache {
        private var kept: [String: Footer] = [:]
        private var byteCount = 0
        private var recent: (path: String, footer: Footer)?

        subscript(path: String) -> Footer? {
            self.kept[path] ?? (self.recent?.path == path ? self.recent?.footer : nil)
        }

        mutating func insert(_ footer: Footer, for path: String) {
            self.recent = (path, footer)
            guard self.kept[path] == nil, self.byteCount + footer.byteCount <= ParquetTable.footerCacheBytes else {
                return
            }
            self.kept[path] = footer
            self.byteCount += footer.byteCount
        }
    }

    /// Creates a table by reading the footers of all files.
    ///
    /// Throws if a file is not valid Parquet. Conflicting types of a column are reported only if it is scanned.
    ///
    /// If `isSampled` is true, only the first and the last file are read, so that a scan can skip most footers.
    package convenience init(
        files paths: [String],
        summary: String,
        readsNestedAsJSON: Bool = false,
        readsConflictsAsText: Bool = false,
        isSampled: Bool = false,
        rounding: AcceptedRounding = AcceptedRounding(),
        open: @escaping ByteRangeOpener,
        warn: @escaping Warn = { _, _ in }
    ) throws(QueryError) {
        var (table, cache) = (TableSummary(), FooterCache())
        var files = paths.map { ParquetFileVersion(path: $0) }
        let examined = paths.indices.filter { !isSampled || $0 == 0 || $0 == paths.count - 1 }
        // The second pass is needed only if a file has column names that differ only in case.
        for pass in 0..<2 where pass == 0 || table.isStale {
            table = TableSummary(names: table.fields.map(\.name), readsConflictsAsText: readsConflictsAsText)
            table.samplesChunks = !readsNestedAsJSON
            try Self.visit(examined.map { paths[$0] }, open: open) { position, _ throws(QueryError) in
                let (index, path) = (examined[position], paths[examined[position]])
                let file = try open(path)
                let footer = try Self.footer(of: file, files[index], cached: cache[path], rounding)
                table.add(footer, of: file)
                cache.insert(footer, for: path)
                files[index] = ParquetFileVersion(path: path, size: file.size, footerChecksum: footer.source.checksum)
            }
        }
        guard !table.fields.isEmpty else {
            throw QueryError("no-columns", "cannot read \(summary): it has no columns", help: "check the path")
        }
        var fields = table.fields.map {
            readsNestedAsJSON && $0.type.isNested ? Field($0.name, .json, isNullable: $0.isNullable) : $0
        }
        var statistics = table.statistics
        let sample = examined.count < paths.count ? SampledSchema(table) : nil
        if sample != nil {
            let sizes = try paths.map { path throws(QueryError) in Double(try open(path).size) }
            statistics.rowCount *= sizes.reduce(0, +) / examined.reduce(0) { $0 + sizes[$1] }
            for index in fields.indices { (fields[index].isNullable, statistics.columns[index].range) = (true, nil) }
        }
        self.init(
            files,
            summary,
            fields,
            statistics,
            open,
            cache,
            warn,
            conflicts: table.conflicts,
            readsConflictsAsText: readsConflictsAsText,
            rounding: rounding,
            columnSets: readsConflictsAsText ? ColumnSets() : table.columnSets,
            sample: sample
        )
    }

    /// Creates a table whose fields are known, without reading any file.
    ///
    /// A worker process passes the `files`, `fields` and `statistics` of the table that planned the query.
    package convenience init(
        files: [ParquetFileVersion],
        summary: String,
        fields: [Field],
        statistics: TableStatistics,
        readsConflictsAsText: Bool = false,
        rounding: AcceptedRounding = AcceptedRounding(),
        open: @escaping ByteRangeOpener,
        warn: @escaping Warn = { _, _ in }
    ) {
        self.init(
            files,
            summary,
            fields,
            statistics,
            open,
            FooterCache(),
            warn,
            conflicts: fields.map { _ in nil },
            readsConflictsAsText: readsConflictsAsText,
            rounding: rounding
        )
    }

    private init(
        _ files: [ParquetFileVersion],
        _ summary: String,
        _ fields: [Field],
        _ statistics: TableStatistics,
        _ open: @escaping ByteRangeOpener,
        _ cache: FooterCache,
        _ warn: @escaping Warn,
        conflicts: [QueryError?],
        readsConflictsAsText: Bool,
        rounding: AcceptedRounding,
        columnSets: ColumnSets = ColumnSets(),
        sample: SampledSchema? = nil,
        members: MemberScan = MemberScan()
    ) {
        self.files = files
        self.versions = Dictionary(files.map { ($0.path, $0) }) { first, _ in first }
        self.summary = summary
        let position = members.unnested == nil ? [] : [Field("ordinality", .bigint, isNullable: false)]
        self.fields = fields + members.parts.map { $0.described(in: fields) } + position
        self.storedFields = fields
        self.members = members
        self.conflicts = conflicts
        self.readsConflictsAsText = readsConflictsAsText
        (self.rounding, self.columnSets, self.sample) = (rounding, columnSets, sample)
        self.warn = warn
        self.statistics = statistics
        self.opener = open
        self.cache = Mutex(cache)
    }

    package func separatesMembers(of field: Int) -> Bool {
        self.fields.count == self.storedFields.count
    }

    package func adding(_ scan: MemberScan) -> any Table {
        var statistics = self.statistics
        statistics.rowCount *= scan.elementsPerRow
        statistics.columns += repeatElement(
            ColumnStatistics(),
            count: scan.parts.count + (scan.unnested == nil ? 0 : 1)
        )
        return ParquetTable(
            self.files,
            self.summary,
            self.storedFields,
            statistics,
            self.opener,
            self.cache.withLock { $0 },
            self.warn,
            conflicts: self.conflicts,
            readsConflictsAsText: self.readsConflictsAsText,
            rounding: self.rounding,
            columnSets: self.columnSets,
            sample: self.sample,
            members: scan
        )
    }

    func hasFooter(of path: String) -> Bool { self.cache.withLock { $0[path] != nil } }

    func conflict(in field: Int) -> QueryError? { self.conflicts[field] }

    /// Returns the origin of a field, or nil for the position of an unnested element.
    func part(_ field: Int) -> MemberScan.Part? {
        let added = field - self.storedFields.count
        return added < 0 ? MemberScan.Part(field: field) : self.members.parts.dropFirst(added).first
    }

    /// Returns whether a field is an unnested element or a part of one.
    func isOfElements(_ field: Int) -> Bool {
        guard let list = self.members.unnested, let part = self.part(field) else { return false }
        return part.field == list.field && part.path.starts(with: list.path + [0])
    }

    /// Opens the chunk of a leaf column in a row group.
    func reader(
        ofLeaf index: Int,
        rowGroup: Int,
        in opened: (file: any ByteRangeFile, footer: Footer),
        _ workspace: Workspace,
        _ buffers: PageBuffers = PageBuffers(),
        readerCount: Int = 1
    ) throws(QueryError) -> ChunkReader {
        let (file, footer) = opened
        let chunk = footer.rowGroups[rowGroup].chunks[index]
        let leaf = footer.schema.leaves[index]
        let end = PageStream.range(of: chunk, dataEnd: footer.dataEnd).upperBound
        let view = file.remote.map {
            ConnectorFile(name: file.name, file: $0.sequential(upTo: end, readerCount: readerCount))
        }
        let pages = try PageStream(chunk, in: view ?? file, dataEnd: footer.dataEnd)
        return ChunkReader(leaf, pages: pages, entryCount: chunk.entryCount, workspace: workspace, buffers: buffers)
    }

    package func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        var splits: [TableSplit] = []
        let parts: [MemberScan.Part?] = (request.columns + request.bounds.map(\.field)).map(self.part)
        let used: [String] = (parts + [self.members.unnested]).compactMap {
            $0.map { self.storedFields[$0.field].name }
        }
        var sample = self.sample
        let paths = self.files.map(\.path).filter { request.resources?.contains($0) ?? true }
        try Self.visit(paths, open: self.opener, isCached: self.hasFooter) { position, version throws(QueryError) in
            let path = paths[position]
            try sample?.check(self.open(path), of: self, request)
            let footer =
                if let footer = self.cache.withLock({ $0[path] }) { footer } else { try self.open(path).footer }
            try self.columnSets.check(footer.schema.names, of: path, used: used)
            let scan = try FileScan(footer, named: path, of: self, request)
            for time in scan.integerTimes { self.warn(time.sqlWarning(file: path), time.column) }
            var rowCount = 0
            for index in footer.rowGroups.indices where scan.mayMatch(rowGroup: index) {
                var (start, weight) = (Int64(index), scan.weight(ofRowGroup: index))
                var ranges: [Int: ValueRange] = [:]
                for field in request.describedFields { ranges[field] = scan.range(of: field, rowGroup: index) }
                if rowCount > 0, rowCount < Self.splitRowCount, let last = splits.last, last.end == start,
                    last.weightBytes < Self.splitBytes
                {
                    (start, weight) = (last.start, weight + last.weightBytes)
                    ranges.merge(splits.removeLast().ranges) { $0.union($1) }
                } else {
                    rowCount = 0
                }
                rowCount += footer.rowGroups[index].rowCount
                splits.append(
                    TableSplit(
                        resource: path,
                        start: start,
                        end: Int64(index + 1),
                        weightBytes: weight,
                        version: version
                    )
                )
                splits[splits.count - 1].ranges = ranges
            }
        }
        return splits
    }

    /// Returns the durations and periods that a scan reads from a file whose splits have been listed.
    package func integerTimes(in path: String, for request: ScanRequest) -> [IntegerTime] {
        guard let footer = self.cache.withLock({ $0[path] }) else { return [] }
        return (try? FileScan(footer, named: path, of: self, request))?.integerTimes ?? []
    }

    /// Returns the zero-based range of a split's rows within its file.
    package func rows(of split: TableSplit) throws(QueryError) -> Range<Int64> {
        let cached = self.cache.withLock { $0[split.resource] }
        let footer = if let cached { cached } else { try self.open(split.resource).footer }
        let count = { (end: Int64) in footer.rowGroups.prefix(Int(end)).reduce(Int64(0)) { $0 + Int64($1.rowCount) } }
        return count(split.start)..<count(split.end ?? .max)
    }

    package func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        self.members.unnested == nil ? ParquetReader(self, request) : UnnestingReader(self, request)
    }

    /// Opens a file and verifies that it has not changed since it was listed.
    func open(_ path: String) throws(QueryError) -> (file: any ByteRangeFile, footer: Footer) {
        let file = try self.opener(path)
        let version = self.versions[path] ?? ParquetFileVersion(path: path)
        let footer = try Self.footer(of: file, version, cached: self.cache.withLock { $0[path] }, self.rounding)
        self.cache.withLock { $0.insert(footer, for: path) }
        return (file, footer)
    }

    private static func footer(
        of file: any ByteRangeFile,
        _ version: ParquetFileVersion,
        cached: Footer?,
        _ rounding: AcceptedRounding
    ) throws(QueryError) -> Footer {
        guard version.size ?? file.size == file.size else { throw self.changed(file.name) }
        // Each read of a remote file checks its version.
        if let cached, let remote = file.remote, cached.source.version == remote.version { return cached }
        let tail = file.remote.map { $0.prefetch([self.tail(of: $0)]) }
        defer { extendLifetime(tail) }
        let bytes: FooterBytes
        do {
            bytes = try FooterBytes(file)
        } catch {
            throw error.located(file: file.name)
        }
        guard version.footerChecksum ?? cached?.source.checksum ?? bytes.checksum == bytes.checksum else {
            throw self.changed(file.name)
        }
        if let cached, cached.source.fileSize == bytes.fileSize { return cached }
        return try Footer(bytes, fileName: file.name, layout: (file as? IdentifiedFile)?.layout, rounding: rounding)
    }

    static func changed(_ name: String) -> QueryError {
        QueryError(
            "file-changed",
            "cannot read `\(name)`: the file has changed since the query was planned",
            help: "run the query again after the file has been written completely",
            cause: .permanent
        )
    }
}
