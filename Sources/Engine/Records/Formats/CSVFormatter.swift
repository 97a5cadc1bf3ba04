internal import FluentSyntax
internal import JobPlan

/// A formatter that writes pairs and records as lines of delimited fields.
///
/// If the dialect has a header, each output part starts with the column names. The first record determines the number
/// of columns and, if it is a map, their names. With a header, lines end in a newline, as in other tools that write
/// headers. Without one, they end in CRLF, as RFC 4180 specifies.
struct CSVFormatter {
    private let dialect: CSVDialect
    private let separator: UInt8

    /// The number of columns in the current output part, or nil before its first record.
    private var columnCount: Int?

    /// The fields of the value's columns, if the first record was a map.
    private var fieldNames: [String] = []

    /// This subtask's copy of the sink's columns, for maps that are written without a header.
    private var columns: [[UInt8]] = []
    private let layouts: SinkLayouts
    private let sink: String

    /// Whether each element of a list key gets its own column.
    private var spreadsKey = false
    private var keyCount = 0

    /// A description of how the last record differed from the header, set when ``ValueWalkError/headerMismatch`` is
    /// thrown.
    private(set) var mismatch = ""

    init(_ dialect: CSVDialect, warnings: DataWarnings? = nil, sink: String = "") {
        self.layouts = warnings?.layouts ?? SinkLayouts()
        self.sink = sink
        self.dialect = dialect
        self.separator = dialect.separator ?? CSVDialect.standardSeparator
    }

    mutating func beginPart() { self.columnCount = nil }

    /// Appends the key and then the value, with one field per element if the value is a list.
    mutating func append(key: Value, value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        guard self.dialect.hasHeader else {
            try self.appendField(key, to: &buffer)
            if value.has(.list) {
                try self.appendFields(value.elements, isFirst: false, to: &buffer)
            } else {
                buffer.append(self.separator)
                try self.appendField(value, to: &buffer)
            }
            return buffer.append("\r\n")
        }
        if self.columnCount == nil { self.spreadsKey = self.shouldSpread(key, before: value) }
        if self.spreadsKey, key.has(.list), key.count > 0 {
            try self.beginRow(keyCount: key.count, value, to: &buffer)
            try self.appendFields(key.elements, isFirst: true, to: &buffer)
        } else {
            try self.beginRow(keyCount: 1, value, to: &buffer)
            try self.appendField(key, to: &buffer)
        }
        if self.columnCount(of: value) > 0 { buffer.append(self.separator) }
        try self.endRow(value, to: &buffer)
    }

    /// Appends one field for each list element or map value.
    mutating func append(record: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        var start = buffer.count
        guard self.dialect.hasHeader else {
            switch record.tag {
            case .list: try self.appendFields(record.elements, isFirst: true, to: &buffer)
            case .map where !self.isInColumnOrder(record): try self.appendReordered(record, to: &buffer)
            case .map:
                for index in 0..<record.count {
                    if index > 0 { buffer.append(self.separator) }
                    try self.appendField(record.pairs[2 * index + 1], to: &buffer)
                }
            default: try self.appendField(record, to: &buffer)
            }
            if buffer.count == start { buffer.append(Self.emptyField) }
            return buffer.append("\r\n")
        }
        try self.beginRow(keyCount: 0, record, to: &buffer)
        start = buffer.count
        try self.endRow(record, to: &buffer)
        guard buffer.count == start + 1 else { return }
        buffer.truncate(to: start)
        buffer.append(Self.emptyField)
        buffer.append(UInt8(ascii: "\n"))
    }

    /// The text of a line whose only field is empty.
    ///
    /// It is quoted because readers skip blank lines.
    private static let emptyField: StaticString = "\"\""

    // MARK: Names

    private func isInColumnOrder(_ map: Value) -> Bool {
        self.columns.count == map.count
            && self.columns.indices.allSatisfy {
                let key = map.pairs[2 * $0]
                return unsafe key.isText && key.text.buffer.elementsEqual(self.columns[$0])
            }
    }

    /// Returns the index of the field of a map that belongs in each column.
    private func fieldIndexes(of map: Value) throws(ValueWalkError) -> [Int?] {
        var indexes = [Int?](repeating: nil, count: self.columns.count)
        var name = ByteBuffer()
        for index in 0..<map.count {
            name.removeAll()
            try Self.append(map.pairs[2 * index], to: &name)
            let text = name.bytes
            let column = self.columns.firstIndex { unsafe $0.count == text.count && text.buffer.elementsEqual($0) }
            if let column, indexes[column] == nil { indexes[column] = index } else { indexes.append(index) }
        }
        return indexes
    }

