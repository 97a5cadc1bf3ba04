internal import Columns
internal import ConnectorKit
internal import PythonProtocol
internal import TableKit

/// The encoding of changes as the records of a sink, which checkpoints store until they have been delivered.
///
/// A record has `+` or `-`, four bytes of a hash of the columns, and the row as a structure.
struct ChangeRecords: Sendable {
    private static let headBytes: Int = 5

    /// The maximum number of records that one change may expand to.
    private static let repetitionLimit: Int64 = 1 << 20

    private let schema: RowSchema
    private let types: [SQLType]
    private let hash: [UInt8]

    init(_ schema: RowSchema) {
        (self.schema, self.types) = (schema, schema.fields.map(\.type))
        let text: String = schema.fields.map { "\($0.name) \($0.type)" }.joined(separator: ", ")
        let hash: UInt32 = text.utf8.reduce(0x811C_9DC5) { ($0 ^ UInt32($1)) &* 0x0100_0193 }
        self.hash = (0..<4).map { UInt8(truncatingIfNeeded: hash >> (8 * $0)) }
    }

    func encode(_ changes: ChangeBatch, each body: (Bytes) -> Void) throws(QueryError) {
        let rows: Column = try .structures(of: changes.rows.columns, self.types, count: changes.count)
        var record = TextWriter()
        defer { extendLifetime((rows, record)) }
        for row in 0..<changes.count {
            let weight: Int64 = changes.weights?.int64s[row] ?? 1
            guard !self.schema.primaryKey.isEmpty || (1...Self.repetitionLimit).contains(weight) else {
                let help: String = "give the table a primary key"
                throw QueryError("unsupported", "cannot append \(weight) copies of a row to a Python table", help: help)
            }
            record.count = 0
            record.append(byte: UInt8(ascii: weight > 0 ? "+" : "-"))
            for byte in self.hash { record.append(byte: byte) }
            record.append(rows.texts.bytes(at: row))
            for _ in 0..<(self.schema.primaryKey.isEmpty ? weight : 1) { body(record.bytes) }
        }
    }

    /// Returns the body of a request `write`, which has a column that is false for deletions before the table's own.
    func body(_ range: Range<Int>, of block: OutputBlock) throws(PythonFailure) -> ArrowWriter {
        var (rows, arena, isKnown) = (Column(.bytes, count: range.count), TextArena(), true)
        let additions = Column(.byte, count: range.count)
        for (row, index) in range.enumerated() where isKnown {
            unsafe block.withRecord(index) { _, value, _ in
                guard let value = unsafe value, let base = value.baseAddress, value.count > Self.headBytes,
                    unsafe value[1..<Self.headBytes].elementsEqual(self.hash)
                else { return isKnown = false }
                additions.flags[row] = unsafe value[0] == UInt8(ascii: "+") ? 1 : 0
                rows.texts[row] = arena.store(unsafe Bytes(base + Self.headBytes, count: value.count - Self.headBytes))
            }
        }
        guard isKnown else {
            let help: String = "resume the earlier program until it has delivered them"
            throw PythonFailure(.invalid, "the checkpoint has undelivered rows with other columns", help: help)
        }
        rows.owners = arena.blocks
        var writer = ArrowWriter()
        do throws(QueryError) {
            try writer.append(additions, .boolean)
            for (column, type) in zip(rows.members(self.types), self.types) { try writer.append(column, type) }
        } catch {
            throw PythonFailure(.invalid, error.message, help: error.help)
        }
        return writer
    }
}

/// The encoder of a stream's changes, and of a batch job's rows as the frames of a spool.
final class ChangeRecordEncoder: RowEncoder, TableEncoder {
    private let records: ChangeRecords

    init(_ records: ChangeRecords) { self.records = records }

    func encode(_ changes: ChangeBatch, to block: OutputBlock) throws(QueryError) {
        try self.records.encode(changes) { Self.append($0, to: block) }
    }

    static func append(_ record: Bytes, to block: OutputBlock) {
        unsafe block.append(
            key: nil,
            value: UnsafeRawBufferPointer(start: record.base, count: record.count),
            timestamp: nil
        )
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        var frames = TextWriter()
        defer { extendLifetime(frames) }
        try self.records.encode(ChangeBatch(batch)) { record in
            for byte in 0..<8 { frames.append(byte: UInt8(truncatingIfNeeded: (record.count << 32) >> (8 * byte))) }
            frames.append(record)
        }
        guard !frames.isTooLong else { throw .nestedValuesTooLarge }
        try output(frames.bytes)
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) {}
}
