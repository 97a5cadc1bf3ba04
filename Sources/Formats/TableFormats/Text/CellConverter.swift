internal import CKernels
package import Columns
package import Engine
internal import Expressions

/// A column of a text format, with the rules for converting its cells.
struct TextColumn: Sendable {
    var field: Field

    /// The column's name in the files.
    ///
    /// It differs from the field name if the field was renamed to make it unique.
    var key: String

    /// Whether the type was inferred, so that a conversion must not lose any information.
    var isInferred = false

    /// The number format for each field separator that was sampled.
    var styles: [UInt8: CSVNumberStyle] = [:]

    /// The pattern that is the only one to fit the sampled dates or timestamps, if they are not in ISO form.
    var pattern: String?

    /// A warning for queries that read the column.
    var warning: String?

    /// The error for queries that read the column, if its values have two readings.
    var refusal: String?
}

/// The options that affect how the cells of all columns are converted.
struct CellOptions: Sendable {
    /// Whether cells may contain surrounding white space, thousands separators and missing-value markers, as in CSV.
    var isLoose = false
    var decimalSeparator: UInt8?
    var dateFormat: DateFormat?
    var timestampFormat: DateFormat?
    /// Whether a date may be a number of days since 1970, as in Debezium's format.
    var hasEpochDates = false
    /// Whether `NaN` is a value of a `numeric`, which a decimal cannot hold, instead of a marker of a missing value.
    var hasNumericNaN = false
    /// Whether dates and timestamps may have any spelling that a cast accepts.
    var hasWrittenDates = false
    /// The time zone of a `TIMESTAMPTZ` that is written without an offset.
    var time = TimeContext(nil)
}

/// A converter that parses one column's text cells into the column's type.
struct CellConverter {
    private enum Cleaned {
        case value(TextView)
        case missing
        case invalid
    }

    private let field: Field
    private let isInferred: Bool
    private let options: CellOptions
    private let style: CSVNumberStyle
    private let format: DateFormat?
    /// The buffer for the ISO form of a cell that has a format.
    private let scratch = TextWriter()

    /// Whether cells must be cleaned up before parsing.
    ///
    /// It stays set once any batch has needed it.
    private var needsCleaning: Bool

    init(_ column: TextColumn, options: CellOptions, separator: UInt8) {
        let type = column.field.type
        self.field = column.field
        self.isInferred = column.isInferred
        self.options = options
        self.style = options.decimalSeparator.map { CSVNumberStyle(decimal: $0) } ?? column.styles[separator] ?? .plain
        let isTimestamp = type == .timestamp || type == .timestamptz
        let given: DateFormat? = type == .date ? options.dateFormat : isTimestamp ? options.timestampFormat : nil
        self.format = column.pattern.flatMap { try? DateFormat.option("dateformat", $0) } ?? given
        self.needsCleaning = self.format != nil || type.isNumeric && (self.style == .comma || self.style == .unclear)
    }

    /// Converts cells, and returns the values together with the invalid rows in ascending order.
    ///
    /// The values of invalid rows are undefined.
    mutating func convert(_ cells: Column) throws(QueryError) -> (values: Column, invalidRows: [Int]) {
        let type = self.field.type
        if type.isNested { return try self.convertNested(cells) }
        let takesNumbers = type == .date ? self.options.hasEpochDates : type == .timestamp || type == .timestamptz
        guard takesNumbers, !self.isInferred, !self.options.isLoose, self.format == nil,
            let (converted, others) = EpochTimes.convert(cells, isDate: type == .date)
        else { return try self.convertText(cells) }
        var values = converted
        guard others.count > 0 else { return (values, self.addingNulls(of: values, to: [])) }
        let (parsed, invalidRows) = try self.convertText(cells.gathered(others))
        let nulls = Buffer(byteCount: cells.count)
        for row in 0..<cells.count { nulls.cells(UInt8.self)[row] = cells.isNull(row) ? 1 : 0 }
        for index in 0..<others.count {
            values.int64s[Int(others.rows[index])] = parsed.int64s[index]
            nulls.cells(UInt8.self)[Int(others.rows[index])] = parsed.isNull(index) ? 1 : 0
        }
        values.nulls = nulls
        return (values, self.addingNulls(of: values, to: invalidRows.map { Int(others.rows[$0]) }))
    }

