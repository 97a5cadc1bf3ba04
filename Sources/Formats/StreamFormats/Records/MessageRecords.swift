internal import Columns
package import ConnectorKit
internal import Locks
internal import TableFormats
internal import TableKit

/// The adapters through which FluentAI jobs read and write topics in the formats that the catalogue adds.
package struct MessageRecords: Sendable {
    /// The formats that the engine decodes and encodes itself.
    private static let direct = OptionDeclaration.formats + ["raw"]

    static let keyAdvice = "to copy them, run a stream with --until-idle, or use SQL with a column METADATA FROM 'key'"

    private let call: ConnectorSettings
    private let connectors: any ConnectorResolver

    package init(_ call: ConnectorSettings, _ connectors: any ConnectorResolver) {
        self.call = call
        self.connectors = connectors
    }

    private var integerKeyBytes: Int? { BigEndianCodec.integerFormats[self.call.text("key-format") ?? ""] }

    /// Returns the codecs of values and keys, each of which is nil if the engine needs no adapter for it.
    private func codecs(_ summary: String) throws(ConnectorError) -> (values: Typed?, keys: Typed?) {
        let declaration = self.connectors.listed.flatMap(\.declarations).first { $0.name == self.call.name }
        guard declaration?.traits.resource == .messages else { return (nil, nil) }
        let (added, name) = (self.connectors.messageFormats, self.call.text("format") ?? "json")
        let catalog = MessageCatalog(
            added: added,
            text: TextFormat(catalog: FormatCatalog(connectors: self.connectors))
        )
        let (key, isRaw) = (self.call.text("key-format"), name != "json" && Self.direct.contains(name))
        do throws(QueryError) {
            let codecs = try catalog.codecs(value: isRaw ? "raw" : name, key: key, self.call, summary: summary)
            let hasPlainKeys = key == "raw" || self.integerKeyBytes != nil || codecs.keys is TextCodec
            return (
                isRaw || codecs.values is TextCodec ? nil : Typed(codecs.values, .value, summary: summary),
                hasPlainKeys ? nil : Typed(codecs.keys, .key, summary: summary)
            )
        } catch {
            throw self.call.error(error.description)
        }
    }

    package func adapted(_ source: any Source) throws(ConnectorError) -> any Source {
        guard let log = source.capabilities.log else { return source }
        let (values, keys) = try self.codecs(source.summary)
        let keyBytes = self.integerKeyBytes
        var decoded = DecodedLog(base: log, values: values?.codec, keys: keys?.codec, quoting: CSVQuoting(self.call)) {
            [call] _ throws(QueryError) in
            func objects(_ typed: Typed) -> MessageObjects { MessageObjects(typed, log, call) }
            return RecordConversion(values: values.map(objects), keys: keys.map(objects), keyBytes: keyBytes).convert
        }
        (decoded.convertsKeys, decoded.deliversTombstones) = (keyBytes != nil, self.call.boolean("tombstones") == true)
        return decoded
    }

    package func adapted(stream sink: any StreamSink) throws(ConnectorError) -> any StreamSink {
        let (values, keys) = try self.codecs(sink.summary)
        guard values != nil || keys != nil else { return sink }
        return TranscodingSink(sink, taking: .messages) { () throws(ConnectorError) -> TranscodingSink.Transcoder in
            let transcoder: RecordTranscoder
            do throws(QueryError) { transcoder = try RecordTranscoder(values: values, keys: keys) } catch {
                throw ConnectorError(error)
            }
            return { records, first, output throws(ConnectorError) in
                do throws(QueryError) { try transcoder.encode(records, from: first, to: output) } catch {
                    throw ConnectorError(error)
                }
            }
        }
    }

    /// Returns the sink of a batch job if the connector writes topics, and otherwise nil.
    package func batchSink(of factory: any ConnectorFactory) throws(ConnectorError) -> (any Sink)? {
        guard factory.declarations.first(where: { $0.name == self.call.name })?.traits.resource == .messages,
            let sink = try factory.makeStreamSink(self.call)
        else { return nil }
        guard self.call.boolean("keep-key") != true else {
            throw self.call.error("a batch job cannot keep the keys of messages; \(Self.keyAdvice)")
        }
        let (values, keys) = try self.codecs(sink.summary)
        return SpooledSink(sink) { [call] () throws(QueryError) in
            let results = ResultMessages(call, isJSON: values != nil || call.text("format") == "json")
            guard values != nil || keys != nil else { return results.append(_:to:) }
            let (transcoder, records) = (try RecordTranscoder(values: values, keys: keys), OutputBlock())
            return { frames, block throws(QueryError) in
                records.removeAll()
                try results.append(frames, to: records)
                try transcoder.encode(records, from: 0, to: block)
            }
        }
    }

    /// A codec with the fields of its records, which are fetched when they are first needed.
    final class Typed: Sendable {
        let codec: any MessageCodec
        let summary: String
        private let part: MessageContext.Part
        private let known = Mutex<[Field]?>(nil)

        fileprivate init(_ codec: any MessageCodec, _ part: MessageContext.Part, summary: String) {
            self.codec = codec
            self.part = part
            self.summary = summary
        }

        func fields(in log: (any LogSource)?) throws(QueryError) -> [Field] {
            let found = try self.known.withLock { known throws(QueryError) in
                if known == nil, let log { known = try self.codec.fields(of: log, self.part) }
                if known == nil, log == nil { known = try self.codec.fields { [] } }
                return known
            }
            if let found { return found }
            let message = "the schema of the \(self.part.rawValue)s of \(self.summary) is not known"
            throw QueryError("missing-option", message, help: "set :\(self.part == .key ? "key-" : "")schema")
        }
    }
}

