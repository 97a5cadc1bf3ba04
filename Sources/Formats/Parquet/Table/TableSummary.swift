internal import Columns
internal import ConnectorKit
internal import TableKit

/// The fields and statistics of a table, which are accumulated from the footers of its files.
struct TableSummary {
    /// The information that has been collected about one field.
    private struct Entry {
        let name: String
        var type = SQLType.null

        /// The file that determined the field's current type.
        var typeFile = ""
        var typeInFile = SQLType.null
        var isNullable = false

        /// The narrow type of each leaf, by the names of the members that lead to it.
        var narrow: [[String]: NarrowType] = [:]

        /// The error for a query that uses the field, if its types conflict.
        var conflict: QueryError?

        /// The range of the values, normalised by the type's unit so that it remains valid if the type is widened.
        var range: ClosedRange<Double>?
        var isRangeKnown = true
        var sample: ChunkSample?
    }

    private var entries: [Entry]
    private var rowCount = 0.0
    private var hasFiles = false
    private(set) var columnSets = ColumnSets()

    /// Whether a column was matched to a field whose name differs in case.
    ///
    /// A field that is added later may replace such a match.
    private var hasInexactMatch = false

    /// Whether the column matching for earlier files may be out of date, so that the summary must be rebuilt.
    private(set) var isStale = false

    /// Whether page headers are read to estimate the number of distinct values.
    var samplesChunks = true
    private var sampledRowCount = 0

    private let readsConflictsAsText: Bool

    init(names: [String] = [], readsConflictsAsText: Bool = false) {
        self.entries = names.map { Entry(name: $0) }
        self.readsConflictsAsText = readsConflictsAsText
    }

    var fields: [Field] {
        self.entries.map { entry in
            var field = Field(entry.name, entry.type, isNullable: entry.isNullable || entry.conflict != nil)
            field.narrow =
                Self.paths(in: entry.type).map { entry.narrow[$0] ?? .wide }.fitted(to: entry.type).unlessWide
            return field
        }
    }

    var conflicts: [QueryError?] { self.entries.map(\.conflict) }

    /// Returns the path of each leaf of a type, in a form that does not depend on the order of members.
    private static func paths(in type: SQLType) -> [[String]] {
        guard type.isNested else { return [[]] }
        return type.children.enumerated().flatMap { position, child in
            self.paths(in: child).map { [type.members?[position].name.lowercased() ?? "\(position)"] + $0 }
        }
    }

    var statistics: TableStatistics {
        let columns = self.entries.map { entry in
            let unit = Self.unit(of: entry.type)
            var range = entry.isRangeKnown ? entry.range : nil
            var distinct = entry.sample?.distinctCount(rowCount: self.rowCount, range: range)
            if let known = range, entry.type != .double {
                let (low, high) = ((known.lowerBound * unit).rounded(), (known.upperBound * unit).rounded())
                range = low...high
                distinct = distinct.map { min($0, high - low + 1) }
            }
            return ColumnStatistics(range: range, distinctCount: distinct, averageBytes: entry.sample?.averageBytes)
        }
        return TableStatistics(rowCount: self.rowCount, columns: columns)
    }

    private static let powersOfTen: [Double] = Leaf.powersOfTen.map { Double($0) }

    private static func unit(of type: SQLType) -> Double {
        type == .timestamp || type == .timestamptz
            ? Double(Interval.dayMicroseconds) : Self.powersOfTen[type.scale]
    }

