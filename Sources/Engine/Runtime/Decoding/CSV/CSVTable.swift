internal import JobPlan

/// The columns of a CSV resource: their names, their types, and which of them are read.
struct CSVTable: ~Copyable {
    private let dialect: CSVDialect
    private let wanted: [CSVColumn]?

    /// The columns that a resource must have.
    let requiredNames: [String]
    private var layout: CSVLayout
    private var header = CSVHeader()

    /// The column types.
    ///
    /// This is not an optional, because unwrapping it would copy it for each cell.
    private var types: CSVColumnTypes
    private var hasTypes = false

    /// The names of the fields that are derived from the resource's path, and that may therefore be missing from its
    /// header.
    private let placeNames: [String]

    /// A sample of the first records, which is kept until the column names are known.
    private var sample: CSVSample?

    /// The storage for the column names.
    ///
    /// The keys of record maps point into it until the next header is read.
    private var text = ByteBuffer()
    private var keys: [Value] = []

    /// The index in the record of each selected column, or -1 if the column is missing.
    private var places: [Int] = []

    /// The expected number of fields in a record, or -1 if it is not yet known.
    private(set) var fieldCount = -1

    /// Whether each cell that is read must be validated, because its block may not be UTF-8.
    var checksText = false

    init(_ dialect: CSVDialect, _ wanted: [CSVColumn]?, placeNames: [String]) {
        self.dialect = dialect
        self.wanted = wanted
        self.placeNames = placeNames
        let required = dialect.requiredNames + (wanted ?? []).filter(\.isRequired).map(\.name)
        self.requiredNames = required.filter { !placeNames.contains($0) }
        self.layout = CSVLayout(dialect)
        self.types = CSVColumnTypes(dialect, names: [], wanted: nil, schema: nil, separator: 0)
    }

    var hasNames: Bool { !self.keys.isEmpty }

    /// Starts reading a resource from its first block.
    ///
    /// If `isMessage` is set, the resource is a single message, which is too small to sample.
    mutating func begin(_ layout: CSVLayout, of block: Bytes, isMessage: Bool, _ context: CSVContext) throws(CSVError) {
        self.layout = layout
        self.keys.removeAll()
        self.places.removeAll()
        self.header = CSVHeader()
        self.fieldCount = -1
        self.hasTypes = false
        self.sample = nil
        guard self.dialect.types != .text else { return }
        let needsSample = self.dialect.types == .inferred ? context.schema == nil : self.dialect.decimal == nil
        if needsSample, !isMessage {
            self.sample = CSVSample(block, of: layout, self.dialect, resource: context.resource)
        }
        guard !self.dialect.hasHeader else { return }
        var known = context.schema.map { Array($0.columns.keys) } ?? []
        if case .named(let types) = self.dialect.types { known = Array(types.keys) }
        let count = known.compactMap(CSVDialect.position).reduce(self.sample?.columnCount ?? 0) { max($0, $1 + 1) }
        try self.assignTypes(to: self.names(count: count), context)
    }

    /// Returns the names in the header, or the first `count` positional names if there is no header.
    func names(count: Int) -> [String] {
        self.dialect.hasHeader ? self.header.names : (0..<count).map { CSVHeader.positionalName($0) }
    }

    private mutating func assignTypes(to names: [String], _ context: CSVContext) throws(CSVError) {
        let separator = self.layout.syntax.separator
        let evidence = self.sample.take()?.evidence(names: names, separator: separator)
        let schema = evidence.map { TableSchema($0, decimal: self.dialect.decimal) } ?? context.schema
        let types = CSVColumnTypes(
            self.dialect,
            names: names,
            wanted: self.wanted,
            schema: schema,
            separator: separator
        )
        if let schema { try types.check(schema, warnings: context.warnings) }
        self.types = types
        self.hasTypes = true
    }

    mutating func readNames(
        _ record: CSVRecord,
        _ fields: borrowing CSVFieldList,
        offset: Int64,
        _ context: CSVContext
    ) throws(CSVError) {
        guard fields.count <= TableEvidence.columnLimit else { throw .tooManyColumns }
        guard record.bytes.isUTF8 else { throw .invalidText(column: nil) }
        for index in 0..<fields.count where !fields[index].isQuoted {
            let name = Int(fields[index].start)..<Int(fields[index].end)
            for place in name where record.bytes[place] == UInt8(ascii: "\r") {
                throw .bareCarriageReturn(offset: offset + Int64(place))
            }
        }
        let header = CSVHeader(record, of: fields, self.layout.syntax)
        for name in self.requiredNames where header.column(of: name) == nil {
            throw header.missing(name, separator: self.layout.syntax.separator)
        }
        if case .named(let types) = self.dialect.types {
            for name in types.keys.sorted() where header.column(of: name) == nil && !self.placeNames.contains(name) {
                throw .untypedColumn(name, names: header.names)
            }
        }
        if self.dialect.types != .text { try self.assignTypes(to: header.names, context) }
        self.header = header
        self.places = (self.wanted ?? []).map { header.column(of: $0.name) ?? -1 }
        self.text.removeAll()
        for name in header.names { self.text.append(utf8: name) }
        // Take the addresses after filling the buffer, because it may move as it grows.
        var start = 0
        for name in header.names {
            self.keys.append(Value(.string, text: self.text.slice(start, start + name.utf8.count)))
            start += name.utf8.count
        }
        self.fieldCount = header.names.count
    }

