internal import Columns
internal import ConnectorKit

/// A reader of the row groups of a ``ParquetTable``, which keeps at most one file open.
final class ParquetReader: TableReader {
    /// The target size of a decoded batch in bytes, so that batches of very wide rows have fewer rows.
    private static let batchBytes = 4 << 20

    /// The reader of one requested column in the current row group.
    private enum Source {
        case unopened
        case flat(ChunkReader)
        /// A flat column whose values need validation or a wider type.
        case converted(ChunkReader)
        case nested(NestedReader)
        case json(NestedJSONReader)
    }

    private let table: ParquetTable
    private let request: ScanRequest
    private let workspace = Workspace()

    /// The buffers of each leaf, by the position of its column in the request and its position in that column.
    private var buffers: [[Int]: PageBuffers] = [:]
    private var prefetcher = ChunkPrefetcher()
    private var list: NestedReader?
    private var current: (path: String, file: any ByteRangeFile, scan: FileScan)?
    private var pendingGroups = 0..<0
    private var sources: [Source] = []
    private var group = 0
    private var groupRowCount = 0
    private var groupWeight: Int64 = 0
    private var batchRowLimit = ColumnBatch.rowLimit
    private var rows = 0..<0
    private var finishedWeight: Int64 = 0

    let rejectedCount: Int64 = 0

    init(_ table: ParquetTable, _ request: ScanRequest) {
        self.table = table
        self.request = request
    }

    var rowGroups: (any RowGroupReader)? { self }

    var consumedBytes: Int64 {
        let fraction = Double(self.rows.upperBound) / Double(max(self.groupRowCount, 1))
        return self.finishedWeight + Int64(Double(self.groupWeight) * fraction)
    }

    func open(_ split: TableSplit) throws(QueryError) {
        self.finishGroup()
        self.pendingGroups = 0..<0
        if self.current?.path != split.resource {
            self.current = nil
            let (file, footer) = try self.table.open(split.resource)
            let scan = try FileScan(footer, named: file.name, of: self.table, self.request)
            self.current = (split.resource, file, scan)
        }
        guard let (_, file, scan) = self.current else { return }
        let end = split.end ?? Int64(scan.footer.rowGroups.count)
        guard split.start >= 0, split.start <= end, end <= scan.footer.rowGroups.count else {
            throw ParquetTable.changed(file.name)
        }
        self.pendingGroups = Int(split.start)..<Int(end)
    }

    private func finishGroup() {
        self.finishedWeight = self.consumedBytes
        self.list = nil
        self.prefetcher.finishGroup()
        (self.sources, self.rows, self.groupRowCount, self.groupWeight) = ([], 0..<0, 0, 0)
    }

    func advance() throws(QueryError) -> Int {
        while self.rows.upperBound == self.groupRowCount {
            self.finishGroup()
            guard let (path, _, scan) = self.current else { return 0 }
            guard let group = self.pendingGroups.popFirst() else {
                self.prefetcher.fill(from: path, of: self.table, self.request, isReading: false)
                return 0
            }
            guard scan.mayMatch(rowGroup: group) else {
                self.finishedWeight += scan.weight(ofRowGroup: group)
                continue
            }
            self.group = group
            self.groupRowCount = scan.footer.rowGroups[group].rowCount
            self.groupWeight = scan.weight(ofRowGroup: group)
            self.sources = self.request.columns.map { _ in .unopened }
            let rowBytes = scan.decodedBytes(ofRowGroup: group) / max(self.groupRowCount, 1)
            self.batchRowLimit = min(max(Self.batchBytes / max(rowBytes, 1), 1), ColumnBatch.rowLimit)
        }
        self.rows = self.rows.upperBound..<min(self.rows.upperBound + self.batchRowLimit, self.groupRowCount)
        return self.rows.count
    }

    func column(_ position: Int, rows selection: Selection?) throws(QueryError) -> Column {
        do throws(QueryError) {
            var column = try self.read(position, selection)
            if let flags = column.nullFlags, !self.field(at: position).isNullable {
                for row in 0..<column.count where flags[row] != 0 {
                    throw .damaged(
                        "the column contains a NULL, but it is declared NOT NULL or its statistics report no NULLs"
                    )
                }
                column.nulls = nil
            }
            return column
        } catch {
            throw error.located(
                file: self.current?.file.name ?? "",
                column: self.field(at: position).name,
                rowGroup: self.group
            )
        }
    }

    private func field(at position: Int) -> Field { self.table.fields[self.request.columns[position]] }

