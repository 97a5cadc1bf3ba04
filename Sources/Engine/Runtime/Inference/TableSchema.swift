package import JobPlan

/// The inferred type of each column of a source.
///
/// A column is an integer, float or boolean column if all of its cells can be read as that type without loss. Every
/// other column is text.
package final class TableSchema: Sendable {
    package struct Column: Hashable, Sendable {
        var type = CSVCellType.string

        /// The number format for each field separator.
        var styles: [UInt8: CSVNumberStyle] = [:]

        /// A cell such as `1.250` whose point could be a decimal or a thousands separator.
        package var assumedFraction: CellExample?

        /// The reason why the column is read as text even though it was probably meant to hold numbers.
        package var doubt: Doubt?

        /// Whether the column is text because cells such as `"2,5"` could be lists.
        var hasLists: Bool = false
    }

    package enum Doubt: Hashable, Sendable {
        /// A minority of the cells are not numbers.
        ///
        /// `type` is the type of the other cells.
        case outliers(first: CellExample, loss: CellClass.Loss, count: Int64, total: Int64, type: CSVCellType)
        /// The cell can be read as a number only if the decimal separator is known.
        case unknownSeparator(CellExample)
        case bothSeparators(point: CellExample, comma: CellExample)
    }

    /// A cell class, together with the type that such cells have under their file's number format.
    private struct Reading {
        let entry: ColumnEvidence.Entry
        let type: CSVCellType

        var isNumber: Bool { self.type == .integer || self.type == .float }
    }

    package let columns: [String: Column]

    /// The number formats found in the columns, keyed by the field separator of their files.
    private let tableStyles: [UInt8: Set<CSVNumberStyle>]

    /// Infers the column types from the given statistics.
    ///
    /// `decimal` is the decimal separator, if the program specifies one.
    package init(_ evidence: TableEvidence, decimal: UInt8?) {
        let sorted = evidence.sortedColumns
        var tableStyles: [UInt8: Set<CSVNumberStyle>] = [:]
        for (key, column) in sorted { tableStyles[key.separator, default: []].formUnion(column.requiredStyles) }
        // In a comma-separated file, "1,2" is as likely to be a list as a number, so it implies nothing about the
        // number format of other columns.
        tableStyles[CSVDialect.standardSeparator]?.remove(.comma)
        let hasDecimalCommas: Bool =
            tableStyles[CSVDialect.standardSeparator]?.isEmpty == true
            && sorted.contains { $0.key.separator == CSVDialect.standardSeparator && $0.value.provesDecimalComma }
        var columns: [String: Column] = [:]
        var readings: [String: [Reading]] = [:]
        for (key, column) in sorted {
            let style =
                decimal.map { CSVNumberStyle(decimal: $0) }
                ?? Self.style(own: column.requiredStyles, table: tableStyles[key.separator] ?? [])
            columns[key.name, default: Column()].styles[key.separator] = style
            let hasLists: Bool =
                decimal == nil && key.separator == CSVDialect.standardSeparator
                && column.mayHaveLists(amongDecimalCommas: hasDecimalCommas)
            if hasLists { columns[key.name]?.hasLists = true }
            readings[key.name, default: []] += column.entries.map {
                Reading(entry: $0, type: $0.cellClass.type(in: hasLists ? .plain : style))
            }
            if style == .plain, let cell = column.assumedFraction(separator: key.separator) {
                columns[key.name]?.assumedFraction = cell
            }
        }
        for (name, cells) in readings {
            let type = Self.commonType(of: cells)
            columns[name]?.type = type
            if type == .string { columns[name]?.doubt = Self.doubt(about: cells, hasDecimal: decimal != nil) }
        }
        self.columns = columns
        self.tableStyles = tableStyles
    }

    /// Returns the type of a column.
    ///
    /// A column without any values is text.
    package func type(of name: String) -> CSVCellType { self.columns[name]?.type ?? .string }

    package func style(of name: String, separator: UInt8) -> CSVNumberStyle {
        self.columns[name]?.styles[separator] ?? Self.style(own: [], table: self.tableStyles[separator] ?? [])
    }

    /// Returns the number format that a column requires, or that of the other columns if its numbers are valid in
    /// either format.
    private static func style(own: Set<CSVNumberStyle>, table: Set<CSVNumberStyle>) -> CSVNumberStyle {
        if own.count > 1 { return .plain }
        return own.first ?? (table.count > 1 ? .unclear : table.first ?? .plain)
    }

    private static func commonType(of cells: [Reading]) -> CSVCellType {
        if cells.allSatisfy({ $0.type == .boolean }) { return cells.isEmpty ? .string : .boolean }
        guard cells.allSatisfy({ $0.isNumber && $0.entry.cellClass.loss == .nothing }) else { return .string }
        if cells.allSatisfy({ $0.type == .integer }) { return .integer }
        return cells.contains { $0.entry.cellClass.form == .largeInteger } ? .string : .float
    }

    private static func doubt(about cells: [Reading], hasDecimal: Bool) -> Doubt? {
        let hasFloats = cells.contains { $0.type == .float }
        let loss = { (cell: Reading) -> CellClass.Loss in
            let own = cell.entry.cellClass
            return hasFloats && own.form == .largeInteger && own.loss == .nothing ? .digits : own.loss
        }
        let outliers = cells.filter {
            !$0.entry.cellClass.isNumeric || loss($0) != .nothing || hasDecimal && !$0.isNumber
        }
        guard let first = outliers.min(by: { $0.entry.first < $1.entry.first }) else {
            return self.separatorDoubt(about: cells)
        }
        let count = outliers.reduce(0) { $0 + $1.entry.count }
        let total = cells.reduce(0) { $0 + $1.entry.count }
        guard 2 * count <= total || hasFloats && outliers.allSatisfy({ loss($0) == .digits }) else { return nil }
        let type: CSVCellType = hasFloats ? .float : .integer
        return .outliers(first: first.entry.first, loss: loss(first), count: count, total: total, type: type)
    }

    private static func separatorDoubt(about cells: [Reading]) -> Doubt? {
        let first = { (style: CSVNumberStyle) in
            cells.filter { $0.entry.cellClass.requiredStyle == style }.map(\.entry.first).min()
        }
        if let point = first(.point), let comma = first(.comma) { return .bothSeparators(point: point, comma: comma) }
        return cells.filter { !$0.isNumber }.map(\.entry.first).min().map { .unknownSeparator($0) }
    }
}

