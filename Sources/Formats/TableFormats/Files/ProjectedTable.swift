internal import Columns
internal import ConnectorKit
internal import Expressions
internal import SQLBinder

/// A table whose columns come from the contents of its files or from their paths.
final class ProjectedTable: Table {
    enum Origin: Sendable {
        /// A column stored in the files, which is cast if its type differs.
        case stored(Int)
        /// The value in a directory name of the form `key=value`.
        case folder(String)
        case fileName
    }

    let fields: [Field]
    fileprivate let origins: [Origin]
    fileprivate let stored: any Table
    private let source: any Source

    /// The files that are pruned by their paths before they are opened.
    private let remoteFiles: [String]

    init(_ stored: any Table, fields: [Field], origins: [Origin], source: any Source, remoteFiles: [String]) {
        self.fields = zip(fields, origins).map { field, origin in
            guard case .stored(let index) = origin else { return field }
            var field = field
            field.narrow = stored.fields[index].narrow.cast(from: stored.fields[index].type, to: field.type)
            return field
        }
        self.origins = origins
        self.stored = stored
        self.source = source
        self.remoteFiles = remoteFiles
    }

    var summary: String { self.stored.summary }
    var canBeScannedAgain: Bool { self.stored.canBeScannedAgain }
    var skipsErrors: Bool { self.stored.skipsErrors }

    var statistics: TableStatistics {
        var statistics = self.stored.statistics
        let known = statistics.columns
        guard !known.isEmpty else { return statistics }
        statistics.columns = self.fields.indices.map { self.unconverted($0).map { known[$0] } ?? ColumnStatistics() }
        return statistics
    }

    /// Returns the index of the file column for a field, or nil if there is none or it needs a cast.
    private func unconverted(_ field: Int) -> Int? {
        guard case .stored(let index) = self.origins[field] else { return nil }
        return self.stored.fields[index].type == self.fields[field].type ? index : nil
    }

    private func storedIndex(_ field: Int) -> Int? {
        if case .stored(let index) = self.origins[field] { index } else { nil }
    }

    private func storedRequest(for request: ScanRequest) -> ScanRequest {
        var stored = ScanRequest(
            columns: request.columns.compactMap(self.storedIndex),
            bounds: request.bounds.compactMap { bound in
                self.unconverted(bound.field).map { ColumnBound(field: $0, lower: bound.lower, upper: bound.upper) }
            }
        )
        stored.describedFields = request.describedFields.compactMap(self.unconverted)
        stored.codedFields = Set(request.codedFields.compactMap(self.storedIndex))
        return stored
    }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        var stored = self.storedRequest(for: request)
        (stored.resources, stored.splitBytes) = (request.resources, request.splitBytes)
        if stored.resources == nil, !self.remoteFiles.isEmpty {
            stored.resources = Set(try self.partitions(for: request).map(\.resource))
        }
        return try self.pruned(self.stored.splits(for: stored), for: request)
    }

    func partitions(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        try self.pruned(
            self.remoteFiles.map { TableSplit(resource: $0, start: 0, end: nil, weightBytes: 0) },
            for: request
        )
    }

    /// Removes the splits whose paths violate a bound, and adds the values of the paths to the ranges of the others.
    private func pruned(_ listed: [TableSplit], for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        var splits: [TableSplit] = []
        for var split in listed {
            var isRelevant = true
            for bound in request.bounds where isRelevant {
                guard let value = try self.pathValue(of: bound.field, in: split.resource) else { continue }
                isRelevant = ValueRange(constant: value).maySatisfy(bound)
            }
            guard isRelevant else { continue }
            var ranges: [Int: ValueRange] = [:]
            for field in request.describedFields {
                let stored = self.unconverted(field).flatMap { split.ranges[$0]?.checked(against: self.fields[field]) }
                ranges[field] = try self.pathValue(of: field, in: split.resource).map(ValueRange.init) ?? stored
            }
            split.ranges = ranges
            splits.append(split)
        }
        return splits
    }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        let reader = try self.stored.makeReader(for: self.storedRequest(for: request))
        return try ProjectedReader(self, request, reader: reader)
    }

    /// Returns the constant value that a field takes from a file's path, or nil if the field is stored in the file.
    fileprivate func pathValue(of index: Int, in resource: String) throws(QueryError) -> Scalar? {
        let field = self.fields[index]
        let text: String?
        switch self.origins[index] {
        case .stored: return nil
        case .fileName: text = resource
        case .folder(let key): text = self.source.folders(of: resource).first { $0.key == key }?.value
        }
        do throws(QueryError) {
            guard let text, !text.isEmpty || field.type.storage == .bytes else {
                return try self.checked(Column(.bytes, [.null]), of: field)[0]
            }
            return try TextConversion.parse(Column(.bytes, [.text(text)]), as: field.type, isLenient: false)[0]
        } catch {
            let message = "cannot take the column '\(field.name)' from the path '\(resource)': \(error.message)"
            throw QueryError("invalid-value", message, help: "declare another type for the column")
        }
    }

    fileprivate func checked(_ column: Column, of field: Field) throws(QueryError) -> Column {
        guard !field.isNullable, column.nulls != nil, (0..<column.count).contains(where: column.isNull) else {
            return column
        }
        throw QueryError("invalid-value", "it is declared NOT NULL, but has no value", help: "remove NOT NULL")
    }
}

