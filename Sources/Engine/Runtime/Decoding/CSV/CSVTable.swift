internal import JobPlan

/// The columns of one resource: names, types, and which are wanted.
struct CSVTable: ~Copyable {
    private let dialect: CSVDialect
    private let wanted: [CSVColumn]?

    /// Columns without which a resource is wrong.
    let requiredNames: [String]
    private var layout: CSVLayout
    private var header = CSVHeader()
    private var types: CSVColumnTypes?

    /// How the numbers of each column are written, where any are read.
    private var numberStyles: [CSVNumberStyle] = []

    /// The names' bytes: the keys of maps point at them until the next header is read.
    private var text = ByteBuffer()
    private var keys: [Value] = []

    /// For each wanted column its place, or -1 where there is none.
    private var places: [Int] = []

    /// How many fields a record has; -1 where that must be looked at.
    private(set) var fieldCount = -1

    init(_ dialect: CSVDialect, _ wanted: [CSVColumn]?) {
        self.dialect = dialect
        self.wanted = wanted
        self.requiredNames = dialect.requiredNames + (wanted ?? []).filter(\.isRequired).map(\.name)
        self.layout = CSVLayout(dialect)
    }

    var hasNames: Bool { !self.keys.isEmpty }

    /// Begins a resource with its first block.
    ///
    /// `isMessage`: Whether it is too small to show how it is written.
    mutating func begin(_ layout: CSVLayout, of block: Bytes, isMessage: Bool) {
        self.layout = layout
        self.keys.removeAll()
        self.places.removeAll()
        self.header = CSVHeader()
        self.fieldCount = -1
        self.types = nil
        self.numberStyles = []
        guard !isMessage, self.dialect.types != .text else { return }
        let sample = CSVSample(block, of: layout, hasHeader: self.dialect.hasHeader)
        self.numberStyles = sample.styles()
        if let decimal = self.dialect.decimal {
            self.numberStyles = self.numberStyles.map { _ in CSVNumberStyle(decimal: decimal) }
        }
        if self.dialect.types == .inferred {
            self.types = CSVColumnTypes(inferredFrom: sample, styles: self.numberStyles)
        }
    }

    mutating func readNames(_ record: CSVRecord, _ fields: borrowing CSVFieldList, offset: Int64) throws(CSVError) {
        for index in 0..<fields.count where !fields[index].isQuoted {
            let name = Int(fields[index].start)..<Int(fields[index].end)
            for place in name where record.bytes[place] == UInt8(ascii: "\r") {
                throw .bareCarriageReturn(offset: offset + Int64(place))
            }
        }
        let header = CSVHeader(record, of: fields)
        for name in self.requiredNames where header.column(of: name) == nil {
            throw header.missing(name, separator: self.layout.syntax.separator)
        }
        if case .named(let types) = self.dialect.types {
            let other = self.dialect.decimal.map { CSVNumberStyle(decimal: $0) } ?? .plain
            let missingCount = max(header.names.count - self.numberStyles.count, 0)
            let styles = self.numberStyles + Array(repeating: other, count: missingCount)
            self.types = try CSVColumnTypes(types, of: header, styles: styles)
        }
        self.header = header
        self.places = (self.wanted ?? []).map { header.column(of: $0.name) ?? -1 }
        self.text.removeAll()
        for name in header.names { self.text.append(utf8: name) }
        // Only now that the text no longer grows do its addresses stay.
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

    /// Says what a record is that has another number of fields than names, or none to compare with.
    mutating func judge(_ record: CSVRecord, _ fields: borrowing CSVFieldList) -> Judgement {
        guard self.dialect.hasHeader, fields.count != self.fieldCount else {
            // Lists may have any number; most have that of the one before.
            self.fieldCount = fields.count
            return .record
        }
        // Old editors end a file with a control character.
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
        if self.layout.hasSpacedSeparators, index > 0, !fields[index].isQuoted { text = text.withoutSpacesBefore }
        guard let types = self.types else { return text }
        return try types.value(text, column: index, of: self.header)
    }
}

extension Value {
    fileprivate var withoutSpacesBefore: Value {
        let text = self.text
        var start = 0
        while start < text.count, text[start] == UInt8(ascii: " ") { start += 1 }
        return Value(.string, text: text.slice(start, text.count))
    }
}

extension CSVRecord {
    /// Whether it has nothing but blanks and control characters.
    fileprivate var isBlank: Bool { unsafe self.bytes.buffer.allSatisfy { $0 <= UInt8(ascii: " ") } }
}