    /// Converts nested values, whose members in JSON follow the same rules as columns.
    private func convertNested(_ cells: Column) throws(QueryError) -> (values: Column, invalidRows: [Int]) {
        var options = self.options
        (options.isLoose, options.decimalSeparator) = (false, nil)
        let syntax: NestedParser.Syntax = self.options.isLoose ? .text : .json
        var values = try NestedParser.parse(cells, as: self.field.type, syntax, isLenient: true) {
            [options] texts, type throws(QueryError) in
            guard type != .json, type != .text else {
                return try TextConversion.parse(texts, as: type, isLenient: true)
            }
            var converter = CellConverter(TextColumn(field: Field("", type), key: ""), options: options, separator: 0)
            return try converter.convert(texts).values
        }
        var (invalid, hasPlaceholder) = (Self.rowsWithInvalidUTF8(cells), false)
        for row in 0..<cells.count where values.isNull(row) && cells.texts[row].count > 0 {
            let text = cells.texts.bytes(at: row)
            if self.options.hasEpochDates, text.equals(Columns.Bytes("__debezium_unavailable_value")) {
                // `UnchangedValues` finds Debezium's placeholder before any operator reads the value.
                values.texts[row] = cells.texts[row]
                values.nullFlags?[row] = 0
                hasPlaceholder = true
            } else if !text.engineBytes.isMissingValue {
                invalid.append(row)
            }
        }
        if hasPlaceholder { values.owners += cells.owners }
        return (values, self.addingNulls(of: values, to: Set(invalid).sorted()))
    }

    private mutating func convertText(_ cells: Column) throws(QueryError) -> (values: Column, invalidRows: [Int]) {
        let type = self.field.type
        if type == .text || type == .json && !self.options.isLoose {
            return (cells, self.addingNulls(of: cells, to: Self.rowsWithInvalidUTF8(cells)))
        }
        if !self.needsCleaning, !self.isInferred || self.hasOnlyUsualCells(cells),
            let values = try? TextConversion.parse(cells, as: type, isLenient: false)
        {
            if type == .timestamptz, !self.isInferred { self.options.time.localise(values, parsedFrom: cells) }
            return (values, self.addingNulls(of: values, to: []))
        }
        self.needsCleaning = true
        var cleaned = CellColumn(capacity: cells.count)
        var isInvalid = [Bool](repeating: false, count: cells.count)
        let texts = cells.texts
        for row in 0..<cells.count {
            switch cells.isNull(row) ? .missing : self.clean(texts.bytes(at: row), in: &cleaned.arena) {
            case .value(let view): cleaned.set(row, view)
            case .missing: cleaned.setNull(row)
            case .invalid:
                cleaned.setNull(row)
                isInvalid[row] = true
            }
        }
        let text = cleaned.finish(count: cells.count, owners: cells.owners)
        let values = try TextConversion.parse(text, as: type, isLenient: true)
        if type == .timestamptz { self.options.time.localise(values, parsedFrom: text) }
        let invalid = (0..<cells.count).filter { isInvalid[$0] || values.isNull($0) && !text.isNull($0) }
        return (values, self.addingNulls(of: values, to: invalid))
    }

    private func addingNulls(of values: Column, to rows: [Int]) -> [Int] {
        guard !self.field.isNullable, values.nulls != nil else { return rows }
        return Set(rows + (0..<values.count).filter(values.isNull)).sorted()
    }

    private static func rowsWithInvalidUTF8(_ cells: Column) -> [Int] {
        let texts = cells.texts
        var rows: [Int] = []
        for row in 0..<cells.count {
            let view = texts[row]
            if view.isInline, (view.head | view.tail) & 0x8080_8080_8080_8080 == 0 { continue }
            let text = texts.bytes(at: row)
            // The bytes after the text can only cause an unnecessary check.
            var union: UInt64 = 0
            for word in 0..<(text.count &+ 7) &>> 3 { union |= text.word(at: 8 &* word) }
            if union & 0x8080_8080_8080_8080 != 0, !text.isUTF8 { rows.append(row) }
        }
        return rows
    }

    /// Returns whether the standard parser will reject every cell that does not match the inferred type, so that no
    /// extra checks are needed.
    private func hasOnlyUsualCells(_ cells: Column) -> Bool {
        let texts = cells.texts
        let type = self.field.type
        guard type.isNumeric else {
            return (0..<cells.count).allSatisfy { texts[$0].count == 0 || self.hasInferredShape(texts.bytes(at: $0)) }
        }
        let isDouble = type == .double
        for row in 0..<cells.count where texts[row].count > 0 {
            let text = texts.bytes(at: row)
            let first = text[0] == UInt8(ascii: "-") ? 1 : 0
            guard text.isDigit(at: first) else { return false }
            if text[first] == UInt8(ascii: "0"), text.count > first + 1, text[first + 1] != UInt8(ascii: ".") {
                return false
            }
            if isDouble, text.count > Self.exactDigitLimit, !self.fitsDouble(text) { return false }
        }
        // The decimal parser rounds fractions instead of rejecting them.
        return !type.isDecimal
    }

    /// The number of digits that a double always preserves.
    private static let exactDigitLimit = 15

    private func fitsDouble(_ text: Columns.Bytes) -> Bool {
        guard let cell = CellClass(text.engineBytes) else { return true }
        // A JSON number with a fraction is a double by convention, however many digits it has.
        return cell.form != .largeInteger && (cell.loss == .nothing || !self.options.isLoose)
    }

