internal import JobPlan

/// The type and number format of each column of a CSV resource, indexed by position.
struct CSVColumnTypes {
    private let types: [CSVCellType]
    private let styles: [CSVNumberStyle]
    private let names: [String]
    private let separator: UInt8
    private let isInferred: Bool
    private let hasInferredStyles: Bool

    /// The columns that the program reads, or nil if it reads all of them.
    private let wanted: [CSVColumn]?

    /// The maximum number of columns in a suggested `:types` map.
    private static let suggestionLimit = 100

    /// Assigns each column its declared type, falling back to the type in `schema`.
    ///
    /// The number formats also come from `schema`.
    init(_ dialect: CSVDialect, names: [String], wanted: [CSVColumn]?, schema: TableSchema?, separator: UInt8) {
        if case .named(let named) = dialect.types {
            var types = names.map { _ in CSVCellType.string }
            for (name, type) in named.sorted(by: { $0.key < $1.key }) {
                if let column = names.firstIndex(of: CSVHeader.trimmed(name)) { types[column] = type }
            }
            self.types = types
        } else {
            self.types = names.map { schema?.type(of: $0) ?? .string }
        }
        let given = dialect.decimal.map { CSVNumberStyle(decimal: $0) }
        self.styles = names.map { given ?? schema?.style(of: $0, separator: separator) ?? .plain }
        self.names = names
        self.separator = separator
        self.isInferred = dialect.types == .inferred
        self.hasInferredStyles = self.isInferred && given == nil
        self.wanted = wanted
    }

    /// Returns the typed value of a cell.
    ///
    /// A blank cell is nil unless its column is text.
    @inline(__always)
    func value(_ text: Value, column: Int) throws(CSVError) -> Value {
        guard column < self.types.count, self.types[column] != .string else { return text }
        let cell = text.text.trimmed
        guard cell.count > 0 else { return .nil }
        let type = self.types[column]
        guard self.isInferred else {
            if let value = type.value(of: cell, self.styles[column]) { return value }
            return try self.rareValue(cell, column: column)
        }
        if cell.count <= CellClass.exactDigitLimit, !cell.hasCodePrefix {
            let style = self.styles[column]
            if let value = type == .integer ? style.integer(of: cell) : type.value(of: cell, style) { return value }
        }
        return try self.rareValue(cell, column: column)
    }

    private func rareValue(_ cell: Bytes, column: Int) throws(CSVError) -> Value {
        if cell.isMissingValue { return .nil }
        let type = self.types[column]
        let cellClass = CellClass(cell) ?? CellClass(.text)
        if self.isInferred, type != .boolean, let value = self.number(cell, cellClass, column: column) { return value }
        var advice = ""
        let marks = [UInt8(ascii: "."), UInt8(ascii: ",")].filter { mark in
            let style = CSVNumberStyle(decimal: mark)
            guard self.isInferred else { return type.value(of: cell, style) != nil }
            return type != .boolean && cellClass.loss == .nothing && cellClass.form != .largeInteger
                && style.float(of: cell) != nil
        }
        if !marks.isEmpty {
            let options = marks.map { ":decimal \"\(UnicodeScalar($0))\"" }.joined(separator: " or ")
            advice = "set \(options) to specify the decimal separator"
        } else if type == .integer, !self.isInferred, self.styles[column].float(of: cell) != nil {
            advice = "set \(self.suggestion(column, as: .float))"
        } else if type != .boolean, cellClass.loss != .nothing || cellClass.form == .largeInteger {
            advice = "set \(self.suggestion(column, as: .string)) to keep all of its characters"
        } else {
            advice =
                "set :on-error 'skip to skip such records, or \(self.suggestion(column, as: .string)) to read the "
                + "column as text"
        }
        throw .cell(
            String(cell.string.prefix(80)),
            column: self.names[column],
            type: type,
            isInferred: self.isInferred,
            advice: advice
        )
    }

    /// Parses a number that the fast path cannot handle.
    ///
    /// This is either a long number or a fraction in an integer column. The latter can occur if the type was inferred
    /// without scanning the input in advance.
    private func number(_ cell: Bytes, _ cellClass: CellClass, column: Int) -> Value? {
        guard cellClass.loss == .nothing else { return nil }
        var style = self.styles[column]
        if style == .plain, self.types[column] == .integer, self.separator == UInt8(ascii: ";") {
            // Semicolon-separated files often use decimal commas, so accept a cell only if its number format is
            // unambiguous.
            guard !cellClass.hasAmbiguousPoint else { return nil }
            style = cellClass.requiredStyle ?? style
        }
        switch (cellClass.type(in: style), self.types[column]) {
        case (.integer, .integer): return style.integer(of: cell)
        case (.integer, _) where cellClass.form == .largeInteger: return nil
        case (.integer, _), (.float, _): return style.float(of: cell)
        default: return nil
        }
    }

    // MARK: Warnings