extension ProjectedTable: MemberTable {
    func separatesMembers(of field: Int) -> Bool {
        self.unconverted(field).flatMap { (self.stored as? any MemberTable)?.separatesMembers(of: $0) } ?? false
    }

    func adding(_ scan: MemberScan) -> any Table {
        func translated(_ part: MemberScan.Part) -> MemberScan.Part {
            MemberScan.Part(field: self.unconverted(part.field) ?? part.field, path: part.path, used: part.used)
        }
        var inner = scan
        (inner.parts, inner.unnested) = (scan.parts.map(translated), scan.unnested.map(translated))
        let stored = (self.stored as? any MemberTable)?.adding(inner) ?? self.stored
        let added = self.stored.fields.count..<stored.fields.count
        let origins = self.origins + added.map { Origin.stored($0) }
        return ProjectedTable(
            stored,
            fields: self.fields + stored.fields[added],
            origins: origins,
            source: self.source,
            remoteFiles: self.remoteFiles
        )
    }
}

extension ProjectedTable: InferredTable {
    var inference: InferenceNotes {
        var notes = (self.stored as? any InferredTable)?.inference ?? InferenceNotes()
        for case (let field, .folder) in zip(self.fields, self.origins) where field.type == .text {
            notes.textFolders.insert(field.name.lowercased())
            notes.reasons[field.name.lowercased()] =
                "the column '\(field.name)' is the text of folder names; declare another type, as in hive_types => "
                + "{'\(field.name)': 'INTEGER'}"
        }
        return notes
    }
}

extension ProjectedTable: RejectingTable {
    func makeRejectionReader() throws(QueryError) -> (any RejectionReader)? {
        try (self.stored as? any RejectingTable)?.makeRejectionReader()
    }
}

private final class ProjectedReader: TableReader {
    private let table: ProjectedTable
    private let columns: [Int]
    private let codedFields: Set<Int>
    private let reader: any TableReader

    /// For each requested column, its index in the underlying table's scan request and the cast to apply, if any.
    private var stored: [(position: Int, cast: Evaluator?)] = []
    private var castRanges: [Int: RangeEvaluator] = [:]
    private var constants: [ColumnDictionary?] = []
    private var resource = ""
    private var count = 0

    init(_ table: ProjectedTable, _ request: ScanRequest, reader: any TableReader) throws(QueryError) {
        self.table = table
        self.columns = request.columns
        self.codedFields = request.codedFields
        self.reader = reader
        var position = 0
        for column in request.columns {
            self.stored.append((position, nil))
            guard case .stored(let index) = table.origins[column] else { continue }
            position += 1
            let (from, to) = (table.stored.fields[index].type, table.fields[column].type)
            guard from != to else { continue }
            let cast = try Expression.makeCast(.column(0, from), to: to)
            self.stored[self.stored.count - 1].cast = try Evaluator([cast])
            self.castRanges[self.stored.count - 1] = RangeEvaluator(cast)
        }
    }

    var rowGroups: (any RowGroupReader)? { self }
    var consumedBytes: Int64 { self.reader.consumedBytes }
    var rejectedCount: Int64 { self.reader.rejectedCount }

    func open(_ split: TableSplit) throws(QueryError) {
        self.resource = split.resource
        self.constants = try self.columns.map { column throws(QueryError) in
            try self.table.pathValue(of: column, in: split.resource).map {
                ColumnDictionary(Column(self.table.fields[column].type.storage, [$0]))
            }
        }
        try self.reader.open(split)
    }

    func advance() throws(QueryError) -> Int {
        self.count = try self.reader.advance()
        return self.count
    }

    func column(_ position: Int, rows: Selection?) throws(QueryError) -> Column {
        let field = self.table.fields[self.columns[position]]
        if let constant = self.constants[position] {
            var column = constant.repeatingFirst(count: rows?.count ?? self.count)
            if !self.codedFields.contains(self.columns[position]) { column.codes = nil }
            return column
        }
        let column = try self.reader.column(self.stored[position].position, rows: rows)
        do throws(QueryError) {
            let cast = self.stored[position].cast
            guard column.count > 0 else { return Column(field.type.storage, count: 0) }
            let converted = try cast?.evaluate(ColumnBatch([column], count: column.count))[0] ?? column
            return try self.table.checked(converted, of: field)
        } catch {
            let message = "cannot read the column '\(field.name)' of '\(self.resource)': \(error.message)"
            throw QueryError(error.code, message, help: error.help)
        }
    }

    func location(ofRow row: Int) -> String? { self.reader.location(ofRow: row) }
}

extension ProjectedReader: RowGroupReader {
    var startedGroupRowCount: Int? { self.reader.rowGroups?.startedGroupRowCount }

    func range(of position: Int) -> ValueRange {
        if let constant = self.constants[position] { return ValueRange(constant: constant.values[0]) }
        let range = self.reader.rowGroups?.range(of: self.stored[position].position) ?? ValueRange()
        let converted = self.castRanges[position]?.range { _ in range } ?? range
        return converted.checked(against: self.table.fields[self.columns[position]])
    }

    func dictionary(of position: Int, isRejectedBy rejects: (Column) -> Bool) -> Bool {
        guard self.constants[position] == nil, self.stored[position].cast == nil else { return false }
        return self.reader.rowGroups?.dictionary(of: self.stored[position].position, isRejectedBy: rejects) == true
    }

    func skipGroup() { self.reader.rowGroups?.skipGroup() }
}
