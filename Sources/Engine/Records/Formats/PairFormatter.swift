package import ConnectorKit
internal import FluentSyntax
package import JobPlan

/// A formatter that writes pairs as the lines of an output.
///
/// | format | a pair                                                                                       |
/// | ------ | -------------------------------------------------------------------------------------------- |
/// | text   | `key TAB value`; tab, newline, carriage return and backslash escaped; collections as JSON    |
/// | json   | `{"key":…,"value":…}`                                                                        |
/// | csv    | the key, then the value, or each element of a list value, as fields (``CSVFormatter``)       |
/// | bytes  | the text of the value, unchanged                                                             |
/// | stored | a frame of ``StoredRecord``                                                                  |
package struct PairFormatter: ~Copyable {
    private let format: RecordFormat
    private(set) var buffer = ByteBuffer(capacity: 64 << 10)

    private var csv: CSVFormatter
    private var keyKinds = TextShape.Kinds()
    private var valueKinds = TextShape.Kinds()
    private var hasEscapes = false

    init(format: RecordFormat, warnings: DataWarnings? = nil, sink: String = "") {
        self.format = format
        if case .csv(let dialect) = format {
            self.csv = CSVFormatter(dialect, warnings: warnings, sink: sink)
        } else {
            self.csv = CSVFormatter(CSVDialect())
        }
    }

    /// Converts an error from `append` into an engine error.
    ///
    /// `what` describes the value that was being appended.
    func failure(_ error: ValueWalkError, _ what: String) -> EngineError {
        if error == .invalidText || error == .newColumn {
            let advice: String = error == .newColumn ? ValueWalkError.columnAdvice : ValueWalkError.textAdvice
            return .connector(ConnectorError(.user, retry: .never, "cannot write \(what): \(advice)"))
        }
        guard error == .headerMismatch else { return .corrupt("cannot format \(what): \(error)") }
        let message =
            "cannot write the result as CSV: \(self.csv.mismatch); emit the same fields in all records, give :header "
            + "one name for each field, or omit :header"
        return .connector(ConnectorError(.user, retry: .never, message))
    }

    /// Finishes a part of pairs, and attaches the shape of all text so far.
    func finish(_ writer: any SinkWriter) throws(ConnectorError) -> SinkPart {
        var part = try writer.finish()
        guard self.format == .text else { return part }
        part.shape = TextShape(key: self.keyKinds, value: self.valueKinds).union(self.hasEscapes ? .escapes : [])
        return part
    }

    /// Starts a new output part.
    mutating func beginPart() { self.csv.beginPart() }

    /// Appends the CSV header if the current part has no records and its columns are known.
    mutating func addMissingHeader() { self.csv.endPart(in: &self.buffer) }

    /// Returns the content of an output part without records.
    package static func emptyPart(in format: RecordFormat) -> [UInt8] {
        var formatter = PairFormatter(format: format)
        formatter.addMissingHeader()
        return formatter.buffer.bytes.array
    }

    package var content: SinkContent {
        switch self.format {
        case .text: .text
        case .json, .typed: .json
        case .csv: .csv
        case .bytes, .stored: .bytes
        }
    }

    var count: Int { self.buffer.count }

    /// Clears the buffer after it has been written, and frees any extra memory that a long line needed.
    mutating func removeAll() {
        self.buffer.removeAll(capacityLimit: Self.keptBytes)
    }

    /// The buffer capacity that is retained between batches of lines.
    private static let keptBytes = 1 << 20

    @inline(__always)
    mutating func append(key: Value, value: Value) throws(ValueWalkError) {
        switch self.format {
        case .text:
            // Reserve the whole line first, so that a long line is not moved to a larger buffer partway through.
            self.buffer.reserve((key.isText ? key.count : 0) + (value.isText ? value.count : 0) + 2)
            let keyKind = try self.appendText(key)
            self.buffer.append(UInt8(ascii: "\t"))
            let valueKind = try self.appendText(value)
            self.buffer.append(UInt8(ascii: "\n"))
            self.keyKinds = TextShape.Kinds(rawValue: self.keyKinds.rawValue | keyKind.rawValue)
            self.valueKinds = TextShape.Kinds(rawValue: self.valueKinds.rawValue | valueKind.rawValue)
        case .json, .typed:
            self.buffer.append("{\"key\":")
            try self.appendJSON(key)
            self.buffer.append(",\"value\":")
            try self.appendJSON(value)
            self.buffer.append("}\n")
        case .csv: try self.csv.append(key: key, value: value, to: &self.buffer)
        case .bytes:
            try self.appendRaw(value)
        case .stored: try StoredRecord.appendFrame(key: key, value: value, to: &self.buffer)
        }
    }

    /// Appends a key or a value, and returns its kinds.
    @inline(__always)
    private mutating func appendText(_ value: Value) throws(ValueWalkError) -> TextShape.Kinds {
        switch value.tag {
        case .integer:
            NumberText.append(value.integer, to: &self.buffer)
            return .number
        case .string, .symbol, .keyword:
            self.appendEscaped(value.text)
            let tag: TextShape.Kinds = value.has(.string) ? .string : value.has(.symbol) ? .symbol : .keyword
            return TextShape.Kinds(rawValue: tag.rawValue | TextField.lookalike(of: value.text).asText.rawValue)
        case .list, .map, .set:
            try self.appendJSON(value)
            return .collection
        default:
            try self.appendRaw(value)
            return value.has(.nil) ? .null : value.has(.boolean) ? .boolean : .number
        }
    }

    private mutating func appendJSON(_ value: Value) throws(ValueWalkError) {
        var json = ValueJSON(self.format == .json ? .sink : .bytes)
        try json.append(value, to: &self.buffer)
    }

    private mutating func appendRaw(_ value: Value) throws(ValueWalkError) {
        if value.has(.keyword) { return self.buffer.append(value.text) }
        var text = ValueText()
        try text.append(value, to: &self.buffer)
    }

    /// Appends a value without a key.
    ///
    /// A string is written unchanged. In CSV, each list element or map value becomes a field.
    mutating func append(record: Value) throws(ValueWalkError) {
        switch self.format {
        case .text:
            if record.isText { self.buffer.append(record.text) } else { _ = try self.appendText(record) }
            self.buffer.append(UInt8(ascii: "\n"))
        case .json, .typed:
            try self.appendJSON(record)
            self.buffer.append(UInt8(ascii: "\n"))
        case .csv: try self.csv.append(record: record, to: &self.buffer)
        case .bytes: try self.appendRaw(record)
        case .stored: try StoredRecord.appendFrame(key: .nil, value: record, to: &self.buffer)
        }
    }

    @inline(__always)
    private mutating func appendEscaped(_ text: Bytes) {
        for index in 0..<text.count where Self.isEscaped(text[index]) {
            return self.appendWithEscapes(text)
        }
        self.buffer.append(text)
    }

    @inline(__always)
    private static func isEscaped(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "\t") || byte == UInt8(ascii: "\n") || byte == UInt8(ascii: "\r")
            || byte == UInt8(ascii: "\\")
    }

    private mutating func appendWithEscapes(_ text: Bytes) {
        self.hasEscapes = true
        for index in 0..<text.count {
            switch text[index] {
            case UInt8(ascii: "\t"): self.buffer.append("\\t")
            case UInt8(ascii: "\n"): self.buffer.append("\\n")
            case UInt8(ascii: "\r"): self.buffer.append("\\r")
            case UInt8(ascii: "\\"): self.buffer.append("\\\\")
            case let byte: self.buffer.append(byte)
            }
        }
    }
}
