internal import ConnectorKit
internal import JobPlan

/// A formatter that converts the output of a stream's reduce into the records of its sink.
///
/// | form             | key                                        | value                                          |
/// | ---------------- | ------------------------------------------ | ---------------------------------------------- |
/// | lines            | none                                       | the ``PairFormatter`` line; JSON without a key |
/// | lines of records | none                                       | JSON for a map, otherwise the sink's format    |
/// | messages         | the emitted key as text, or else group key | only the value, as text or JSON                |
struct StreamFormatter: ~Copyable {
    private let form: OutputForm
    private let format: RecordFormat

    /// The kind of data that the stream emits.
    enum Content {
        case pairs
        /// Self-contained map records, whose key is used only for routing.
        case groups
        /// Arbitrary values without keys.
        case records
    }

    private let content: Content
    private var lines: PairFormatter
    private var buffer = ByteBuffer()

    /// Whether a nil value is a tombstone in JSON too.
    var writesTombstones = false

    /// Whether the caller must convert each key before it is appended.
    var hasConvertedKeys = false

    init(form: OutputForm, format: RecordFormat, content: Content, warnings: DataWarnings?, sink: String) {
        self.content = content
        self.form = form
        self.format = format
        self.lines = PairFormatter(format: format, warnings: warnings, sink: sink)
    }

    mutating func append(
        key: Value,
        value: Value,
        groupKey: Value,
        timestamp: Int64,
        to block: OutputBlock
    ) throws(ValueWalkError) {
        if let tag = key.firstUnstorable ?? value.firstUnstorable { throw .notStorable(tag) }
        switch self.form {
        case .lines: try self.appendLine(key: key, value: value, timestamp: timestamp, to: block)
        case .messages:
            let messageKey = key.has(.nil) ? groupKey : key
            try self.appendMessage(key: messageKey, value: value, timestamp: timestamp, to: block)
        }
    }

    /// Whether map records are written as JSON, in which case ``appendJSON(key:timestamp:to:_:)`` can be used.
    var writesMapsAsJSON: Bool {
        switch self.form {
        case .lines: self.content != .pairs && self.writesJSONLines
        case .messages:
            if case .stored = self.format { false } else { !self.hasConvertedKeys && !self.writesCSVMessages }
        }
    }

    var writesCSVMessages: Bool { if case .csv = self.format { self.form == .messages } else { false } }

    /// Whether a message can have nil as its value without being a tombstone.
    var representsNil: Bool { self.format == .json || self.format == .typed || self.format == .stored }

    /// Whether each map record is written as one line of JSON.
    var writesRecordLines: Bool { self.form == .lines && self.writesMapsAsJSON }

    /// Appends a record whose JSON is produced by `write`.
    ///
    /// If `write` throws, nothing is appended.
    @inline(__always)
    mutating func appendJSON(
        key: Value,
        timestamp: Int64,
        to block: OutputBlock,
        _ write: (inout ByteBuffer) throws -> Void
    ) throws {
        self.buffer.removeAll(capacityLimit: Self.keptBytes)
        switch self.form {
        case .lines:
            try write(&self.buffer)
            self.buffer.append(UInt8(ascii: "\n"))
            Self.append(nil, self.buffer.bytes, timestamp, to: block)
        case .messages:
            try Self.append(text: key, to: &self.buffer)
            let keyCount = self.buffer.count
            try write(&self.buffer)
            let bytes = self.buffer.bytes
            let messageKey = key.has(.nil) ? nil : bytes.slice(0, keyCount)
            Self.append(messageKey, bytes.slice(keyCount, bytes.count), timestamp, to: block)
        }
    }

    private mutating func appendLine(
        key: Value,
        value: Value,
        timestamp: Int64,
        to block: OutputBlock
    ) throws(ValueWalkError) {
        if self.content != .pairs || key.has(.nil), value.has(.map), self.writesJSONLines {
            self.buffer.removeAll(capacityLimit: Self.keptBytes)
            var json = ValueJSON(self.format == .json ? .sink : .bytes)
            try json.append(value, to: &self.buffer)
            self.buffer.append(UInt8(ascii: "\n"))
            return Self.append(nil, self.buffer.bytes, timestamp, to: block)
        }
        self.lines.removeAll()
        if self.content == .records {
            try self.lines.append(record: value)
        } else {
            try self.lines.append(key: key, value: value)
        }
        Self.append(nil, self.lines.buffer.bytes, timestamp, to: block)
    }

    private var writesJSONLines: Bool {
        switch self.format {
        case .text, .json, .typed: true
        case .csv, .bytes, .stored: false
        }
    }

    private mutating func appendMessage(
        key: Value,
        value: Value,
        timestamp: Int64,
        to block: OutputBlock
    ) throws(ValueWalkError) {
        self.buffer.removeAll(capacityLimit: Self.keptBytes)
        if case .stored = self.format {
            let keyCount = try StoredRecord.append(key: key, value: value, to: &self.buffer)
            let bytes = self.buffer.bytes
            let storedKey = keyCount == 0 ? nil : bytes.slice(0, keyCount)
            return Self.append(storedKey, bytes.slice(keyCount, bytes.count), timestamp, to: block)
        }
        try Self.append(text: key, to: &self.buffer)
        let keyCount = self.buffer.count
        let isJSON: Bool =
            switch self.format {
            case .json, .typed: true
            case .text, .csv, .bytes, .stored: false
            }
        if isJSON {
            var json = ValueJSON(self.format == .json ? .sink : .bytes)
            try json.append(value, to: &self.buffer)
        } else {
            try Self.append(text: value, to: &self.buffer)
        }
        let bytes = self.buffer.bytes
        let messageKey = key.has(.nil) ? nil : bytes.slice(0, keyCount)
        let payload = value.has(.nil) && (!isJSON || self.writesTombstones) ? nil : bytes.slice(keyCount, bytes.count)
        Self.append(messageKey, payload, timestamp, to: block)
    }

    /// Appends a string unchanged, a number in decimal, and a collection as JSON.
    private static func append(text value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        switch value.tag {
        case .nil: return
        case .string, .symbol, .keyword: buffer.append(value.text)
        case .list, .map, .set:
            var json = ValueJSON(.bytes)
            try json.append(value, to: &buffer)
        default:
            var text = ValueText()
            try text.append(value, to: &buffer)
        }
    }

    private static func append(_ key: Bytes?, _ value: Bytes?, _ timestamp: Int64, to block: OutputBlock) {
        unsafe block.append(
            key: key.map { unsafe UnsafeRawBufferPointer(start: $0.start, count: $0.count) },
            value: value.map { unsafe UnsafeRawBufferPointer(start: $0.start, count: $0.count) },
            timestamp: timestamp
        )
    }

    /// The buffer capacity that is retained between records.
    private static let keptBytes = 1 << 20
}
