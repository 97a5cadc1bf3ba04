internal import Columns
internal import ConnectorKit
internal import Engine
internal import SQLBinder
internal import TableKit
internal import WireFormat

/// The columns and statistics of a text table, which are either derived from a sample or read from a serialised
/// description.
struct TextSchema: Sendable {
    var columns: [TextColumn]
    var statistics: TableStatistics

    /// Whether the user listed the columns, in which case other fields are deliberately ignored.
    var isDeclared: Bool
    var inference = InferenceNotes()

    /// The columns of the sampled CSV files, unless they are united by name.
    var columnSets = ColumnSets()

    private static let styles: [CSVNumberStyle] = [.plain, .point, .comma, .unclear]

    func write(to writer: inout MessageWriter) {
        writer.write(self.columns) { column, writer in
            column.field.write(to: &writer)
            writer.write(column.key)
            writer.write(column.isInferred)
            writer.write(column.styles.sorted { $0.key < $1.key }) { entry, writer in
                writer.write(entry.key)
                writer.write(UInt8(Self.styles.firstIndex(of: entry.value) ?? 0))
            }
        }
        self.statistics.write(to: &writer)
        writer.write(self.isDeclared)
    }

    /// Writes the parts that come last in a description, where earlier versions ignore them.
    func writeReadings(to writer: inout MessageWriter) {
        for text in self.columns.flatMap({ [$0.pattern, $0.refusal] }) {
            writer.write(text) { text, writer in writer.write(text) }
        }
        writer.write(self.columnSets.sets) { set, writer in
            writer.write(set.sorted()) { name, writer in writer.write(name) }
        }
    }

    mutating func readReadings(from reader: inout MessageReader) throws(MessageError) {
        guard reader.count > 0 else { return }
        let text = { (reader: inout MessageReader) throws(MessageError) -> String in try reader.readText() }
        for index in self.columns.indices {
            self.columns[index].pattern = try reader.readOptional(text)
            self.columns[index].refusal = try reader.readOptional(text)
        }
        for names in try reader.readArray({ reader throws(MessageError) in try reader.readArray(text) }) {
            self.columnSets.add(names)
        }
    }
}

extension TextSchema {
    /// The number of rows that is assumed for an input that cannot be sampled.
    private static let unknownRowCount = 1_000_000.0

    init(declaring fields: [Field], isDeclared: Bool) {
        self.columns = fields.map { TextColumn(field: $0, key: $0.name) }
        self.statistics = TableStatistics(rowCount: Self.unknownRowCount)
        self.isDeclared = isDeclared
    }

    static func noColumns(in input: TableInput) -> QueryError {
        let message = "cannot infer the columns of '\(input.summary)': it is empty"
        return QueryError("empty-input", message, help: "declare them, as in columns => {'id': 'BIGINT'}")
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.columns = try reader.readArray { reader throws(MessageError) in
            var column = TextColumn(field: try Field(from: &reader), key: try reader.readText())
            column.isInferred = try reader.readFlag()
            for _ in 0..<(try reader.read(UInt32.self)) {
                let (separator, style) = (try reader.read(UInt8.self), Int(try reader.read(UInt8.self)))
                guard style < Self.styles.count else { throw .invalid("a number format", offset: reader.position) }
                column.styles[separator] = Self.styles[style]
            }
            return column
        }
        self.statistics = try TableStatistics(from: &reader)
        self.isDeclared = try reader.readFlag()
    }
}

/// A table of CSV or JSON records.
final class TextTable: Table {
    let fields: [Field]
    let input: TableInput
    let schema: TextSchema
    let options: CellOptions
    let makeCellReader: @Sendable (CellRequest) -> any CellReader

    init(
        _ input: TableInput,
        schema: TextSchema,
        options: CellOptions,
        makeCellReader: @escaping @Sendable (CellRequest) -> any CellReader
    ) {
        self.fields = schema.columns.map(\.field)
        self.input = input
        self.schema = schema
        self.options = options
        self.makeCellReader = makeCellReader
    }

    var summary: String { self.input.summary }
    var statistics: TableStatistics { self.schema.statistics }
    var canBeScannedAgain: Bool { !self.input.skipsErrors }
    var skipsErrors: Bool { self.input.skipsErrors }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        for column in request.columns {
            try self.schema.columns[column].checkIsUnambiguous()
            guard let warning = self.schema.columns[column].warning else { continue }
            self.input.warnings.report(warning, about: "column \(column)")
        }
        let splits =
            if let bytes = request.splitBytes { try self.input.splits(ofBytes: bytes) } else { try self.input.splits() }
        return splits.map {
            TableSplit(
                resource: $0.resource,
                start: $0.start,
                end: $0.end,
                weightBytes: $0.weightBytes,
                version: $0.version
            )
        }
    }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        var cells = CellRequest(columns: request.columns, skipsErrors: self.input.skipsErrors)
        cells.reportsUnknownFields = !self.schema.isDeclared && request.columns.count == self.fields.count
        cells.usedCount = request.columns.count
        // All columns are checked, so that the set of skipped records does not depend on the query.
        if cells.skipsErrors { cells.columns += self.fields.indices.filter { !request.columns.contains($0) } }
        return TextTableReader(self, columns: cells.columns, cells: self.makeCellReader(cells))
    }
}

