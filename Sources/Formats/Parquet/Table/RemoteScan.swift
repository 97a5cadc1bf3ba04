package import Columns
package import ConnectorKit
internal import CoreTypes

extension ParquetTable {
    /// Returns the last bytes of a remote file, which usually contain the whole footer, or all of a small file.
    package static func tail(of file: any RemoteFile) -> Range<Int64> {
        let size = file.byteCount
        return (size <= 64 << 10 ? 0 : size - min(max(size / 512, 16 << 10), 1 << 20))..<size
    }

    /// Calls `body` with the index and version of each path, while the footers of later remote files are being fetched.
    static func visit(
        _ paths: [String],
        open: ByteRangeOpener,
        isCached: (String) -> Bool = { _ in false },
        _ body: (_ index: Int, _ version: String?) throws(QueryError) -> Void
    ) throws(QueryError) {
        let files = try paths.enumerated().map { index, path throws(QueryError) in
            Split(id: SplitID(rawValue: index), resource: path, start: 0, end: nil, weightBytes: 0)
                .with(
                    version: path.utf8.drop { $0 != UInt8(ascii: ":") }.starts(with: "://".utf8)
                        ? try open(path).remote?.version : nil
                )
        }
        let readAhead = ReadAhead()
        try readAhead.visit(files) { file throws(QueryError) in
            if file.version != nil, !isCached(file.resource) {
                readAhead.fill(from: file.resource) { next in
                    guard !isCached(next.resource), let remote = try? open(next.resource).remote else { return nil }
                    return ReadAhead.Request(remote, [self.tail(of: remote)])
                }
            }
            try body(file.id.rawValue, file.version)
        }
    }

    /// Returns the bytes that a scan of a split reads, leaving any error for that scan to report.
    package func ranges(of split: TableSplit, for request: ScanRequest) -> [Range<Int64>] {
        guard let footer = try? self.open(split.resource).footer,
            let scan = try? FileScan(footer, named: split.resource, of: self, request)
        else { return [] }
        return footer.rowGroups.indices.prefix(Int(max(split.end ?? .max, 0))).dropFirst(Int(max(split.start, 0)))
            .filter(scan.mayMatch).flatMap(scan.ranges)
    }
}

extension FileScan {
    /// Returns the bytes of the requested column chunks.
    func ranges(ofRowGroup index: Int) -> [Range<Int64>] {
        self.leaves.map { PageStream.range(of: self.footer.rowGroups[index].chunks[$0], dataEnd: self.footer.dataEnd) }
    }
}

/// The column chunks that a reader of remote files has fetched in advance.
struct ChunkPrefetcher {
    private var group: (any Prefetch)?

    /// The splits whose footers have been requested.
    private var awaited: Set<Split> = []

    mutating func finishGroup() { self.group = nil }

    /// Fetches the chunks of a row group, or their beginnings if they exceed the budget.
    ///
    /// It is called for the first read of a chunk, so a scan that needs only statistics fetches no data.
    mutating func fetch(rowGroup: Int, of file: any RemoteFile, _ scan: FileScan) {
        guard self.group == nil else { return }
        let budget = ReadAhead.current.map { $0.byteLimit / max($0.openCount, 1) } ?? ReadAhead.byteLimitDefault
        let ranges = scan.ranges(ofRowGroup: rowGroup)
        let isLarge = ranges.reduce(0) { $0 + $1.count } > budget
        self.group = file.prefetch(isLarge ? ranges.map { $0.prefix(budget / ranges.count) } : ranges)
    }

    /// Fetches the thread's next splits, or only their footers if `isReading` is false.
    mutating func fill(from path: String, of table: ParquetTable, _ request: ScanRequest, isReading: Bool) {
        guard let readAhead = ReadAhead.current else { return }
        readAhead.fill(from: path) { split in
            guard let file = try? table.opener(split.resource).remote else { return nil }
            let tail = table.hasFooter(of: split.resource) ? [] : [ParquetTable.tail(of: file)]
            guard isReading, !readAhead.isSampling, self.awaited.remove(split) != nil || tail.isEmpty else {
                if isReading { self.awaited.insert(split) }
                return tail.isEmpty ? nil : ReadAhead.Request(file, tail, isPreliminary: true)
            }
            let part = TableSplit(resource: split.resource, start: split.start, end: split.end, weightBytes: 0)
            return ReadAhead.Request(file, table.ranges(of: part, for: request) + tail)
        }
    }
}

/// A check that the scanned files of a table agree with the files from which its columns were inferred.
struct SampledSchema {
    private static let advice = "set union_by_name => true to infer the columns from all files"

    private var summary: TableSummary

    init(_ summary: TableSummary) {
        self.summary = summary
        self.summary.samplesChunks = false
    }

    /// Throws if a file needs a wider type for a used column, or if a scan of all columns would omit one.
    mutating func check(
        _ opened: (file: any ByteRangeFile, footer: Footer),
        of table: ParquetTable,
        _ request: ScanRequest
    ) throws(QueryError) {
        self.summary.add(opened.footer, of: opened.file)
        let (fields, name) = (self.summary.fields, opened.file.name)
        let parts = (request.columns + request.bounds.map(\.field)).map(table.part) + [table.members.unnested]
        for case let part? in parts {
            if let conflict = self.summary.conflicts[part.field] { throw conflict }
            let (own, known) = (fields[part.field], table.storedFields[part.field])
            guard own.type != known.type || own.narrow != known.narrow else { continue }
            let message = "the column `\(own.name)` has a wider type in `\(name)` than in the first and last files"
            throw QueryError("type-conflict", message, help: Self.advice)
        }
        guard fields.count > table.storedFields.count, table.storedFields.indices.allSatisfy(request.columns.contains)
        else { return }
        let column: String = fields[table.storedFields.count].name
        let message: String =
            "cannot read '\(name)': it has the column '\(column)', which the first and last files lack"
        throw QueryError("unknown-field", message, help: Self.advice)
    }
}
