internal import Columns
internal import ConnectorKit
internal import TableFormats
internal import TableKit

/// The format in which a message is the value of one column: its bytes, or its text for any other type.
struct RawFormat: MessageFormat {
    let names: [String] = ["raw", "text", BigEndianCodec.name] + BigEndianCodec.integerFormats.keys.sorted()
    let options: [OptionDeclaration] = []
    let json: TextFormat

    func makeCodec(_ context: MessageContext) -> any MessageCodec {
        if context.formatName == BigEndianCodec.name || BigEndianCodec.integerFormats[context.formatName] != nil {
            return BigEndianCodec(part: context.part, formatName: context.formatName)
        }
        return RawCodec(json: TextCodec(format: self.json, name: "json", summary: context.summary), part: context.part)
    }
}

struct RawCodec: MessageCodec {
    let json: TextCodec
    let part: MessageContext.Part

    func fields(sample: () throws(QueryError) -> [[UInt8]]) throws(QueryError) -> [Field]? {
        let isText = try sample().allSatisfy { String(validating: $0, as: UTF8.self) != nil }
        return [Field(self.part.rawValue, isText ? .text : .bytea)]
    }

    func checkWritable(_ fields: [Field]) throws(QueryError) {
        guard fields.count != 1 else { return }
        guard self.part == .value else {
            let message = "key_format = 'raw' requires a primary key of one column, or one column in key_fields"
            throw QueryError("option-value", message, help: "use key_format = 'json'")
        }
        let message = "format = 'raw' requires one column in the value of a message, but there are \(fields.count)"
        throw QueryError("option-value", message, help: "declare one column, and any others as METADATA")
    }

    /// Returns whether the bytes of a column are the message.
    ///
    /// A primary key of bytes is hexadecimal text, because existing topics identify their rows in that way.
    private func isVerbatim(_ field: Field, primaryKey: [Int]) -> Bool {
        field.type == .text || field.type == .bytea && (self.part == .value || primaryKey.isEmpty)
    }

    func makeDecoder(_ request: DecodeRequest) throws(QueryError) -> any MessageDecoder {
        try self.checkWritable(request.fields)
        let isVerbatim = self.isVerbatim(request.fields[0], primaryKey: request.primaryKey)
        return RawDecoder(request, json: isVerbatim ? nil : try self.json.records(request), part: self.part)
    }

    func makeEncoder(_ fields: [Field], primaryKey: [Int]) throws(QueryError) -> any MessageEncoder {
        RawEncoder(self.isVerbatim(fields[0], primaryKey: primaryKey) ? nil : fields[0].type)
    }
}

private final class RawDecoder: MessageDecoder {
    private let request: DecodeRequest
    private let isDocument: Bool

    /// The decoder that converts the text as the only field of a JSON object, unless the bytes are the value.
    private let json: TextRecordDecoder?

    init(_ request: DecodeRequest, json: TextRecordDecoder?, part: MessageContext.Part) {
        self.request = request
        self.json = json
        self.isDocument = part == .value && request.fields[0].type == .json
    }

    func decode(_ block: MessageBlock, in range: Range<Int>) throws(QueryError) -> DecodedMessages {
        var (column, arena, malformed) = (Column(.bytes, count: range.count), TextArena(), [MalformedRecord]())
        var records = Selection(capacity: range.count)
        let isText = self.request.fields[0].type != .bytea
        for index in range {
            guard let value = unsafe block[index].value.map(Bytes.init) else { continue }
            guard value.count <= StreamInputTable.recordBytesLimit else {
                malformed.append(MalformedRecord(index, TextDecoder.tooLong))
                continue
            }
            (column.texts[records.count], records.rows[records.count]) = (arena.store(value), UInt32(index))
            let stored = column.texts.bytes(at: records.count)
            if isText, !stored.isUTF8 {
                malformed.append(MalformedRecord(index, "it is not valid UTF-8; declare the column as BYTES"))
            } else if self.isDocument, !TextCursor.isJSON(stored) {
                malformed.append(MalformedRecord(index, "it is not valid JSON"))
            } else {
                records.count += 1
            }
        }
        (column.count, column.owners) = (records.count, arena.blocks)
        guard let json = self.json else {
            let rows = ColumnBatch(self.request.columns.map { _ in column }, count: column.count)
            return DecodedMessages(ChangeBatch(rows), records: records, malformed: malformed)
        }
        let parsed = try json.decode(self.objects(column))
        var decoded = DecodedMessages(ChangeBatch(parsed.rows), records: parsed.records, malformed: parsed.malformed)
        decoded.renumber(by: records)
        decoded.reject(malformed)
        return decoded
    }

    private func objects(_ column: Column) -> RecordText {
        var (objects, text) = (RecordText(expectedBytes: 32 * column.count), TextWriter())
        for byte in "{".utf8 + TextConversion.json(name: self.request.fields[0].name) + ":".utf8 {
            text.append(byte: byte)
        }
        let start = text.count
        for row in 0..<column.count {
            let value = column.texts.bytes(at: row)
            text.count = start
            if self.isDocument { text.append(value) } else { text.append(jsonString: value) }
            text.append("}")
            objects.append(json: text.bytes)
        }
        return objects
    }
}

private final class RawEncoder: MessageEncoder {
    /// The type of the column, unless its bytes are the message.
    private let type: SQLType?

    init(_ type: SQLType?) { self.type = type }

    func encode(_ changes: ChangeBatch, _ body: (EncodedMessages) throws(QueryError) -> Void) throws(QueryError) {
        let column = self.type.map { TextConversion.format(changes.rows.columns[0], $0) } ?? changes.rows.columns[0]
        var text = TextWriter()
        defer { extendLifetime(text) }
        for row in 0..<column.count { text.append(column.texts.bytes(at: row)) }
        guard !text.isTooLong else { throw .messagesTooLarge }
        var messages = EncodedMessages(text.bytes, lengths: (0..<column.count).map { column.texts[$0].count })
        messages.absent = column
        try body(messages)
    }
}

extension QueryError {
    static let messagesTooLarge = QueryError(
        "text-too-long",
        "the messages of one batch of rows take more than \(TextView.lengthLimit >> 20) MiB"
    )
}