    private func hasInferredShape(_ text: Columns.Bytes) -> Bool {
        guard self.field.type != .boolean else { return text.count == 4 || text.count == 5 }
        guard text.startsWithDate else { return false }
        guard text.count > 10 else { return self.field.type != .timestamptz }
        guard self.field.type != .date else { return false }
        var index = 11
        while text.isDigit(at: index) || index < text.count && text[index] == UInt8(ascii: ":") { index += 1 }
        if index < text.count, text[index] == UInt8(ascii: ".") {
            let point = index
            index += 1
            while text.isDigit(at: index) {
                // Digits beyond microseconds would be rounded.
                if index - point > 6, text[index] != UInt8(ascii: "0") { return false }
                index += 1
            }
        }
        return (index < text.count) == (self.field.type == .timestamptz)
    }

    private func clean(_ cell: Columns.Bytes, in arena: inout TextArena) -> Cleaned {
        let type = self.field.type
        guard type != .bytea else { return .value(TextView(padded: cell)) }
        let text = self.options.isLoose ? cell.withoutBlanks : cell
        guard text.count > 0 else { return .missing }
        if type == .double, text.isSpecialDouble { return .value(TextView(padded: text)) }
        if self.options.hasNumericNaN, type.isDecimal, text.isSpecialDouble { return .invalid }
        if self.options.isLoose, type != .json, text.engineBytes.isMissingValue { return .missing }
        if type.isNumeric { return self.cleanNumber(text, in: &arena) }
        if let format = self.format {
            // An inferred TIMESTAMP would lose the offset.
            if self.isInferred, type == .timestamp, format.hasOffset { return .invalid }
            var output = self.scratch
            defer { withExtendedLifetime(output) {} }
            return format.rewrite(text, hasTime: type != .date, to: &output)
                ? .value(arena.store(output.bytes)) : .invalid
        }
        if self.options.hasWrittenDates, type == .date || type == .timestamp || type == .timestamptz {
            var output = self.scratch
            defer { withExtendedLifetime(output) {} }
            if self.options.time.dateOrder.rewrite(text, hasTime: type != .date, to: &output) {
                return .value(arena.store(output.bytes))
            }
        }
        return !self.isInferred || self.hasInferredShape(text) ? .value(TextView(padded: text)) : .invalid
    }

    /// Rewrites a number so that its decimal separator is a point and it has no thousands separators.
    private func cleanNumber(_ text: Columns.Bytes, in arena: inout TextArena) -> Cleaned {
        let type = self.field.type
        var number = text
        let isWhole = type.isInteger || self.isInferred && type.isDecimal
        if self.isInferred, text.engineBytes.hasCodePrefix || type == .double && !self.fitsDouble(text) {
            return .invalid
        }
        let mark = UInt8(ascii: self.style == .comma ? "," : ".")
        if isWhole, self.style.integer(of: text.engineBytes) == nil {
            guard self.style.wholeNumber(of: text.engineBytes) != nil else { return .invalid }
            while number[number.count - 1] != mark { number = number[0..<number.count - 1] }
            number = number[0..<number.count - 1]
        } else if !isWhole, self.style.float(of: text.engineBytes) == nil {
            return .invalid
        }
        let output = arena.reserve(number.count)
        var count = 0
        for index in 0..<number.count {
            let byte = number[index]
            let isSign = byte == UInt8(ascii: "-") || byte == UInt8(ascii: "+")
            guard byte == mark || isSign || number.isDigit(at: index) || byte | 0x20 == UInt8(ascii: "e") else {
                continue
            }
            output[count] = byte == mark ? UInt8(ascii: ".") : byte
            count += 1
        }
        return .value(arena.commit(count))
    }
}

extension Columns.Bytes {
    package var engineBytes: Engine.Bytes {
        unsafe Engine.Bytes(start: self.base.assumingMemoryBound(to: UInt8.self), count: self.count)
    }

    package var isUTF8: Bool { unsafe weir_is_utf8(self.base.assumingMemoryBound(to: UInt8.self), self.count) != 0 }

    /// Whether the text starts with a date of the form `2024-03-05`.
    @inline(__always) var startsWithDate: Bool {
        self.count >= 10 && self[4] == UInt8(ascii: "-") && self[7] == UInt8(ascii: "-") && self.isDigit(at: 0)
            && self.isDigit(at: 9)
    }

    /// Whether the text represents an infinity or NaN.
    var isSpecialDouble: Bool {
        guard (3...9).contains(self.count), !self.isDigit(at: self.count - 1) else { return false }
        let word = self[0] == UInt8(ascii: "-") ? self[1..<self.count] : self
        return Self.specialDoubles.contains { name in
            name.count == word.count && name.indices.allSatisfy { word[$0] | 0x20 == name[$0] }
        }
    }

    private static let specialDoubles = ["nan", "inf", "infinity"].map { Array($0.utf8) }
}