    /// Appends each field of a map in its column, and leaves the other columns empty.
    ///
    /// The first map of the sink determines the columns. A field for which the layout has no capacity follows the last
    /// column.
    private mutating func appendReordered(_ map: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        var indexes = try self.fieldIndexes(of: map)
        if indexes.count > self.columns.count {
            let keys: [String] = try Self.keys(of: map)
            let known: [String] = self.layouts.columns(of: self.sink, startingWith: keys)
            guard
                known.count >= SinkLayouts.limits.count
                    || keys.allSatisfy({ known.contains($0) || $0.utf8.count > SinkLayouts.limits.nameBytes })
            else { throw .newColumn }
            self.columns = known.map { Array($0.utf8) }
            indexes = try self.fieldIndexes(of: map)
        }
        for (column, index) in indexes.enumerated() {
            if column > 0 { buffer.append(self.separator) }
            if let index { try self.appendField(map.pairs[2 * index + 1], to: &buffer) }
        }
    }

    private static func fieldCount(of value: Value) -> Int { value.has(.map) || value.has(.list) ? value.count : 1 }

    private func columnCount(of value: Value) -> Int {
        value.has(.map) ? self.fieldNames.count : Self.fieldCount(of: value)
    }

    /// Returns the fields of the columns, given the first map, whose fields the header either names or renames.
    private mutating func fields(startingWith map: Value, keyCount: Int) throws(ValueWalkError) -> [String] {
        let own: [String] = try Self.keys(of: map)
        guard let names = self.dialect.names.map({ Array($0.dropFirst(keyCount)) }) else { return own }
        if own.allSatisfy(names.contains) { return names }
        guard let moved = zip(own, names).first(where: { $0 != $1 && names.contains($0) })?.0 else { return own }
        self.mismatch = "the header renames fields by their positions, but has the field \(moved) at another position"
        throw .headerMismatch
    }

    /// Returns whether a list key is expanded into one column per element.
    ///
    /// If column names are declared, it is expanded unless they leave exactly one column for the key. Otherwise it is
    /// expanded if the program emits the key as a list literal of the same length.
    private func shouldSpread(_ key: Value, before value: Value) -> Bool {
        guard key.has(.list) else { return false }
        if let names = self.dialect.names { return key.count > 1 && names.count != 1 + Self.fieldCount(of: value) }
        return self.dialect.emittedNames?.keyParts?.count == key.count
    }

    /// Writes the header before the first row, and checks that every later row has the same number of fields.
    private mutating func beginRow(keyCount: Int, _ value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        if self.columnCount == nil {
            self.fieldNames = try value.has(.map) ? self.fields(startingWith: value, keyCount: keyCount) : []
        }
        let count: Int = keyCount + self.columnCount(of: value)
        if let columnCount = self.columnCount {
            guard count == columnCount, keyCount == self.keyCount else {
                throw self.reject(keyCount: keyCount, value, columnCount: columnCount)
            }
            return
        }
        let names = self.names(count, keyCount: keyCount)
        guard names.count == count else { throw self.reject(keyCount: keyCount, value, columnCount: names.count) }
        self.columnCount = count
        self.keyCount = keyCount
        self.append(header: names, to: &buffer)
    }

    /// Writes the header of a part that has no rows, if the program determines the columns.
    mutating func endPart(in buffer: inout ByteBuffer) {
        guard self.dialect.hasHeader, !self.dialect.isPrinted, self.columnCount == nil else { return }
        if let names = self.dialect.names { return self.append(header: names, to: &buffer) }
        // Any other single value could be a list or a map, which has several columns.
        guard let emitted = self.dialect.emittedNames, let values = emitted.values,
            values.count > 1 || Self.numericAggregates.contains(values.first ?? "")
        else { return }
        (self.spreadsKey, self.fieldNames) = (emitted.keyParts?.isEmpty == false, [])
        let keyCount: Int = max(emitted.keyParts?.count ?? 1, 1)
        self.append(header: self.names(keyCount + values.count, keyCount: keyCount), to: &buffer)
    }

    private static let numericAggregates: [String] = ["total", "count", "count-distinct", "mean"]

    private func append(header names: [String], to buffer: inout ByteBuffer) {
        for (index, name) in names.enumerated() {
            if index > 0 { buffer.append(self.separator) }
            var text = ByteBuffer()
            text.append(utf8: name)
            self.append(text: text.bytes, to: &buffer)
        }
        buffer.append(UInt8(ascii: "\n"))
    }

    private mutating func reject(keyCount: Int, _ value: Value, columnCount: Int) -> ValueWalkError {
        var text = ByteBuffer()
        try? Self.append(value, to: &text)
        let shown = text.slice(0, min(text.count, CellExample.byteLimit)).string
        let valueCount = Self.fieldCount(of: value)
        let difference =
            keyCount + valueCount == columnCount
            ? "different fields from the first record"
            : "\(keyCount + valueCount) fields (\(keyCount) in its key and \(valueCount) in its value), but the header "
                + "has \(columnCount)"
        self.mismatch = "the record with the value \(shown) has \(difference)"
        return .headerMismatch
    }

