internal import JobPlan

/// The types of a resource's columns, and how their numbers are written.
struct CSVColumnTypes {
    private let types: [CSVCellType]
    private let styles: [CSVNumberStyle]
    private let isInferred: Bool

    /// What a program says of columns by their names; `styles` are those of all columns.
    init(_ types: [String: CSVCellType], of header: CSVHeader, styles: [CSVNumberStyle]) throws(CSVError) {
        for name in types.keys.sorted() where header.column(of: name) == nil {
            throw .untypedColumn(name, names: header.names)
        }
        var found = header.names.map { _ in CSVCellType.string }
        for (name, type) in types.sorted(by: { $0.key < $1.key }) {
            if let column = header.column(of: name) { found[column] = type }
        }
        self.types = found
        self.styles = styles
        self.isInferred = false
    }

    /// What the records at the beginning of a resource show: the type that all cells of a column have.
    init(inferredFrom sample: CSVSample, styles: [CSVNumberStyle]) {
        var found: [CSVCellType?] = []
        sample.forEachCell { column, text in
            while found.count <= column { found.append(nil) }
            found[column] = CSVCellType.common(found[column], to: text, styles[column])
        }
        self.types = found.map { $0 ?? .string }
        self.styles = styles
        self.isInferred = true
    }

    /// The value of a cell, which is nil where it is empty and isn't text.
    @inline(__always)
    func value(_ text: Value, column: Int, of header: CSVHeader) throws(CSVError) -> Value {
        guard column < self.types.count, self.types[column] != .string else { return text }
        let cell = text.text.trimmed
        guard cell.count > 0 else { return .nil }
        let style = column < self.styles.count ? self.styles[column] : .plain
        if let value = self.types[column].value(of: cell, style, isInferred: self.isInferred) { return value }
        if cell.standsForNothing { return .nil }
        throw self.error(of: cell, column: column, header)
    }

    private func error(of cell: Bytes, column: Int, _ header: CSVHeader) -> CSVError {
        let type = self.types[column]
        let marks = [UInt8(ascii: "."), UInt8(ascii: ",")].filter {
            type.value(of: cell, CSVNumberStyle(decimal: $0), isInferred: false) != nil
        }
        return .cell(
            String(cell.string.prefix(80)),
            column: column < header.names.count ? header.names[column] : "\(column + 1)",
            type: type,
            isInferred: self.isInferred,
            decimalMarks: type == .boolean ? [] : marks
        )
    }
}

/// The cells of the records at the beginning of a resource.
struct CSVSample {
    private let head: Bytes
    private let start: Int
    private let syntax: CSVSyntax
    private let hasHeader: Bool

    init(_ block: Bytes, of layout: CSVLayout, hasHeader: Bool) {
        self.head = block.slice(0, min(block.count, CSVLayout.headBytes))
        self.start = layout.start
        self.syntax = layout.syntax
        self.hasHeader = hasHeader
    }

    /// How the numbers of each column are written.
    ///
    /// A column shows that itself, or where all its numbers could be read either way, the others show it. Commas before
    /// fractions are in quotes where they separate fields too: few write that, so that one column says nothing of others.
    func styles() -> [CSVNumberStyle] {
        var found: [CSVNumberEvidence] = []
        self.forEachCell { column, text in
            while found.count <= column { found.append([]) }
            found[column].formUnion(CSVNumberEvidence(text))
        }
        let ofOthers = self.syntax.separator == UInt8(ascii: ",") ? [.comma] : CSVNumberEvidence()
        let all = found.reduce(into: CSVNumberEvidence()) { $0.formUnion($1) }.subtracting(ofOthers)
        return found.map { own in
            own.style ?? (own == [.point, .comma] ? .plain : all == [.point, .comma] ? .unclear : all.style ?? .plain)
        }
    }

    /// Calls `body` with each cell that has something, without blanks around it.
    func forEachCell(_ body: (Int, Bytes) -> Void) {
        var scanner = CSVScanner(self.syntax)
        var fields = CSVFieldList()
        var index = self.start
        var isHeader = self.hasHeader
        while index < self.head.count {
            fields.removeAll()
            scanner.beginRecord()
            let end = scanner.scan(self.head, from: index, position: -index, into: &fields)
            // One that is cut would show what isn't so.
            if end == nil, self.head.count == CSVLayout.headBytes { break }
            if end == nil { scanner.finish(at: self.head.count - index, into: &fields) }
            let record = CSVRecord(
                bytes: self.head.slice(index, end ?? self.head.count).withoutLineEnd(self.syntax.lineEnd),
                escape: self.syntax.escape
            )
            fields.endLast(at: record.bytes.count)
            index = end ?? self.head.count
            guard record.bytes.count > 0, !scanner.isComment else { continue }
            if isHeader {
                isHeader = false
                continue
            }
            for column in 0..<fields.count {
                let text = record.bytes.slice(Int(fields[column].start), Int(fields[column].end)).trimmed
                if text.count > 0, !text.standsForNothing { body(column, text) }
            }
        }
    }
}

extension CSVCellType {
    /// `isInferred`: Whether numbers that begin with a zero are text, as those of telephones and towns are.
    fileprivate func value(of text: Bytes, _ style: CSVNumberStyle, isInferred: Bool) -> Value? {
        switch self {
        case .string: return Value(.string, text: text)
        case .integer:
            if isInferred { return text.hasLeadingZero ? nil : style.integer(of: text) }
            return style.integer(of: text) ?? style.wholeNumber(of: text)
        case .float: return isInferred && text.hasLeadingZero ? nil : style.float(of: text)
        case .boolean:
            let word = text.count <= 5 ? text.string.lowercased() : ""
            return word == "true" ? .true : word == "false" ? .false : nil
        }
    }

    /// The type of all cells so far, nil before the first, and of one more.
    fileprivate static func common(_ type: CSVCellType?, to text: Bytes, _ style: CSVNumberStyle) -> CSVCellType? {
        let fits = { (type: CSVCellType) in type.value(of: text, style, isInferred: true) != nil }
        switch type {
        case nil: return [.integer, .float, .boolean].first(where: fits) ?? .string
        case .integer?: return fits(.integer) ? .integer : fits(.float) ? .float : .string
        case .float?, .boolean?, .string?: return type.map { fits($0) ? $0 : .string }
        }
    }
}

extension Bytes {
    /// What databases, R and Python write where a number is missing.
    private static let wordsForNothing: Set<String> = ["null", "\\n", "na", "n/a", "#n/a", "nan", "none", "nil"]

    fileprivate var standsForNothing: Bool {
        self.count <= 4 && Self.wordsForNothing.contains(self.string.lowercased())
    }

    /// Whether zeros are before a number's digits.
    fileprivate var hasLeadingZero: Bool {
        let first = self[0] == UInt8(ascii: "-") || self[0] == UInt8(ascii: "+") ? 1 : 0
        guard first + 1 < self.count, self[first] == UInt8(ascii: "0") else { return false }
        return (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(self[first + 1])
    }
}