/// A reader that converts the cells of the requested columns and rows.
private final class TextTableReader: TableReader {
    private let table: TextTable
    private let columns: [TextColumn]
    private let cells: any CellReader
    private var converters: [CellConverter] = []
    private var resource = ""
    private var invalidCount: Int64 = 0

    /// The current batch's converted columns and valid rows, if malformed records are being skipped.
    private var checked: (columns: [Column], rows: Selection)?

    init(_ table: TextTable, columns: [Int], cells: any CellReader) {
        self.table = table
        self.columns = columns.map { table.schema.columns[$0] }
        self.cells = cells
    }

    var consumedBytes: Int64 { self.cells.consumedBytes }
    var rejectedCount: Int64 { self.cells.rejectedCount + self.invalidCount }

    func open(_ split: TableSplit) throws(QueryError) {
        self.resource = split.resource
        try self.cells.open(self.table.input.split(for: split))
        let separator = self.cells.separator
        self.converters = self.columns.map { CellConverter($0, options: self.table.options, separator: separator) }
    }

    func advance() throws(QueryError) -> Int {
        guard self.table.input.skipsErrors else { return try self.cells.advance() }
        while case let count = try self.cells.advance(), count > 0 {
            var isValid = [Bool](repeating: true, count: count)
            var columns: [Column] = []
            for position in self.columns.indices {
                let (values, invalidRows) = try self.converters[position].convert(self.cells.cells(position, rows: nil))
                for row in invalidRows { isValid[row] = false }
                columns.append(values)
            }
            let rows = Selection((0..<count).filter { isValid[$0] })
            self.invalidCount += Int64(count - rows.count)
            self.checked = (columns, rows)
            if rows.count > 0 { return rows.count }
        }
        return 0
    }

    func column(_ position: Int, rows: Selection?) throws(QueryError) -> Column {
        if let checked = self.checked {
            return checked.columns[position].gathered(rows.map(checked.rows.selecting) ?? checked.rows)
        }
        let cells = self.cells.cells(position, rows: rows)
        let (values, invalidRows) = try self.converters[position].convert(cells)
        guard let invalid = invalidRows.first else { return values }
        let place = self.location(ofRow: rows.map { Int($0.rows[invalid]) } ?? invalid) ?? self.resource
        throw self.error(in: cells, row: invalid, of: self.columns[position], at: place)
    }

    func location(ofRow row: Int) -> String? {
        let record = self.checked.map { Int($0.rows.rows[row]) } ?? row
        return self.table.input.location(of: self.cells.offset(ofRow: record), in: self.resource)
    }

    private func error(in cells: Column, row: Int, of column: TextColumn, at place: String) -> QueryError {
        let (name, type) = (column.field.name, column.field.type)
        let text = cells.texts.bytes(at: row)
        let message = "cannot read \(place): \(column.problem(with: text))"
        let skip = "set on_error => 'skip' to skip such records"
        guard text.count > 0 else { return QueryError("invalid-value", message, help: "remove NOT NULL, or \(skip)") }
        guard text.isUTF8 else {
            let help = "specify the encoding of the file, as in encoding => 'windows-1252'"
            return QueryError("invalid-value", message, help: help)
        }
        var help = "declare another type for the column"
        if column.isInferred {
            let isNumber = type == .bigint && !text.engineBytes.hasCodePrefix && Double(text.string) != nil
            let other = isNumber && text.count <= 15 ? "DOUBLE" : "TEXT"
            help =
                "declare the type, as in types => {'\(name)': '\(other)'}, set sample_size => -1 to sample all records"
        }
        if type == .date { help += ", set dateformat, as in '%d/%m/%Y'" }
        if type == .timestamp || type == .timestamptz { help += ", set timestampformat, as in '%d/%m/%Y %H:%M'" }
        if type.isNumeric, self.table.options.isLoose, text.array.contains(where: { $0 == 0x2C || $0 == 0x2E }) {
            help += ", set decimal_separator"
        }
        return QueryError("invalid-value", message, help: "\(help), or \(skip)")
    }
}
