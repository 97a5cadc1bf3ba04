internal import Columns
internal import ConnectorKit
internal import Environment
internal import Platform
internal import TableKit

/// Random access to encoded messages.
struct MessageList {
    private let messages: EncodedMessages
    private let trimmedBytes: Int
    private var starts = [0]

    /// Creates a list whose messages end with a newline only if they are written as lines.
    init(_ messages: EncodedMessages, form: OutputForm = .messages) {
        self.messages = messages
        self.trimmedBytes = messages.areLines && form == .messages ? 1 : 0
        for length in messages.lengths { self.starts.append(self.starts[self.starts.count - 1] &+ length) }
    }

    subscript(index: Int) -> Bytes? {
        guard self.messages.absent?.isNull(index) != true else { return nil }
        return self.messages.bytes[self.starts[index]..<self.starts[index &+ 1] &- self.trimmedBytes]
    }
}

/// An encoder that divides a table's changes among the values, keys and metadata of messages, in any format.
///
/// Isolation: one thread.
final class RecordEncoding {
    private enum Values {
        case rows(any MessageEncoder)
        case envelopes(EnvelopeEncoder)
    }

    private let layout: MessageLayout
    private let form: OutputForm
    private let values: Values
    private let keys: (any MessageEncoder)?

    /// Whether each record starts with a column that marks the row as added or retracted.
    private let marksChanges: Bool

    /// The difference between clocks, by which a timestamp may be ahead and still count as the current time.
    private static let skewMilliseconds: Int64 = 5_000

    /// The times by which exactly-once messages without a timestamp are ordered.
    var ordering: OrderingTimes?

    init(_ layout: MessageLayout, form: OutputForm, marksChanges: Bool) throws(QueryError) {
        let fields = (marksChanges ? [Field("op", .text)] : []) + layout.writtenFields
        let keys = layout.keyColumns.map { layout.fields[$0] }
        self.layout = layout
        self.form = form
        self.marksChanges = marksChanges
        if layout.envelope == nil {
            self.values = .rows(try layout.values.makeEncoder(fields, primaryKey: []))
        } else {
            self.values = .envelopes(try EnvelopeEncoder(layout.values, fields: fields))
        }
        let primaryKey = layout.primaryKey.isEmpty ? [] : Array(keys.indices)
        self.keys = keys.isEmpty ? nil : try layout.keys?.makeEncoder(keys, primaryKey: primaryKey)
    }

    func encode(_ batch: ChangeBatch, to block: OutputBlock) throws(QueryError) {
        guard let keys = self.keys else { return try self.encode(batch, keys: nil, to: block) }
        try keys.encode(ChangeBatch(batch.rows.selecting(columns: self.layout.keyColumns))) { keys throws(QueryError) in
            try self.encode(batch, keys: MessageList(keys), to: block)
        }
    }

    private func encode(_ batch: ChangeBatch, keys: MessageList?, to block: OutputBlock) throws(QueryError) {
        var rows = batch.rows
        for column in self.layout.spacedColumns {
            rows.columns[column] = TextConversion.format(rows.columns[column], .timestamp)
        }
        rows = rows.selecting(columns: self.layout.valueColumns)
        let weights = batch.weights?.int64s
        if self.marksChanges {
            let signs = (0..<batch.count).map { (weights?[$0] ?? 1) > 0 ? 0 : 1 }
            rows.columns.insert(Column(.bytes, [.text("+"), .text("-")]).gathered(Selection(signs)), at: 0)
        }
        var metadata = self.layout.metadata.isEmpty ? nil : WrittenMetadata(batch.rows, self.layout)
        if let times = metadata?.times { try Self.check(times) }
        let written = self.form == .messages ? keys : nil
        let times = try self.ordering?.times(of: batch.rows) { SystemWallClock().millisecondsSince1970 * 1_000 }
        func append(_ row: Int, _ value: Bytes?) throws(QueryError) {
            let (weight, key) = (weights?[row] ?? 1, written?[row])
            try ChangeEncoder.checkRepetitions(weight)
            for _ in 0..<weight.magnitude {
                if metadata == nil { unsafe block.append(key: key?.buffer, value: value?.buffer, timestamp: nil) }
                metadata?.append(row, key: key, value: value, to: block)
                if let times, !times.isNull(row) { block.setEventTime(microseconds: times.int64s[row]) }
            }
        }
        switch self.values {
        case .envelopes(let encoder):
            let (before, after) = Self.pairs(in: batch, keys: keys)
            defer { extendLifetime((before, after)) }
            try encoder.encode(rows, before: before, after: after) { encoded throws(QueryError) in
                let values = MessageList(encoded, form: self.form)
                for index in 0..<after.count {
                    let isDeletion = after.rows[index] == Selection.noRow
                    try append(Int(isDeletion ? before.rows[index] : after.rows[index]), values[index])
                }
            }
        case .rows(let encoder):
            // A deletion is a tombstone, so its other columns need not be valid in the format.
            let deletions = self.marksChanges ? nil : weights
            if let deletions { rows = rows.gathered(Selection((0..<batch.count).filter { deletions[$0] > 0 })) }
            func appendAll(_ encoded: EncodedMessages) throws(QueryError) {
                if self.form == .lines, weights == nil {
                    return unsafe block.append(values: encoded.bytes.buffer, counts: encoded.lengths, timestamp: .min)
                }
                let values = MessageList(encoded, form: self.form)
                var next = 0
                for row in 0..<batch.count {
                    let hasValue = deletions?[row] ?? 1 > 0
                    try append(row, hasValue ? values[next] : nil)
                    next &+= hasValue ? 1 : 0
                }
            }
            guard rows.count > 0 else { return try appendAll(EncodedMessages(.empty, lengths: [])) }
            try encoder.encode(ChangeBatch(rows), appendAll)
        }
    }

    /// Returns the old and the new row of each change, where a retraction and an insert of one key are an update.
    private static func pairs(in batch: ChangeBatch, keys: MessageList?) -> (before: Selection, after: Selection) {
        var (before, after, row) = ([Int](), [Int](), 0)
        let (weights, none) = (batch.weights?.int64s, Int(Selection.noRow))
        while row < batch.count {
            let (weight, next) = (weights?[row] ?? 1, row + 1)
            let isUpdate =
                weight == -1 && next < batch.count && weights?[next] == 1
                && keys?[row].flatMap { keys?[next]?.equals($0) } == true
            before.append(weight < 0 ? row : none)
            after.append(isUpdate ? next : weight > 0 ? row : none)
            row += isUpdate ? 2 : 1
        }
        return (Selection(before), Selection(after))
    }

    /// Throws for a timestamp that the sink would have to replace.
    private static func check(_ times: Column) throws(QueryError) {
        let valid: ClosedRange<Int64> = 1...SystemWallClock().millisecondsSince1970 + Self.skewMilliseconds
        guard
            let row = (0..<times.count).first(where: { !times.isNull($0) && !valid.contains(times.int64s[$0] / 1_000) })
        else { return }
        throw QueryError(
            "invalid-value",
            "the message timestamp \(TextConversion.text(of: times[row], .timestamptz)) is before 1970 or in the future",
            help: "write NULL instead of such a timestamp to use the current time"
        )
    }
}