extension ColumnEvidence {
    fileprivate var requiredStyles: Set<CSVNumberStyle> { Set(self.entries.compactMap(\.cellClass.requiredStyle)) }

    /// Whether a cell such as `0,05` or `1.234,5` cannot be a list.
    fileprivate var provesDecimalComma: Bool {
        let forms: [CellClass.Form] = self.entries.map(\.cellClass.form)
        return forms.contains(.commaFraction) && !forms.contains(.text)
    }

    /// Returns whether cells with a comma could be lists, because no other cell shows that it belongs to a number.
    fileprivate func mayHaveLists(amongDecimalCommas: Bool) -> Bool {
        let forms = Set<CellClass.Form>(self.entries.map(\.cellClass.form))
        guard forms.isDisjoint(with: [.commaFraction, .commaInteger]) else { return false }
        if forms.contains(.commaPair) { return !amongDecimalCommas }
        return forms.contains(.commaTriples)
            && forms.isDisjoint(with: [.ambiguousComma, .pointFraction, .pointInteger])
    }

    /// Returns the first cell whose point might be a thousands separator.
    ///
    /// In a comma-separated file that is unlikely, unless the column has both `980` and `1.250`.
    fileprivate func assumedFraction(separator: UInt8) -> CellExample? {
        let forms = self.entries.map(\.cellClass.form)
        let isMixed = forms.contains(.integer) && forms.contains(.ambiguousPaddedPoint)
        guard separator != CSVDialect.standardSeparator || isMixed else { return nil }
        return self.entries.filter(\.cellClass.hasAmbiguousPoint).map(\.first).min()
    }
}
