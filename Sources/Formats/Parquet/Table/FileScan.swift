internal import Columns

/// The scan of one Parquet file, which decides which row groups can be skipped.
struct FileScan {
    let footer: Footer

    /// The projection of each field that is requested or has a bound.
    private(set) var projections: [Int: Projection] = [:]

    /// The unnested list, whose children are the requested parts of its elements.
    private(set) var list: Projection?
    private let bounds: [ColumnBound]
    private let storedFieldCount: Int

    /// The indexes of the leaf columns that store the requested columns.
    private(set) var leaves: [Int] = []

    init(_ footer: Footer, named name: String, of table: ParquetTable, _ request: ScanRequest) throws(QueryError) {
        let (schema, matches) = (footer.schema, footer.schema.match(table.storedFields.map(\.name)))
        func project(_ part: MemberScan.Part) throws(QueryError) -> Projection {
            let (field, column) = (table.storedFields[part.field], matches[part.field])
            if !schema.isConformed, let type = column.map(schema.type(ofColumn:)),
                Widening.common(field.type, type) != field.type,
                !(table.readsConflictsAsText && field.type == .text && Widening.hasText(type))
            {
                throw table.conflict(in: part.field)
                    ?? QueryError(
                        "type-conflict",
                        "the column `\(field.name)` is \(type) in `\(name)`, but \(field.type) in the table",
                        help: "declare the column as \(type), and cast it in the query"
                    )
            }
            let node = column.map { schema.columns[$0] }
            return Projection(node, as: field.type, path: part.path, used: part.used, schema)
        }
        self.footer = footer
        self.bounds = request.bounds
        self.storedFieldCount = table.storedFields.count
        for index in request.columns + request.bounds.map(\.field) {
            if let part = table.part(index) { self.projections[index] = try project(part) }
        }
        if let part = table.members.unnested {
            var list = try project(part)
            list.children = request.columns.filter(table.isOfElements).compactMap { self.projections[$0] }
            self.list = list
        }
        let outer = request.columns.filter { !table.isOfElements($0) }.compactMap { self.projections[$0] }
        self.leaves = outer.flatMap(\.leaves) + (self.list?.leaves ?? [])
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
        self.footer.rowGroups[index].rowCount > 0
            && self.bounds.allSatisfy { self.range(of: $0.field, rowGroup: index).maySatisfy($0) }
    }

    func range(of field: Int, rowGroup index: Int) -> ValueRange {
        guard let projection = self.projections[field] else { return ValueRange() }
        guard let node = projection.node else { return ValueRange(constant: .null) }
        guard node.kind == .leaf, projection.type != .json else { return ValueRange() }
        var range = self.footer.range(ofLeaf: node.leaves.lowerBound, rowGroup: index, as: projection.type)
        // Writers disagree on whether the NULL count of a member includes the rows in which its parent is NULL.
        if field >= self.storedFieldCount { range.nullCount = nil }
        return range
    }
}
