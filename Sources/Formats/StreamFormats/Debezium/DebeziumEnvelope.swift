internal import Columns
internal import ConnectorKit
internal import StreamQuery
internal import TableFormats
internal import TableKit

/// Debezium's envelope of an old row, a new row and an operation, in any format that has structures.
struct DebeziumEnvelope: Hashable, Sendable {
    static let truncation = "the source table was truncated, and a stream cannot apply a truncation"

    /// The declared unit of time values in nanoseconds, if any.
    var timeUnit: Int64?

    /// Whether the weight of a deletion has the time of its commit, as ``DeletionWeight`` encodes it.
    var datesDeletions: Bool = false

    static let source = Field("source", .structure([SQLType.Member("ts_ms", .bigint)]))

    /// Returns the weight of each deletion, given the column of ``source``.
    static func deletionWeights(_ source: Column?) -> (_ row: Int) -> Int64 {
        guard let times = source?.members([.bigint])[0] else { return { _ in -1 } }
        return { times.isNull($0) ? -1 : DeletionWeight.weight(atMilliseconds: times.int64s[$0]) }
    }

    /// Returns the fields of the envelope of rows with the given fields.
    static func fields(around fields: [Field]) -> [Field] {
        let row = SQLType.structure(fields.map { SQLType.Member($0.name, $0.type) })
        return [Field("before", row), Field("after", row), Field("op", .text)]
    }

    /// Returns which rows of an envelope take effect, or throws if the message is invalid.
    ///
    /// The batch starts with the fields of ``fields(around:)``.
    static func effect(
        of row: Int,
        in batch: ColumnBatch,
        hasKey: Bool
    ) throws(QueryError) -> (retracts: Bool, adds: Bool) {
        func invalid(_ reason: String) -> QueryError { QueryError("invalid-record", reason) }
        let operation = batch.columns[2].texts.bytes(at: row)
        let code = operation.count == 1 ? Unicode.Scalar(operation[0]) : " "
        // A logical decoding message does not change any rows.
        guard code != "m" else { return (false, false) }
        guard code != "t" else { throw invalid(Self.truncation) }
        let (adds, retracts) = (code == "c" || code == "r" || code == "u", code == "u" || code == "d")
        guard adds || retracts else { throw invalid("the field 'op' of a Debezium message must be c, r, u or d") }
        guard !adds || !batch.columns[1].isNull(row) else { throw invalid("the Debezium message has no field 'after'") }
        guard retracts, batch.columns[0].isNull(row) else { return (retracts, adds) }
        // The key of a deleted row is then taken from the key of the message.
        if hasKey { return (!adds, adds) }
        throw invalid(
            "the Debezium message has no field 'before'; set REPLICA IDENTITY FULL on the source table, or declare a "
                + "PRIMARY KEY"
        )
    }

    func makeDecoder(_ codec: any MessageCodec, _ request: DecodeRequest) throws(QueryError) -> any MessageDecoder {
        guard let json = codec as? TextCodec else {
            return try EnvelopeDecoder(codec, request, datesDeletions: self.datesDeletions)
        }
        let rows = try json.records(request, hasEpochDates: true)
        let decoder = TextDecoder(rows, hasHeader: false, summary: json.summary)
        decoder.envelopes = try DebeziumJSON(
            json,
            request,
            timeUnit: self.timeUnit,
            datesDeletions: self.datesDeletions
        )
        return decoder
    }
}

/// A decoder of envelopes whose rows are structures.
private final class EnvelopeDecoder: MessageDecoder {
    private let envelopes: any MessageDecoder
    private let request: DecodeRequest

    init(_ codec: any MessageCodec, _ request: DecodeRequest, datesDeletions: Bool) throws(QueryError) {
        var read = request.columns
        read += request.fields.indices.filter { request.checksAllFields && !request.columns.contains($0) }
        let fields =
            DebeziumEnvelope.fields(around: (read.isEmpty ? [0] : read).map { request.fields[$0] })
            + (datesDeletions ? [DebeziumEnvelope.source] : [])
        self.envelopes = try codec.makeDecoder(DecodeRequest(fields: fields, columns: Array(fields.indices)))
        self.request = request
    }