    mutating func add(_ footer: Footer, of file: any ByteRangeFile) {
        let schema = footer.schema
        self.columnSets.add(schema.names)
        let headers = self.prefetchHeaders(footer, of: file)
        defer { extendLifetime(headers) }
        let sampled = self.samplesChunks && (file.remote == nil || headers != nil) ? file : nil
        var matches = schema.match(self.entries.map(\.name))
        let matched = Set(matches.compactMap { $0 })
        for column in schema.columns.indices where !matched.contains(column) {
            self.entries.append(Entry(name: schema.names[column], isNullable: self.hasFiles))
            matches.append(column)
            self.isStale = self.isStale || self.hasInexactMatch
        }
        for (index, column) in matches.enumerated() {
            guard let column else {
                self.entries[index].isNullable = true
                continue
            }
            if schema.names[column] != self.entries[index].name { self.hasInexactMatch = true }
            let type = schema.type(ofColumn: column)
            Self.widen(&self.entries[index], to: type, in: file.name, orToText: self.readsConflictsAsText)
            for (path, leaf) in zip(Self.paths(in: type), schema.leaves[schema.columns[column].leaves])
            where !leaf.isAlwaysNull {
                self.entries[index].narrow[path] = leaf.narrow.common(self.entries[index].narrow[path] ?? leaf.narrow)
            }
            Self.measure(&self.entries[index], column: column, footer, sampled)
        }
        self.rowCount += footer.rowGroups.reduce(0) { $0 + Double($1.rowCount) }
        self.hasFiles = true
    }

    /// Fetches the first page headers of a remote file's largest row group together, if it is worth sampling.
    private mutating func prefetchHeaders(_ footer: Footer, of file: any ByteRangeFile) -> (any Prefetch)? {
        guard self.samplesChunks, let remote = file.remote,
            let group = footer.rowGroups.max(by: { $0.rowCount < $1.rowCount }),
            group.rowCount > 2 * self.sampledRowCount
        else { return nil }
        self.sampledRowCount = group.rowCount
        let chunks = footer.schema.columns.indices.compactMap(footer.schema.flatLeaf).map { group.chunks[$0] }
        return remote.prefetch(
            chunks.map { PageStream.range(of: $0, dataEnd: footer.dataEnd).prefix(ChunkSample.windowBytes) }
        )
    }

    private static func widen(_ entry: inout Entry, to type: SQLType, in file: String, orToText: Bool) {
        guard entry.conflict == nil else { return }
        let hasText = Widening.hasText(entry.type) && Widening.hasText(type)
        guard let common = Widening.common(entry.type, type) ?? (orToText && hasText ? .text : nil) else {
            entry.conflict = QueryError(
                "type-conflict",
                "the column `\(entry.name)` is \(entry.typeInFile) in `\(entry.typeFile)`, but \(type) in `\(file)`",
                help: hasText
                    ? "set union_by_name => true to read the column as text"
                    : "read the files separately, cast the column, and combine the results with UNION ALL"
            )
            return
        }
        if common == .text { entry.isRangeKnown = false }
        if common != entry.type { (entry.type, entry.typeFile, entry.typeInFile) = (common, file, type) }
    }

    private static func measure(_ entry: inout Entry, column: Int, _ footer: Footer, _ file: (any ByteRangeFile)?) {
        let (node, type) = (footer.schema.columns[column], footer.schema.type(ofColumn: column))
        guard let leaf = footer.schema.flatLeaf(ofColumn: column), type != .null else {
            entry.isNullable = entry.isNullable || node.definitionLevel > 0 || type == .null
            return
        }
        var largest: (index: Int, rowCount: Int, range: ClosedRange<Double>?) = (0, 0, nil)
        for (index, group) in footer.rowGroups.enumerated() where group.rowCount > 0 {
            let nullCount = group.chunks[leaf].statistics.nullCount
            if node.definitionLevel > 0, nullCount != 0 { entry.isNullable = true }
            guard nullCount != group.rowCount else { continue }
            var range: ClosedRange<Double>?
            if type.storage != .bytes, let limits = footer.limits(ofLeaf: leaf, rowGroup: index, as: type),
                let low = limits.minimum.approximation, let high = limits.maximum.approximation
            {
                let (low, high) = (low / self.unit(of: type), high / self.unit(of: type))
                range = low...high
                entry.range = min(low, entry.range?.lowerBound ?? low)...max(high, entry.range?.upperBound ?? high)
            }
            if range == nil { entry.isRangeKnown = false }
            if group.rowCount > largest.rowCount { largest = (index, group.rowCount, range) }
        }
        // Sampling requires a read, so replace an existing sample only with a much larger one.
        if let file, largest.rowCount > 2 * (entry.sample?.rowCount ?? 0) {
            entry.sample = ChunkSample(footer, leaf: leaf, rowGroup: largest.index, range: largest.range, file)
        }
    }
}