    private func read(_ position: Int, _ selection: Selection?) throws(QueryError) -> Column {
        switch try self.source(at: position) {
        case .flat(let reader): return try reader.read(rows: self.rows, selection)
        case .converted(let reader):
            let column = try reader.read(rows: self.rows, selection)
            let type = self.field(at: position).type
            if type == .text, reader.leaf.type != .json { return Widening.text(column, of: reader.leaf) }
            var result = try Widening.convert(reader.leaf.validated(column), of: reader.leaf, to: type)
            result.codes = column.codes
            return result
        case .nested(let reader): return try reader.read(rows: self.rows, selection)
        case .json(let reader): return try reader.read(rows: self.rows, selection)
        case .unopened:
            let storage = self.field(at: position).type.storage
            return Column(storage, repeating: .null, count: selection?.count ?? self.rows.count)
        }
    }

    /// Returns the reader of a column, which stays unopened if the file does not have the column.
    private func source(at position: Int) throws(QueryError) -> Source {
        guard case .unopened = self.sources[position],
            let projection = self.current?.scan.projections[self.request.columns[position]], let node = projection.node
        else { return self.sources[position] }
        let type = self.field(at: position).type
        if node.kind == .leaf {
            let reader = try self.chunks(projection.leaves, for: position)[0]
            reader.keepsCodes = self.request.codedFields.contains(self.request.columns[position])
            self.sources[position] = reader.leaf.type == type && type != .json ? .flat(reader) : .converted(reader)
        } else if type.isNested {
            self.sources[position] = .nested(try self.nestedReader(projection, for: position))
        } else {
            let chunks = try self.chunks(Array(node.leaves), for: position)
            self.sources[position] = .json(try NestedJSONReader(node, readers: chunks, rowCount: self.groupRowCount))
        }
        return self.sources[position]
    }

    /// Returns the unnested lists of the current batch, or nil if the file does not have them.
    func elements() throws(QueryError) -> NestedReader.Lists? {
        guard let (_, file, scan) = self.current, let list = scan.list, let node = list.node else { return nil }
        do throws(QueryError) {
            if self.list == nil { self.list = try self.nestedReader(list, for: self.request.columns.count) }
            return try self.list?.lists(rows: self.rows)
        } catch {
            throw error.located(file: file.name, column: node.name, rowGroup: self.group)
        }
    }

    private func nestedReader(_ projection: Projection, for position: Int) throws(QueryError) -> NestedReader {
        let leaves = Set(projection.leaves).sorted()
        let chunks = try self.chunks(leaves, for: position)
        return NestedReader(projection, leaves: leaves, chunks: chunks, rowCount: self.groupRowCount)
    }

    private func chunks(_ leaves: [Int], for position: Int) throws(QueryError) -> [ChunkReader] {
        guard let (path, file, scan) = self.current else { return [] }
        if let remote = file.remote {
            self.prefetcher.fetch(rowGroup: self.group, of: remote, scan)
            self.prefetcher.fill(from: path, of: self.table, self.request, isReading: true)
        }
        return try leaves.enumerated().map { index, leaf throws(QueryError) in
            let buffers = self.buffers[[position, index]] ?? PageBuffers()
            self.buffers[[position, index]] = buffers
            return try self.table.reader(
                ofLeaf: leaf,
                rowGroup: self.group,
                in: (file, scan.footer),
                self.workspace,
                buffers,
                readerCount: scan.leaves.count
            )
        }
    }

    func location(ofRow row: Int) -> String? {
        guard let (_, file, scan) = self.current, !self.rows.isEmpty else { return nil }
        return "\(file.name), row \(scan.footer.rowGroups[self.group].firstRow + self.rows.lowerBound + row + 1)"
    }
}

extension ParquetReader: RowGroupReader {
    var startedGroupRowCount: Int? { self.rows.lowerBound == 0 ? self.groupRowCount : nil }

    func range(of position: Int) -> ValueRange {
        let range = self.current?.scan.range(of: self.request.columns[position], rowGroup: self.group)
        return range?.checked(against: self.field(at: position)) ?? ValueRange()
    }

    func dictionary(of position: Int, isRejectedBy rejects: (Column) -> Bool) -> Bool {
        // Errors are left for the scan to report.
        guard case .flat(let reader)? = try? self.source(at: position) else { return false }
        if self.range(of: position).mayHaveNulls, !rejects(Column(reader.leaf.type.storage, [.null])) { return false }
        return (try? reader.dictionary(isRejectedBy: rejects)) == true
    }

    func skipGroup() { self.rows = self.groupRowCount..<self.groupRowCount }
}

extension ParquetReader: PositionedReader {
    var firstRow: Int { (self.current?.scan.footer.rowGroups[self.group].firstRow ?? 0) + self.rows.lowerBound }

    func stores(_ position: Int) -> Bool { self.current?.scan.projections[self.request.columns[position]]?.node != nil }
}