    func decode(_ block: MessageBlock, in range: Range<Int>) throws(QueryError) -> DecodedMessages {
        var decoded = try self.envelopes.decode(block, in: range)
        let (envelopes, hasKey) = (decoded.changes.rows, !self.request.primaryKey.isEmpty)
        var (rows, weights) = (Column(.bytes, count: 2 * envelopes.count), Column(.int64, count: 2 * envelopes.count))
        var (records, malformed) = (Selection(capacity: rows.count), [MalformedRecord]())
        let deletionWeight = DebeziumEnvelope.deletionWeights(envelopes.columns.dropFirst(3).first)
        for row in 0..<envelopes.count {
            do throws(QueryError) {
                let effect = try DebeziumEnvelope.effect(of: row, in: envelopes, hasKey: hasKey)
                for side in 0...1 where side == 0 ? effect.retracts : effect.adds {
                    rows.texts[records.count] = envelopes.columns[side].texts[row]
                    weights.int64s[records.count] = side == 1 ? 1 : deletionWeight(row)
                    records.rows[records.count] = decoded.records.rows[row]
                    records.count += 1
                }
            } catch {
                malformed.append(MalformedRecord(Int(decoded.records.rows[row]), error.message))
            }
        }
        (rows.count, weights.count) = (records.count, records.count)
        rows.owners = envelopes.columns[0].owners + envelopes.columns[1].owners
        var columns = rows.members(self.request.columns.map { self.request.fields[$0].type })
        // With a primary key, the other values of an old row are meaningless.
        let whole = Selection((0..<rows.count).map { hasKey && weights.int64s[$0] < 0 ? Int(Selection.noRow) : $0 })
        for (position, index) in self.request.columns.enumerated() where !self.request.primaryKey.contains(index) {
            if hasKey { columns[position] = columns[position].gatheredOrNull(whole) }
            guard case let field = self.request.fields[index], !field.isNullable else { continue }
            for row in 0..<rows.count where whole.rows[row] != Selection.noRow && columns[position].isNull(row) {
                malformed.append(MalformedRecord(Int(records.rows[row]), field.missingValue))
            }
        }
        decoded.changes = ChangeBatch(ColumnBatch(columns, count: rows.count), weights: weights)
        decoded.records = records
        decoded.reject(malformed)
        return decoded
    }
}

/// An encoder of envelopes.
final class EnvelopeEncoder {
    private let encoder: any MessageEncoder

    /// The types of a row's columns, or nil if ``encoder`` encodes rows as JSON, to which the envelope is added here.
    private let types: [SQLType]?
    private var text = TextWriter()

    init(_ codec: any MessageCodec, fields: [Field]) throws(QueryError) {
        let isJSON = codec is TextCodec
        self.types = isJSON ? nil : fields.map(\.type)
        self.encoder = try codec.makeEncoder(isJSON ? fields : DebeziumEnvelope.fields(around: fields), primaryKey: [])
    }

    /// Encodes one message for each pair of an old and a new row, either of which may be `Selection.noRow`.
    func encode(
        _ rows: ColumnBatch,
        before: Selection,
        after: Selection,
        _ body: (EncodedMessages) throws(QueryError) -> Void
    ) throws(QueryError) {
        let codes = (0..<before.count).map {
            before.rows[$0] == Selection.noRow ? 0 : after.rows[$0] == Selection.noRow ? 1 : 2
        }
        let operations = Column(.bytes, [.text("c"), .text("d"), .text("u")]).gathered(Selection(codes))
        defer { extendLifetime(operations) }
        if let types = self.types {
            let all = try Column.structures(of: rows.columns, types, count: rows.count)
            let columns = [all.gatheredOrNull(before), all.gatheredOrNull(after), operations]
            return try self.encoder.encode(ChangeBatch(ColumnBatch(columns, count: before.count)), body)
        }
        try self.encoder.encode(ChangeBatch(rows)) { encoded throws(QueryError) in
            let objects = MessageList(encoded)
            var (text, lengths) = (self.text, [Int]())
            text.count = 0
            for index in 0..<before.count {
                let (start, old, new) = (text.count, before.rows[index], after.rows[index])
                text.append("{\"before\":")
                text.append((old == Selection.noRow ? nil : objects[Int(old)]) ?? Bytes("null"))
                text.append(",\"after\":")
                text.append((new == Selection.noRow ? nil : objects[Int(new)]) ?? Bytes("null"))
                text.append(",\"op\":\"")
                text.append(operations.texts.bytes(at: index))
                text.append("\"}\n")
                lengths.append(text.count - start)
            }
            guard !text.isTooLong else { throw QueryError.messagesTooLarge }
            self.text = text
            var messages = EncodedMessages(text.bytes, lengths: lengths)
            messages.areLines = true
            try body(messages)
        }
    }
}
