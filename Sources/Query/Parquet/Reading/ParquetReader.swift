internal import Columns

/// A reader of the row groups of a ``ParquetTable``, which keeps at most one file open.
final class ParquetReader: TableReader {
    /// The target size of a decoded batch in bytes, so that batches of very wide rows have fewer rows.
    private static let batchBytes = 4 << 20

    /// The reader of one requested column in the current row group.
    private enum Source {
        case unopened
        case flat(ChunkReader)
        case nested(NestedReader)
    }

    private let table: ParquetTable
    private let request: ScanRequest
    private let workspace = Workspace()
    private let buffers: [PageBuffers]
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
        self.buffers = request.columns.map { _ in PageBuffers() }
    }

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
            let scan = try FileScan(footer, named: file.name, fields: self.table.fields, self.request)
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
        (self.sources, self.rows, self.groupRowCount, self.groupWeight) = ([], 0..<0, 0, 0)
    }

    func advance() throws(QueryError) -> Int {
        while self.rows.upperBound == self.groupRowCount {
            self.finishGroup()
            guard let scan = self.current?.scan, let group = self.pendingGroups.popFirst() else { return 0 }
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
        let field = self.table.fields[self.request.columns[position]]
        do throws(QueryError) {
            var column = try self.read(position, as: field.type, selection)
            if !field.isNullable, let flags = column.nullFlags {
                for row in 0..<column.count where flags[row] != 0 {
                    throw .damaged(
                        "the column contains a NULL, but it is declared NOT NULL or its statistics report no NULLs"
                    )
                }
                column.nulls = nil
            }
            return column
        } catch {
            throw error.located(file: self.current?.file.name ?? "", column: field.name, rowGroup: self.group)
        }
    }

    private func read(_ position: Int, as type: SQLType, _ selection: Selection?) throws(QueryError) -> Column {
        switch self.sources[position] {
        case .flat(let reader):
            let column = try reader.leaf.validated(reader.read(rows: self.rows, selection))
            return try Widening.convert(column, from: reader.leaf.type, to: type)
        case .nested(let reader):
            return try reader.read(rows: self.rows, selection)
        case .unopened:
            guard let (_, file, scan) = self.current, let index = scan.matches[self.request.columns[position]],
                scan.footer.schema.type(ofColumn: index) != .null
            else { return Column(type.storage, repeating: .null, count: selection?.count ?? self.rows.count) }
            let (footer, node) = (scan.footer, scan.footer.schema.columns[index])
            var readers: [ChunkReader] = []
            for leaf in node.leaves {
                let chunk = footer.rowGroups[self.group].chunks[leaf]
                let reader = ChunkReader(
                    footer.schema.leaves[leaf],
                    pages: try PageStream(chunk, in: file, dataEnd: footer.dataEnd),
                    entryCount: chunk.entryCount,
                    workspace: self.workspace,
                    buffers: readers.isEmpty ? self.buffers[position] : PageBuffers()
                )
                readers.append(reader)
            }
            self.sources[position] =
                node.kind == .leaf
                ? .flat(readers[0]) : .nested(try NestedReader(node, readers: readers, rowCount: self.groupRowCount))
            return try self.read(position, as: type, selection)
        }
    }

    func location(ofRow row: Int) -> String? {
        guard let (_, file, scan) = self.current, !self.rows.isEmpty else { return nil }
        return "\(file.name), row \(scan.footer.rowGroups[self.group].firstRow + self.rows.lowerBound + row + 1)"
    }
}