/// A conversion of the values and keys of messages to JSON objects.
private final class RecordConversion {
    private let values: MessageObjects?
    private let keys: MessageObjects?

    /// The converted bytes, to which the messages of the last block point.
    private var text = TextWriter()

    /// The size of a key that is a big-endian integer.
    private let keyBytes: Int?

    init(values: MessageObjects?, keys: MessageObjects?, keyBytes: Int?) {
        (self.values, self.keys, self.keyBytes) = (values, keys, keyBytes)
    }

    /// Appends the decimal text of each integer key, and returns the ranges of these texts.
    private func appendIntegerKeys(
        of input: MessageBlock,
        _ byteCount: Int,
        problems: inout [Int: String]
    ) -> [Range<Int>?] {
        var ranges = [Range<Int>?](repeating: nil, count: input.count)
        for index in 0..<input.count {
            guard let key = unsafe input[index].key.map(Bytes.init) else { continue }
            guard key.count == byteCount else {
                problems[index] = "its length is \(key.count) instead of \(byteCount) bytes"
                continue
            }
            let start = self.text.count
            self.text.append(integer: BigEndianCodec.integer(key))
            ranges[index] = start..<self.text.count
        }
        return ranges
    }

    func convert(_ input: MessageBlock, to output: MessageBlock) throws(QueryError) {
        var problems: [Int: String] = [:]
        self.text.count = 0
        var keys = try self.keys.map { decoder throws(QueryError) in
            try decoder.append(MessageBlock(keysOf: input, 0..<input.count), to: &self.text, problems: &problems)
        }
        if let keyBytes { keys = self.appendIntegerKeys(of: input, keyBytes, problems: &problems) }
        problems = problems.mapValues { "the key of the message is invalid: \($0)" }
        let values = try self.values.map { decoder throws(QueryError) in
            try decoder.append(input, to: &self.text, problems: &problems)
        }
        var rejected: [Int: (bytes: Range<Int>, reasonBytes: Int)] = [:]
        for (index, reason) in problems {
            let start = self.text.count
            self.text.append(unsafe input[index].value.map(Bytes.init) ?? .empty)
            self.text.append(string: reason)
            rejected[index] = (start..<self.text.count, reason.utf8.count)
        }
        guard !self.text.isTooLong else { throw .messagesTooLarge }
        let text = self.text.bytes
        for index in 0..<input.count {
            var message = input[index]
            var (value, key) = unsafe (message.value.map(Bytes.init), message.key.map(Bytes.init))
            if !rejected.isEmpty, let (bytes, reasonBytes) = rejected[index] {
                message = message.replacing(value: text[bytes], key: key)
                message.exceededLimit = -Int32(reasonBytes)
            } else {
                if let values { value = values[index].map { text[$0] } }
                if let keys { key = keys[index].map { text[$0] } }
                message = message.replacing(value: value, key: key)
            }
            output.append(message)
        }
    }
}

