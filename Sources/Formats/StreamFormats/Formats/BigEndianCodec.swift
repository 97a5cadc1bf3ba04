internal import Columns
internal import ConnectorKit
internal import TableKit

/// The format in which a message is one number or boolean, as Kafka's serialisers for Java write it.
struct BigEndianCodec: MessageCodec {
    static let name = "big-endian"
    private static let byteCounts: [SQLType: Int] = [.boolean: 1, .integer: 4, .bigint: 8, .double: 8]

    /// The formats that are an integer of a fixed size, with that size in bytes.
    static let integerFormats: [String: Int] = ["int32": 4, "int64": 8]

    let part: MessageContext.Part
    let formatName: String

    private func byteCount(of fields: [Field]) throws(QueryError) -> Int {
        if let count = Self.integerFormats[self.formatName] {
            if fields.count == 1, fields[0].type == (count == 4 ? SQLType.integer : SQLType.bigint) { return count }
            let type = count == 4 ? "INTEGER" : "BIGINT"
            let message = "the format '\(self.formatName)' requires one \(type) as the \(self.part.rawValue)"
            throw QueryError("option-value", message, help: "declare the column as \(type)")
        }
        if fields.count == 1, let count = Self.byteCounts[fields[0].type] { return count }
        let message =
            "the format '\(Self.name)' requires one INTEGER, BIGINT, DOUBLE or BOOLEAN as the \(self.part.rawValue)"
        throw QueryError("option-value", message, help: "use the format 'raw' or 'json'")
    }

    /// Returns the signed number in 1 to 8 bytes.
    static func integer(_ bytes: Bytes) -> Int64 {
        var word = Int64(Int8(bitPattern: bytes[0]))
        for place in 1..<bytes.count { word = word << 8 | Int64(bytes[place]) }
        return word
    }

    func checkWritable(_ fields: [Field]) throws(QueryError) { _ = try self.byteCount(of: fields) }

    func makeDecoder(_ request: DecodeRequest) throws(QueryError) -> any MessageDecoder {
        BigEndianDecoder(request, byteCount: try self.byteCount(of: request.fields))
    }

    func makeEncoder(_ fields: [Field], primaryKey: [Int]) throws(QueryError) -> any MessageEncoder {
        BigEndianEncoder(byteCount: try self.byteCount(of: fields))
    }
}

private final class BigEndianDecoder: MessageDecoder {
    private let request: DecodeRequest
    private let byteCount: Int

    init(_ request: DecodeRequest, byteCount: Int) { (self.request, self.byteCount) = (request, byteCount) }

    func decode(_ block: MessageBlock, in range: Range<Int>) -> DecodedMessages {
        var column = Column(self.request.fields[0].type.storage, count: range.count)
        var (records, malformed) = (Selection(capacity: range.count), [MalformedRecord]())
        for index in range {
            guard let value = unsafe block[index].value.map(Bytes.init) else { continue }
            guard value.count == self.byteCount else {
                malformed.append(
                    MalformedRecord(index, "its length is \(value.count) instead of \(self.byteCount) bytes")
                )
                continue
            }
            let word = BigEndianCodec.integer(value)
            if column.storage == .byte {
                column.flags[records.count] = word == 0 ? 0 : 1
            } else {
                column.values.cells(Int64.self)[records.count] = word
            }
            records.rows[records.count] = UInt32(index)
            records.count += 1
        }
        column.count = records.count
        let rows = ColumnBatch(self.request.columns.map { _ in column }, count: column.count)
        return DecodedMessages(ChangeBatch(rows), records: records, malformed: malformed)
    }
}

private final class BigEndianEncoder: MessageEncoder {
    private let byteCount: Int

    init(byteCount: Int) { self.byteCount = byteCount }

    func encode(_ changes: ChangeBatch, _ body: (EncodedMessages) throws(QueryError) -> Void) throws(QueryError) {
        let column = changes.rows.columns[0]
        var text = TextWriter()
        defer { extendLifetime(text) }
        for row in 0..<column.count {
            let word: UInt64 =
                switch column.storage {
                case .byte: UInt64(column.flags[row])
                case .double: column.doubles[row].bitPattern
                default: UInt64(bitPattern: column.int64s[row])
                }
            for place in (0..<self.byteCount).reversed() {
                text.append(byte: UInt8(truncatingIfNeeded: word >> (8 * place)))
            }
        }
        var messages = EncodedMessages(text.bytes, lengths: Array(repeating: self.byteCount, count: column.count))
        messages.absent = column
        try body(messages)
    }
}
