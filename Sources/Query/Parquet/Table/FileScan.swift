internal import Columns

/// The scan of one Parquet file, which decides which row groups can be skipped.
struct FileScan {
    let footer: Footer

    /// The file's column index for each table field, with nil for fields that are missing from the file.
    let matches: [Int?]
    private let fields: [Field]
    private let bounds: [ColumnBound]

    /// The indexes of the leaf columns that store the requested columns.
    private let leaves: [Int]

    init(_ footer: Footer, named name: String, fields: [Field], _ request: ScanRequest) throws(QueryError) {
        let matches = footer.schema.match(fields.map(\.name))
        for index in request.columns + request.bounds.map(\.field) {
            guard let column = matches[index] else { continue }
            let (field, type) = (fields[index], footer.schema.type(ofColumn: column))
            guard Widening.common(type, field.type) != field.type else { continue }
            throw QueryError(
                "type-conflict",
                "the column `\(field.name)` is \(type) in `\(name)`, but \(field.type) in the table",
                help: "declare the column as \(type), and cast it in the query"
            )
        }
        self.footer = footer
        self.matches = matches
        self.fields = fields
        self.bounds = request.bounds
        self.leaves = request.columns.compactMap { matches[$0] }.flatMap { footer.schema.columns[$0].leaves }
    }

    /// Returns the compressed size of the requested columns, plus a small amount per row so that the weight is never 0.
    func weight(ofRowGroup index: Int) -> Int64 {
        let group = self.footer.rowGroups[index]
        let bytes = self.leaves.reduce(0) { min($0 + group.chunks[$1].compressedBytes, self.footer.source.fileSize) }
        return Int64(bytes + (group.rowCount + 7) / 8)
    }

    /// Estimates the memory that the requested text and nested columns take when they are decoded.
    func decodedBytes(ofRowGroup index: Int) -> Int {
        self.leaves.reduce(0) { total, position in
            let (leaf, chunk) = (self.footer.schema.leaves[position], self.footer.rowGroups[index].chunks[position])
            let expanded = min(chunk.valueBytes ?? 0, ColumnChunk.sizeLimit)
            let text = leaf.keepsBytes ? max(chunk.uncompressedBytes, expanded) : 0
            return min(total + text + (leaf.repetitionLevel > 0 ? chunk.entryCount * 16 : 0), ColumnChunk.sizeLimit)
        }
    }

    /// Returns false if the footer's statistics prove that no row in the row group can satisfy the scan's filters.
    func mayMatch(rowGroup index: Int) -> Bool {
        self.footer.rowGroups[index].rowCount > 0 && !self.bounds.contains { self.excludes($0, rowGroup: index) }
    }

    private func excludes(_ bound: ColumnBound, rowGroup index: Int) -> Bool {
        let (schema, group) = (self.footer.schema, self.footer.rowGroups[index])
        guard let column = self.matches[bound.field], schema.type(ofColumn: column) != .null else { return true }
        guard let leaf = schema.flatLeaf(ofColumn: column) else { return false }
        let statistics = group.chunks[leaf].statistics
        if statistics.nullCount == group.rowCount, schema.leaves[leaf].definitionLevel > 0 { return true }
        guard let limits = self.footer.limits(ofLeaf: leaf, rowGroup: index, as: self.fields[bound.field].type) else {
            return false
        }
        if bound.upper?.isLess(than: limits.minimum) == true { return true }
        guard let lower = bound.lower, limits.maximum.isLess(than: lower) else { return false }
        switch (limits.maximum, lower) {
        case (.double, _):
            // The stored maximum ignores NaN. NaN sorts above all other values, so only an upper bound can exclude it.
            if case .double(let upper) = bound.upper, !upper.isNaN { return true }
            return statistics.nanCount == 0
        case (.bytes(let maximum), .bytes(let lower)):
            // A writer may have truncated the maximum without rounding it up.
            return statistics.isMaximumExact || !lower.starts(with: maximum)
        default:
            return true
        }
    }
}
