internal import FluentSyntax
internal import JobPlan

/// Writes pairs and records as lines of separated fields.
///
/// Where the dialect has a header, a part begins with the names of its columns: the first record that is written decides
/// how many there are, and what the fields of maps are called. Such lines end in a newline, as those of other programs
/// that write names do, and all others as RFC 4180 has it.
struct CSVFormatter {
    private let dialect: CSVDialect
    private let separator: UInt8

    /// Columns of the part; nil where its first record is still to come.
    private var columnCount: Int?

    /// The names of the fields of maps, where the first record had one.
    private var fieldNames: [String] = []

    init(_ dialect: CSVDialect) {
        self.dialect = dialect
        self.separator = dialect.separator ?? CSVDialect.standardSeparator
    }

    mutating func beginPart() { self.columnCount = nil }

    /// Appends the key, then the value, or each element of a list.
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
        try self.beginRow(hasKey: true, value, to: &buffer)
        try self.appendField(key, to: &buffer)
        if !value.has(.list) && !value.has(.map) || value.count > 0 { buffer.append(self.separator) }
        try self.endRow(value, to: &buffer)
    }

    /// Appends a field for each element of a list or value of a map.
    mutating func append(record: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        var start = buffer.count
        guard self.dialect.hasHeader else {
            switch record.tag {
            case .list: try self.appendFields(record.elements, isFirst: true, to: &buffer)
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
        try self.beginRow(hasKey: false, record, to: &buffer)
        start = buffer.count
        try self.endRow(record, to: &buffer)
        guard buffer.count == start + 1 else { return }
        buffer.truncate(to: start)
        buffer.append(Self.emptyField)
        buffer.append(UInt8(ascii: "\n"))
    }

    /// What a line has whose only field is empty: readers pass over those that have nothing.
    private static let emptyField: StaticString = "\"\""

    // MARK: Names

    /// Writes the names before the first row, and sees that every other one has as many fields.
    private mutating func beginRow(hasKey: Bool, _ value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        let count = (hasKey ? 1 : 0) + (value.has(.map) || value.has(.list) ? value.count : 1)
        if let columnCount = self.columnCount {
            guard count == columnCount else { throw .unlikeHeader }
            return
        }
        self.fieldNames = try value.has(.map) ? Self.keys(of: value) : []
        let names = self.names(count, hasKey: hasKey)
        guard names.count == count else { throw .unlikeHeader }
        self.columnCount = count
        for (index, name) in names.enumerated() {
            if index > 0 { buffer.append(self.separator) }
            var text = ByteBuffer()
            text.append(utf8: name)
            self.append(field: text.bytes, to: &buffer)
        }
        buffer.append(UInt8(ascii: "\n"))
    }

    private func names(_ count: Int, hasKey: Bool) -> [String] {
        if let names = self.dialect.names { return names }
        let emitted = self.dialect.emittedNames
        var names = hasKey ? [emitted?.key ?? "key"] : []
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

    /// Appends the fields of a value and the line's end; those of a map in the order of the names.
    private func endRow(_ value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        switch value.tag {
        case .list: try self.appendFields(value.elements, isFirst: true, to: &buffer)
        case .map:
            guard value.count == self.fieldNames.count else { throw .unlikeHeader }
            let keys = try Self.keys(of: value)
            for (index, name) in self.fieldNames.enumerated() {
                if index > 0 { buffer.append(self.separator) }
                let place = keys[index] == name ? index : keys.firstIndex(of: name)
                guard let place else { throw .unlikeHeader }
                try self.appendField(value.pairs[2 * place + 1], to: &buffer)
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
        if value.isText { return self.append(field: value.text, to: &buffer) }
        var field = ByteBuffer()
        try Self.append(value, to: &field)
        self.append(field: field.bytes, to: &buffer)
    }

    /// Text as it is, collections as JSON.
    private static func append(_ value: Value, to field: inout ByteBuffer) throws(ValueWalkError) {
        switch value.tag {
        case .string, .symbol, .keyword: field.append(value.text)
        case .list, .map, .set:
            var json = ValueJSON()
            try json.append(value, to: &field)
        default:
            var text = ValueText()
            try text.append(value, to: &field)
        }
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
