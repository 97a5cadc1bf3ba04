internal import Columns
internal import ConnectorKit
internal import Engine
internal import TableFormats

/// A conversion of the results of a FluentAI batch job, which are encoded keys and values, to messages.
final class ResultMessages {
    private let isJSON: Bool
    private let style: ValueJSON.Style
    private let timeField: Buffer?

    /// Each header with its constant value, or with the name of the field that has its value.
    private var headers: [(name: Buffer, text: Buffer, isField: Bool)] = []
    private var arena = Arena(limitBytes: 4 * StreamInputTable.recordBytesLimit)
    private var buffer = ByteBuffer()
    private var encoded: [UInt8] = []

    init(_ call: ConnectorSettings, isJSON: Bool) {
        func bytes(_ text: String) -> Buffer { Buffer(copying: Array(text.utf8)) }
        self.isJSON = isJSON
        self.style = call.text("format") == "json" ? .sink : .bytes
        self.timeField = call.text("timestamp").map(bytes)
        guard case .map(let headers)? = call.options["headers"] else { return }
        // The planner starts each value with a character that distinguishes fields from constants.
        for case (let name, .string(let text)) in headers.sorted(by: { $0.key < $1.key }) {
            self.headers.append((bytes(name), Buffer(copying: Array(text.utf8.dropFirst())), text.utf8.first == 0x3A))
        }
    }

    func append(_ frames: [(Columns.Bytes, Columns.Bytes)], to block: OutputBlock) throws(QueryError) {
        do {
            for (key, value) in frames {
                self.arena.reset()
                let key =
                    key.count == 0 ? .nil : try ValueCodec.decode(key.engineBytes, in: &self.arena, text: .borrowed)
                let value = try ValueCodec.decode(value.engineBytes, in: &self.arena, text: .borrowed)
                try self.append(key: key, value: value, to: block)
            }
        } catch ValueWalkError.invalidText {
            throw QueryError("invalid-value", "cannot write a result as a message: \(ValueWalkError.textAdvice)")
        } catch {
            throw error as? QueryError ?? QueryError("invalid-value", "cannot write a result as a message: \(error)")
        }
    }

    private func append(key: Value, value: Value, to block: OutputBlock) throws {
        let time = self.timeField.map { Self.field($0, of: value) } ?? .nil
        guard time.tag == .nil || time.tag == .integer else {
            throw QueryError("invalid-value", "the field of :timestamp must be a number of milliseconds since 1970")
        }
        self.buffer.removeAll()
        let ranges = (try self.append(key, isJSON: false), try self.append(value, isJSON: self.isJSON))
        unsafe block.append(
            key: self.bytes(ranges.0)?.buffer,
            value: self.bytes(ranges.1)?.buffer,
            timestamp: time.tag == .nil ? nil : time.integer
        )
        self.encoded.removeAll(keepingCapacity: true)
        for (name, text, isField) in self.headers {
            let found = isField ? self.bytes(try self.append(Self.field(text, of: value), isJSON: false)) : text.bytes
            if let found {
                unsafe MessageHeaders.append(name: name.bytes.buffer, value: found.buffer, to: &self.encoded)
            }
        }
        unsafe self.encoded.withUnsafeBytes { unsafe block.appendHeaders($0) }
    }

    private func bytes(_ range: Range<Int>?) -> Columns.Bytes? {
        range.map { unsafe Columns.Bytes(self.buffer.bytes.start, count: self.buffer.count)[$0] }
    }

    /// Appends a value as a stream writes it, and returns its range unless it is missing.
    private func append(_ value: Value, isJSON: Bool) throws -> Range<Int>? {
        guard isJSON || value.tag != .nil else { return nil }
        let start = self.buffer.count
        var json = ValueJSON(self.style)
        if !isJSON, Self.isText(value) {
            self.buffer.append(value.text)
        } else {
            try json.append(value, to: &self.buffer)
        }
        return start..<self.buffer.count
    }

    private static func isText(_ value: Value) -> Bool {
        value.tag == .string || value.tag == .symbol || value.tag == .keyword
    }

    private static func field(_ name: Buffer, of record: Value) -> Value {
        for index in 0..<(record.tag == .map ? record.count : 0) where self.isText(record.pairs[2 * index]) {
            let key = record.pairs[2 * index].text
            if unsafe name.bytes.equals(Columns.Bytes(key.start, count: key.count)) {
                return record.pairs[2 * index + 1]
            }
        }
        return .nil
    }
}