    enum Judgement {
        case record
        case nothing
        case wrong(CSVError)
    }

    /// Classifies a record whose field count differs from the header's, or any record in a file without a header.
    mutating func judge(_ record: CSVRecord, _ fields: borrowing CSVFieldList) -> Judgement {
        guard self.dialect.hasHeader, fields.count != self.fieldCount else {
            // Without a header, a record may have any number of fields, but most have as many as the previous one.
            self.fieldCount = fields.count
            return .record
        }
        // Some old editors append a control character as an end-of-file marker.
        if fields.count == 1, record.isBlank { return .nothing }
        if fields.count < self.fieldCount, self.dialect.allowsShortRows { return .record }
        var used = fields.count
        while used > self.fieldCount, fields[used - 1].start >= fields[used - 1].end { used -= 1 }
        if used == self.fieldCount { return .record }
        return .wrong(
            .fieldCount(expected: self.fieldCount, actual: fields.count, headerLine: self.layout.likelyHeaderLine)
        )
    }

    func value(
        of record: CSVRecord,
        _ fields: borrowing CSVFieldList,
        in arena: inout Arena
    ) throws(CSVError) -> Value {
        guard self.dialect.hasHeader else {
            guard let elements = arena.makeElements(fields.count) else { throw .outOfMemory }
            for index in 0..<fields.count { elements[index] = try self.cell(index, of: record, fields, in: &arena) }
            return Value(.list, of: elements)
        }
        let count = min(self.keys.count, fields.count)
        guard let pairs = arena.makeElements(2 * count) else { throw .outOfMemory }
        for index in 0..<count {
            pairs[2 * index] = self.keys[index]
            pairs[2 * index + 1] = try self.cell(index, of: record, fields, in: &arena)
        }
        return Value(.map, of: pairs)
    }

    @inline(__always)
    func value(
        ofColumn number: Int,
        of record: CSVRecord,
        _ fields: borrowing CSVFieldList,
        in arena: inout Arena
    ) throws(CSVError) -> Value {
        let place = self.places[number]
        guard place >= 0, place < fields.count else { return JSONFieldExtractor.absent }
        return try self.cell(place, of: record, fields, in: &arena)
    }

    @inline(__always)
    private func cell(
        _ index: Int,
        of record: CSVRecord,
        _ fields: borrowing CSVFieldList,
        in arena: inout Arena
    ) throws(CSVError) -> Value {
        var text = try record.value(of: fields[index], in: &arena)
        if self.layout.hasSpacedSeparators, index > 0, !fields[index].isQuoted { text = text.withoutLeadingSpaces }
        if self.checksText { try Self.check(text.text, column: index, among: self.header.names) }
        if self.layout.syntax.escapesFormulas, SpreadsheetFormula.isEscaped(text.text) {
            text = Value(.string, text: text.text.slice(1, text.count))
        }
        guard self.hasTypes else { return text }
        if text.count == 0, !fields[index].isQuoted { return .nil }
        return try self.types.value(text, column: index)
    }

    /// Validates a cell; this is static, because calling a method would copy the table for every cell.
    @inline(never)
    private static func check(_ cell: Bytes, column: Int, among names: [String]) throws(CSVError) {
        guard !cell.isUTF8 else { return }
        throw .invalidText(column: column < names.count ? names[column] : CSVHeader.positionalName(column))
    }
}

extension Value {
    fileprivate var withoutLeadingSpaces: Value {
        let text = self.text
        var start = 0
        while start < text.count, text[start] == UInt8(ascii: " ") { start += 1 }
        return Value(.string, text: text.slice(start, text.count))
    }
}

extension CSVRecord {
    /// Whether the record contains only spaces and control characters.
    fileprivate var isBlank: Bool { unsafe self.bytes.buffer.allSatisfy { $0 <= UInt8(ascii: " ") } }
}