/// A conversion of the JSON values and the keys that a job writes to other formats.
private struct RecordTranscoder {
    private struct Encoder {
        let rows: RecordRows
        let messages: any MessageEncoder
        let summary: String

        /// The start of an object that has the only field, or nil if there are several fields.
        let prefix: [UInt8]?

        init(_ typed: MessageRecords.Typed) throws(QueryError) {
            let fields = try typed.fields(in: nil)
            self.summary = typed.summary
            let defaults = try (typed.codec as? any EvolvingCodec)?.defaultValues() ?? [:]
            self.rows = RecordRows(fields, summary: typed.summary, schema: RecordSchema(defaults: defaults))
            self.messages = try typed.codec.makeEncoder(fields, primaryKey: [])
            self.prefix = fields.count == 1 ? "{".utf8 + TextConversion.json(name: fields[0].name) + ":".utf8 : nil
        }

        /// Encodes the keys or values of records, and returns the bytes and the range of each result.
        func encode(
            _ records: OutputBlock,
            from first: Int,
            isKey: Bool
        ) throws(QueryError) -> (bytes: Buffer, ranges: [Range<Int>?]) {
            var (lines, present, quoted) = ([UInt8](), [Int](), TextWriter())
            for index in first..<records.count {
                unsafe records.withRecord(index) { key, value, _ in
                    guard var text = unsafe (isKey ? key : value).map(Bytes.init), isKey || !text.equals(Bytes("null"))
                    else { return }
                    let prefix = text.count > 0 && text[0] == UInt8(ascii: "{") ? nil : self.prefix
                    if prefix != nil, isKey {
                        quoted.count = 0
                        withExtendedLifetime(Buffer(copying: text.array)) { quoted.append(jsonString: $0.bytes) }
                        text = quoted.bytes
                    }
                    lines += prefix ?? []
                    unsafe lines += text.buffer
                    lines += (prefix == nil ? "\n" : "}\n").utf8
                    present.append(index)
                }
            }
            var (bytes, ends) = ([UInt8](), [0])
            try self.rows.convert(lines) { batch throws(QueryError) in
                try self.messages.encode(ChangeBatch(batch)) { encoded in
                    let list = MessageList(encoded)
                    for row in 0..<batch.count {
                        unsafe bytes += (list[row] ?? .empty).buffer
                        ends.append(bytes.count)
                    }
                }
            }
            guard ends.count == present.count + 1 else {
                throw QueryError("invalid-value", "cannot write to \(self.summary): a key or a value is not a map")
            }
            var ranges = [Range<Int>?](repeating: nil, count: records.count)
            for (row, index) in present.enumerated() { ranges[index] = ends[row]..<ends[row + 1] }
            return (Buffer(copying: bytes), ranges)
        }
    }

    private let values: Encoder?
    private let keys: Encoder?

    init(values: MessageRecords.Typed?, keys: MessageRecords.Typed?) throws(QueryError) {
        self.values = try values.map(Encoder.init)
        self.keys = try keys.map(Encoder.init)
    }

    func encode(_ records: OutputBlock, from first: Int, to output: OutputBlock) throws(QueryError) {
        let values = try self.values?.encode(records, from: first, isKey: false)
        let keys = try self.keys?.encode(records, from: first, isKey: true)
        defer { extendLifetime((values, keys)) }
        for index in first..<records.count {
            unsafe records.withRecord(index) { key, value, time in
                var (key, value) = unsafe (key.map(Bytes.init), value.map(Bytes.init))
                if let keys { key = keys.ranges[index].map { keys.bytes.bytes[$0] } }
                if let values { value = values.ranges[index].map { values.bytes.bytes[$0] } }
                unsafe output.append(key: key?.buffer, value: value?.buffer, timestamp: time)
            }
            unsafe records.withHeaders(index) { unsafe output.appendHeaders($0) }
        }
    }
}