    /// Throws if a column that the program reads has ambiguous numbers, and explains why one is unexpectedly text.
    func check(_ schema: TableSchema, warnings: DataWarnings?) throws(CSVError) {
        for (index, name) in self.names.enumerated() {
            guard let column = schema.columns[name], self.isWanted(name) else { continue }
            if self.types[index] == .float || self.types[index] == .integer, let cell = column.assumedFraction {
                throw .ambiguousPoint(cell, column: name)
            } else if self.isInferred, !column.hasLists, let doubt = column.doubt {
                // Codes with leading zeros are text, so that result is right.
                if case .outliers(_, .prefix, _, _, _) = doubt { continue }
                let text =
                    "the column '\(name)' is read as text, because \(self.text(of: doubt, column: index, schema))"
                warnings?.report(text, about: "type \(name)")
            }
        }
    }

    private func text(of doubt: TableSchema.Doubt, column: Int, _ schema: TableSchema) -> String {
        let asText = self.suggestion(column, as: .string)
        switch doubt {
        case .unknownSeparator(let cell):
            let advice = self.decimalAdvice ?? "other columns use both separators, so set \(asText) to read text"
            return "\(cell) can be read as a number only if the decimal separator is known; \(advice)"
        case .bothSeparators(let point, let comma):
            return "it contains both \(point) and \(comma); use one number format in the column, or set \(asText) to "
                + "read it as text"
        case .outliers(let first, let loss, let count, let total, let type):
            let share = "this affects \(count) of its \(total) cells"
            // Declaring types suppresses all warnings, so the advice also covers other columns with the same problem.
            let asNumbers = self.suggestion(
                column,
                as: type,
                others: loss == .nothing ? Self.mostlyNumeric(schema) : [:]
            )
            switch loss {
            case .nothing:
                return "\(first) is not a number; \(share); set \(asNumbers) and :on-error 'skip to read numbers and "
                    + "skip the other records, or \(asText) to read text"
            case .digits, .prefix:
                return "\(first) has too many digits to be represented exactly; \(share); set \(asText) to read text, "
                    + "or \(self.suggestion(column, as: .float)) to round it"
            }
        }
    }

    /// A hint that lists the `:decimal` settings that would keep the other columns numeric, or nil if there are none.
    private var decimalAdvice: String? {
        let floats = self.names.indices.filter { self.types[$0] == .float && self.isWanted(self.names[$0]) }
        let used = Set(floats.map { self.styles[$0] })
        let marks = (used.contains(.comma) ? [] : ["."]) + (used.contains(.point) ? [] : [","])
        return marks.isEmpty ? nil : "set " + marks.map { ":decimal \"\($0)\"" }.joined(separator: " or ")
    }

    /// Returns the numeric type of each column that is read as text only because of a few non-numeric cells.
    private static func mostlyNumeric(_ schema: TableSchema) -> [String: CSVCellType] {
        schema.columns.compactMapValues { column in
            if case .outliers(_, .nothing, _, _, let type) = column.doubt { type } else { nil }
        }
    }

    private func isWanted(_ name: String) -> Bool {
        self.wanted?.contains { CSVHeader.trimmed($0.name) == name } ?? true
    }

    /// Returns a suggested `:types` option that changes the types of the given column and of those in `changed`, and
    /// preserves the other types.
    private func suggestion(_ column: Int, as type: CSVCellType, others changed: [String: CSVCellType] = [:]) -> String
    {
        let types = zip(self.names, self.types).map { changed[$0] ?? $1 }
        let others = self.names.indices.lazy.filter { index in
            index != column && types[index] != .string && self.isWanted(self.names[index])
        }
        let entries = [(column, type)] + others.prefix(Self.suggestionLimit).map { ($0, types[$0]) }
        let text = entries.map { "\(CSVHeader.literal(self.names[$0.0])) '\($0.1.rawValue)" }.joined(separator: " ")
        // With declared types, the decimal separator is guessed separately for each file.
        let styles = Set(entries.filter { $0.1 != .string }.map { self.styles[$0.0] })
        return ":types {\(text)}" + (self.hasInferredStyles && styles == [.comma] ? " :decimal \",\"" : "")
    }
}

extension CSVCellType {
    /// Parses a cell in a column that is declared to have this type.
    func value(of text: Bytes, _ style: CSVNumberStyle) -> Value? {
        switch self {
        case .string: Value(.string, text: text)
        case .integer: style.integer(of: text) ?? style.wholeNumber(of: text)
        case .float: style.float(of: text) ?? text.infinity
        case .boolean: text.booleanWord.map { Value($0) }
        }
    }
}

extension Bytes {
    /// The infinity that the text spells, as Weir and most databases write it.
    fileprivate var infinity: Value? {
        let words: [String: Double] = [
            "inf": .infinity, "-inf": -.infinity, "Infinity": .infinity, "-Infinity": -.infinity,
        ]
        return self.count <= 9 ? words[self.string].map { Value($0) } : nil
    }
}
