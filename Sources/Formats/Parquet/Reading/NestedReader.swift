internal import Columns

/// A reader that assembles the lists, maps and structures of one column in one row group, one level at a time.
///
/// Source: Melnik and others, "Dremel: Interactive Analysis of Web-Scale Datasets" (2010), section 4.
final class NestedReader {
    /// The maximum number of entries in all leaves of one batch, beyond which the file is rejected.
    private static let entryLimit = 32 << 20

    /// Lists whose elements are not encoded.
    struct Lists {
        /// For each list, the position after its last element.
        let ends: Selection
        let nulls: Buffer?
        let elementCount: Int

        /// The elements, with one column for each child of the list's projection.
        var columns: [Column] = []
    }

    /// The rows of the batch, or the elements of a list, for each of which a node has one value.
    private struct Scope {
        let count: Int

        /// An entry starts a value if it has at most this repetition level and at least this definition level.
        var repetition: UInt32 = 0
        var definition: UInt32 = 0
    }

    private let root: Projection
    private let leaves: [Int]
    private var entries: [Int: EntryReader] = [:]

    static var inconsistent: QueryError {
        .damaged("the definition and repetition levels of the nested column are inconsistent")
    }

    static var tooLarge: QueryError {
        .unsupported(
            "one batch of rows has more than \(self.entryLimit) nested values",
            help: "split the values into more rows, or do not select the column"
        )
    }

    init(_ root: Projection, leaves: [Int], chunks: [ChunkReader], rowCount: Int) {
        // To bound memory use, decode fewer entries per leaf if there are many leaves.
        let limit = min(max(65_536 / chunks.count, 64), ColumnBatch.rowLimit)
        self.root = root
        self.leaves = leaves
        for (leaf, chunk) in zip(leaves, chunks) {
            self.entries[leaf] = EntryReader(chunk, rowCount: rowCount, limit: limit)
        }
    }

    /// Reads a range of rows, or only the selected rows in that range.
    ///
    /// The range must not start before the end of a previously read range.
    func read(rows: Range<Int>, _ selection: Selection?) throws(QueryError) -> Column {
        try self.column(self.root, in: self.collect(rows: rows, selection))
    }

    /// Reads a range of rows of a list column, without encoding the elements.
    func lists(rows: Range<Int>) throws(QueryError) -> Lists {
        try self.parts(of: self.root, in: self.collect(rows: rows, nil))
    }

    private func collect(rows: Range<Int>, _ selection: Selection?) throws(QueryError) -> Scope {
        var left = Self.entryLimit
        for reader in self.leaves.compactMap({ self.entries[$0] }) {
            try reader.collect(rows: rows, selection, entryLimit: left)
            left -= reader.count
        }
        return Scope(count: selection?.count ?? rows.count)
    }

    private func column(_ projection: Projection, in scope: Scope) throws(QueryError) -> Column {
        guard let node = projection.node else {
            return Column(projection.type.storage, repeating: .null, count: scope.count)
        }
        guard node.kind != .leaf else {
            let values = try self.entries[node.leaves.lowerBound]?.values(from: scope.definition, as: projection.type)
            guard let values, values.count == scope.count else { throw Self.inconsistent }
            return values
        }
        let (parts, type) = (try self.parts(of: projection, in: scope), projection.assembled)
        var result = parts.columns[0]
        if node.kind != .list {
            let nulls = node.kind == .map ? nil : parts.nulls
            result = try .structures(of: parts.columns, type.children, count: result.count, nulls: nulls)
        }
        if let element = type.element {
            result = try ListElements(result, ends: parts.ends, nulls: parts.nulls).lists(of: element)
        }
        return projection.type.isNested ? result : try TextConversion.json(result, type)
    }

    /// Reads the NULLs and the children of a container, and also the lengths if it is a list or a map.
    private func parts(of projection: Projection, in scope: Scope) throws(QueryError) -> Lists {
        guard let node = projection.node, let entries = self.entries[projection.leaves[0]] else {
            preconditionFailure("a container that is read must have a leaf that is read")
        }
        let (repetition, definition) = (UInt32(node.repetitionLevel), UInt32(node.definitionLevel))
        let (repetitions, definitions, entryCount) = (entries.repetitions, entries.definitions, entries.count)
        var ends = Selection(capacity: entryCount)
        let nulls = Buffer(byteCount: entryCount)
        let (starts, flags) = (ends.rows, nulls.cells(UInt8.self))
        var (count, total): (Int, UInt32) = (0, 0)
        for index in 0..<entryCount {
            let (repeated, defined) = (repetitions[index], definitions[index])
            starts[count] = total
            flags[count] = defined < definition ? 1 : 0
            count &+= (repeated <= scope.repetition ? 1 : 0) & (defined >= scope.definition ? 1 : 0)
            total &+= (repeated <= repetition ? 1 : 0) & (defined > definition ? 1 : 0)
        }
        guard count == scope.count else { throw Self.inconsistent }
        (starts[count], ends.count) = (total, count)
        for index in 0..<count { starts[index] = starts[index &+ 1] }
        let hasNulls = withExtendedLifetime(nulls) { (0..<count).contains { flags[$0] != 0 } }
        let inner =
            node.kind == .structure
            ? scope : Scope(count: Int(total), repetition: repetition, definition: definition + 1)
        var lists = Lists(ends: ends, nulls: hasNulls ? nulls : nil, elementCount: inner.count)
        for child in projection.children { lists.columns.append(try self.column(child, in: inner)) }
        return lists
    }
}
