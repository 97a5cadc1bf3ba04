internal import Columns
internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import SQLBinder

/// A sampler that infers the types, number formats and statistics of CSV columns.
///
/// Numbers and booleans are detected as they are in FluentAI jobs. Dates and timestamps are also detected.
struct CSVSampler {
    private var schema: TextSchema
    private var evidence = TableEvidence()
    private var separators: Set<UInt8> = []
    private var times: [TypeCandidates]
    private var texts: [TextEvidence]

    /// For each column, whether it has an integer that does not fit in 64 bits, and whether it has an infinity.
    private var extremes: [(isWide: Bool, isInfinite: Bool)]

    /// For each column, the smallest and the largest length of the cells that start with a digit.
    private var widths: [ClosedRange<Int>?]

    /// Creates a sampler that infers types for the untyped columns, unless the schema is declared.
    init(_ schema: TextSchema, types: [SQLType?]) {
        self.schema = schema
        self.times = types.map { _ in .times }
        self.texts = types.map { _ in TextEvidence() }
        self.extremes = types.map { _ in (false, false) }
        self.widths = types.map { _ in nil }
        for (index, type) in types.enumerated() {
            if let type { self.schema.columns[index].field.type = type }
            self.schema.columns[index].isInferred = type == nil && !schema.isDeclared
        }
    }

    mutating func disableInference() {
        for index in self.schema.columns.indices { self.schema.columns[index].isInferred = false }
    }

    mutating func sample(
        _ input: TableInput,
        makeReader: (CellRequest) -> any CellReader,
        options: CellOptions,
        rowCount: Int?
    ) throws(QueryError) -> TextSchema {
        let keys = self.schema.columns.map(\.key)
        let request = CellRequest(columns: Array(keys.indices), skipsErrors: true, isSampling: true)
        let sample = try TextSample(
            of: input,
            rowCount: self.schema.columns.contains(where: \.isInferred) ? rowCount : TextSample.statisticsRowCount,
            reader: makeReader(request),
            columnCount: { keys.count },
            visit: { piece throws(QueryError) in try self.add(piece, options: options) }
        )
        let inferred = TableSchema(self.evidence, decimal: options.decimalSeparator)
        for index in keys.indices { self.decide(index, inferred, of: input.summary) }
        self.schema.statistics = try sample.statistics(of: input, columns: self.schema.columns, options: options)
        return self.schema
    }

    private mutating func add(_ piece: TextSample.Piece, options: CellOptions) throws(QueryError) {
        self.separators.insert(piece.separator)
        for (index, column) in self.schema.columns.enumerated() where column.needsPattern(options) {
            try self.texts[index].add(piece.batch.columns[index], isLoose: true)
        }
        for (index, column) in self.schema.columns.enumerated() where column.isInferred || column.field.type.isNumeric {
            let cells = piece.batch.columns[index]
            let texts = cells.texts
            var evidence = ColumnEvidence()
            var (narrowest, widest) = (self.widths[index]?.lowerBound ?? .max, self.widths[index]?.upperBound ?? 0)
            for row in 0..<cells.count {
                let text = texts.bytes(at: row).withoutBlanks
                if text.isSpecialDouble, !text.engineBytes.isMissingValue {
                    self.extremes[index].isInfinite = true
                    continue
                }
                // The shortest integer that overflows has 19 digits.
                if text.count > 18, text.isDigit(at: 1), CellClass(text.engineBytes)?.isNumeric == true {
                    let digits = text.string.filter { $0.isNumber || $0 == "-" }
                    if Int64(digits) == nil { self.extremes[index].isWide = true }
                }
                if text.isDigit(at: 0) { (narrowest, widest) = (min(narrowest, text.count), max(widest, text.count)) }
                evidence.add(text.engineBytes, at: 0, of: piece.resource)
            }
            if widest > 0 { self.widths[index] = narrowest...widest }
            self.evidence.add(evidence, named: column.key, separator: piece.separator)
            if column.isInferred { try self.times[index].add(cells, options: options) }
            if column.isInferred { try self.texts[index].add(cells, isLoose: true) }
        }
    }

    private mutating func decide(_ index: Int, _ inferred: TableSchema, of summary: String) {
        var column = self.schema.columns[index]
        for separator in self.separators {
            column.styles[separator] = inferred.style(of: column.key, separator: separator)
        }
        if column.isInferred {
            let (isWide, isInfinite) = self.extremes[index]
            let type: SQLType =
                switch inferred.type(of: column.key) {
                case .integer:
                    isWide ? (isInfinite ? .text : TypeCandidates.wideInteger) : isInfinite ? .double : .bigint
                case .float: .double
                case .boolean: isInfinite ? .text : .boolean
                case .string: .text
                }
            column.field.type = self.times[index].best ?? type
        }
        self.texts[index].applyPattern(to: &column)
        let name: String = column.field.name
        if column.field.type.isNumeric, let cell = inferred.columns[column.key]?.assumedFraction {
            column.refusal =
                "cannot read the column '\(name)' of '\(summary)': the point in '\(cell.text)' could be a decimal or a "
                + "thousands separator; set decimal_separator => '.' to read a fraction, or ',' to read thousands"
        }
        if column.isInferred, column.field.type == .text {
            let numbers: TableSchema.Doubt? = inferred.columns[column.key]?.doubt
            let dates: String? = self.texts[index].doubt(about: name)
            let doubt: String? = dates ?? numbers.flatMap { Self.text(of: $0, about: name) }
            if doubt != nil, dates != nil || !self.hasCodes(index, numbers) {
                self.schema.inference.unordered.insert(name.lowercased())
            }
            var reason: String = doubt ?? self.texts[index].reason(about: name, isJSON: false)
            if dates == nil, case .outliers(let cell, .prefix, _, _, _) = numbers {
                reason =
                    "the column '\(name)' is read as text, because '\(cell.text)' has a leading zero or a plus sign"
            }
            self.schema.inference.reasons[name.lowercased()] = reason
        }
        self.schema.columns[index] = column
    }

    /// Returns whether a column holds codes such as `536365` and `C536379`, whose numbers have the same order as text.
    private func hasCodes(_ index: Int, _ doubt: TableSchema.Doubt?) -> Bool {
        guard case .outliers(let first, _, _, _, .integer) = doubt else { return false }
        return self.widths[index]?.count == 1 && first.text.contains(where: \.isNumber)
    }

    private static func text(of doubt: TableSchema.Doubt, about name: String) -> String? {
        let start = "the column '\(name)' is read as text, because "
        switch doubt {
        case .unknownSeparator(let cell):
            return start + "'\(cell.text)' is a number only if the decimal separator is known; set decimal_separator"
        case .bothSeparators(let point, let comma):
            return start + "it contains both '\(point.text)' and '\(comma.text)'; use one number format in the column"
        case .outliers(let first, let loss, _, _, let type):
            // Values with leading zeros are probably codes, so keep them as text.
            guard loss != .prefix else { return nil }
            let reason = loss == .digits ? "has too many digits for DOUBLE" : "is not a number"
            return start + "'\(first.text)' \(reason); declare the type, as in types => {'\(name)': "
                + "'\(type == .integer ? "BIGINT" : "DOUBLE")'}, and set nullstr or on_error for other values"
        }
    }
}