    private func names(_ count: Int, keyCount: Int) -> [String] {
        if let names = self.dialect.names { return names }
        let emitted = self.dialect.emittedNames
        var names = keyCount > 0 ? [emitted?.key ?? "key"] : []
        if self.spreadsKey, keyCount > 0, let parts = emitted?.keyParts {
            names = parts.enumerated().map { $1 ?? "key_\($0 + 1)" }
        }
        if !self.fieldNames.isEmpty {
            names += self.fieldNames
        } else if let values = emitted?.values, names.count + values.count == count {
            names += values
        } else {
            let left = count - names.count
            names += left == 1 ? ["value"] : (0..<left).map { "value_\($0 + 1)" }
        }
        return CSVHeader.distinct(names)
    }

    private static func keys(of map: Value) throws(ValueWalkError) -> [String] {
        var names: [String] = []
        for index in 0..<map.count {
            var text = ByteBuffer()
            try self.append(map.pairs[2 * index], to: &text)
            names.append(text.bytes.string)
        }
        return names
    }

    /// Appends the fields of a value and the line terminator.
    ///
    /// The fields of a map are written in header order, and those that it lacks are empty.
    private mutating func endRow(_ value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        switch value.tag {
        case .list: try self.appendFields(value.elements, isFirst: true, to: &buffer)
        case .map:
            let keys = try Self.keys(of: value)
            var writtenCount: Int = 0
            for (index, name) in self.fieldNames.enumerated() {
                if index > 0 { buffer.append(self.separator) }
                let isInPlace: Bool = index < keys.count && keys[index] == name
                guard let place = isInPlace ? index : keys.firstIndex(of: name) else { continue }
                try self.appendField(value.pairs[2 * place + 1], to: &buffer)
                writtenCount += 1
            }
            guard writtenCount >= keys.count else {
                let extra: String = keys.first { !self.fieldNames.contains($0) } ?? ""
                self.mismatch = "a record has the field \(extra), which the header lacks"
                throw .headerMismatch
            }
        default: try self.appendField(value, to: &buffer)
        }
        buffer.append(UInt8(ascii: "\n"))
    }

    // MARK: Fields

    private func appendFields(
        _ elements: Elements,
        isFirst: Bool,
        to buffer: inout ByteBuffer
    ) throws(ValueWalkError) {
        for index in 0..<elements.count {
            if index > 0 || !isFirst { buffer.append(self.separator) }
            try self.appendField(elements[index], to: &buffer)
        }
    }

    private func appendField(_ value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        // A reader with types takes an empty cell without quotes for nil.
        if value.isText, value.count == 0 { return buffer.append(Self.emptyField) }
        if value.isText { return self.append(text: value.text, to: &buffer) }
        var field = ByteBuffer()
        try Self.append(value, to: &field)
        self.append(field: field.bytes, to: &buffer)
    }

    /// Appends a string unchanged, and a collection as JSON.
    private static func append(_ value: Value, to field: inout ByteBuffer) throws(ValueWalkError) {
        switch value.tag {
        case .string, .symbol, .keyword: field.append(value.text)
        case .list, .map, .set:
            var json = ValueJSON(.bytes)
            try json.append(value, to: &field)
        default:
            var text = ValueText()
            try text.append(value, to: &field)
        }
    }

    @inline(__always)
    private func append(text: Bytes, to buffer: inout ByteBuffer) {
        if SpreadsheetFormula.mayMatch(text), self.dialect.escapesFormulas {
            return self.append(suspect: text, to: &buffer)
        }
        self.append(field: text, to: &buffer)
    }

    @inline(never)
    private func append(suspect text: Bytes, to buffer: inout ByteBuffer) {
        guard SpreadsheetFormula.matches(text) else { return self.append(field: text, to: &buffer) }
        var escaped = ByteBuffer()
        escaped.append(UInt8(ascii: "'"))
        escaped.append(text)
        self.append(field: escaped.bytes, to: &buffer)
    }

    private func append(field bytes: Bytes, to buffer: inout ByteBuffer) {
        let quote = CSVDialect.quote
        let needsQuotes = unsafe bytes.buffer.contains {
            $0 == self.separator || $0 == quote || $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r")
        }
        guard needsQuotes else { return buffer.append(bytes) }
        buffer.append(quote)
        for index in 0..<bytes.count {
            if bytes[index] == quote { buffer.append(quote) }
            buffer.append(bytes[index])
        }
        buffer.append(quote)
    }
}
