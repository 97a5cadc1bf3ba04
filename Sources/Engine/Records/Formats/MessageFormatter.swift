internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// A formatter for the records of a sink, which adds the key, partition and headers that the sink's options require.
struct MessageFormatter: ~Copyable {
    var formatter: StreamFormatter
    private let options: MessageOptions

    /// Whether a record can have headers, which include a chosen partition.
    let writesHeaders: Bool
    private let isPlain: Bool
    private var headers: [UInt8] = []
    private var text = ByteBuffer()

    init(_ formatter: consuming StreamFormatter, options: MessageOptions) {
        let writesHeaders = options.keptHeaders != .nothing || !options.headers.isEmpty || options.partitionField != nil
        self.formatter = formatter
        self.options = options
        self.writesHeaders = writesHeaders
        self.isPlain =
            !writesHeaders && options.integerKeyBytes == nil && !options.writesTombstones
            && !options.refusesTombstones && !self.formatter.writesCSVMessages
        self.formatter.writesTombstones = options.writesTombstones
        self.formatter.hasConvertedKeys = options.integerKeyBytes != nil
    }

    /// Appends a record.
    ///
    /// Nothing is appended if the call fails.
    @inline(__always)
    mutating func append(
        key: Value,
        value: Value,
        groupKey: Value,
        source: MessageMetadata?,
        timestamp: Int64,
        to block: OutputBlock
    ) throws(InvalidMessage) {
        let groupKey = self.options.keepsKey ? source?.key.map { Value(.string, text: $0) } ?? .nil : groupKey
        guard self.isPlain else {
            return try self.appendMessage(key, value, groupKey: groupKey, source, timestamp: timestamp, to: block)
        }
        do {
            try self.formatter.append(key: key, value: value, groupKey: groupKey, timestamp: timestamp, to: block)
        } catch {
            throw .value(error)
        }
    }

    private mutating func appendMessage(
        _ key: Value,
        _ value: Value,
        groupKey: Value,
        _ source: MessageMetadata?,
        timestamp: Int64,
        to block: OutputBlock
    ) throws(InvalidMessage) {
        if self.options.writesTombstones, value.has(.nil), key.has(.nil), groupKey.has(.nil) {
            throw .options(
                reason: "a tombstone without a key would delete nothing; if the source message has a key, add "
                    + ":keep-key true to the sink, or in a dataflow key the records by (message-key); otherwise "
                    + "filter such records out"
            )
        }
        if self.options.refusesTombstones, value.has(.nil), !self.formatter.representsNil {
            throw .options(
                reason: "a nil record would be a tombstone, but the sink has :tombstones false; write :format 'json"
            )
        }
        if self.formatter.writesCSVMessages, value.isCollection {
            throw .options(
                reason: "a topic with :format 'csv cannot receive a list or a map; write :format 'json, or emit a "
                    + "string such as the result of (join \",\" fields)"
            )
        }
        self.headers.removeAll(keepingCapacity: true)
        if let field = self.options.partitionField {
            let partition = try Self.partition(of: value, field: field, among: block.partitionCount)
            MessageHeaders.start(&self.headers, partition: partition)
        }
        do { try self.addHeaders(of: value, source) } catch { throw .value(error) }
        var key = key
        if let byteCount = self.options.integerKeyBytes, !key.has(.nil) || !groupKey.has(.nil) {
            let number = try Self.integer(ofKey: key.has(.nil) ? groupKey : key, byteCount: byteCount)
            self.text.removeAll()
            for place in (0..<byteCount).reversed() {
                self.text.append(UInt8(truncatingIfNeeded: number >> (8 * place)))
            }
            key = Value(.string, text: self.text.bytes)
        }
        do {
            try self.formatter.append(key: key, value: value, groupKey: groupKey, timestamp: timestamp, to: block)
        } catch {
            throw .value(error)
        }
        unsafe self.headers.withUnsafeBytes { unsafe block.appendHeaders($0) }
    }

