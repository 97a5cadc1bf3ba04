package import Columns
package import ConnectorKit
internal import StreamQuery
package import TableFormats
internal import TableKit

/// The row changes decoded from a run of complete records in an input block.
package struct DecodedChanges {
    /// A record that cannot be decoded.
    package struct Rejected {
        /// The index of the message, or the offset of the line in the block.
        package let record: Int
        package let bytes: [UInt8]
        package let reason: String

        /// Whether the record reports a truncated table, so that skipping it would keep deleted rows.
        package var isTruncation: Bool { self.reason == DebeziumEnvelopes.truncation }
    }

    /// The decoded changes.
    ///
    /// The batch may be empty.
    package var changes: ChangeBatch
    /// For each row, the index of its message or the offset of its line in the block.
    package var records: Selection
    /// The number of messages or bytes of the block that have been decoded so far.
    package var consumed: Int
    /// The number of records, including those that produced no row.
    package var recordCount: Int
    package var rejected: [Rejected]
}

/// A decoder that turns blocks of lines or messages into changes.
///
/// A block must remain unchanged until ``next()`` returns nil. A checkpoint may be taken between any two results.
///
/// Isolation: one thread.
package final class ChangeDecoder {
    private enum Input {
        case lines(SourceBlock)
        case messages(MessageBlock)
    }

    /// The size in bytes at which a batch of records is closed even if it has fewer than the maximum number of rows.
    private static let batchBytes = 1 << 20

    /// The decoder for text records, or nil if the blocks come from a ``TableBatchSource``, whose offsets count rows.
    private let decoding: RecordDecoding?
    private let storages: [Storage]
    private let table: StreamInputTable
    private var input: Input?
    private var consumed = 0
    /// The current file and the offset of its first record.
    private var file: (resource: String, firstRecord: Int64)?
    /// The split that the current block belongs to, if its file has not been opened yet.
    private var unopened: Split?
    /// The CSV header in use, which is empty if the messages have no header.
    private var header: [UInt8]?

    init(_ decoding: RecordDecoding?, of table: StreamInputTable, fields: [Int]) {
        self.decoding = decoding
        self.storages = fields.map { table.fields[$0].type.storage }
        self.table = table
    }

    /// The keys of the records so far, or nil if the records are not JSON.
    package var seenKeys: SeenKeys? { self.decoding?.values.seenKeys }

    package func begin(_ block: SourceBlock, of split: Split) {
        (self.input, self.consumed, self.unopened) = (.lines(block), 0, split)
    }

    package func begin(_ messages: MessageBlock) {
        (self.input, self.consumed) = (.messages(messages), 0)
    }

    /// Decodes the next records of the block, or returns nil if none is left.
    package func next() throws(QueryError) -> DecodedChanges? {
        guard let decoding = self.decoding else { return try self.nextBatch() }
        switch self.input {
        case .lines(let block) where self.consumed < block.count: return try self.nextLines(of: block, decoding)
        case .messages(let block) where self.consumed < block.count: return try self.nextMessages(of: block, decoding)
        default: return nil
        }
    }

    private func nextBatch() throws(QueryError) -> DecodedChanges? {
        guard case .lines(let block)? = self.input.take() else { return nil }
        let rows = unsafe try BatchCodec.decode(Bytes(block.base, count: block.count), as: self.storages)
        return DecodedChanges(
            changes: ChangeBatch(rows),
            records: Selection(range: 0..<rows.count),
            consumed: rows.count,
            recordCount: rows.count,
            rejected: []
        )
    }

    private func nextLines(of block: SourceBlock, _ decoding: RecordDecoding) throws(QueryError) -> DecodedChanges {
        if let split = self.unopened.take(), self.file?.resource != split.resource {
            self.file = (split.resource, try decoding.values.adoptLayout(of: split))
        }
        let bytes = unsafe Bytes(block.base, count: block.count)
        let start = max(self.consumed, Int(min((self.file?.firstRecord ?? 0) - block.position, Int64(block.count))))
        var batch = RecordBatch(expectedBytes: 0)
        batch.values = RecordText(
            linesOf: bytes[start..<bytes.count],
            limit: decoding.recordLimit,
            bytesLimit: Self.batchBytes
        )
        let offsets = batch.values.offsets(from: start)
        if block.exceededLimit != nil { batch.malformed = (0..<batch.count).map { MalformedRecord($0, Self.tooLong) } }
        self.consumed = min(start + batch.values.byteCount, bytes.count)
        return self.result(try decoding.decode(batch), numbers: offsets) { batch.values[$0].array }
    }

    private static let separatorAdvice = "; if the separator is not a comma, set the option delim"
    private static let tooLong = "the record is longer than \(StreamInputTable.recordBytesLimit >> 20) MiB"

    private func nextMessages(of block: MessageBlock, _ decoding: RecordDecoding) throws(QueryError) -> DecodedChanges {
        let first = self.consumed
        let limit = min(block.count, first + decoding.recordLimit)
        var (end, byteCount) = (first, 0)
        while end < limit, byteCount < Self.batchBytes {
            byteCount &+= unsafe (block[end].value?.count ?? 0) &+ 1
            end &+= 1
        }
        var batch = RecordBatch(expectedBytes: byteCount)
        batch.messages = (block, first)
        let isCSV = decoding.values.isCSV
        for index in first..<end {
            let message = block[index]
            let content = unsafe message.value.map(Bytes.init)
            // Some producers serialise a missing value as the JSON text `null`.
            let isTombstone = content.map { !isCSV && $0.equals(Bytes("null")) } ?? true
            guard let value = content, value.count > 0, !isTombstone else {
                if isTombstone {
                    batch.tombstones.append(batch.count)
                } else {
                    batch.malformed.append(MalformedRecord(batch.count, "the message is empty"))
                }
                batch.values.append(.empty)
                continue
            }
            if message.exceededLimit != 0 || value.count > StreamInputTable.recordBytesLimit {
                batch.malformed.append(MalformedRecord(batch.count, Self.tooLong))
                batch.values.append(.empty)
            } else if !isCSV {
                batch.values.append(json: value)
            } else if try !self.append(csv: value, to: &batch, decoding) {
                break
            }
        }
        self.consumed = first + batch.count
        return self.result(try decoding.decode(batch), numbers: Selection(range: first..<self.consumed)) {
            record in
            unsafe block[first + record].value.map { unsafe Array($0) } ?? []
        }
    }

    /// Appends a CSV message, or returns false if its header differs from that of the earlier messages in the batch.
    private func append(
        csv value: Bytes,
        to batch: inout RecordBatch,
        _ decoding: RecordDecoding
    ) throws(QueryError) -> Bool {
        let headerEnd = self.table.layout.hasHeader ? value.firstNewline(from: 0) ?? value.count : 0
        let header = value[0..<headerEnd]
        let isKnown = unsafe self.header?.withUnsafeBytes { unsafe Bytes($0).equals(header) } ?? false
        if !isKnown {
            guard batch.count == 0 else { return false }
            self.header = nil
            do {
                try decoding.values.adoptHeader(headerEnd == 0 ? nil : header, of: self.table.summary)
            } catch {
                batch.malformed.append(MalformedRecord(0, error.message + Self.separatorAdvice))
                batch.values.append(.empty)
                try decoding.values.adoptHeader(nil, of: self.table.summary)
                return false
            }
            self.header = header.array
        }
        batch.values.append(value[min(headerEnd == 0 ? 0 : headerEnd + 1, value.count)..<value.count])
        return true
    }

    private func result(_ decoded: RecordDecoding.Result, numbers: Selection, bytes: (Int) -> [UInt8]) -> DecodedChanges
    {
        DecodedChanges(
            changes: decoded.changes,
            records: numbers.selecting(decoded.records),
            consumed: self.consumed,
            recordCount: numbers.count,
            rejected: decoded.malformed.map {
                DecodedChanges.Rejected(record: Int(numbers.rows[$0.index]), bytes: bytes($0.index), reason: $0.reason)
            }
        )
    }
}

/// A batch of records to decode together.
struct RecordBatch {
    /// The text of each record, which is empty for a tombstone.
    var values: RecordText
    var tombstones: [Int] = []
    /// The records that are known to be malformed before they are decoded.
    var malformed: [MalformedRecord] = []
    /// The block that contains the records, and the index of the first record in it.
    var messages: (block: MessageBlock, first: Int)?

    init(expectedBytes: Int) {
        self.values = RecordText(expectedBytes: expectedBytes)
    }

    var count: Int { self.values.count }

    func message(_ record: Int) -> StreamMessage? {
        self.messages.map { $0.block[$0.first &+ record] }
    }
}

extension Bytes {
    static var empty: Bytes { unsafe Bytes(("" as StaticString).utf8Start, count: 0) }

    init(_ buffer: UnsafeRawBufferPointer) {
        self = unsafe buffer.baseAddress.map { unsafe Bytes($0, count: buffer.count) } ?? .empty
    }

    var buffer: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(start: self.base, count: self.count) }
}