    private static func partition(of record: Value, field: [UInt8], among count: Int?) throws(InvalidMessage) -> Int64 {
        let found: Value = record.field(named: field) ?? Value.nil
        guard found.has(.integer) else {
            let option = ":partition-by :\(String(decoding: field, as: UTF8.self))"
            // The partitioner could place the tombstone in another partition than the message that it deletes.
            guard !record.has(.nil) else {
                throw .options(
                    reason: "\(option) cannot place a tombstone, which has no fields; remove the option"
                )
            }
            throw .options(reason: "\(option) needs an integer, but the field is \(found.tag.typeName)")
        }
        if let count, found.integer < 0 || found.integer >= Int64(count) {
            throw .options(reason: OutputPartitioning.absence(of: found.integer, among: count))
        }
        return found.integer
    }

    /// Returns the number of a key, which is decimal text if it comes from a source message.
    private static func integer(ofKey key: Value, byteCount: Int) throws(InvalidMessage) -> Int64 {
        let number: Int64? = key.has(.integer) ? key.integer : key.has(.string) ? Self.decimal(key.text) : nil
        if let number, byteCount == 8 || Int32(exactly: number) != nil { return number }
        let (format, found) = (":key-format 'int\(8 * byteCount)", number.map { "\($0)" } ?? key.tag.typeName)
        let advice = key.has(.string) ? "; to keep such keys from a topic, add \(format) to the source too" : ""
        throw .options(
            reason: "\(format) needs an integer of \(8 * byteCount) bits, but the key is \(found)\(advice)"
        )
    }

    private static func decimal(_ text: Bytes) -> Int64? {
        let start: Int = text.count > 0 && text[0] == UInt8(ascii: "-") ? 1 : 0
        // No 64-bit integer has more digits.
        guard (1...19).contains(text.count - start) else { return nil }
        var magnitude: UInt64 = 0
        for index in start..<text.count {
            let digit: UInt8 = text[index] &- UInt8(ascii: "0")
            guard digit < 10 else { return nil }
            magnitude = 10 * magnitude + UInt64(digit)
        }
        return Int64(exactly: start == 1 ? -Int128(magnitude) : Int128(magnitude))
    }

    private mutating func addHeaders(of record: Value, _ source: MessageMetadata?) throws(ValueWalkError) {
        if let source, self.options.keptHeaders != .nothing {
            let options = self.options
            unsafe MessageHeaders.forEach(in: UnsafeRawBufferPointer(source.headers.buffer)) { name, value in
                guard unsafe options.keepsHeader(name) else { return }
                unsafe MessageHeaders.append(name: name, value: value, to: &self.headers)
            }
        }
        for (name, value) in self.options.headers {
            self.text.removeAll()
            switch value {
            case .text(let bytes): for byte in bytes { self.text.append(byte) }
            case .field(let field):
                guard let found = record.field(named: field), !found.has(.nil) else { continue }
                if found.isText {
                    self.text.append(found.text)
                } else {
                    var json = ValueJSON(.bytes)
                    try json.append(found, to: &self.text)
                }
            }
            let text = unsafe UnsafeRawBufferPointer(self.text.bytes.buffer)
            unsafe name.withUnsafeBytes { unsafe MessageHeaders.append(name: $0, value: text, to: &self.headers) }
        }
    }
}

extension MessageOptions {
    /// Returns whether a header from the source message is copied to the output.
    ///
    /// A header that the sink writes itself replaces source headers of the same name.
    fileprivate func keepsHeader(_ name: UnsafeRawBufferPointer) -> Bool {
        if self.headers.contains(where: { unsafe $0.name.elementsEqual(name) }) { return false }
        guard case .named(let names) = self.keptHeaders else { return true }
        return names.contains { unsafe $0.elementsEqual(name) }
    }
}

/// The reason why a record cannot be written as a message.
enum InvalidMessage: Error {
    case value(ValueWalkError)

    /// The record's partition or key does not suit the options of its sink.
    case options(reason: String)

    /// Converts the error to an error of the program.
    func code(operation: String, expected: String) -> EvaluationError.Code {
        switch self {
        case .value(let error): error.code(operation: operation, expected: expected)
        case .options(let reason): .invalidArgument(operation: operation, reason: reason)
        }
    }
}
