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
        package var isTruncation: Bool { self.reason == DebeziumEnvelope.truncation }

        /// Whether the reason ends with a suggestion, which replaces the advice to skip the record.
        var suggestsOption: Bool { self.reason.hasSuffix("?") }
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
    static let batchBytes = 1 << 20

    /// The decoder of records, or nil if each block or message is an encoded batch, whose offsets count rows.
    private let decoding: RecordDecoding?
    package var hasBatches: Bool { self.decoding == nil }
    private let storages: [Storage]
    private var folders: FolderDecoding?
    private var input: Input?
    private var consumed = 0

    /// The most records in one result, unless the input consists of batches.
    package var recordLimit: Int = .max

    /// The current file and the offset of its first record.
    private var file: (resource: String, firstRecord: Int64)?
    /// The split that the current block belongs to, if its file has not been opened yet.
    private var unopened: Split?

    init(_ decoding: RecordDecoding?, of table: StreamInputTable, fields: [Int]) {
        self.decoding = decoding
        self.folders = FolderDecoding(table, fields: fields)
        self.storages = fields.map { table.fields[$0].type.storage }
    }

    /// The keys of the records so far, or nil if the records are not JSON.
    package var seenKeys: SeenKeys? { self.decoding?.text?.records.seenKeys }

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
        if case .messages(let block) = self.input { return try self.nextBatch(in: block) }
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

    private func nextBatch(in block: MessageBlock) throws(QueryError) -> DecodedChanges? {
        guard self.consumed < block.count else { return nil }
        let index = self.consumed
        let rows = unsafe try BatchCodec.decode(block[index].value.map(Bytes.init) ?? .empty, as: self.storages)
        self.consumed += 1
        return DecodedChanges(
            changes: ChangeBatch(rows),
            records: Selection(Array(repeating: index, count: rows.count)),
            consumed: self.consumed,
            recordCount: rows.count,
            rejected: []
        )
    }

    private func nextLines(of block: SourceBlock, _ decoding: RecordDecoding) throws(QueryError) -> DecodedChanges {
        guard let text = decoding.text else { preconditionFailure("the lines of a file must have a text format") }
        if let split = self.unopened.take(), self.file?.resource != split.resource {
            self.file = (split.resource, try text.records.adoptLayout(of: split))
        }
        let bytes = unsafe Bytes(block.base, count: block.count)
        let start = max(self.consumed, Int(min((self.file?.firstRecord ?? 0) - block.position, Int64(block.count))))
        let lines = RecordText(
            linesOf: bytes[start..<bytes.count],
            limit: min(decoding.recordLimit, self.recordLimit),
            bytesLimit: Self.batchBytes
        )
        self.consumed = min(start + lines.byteCount, bytes.count)
        var decoded = try text.decode(lines: lines)
        if block.exceededLimit != nil {
            decoded.reject((0..<lines.count).map { MalformedRecord($0, TextDecoder.tooLong) })
        }
        try decoding.complete(&decoded, from: nil)
        let rejected = decoded.malformed.map { lines[$0.index].array }
        decoded.renumber(by: lines.offsets(from: start))
        return self.result(decoded, recordCount: lines.count, rejected: rejected)
    }

    private func nextMessages(of block: MessageBlock, _ decoding: RecordDecoding) throws(QueryError) -> DecodedChanges {
        let first = self.consumed
        let limit = min(block.count, first + min(decoding.recordLimit, self.recordLimit))
        var (end, byteCount) = (first, 0)
        let isByFile = self.folders != nil
        while end < limit, byteCount < Self.batchBytes, !isByFile || block[end].split == block[first].split {
            byteCount &+= unsafe (block[end].value?.count ?? 0) &+ 1
            end &+= 1
        }
        let partitioned = try self.folders?.decode(block, in: first..<end)
        let decoded = if let partitioned { partitioned } else { try decoding.decode(block, in: first..<end) }
        self.consumed = decoded.end ?? end
        let rejected = decoded.malformed.map { unsafe block[$0.index].value.map(Bytes.init)?.array ?? [] }
        return self.result(decoded, recordCount: self.consumed - first, rejected: rejected)
    }

    private func result(_ decoded: DecodedMessages, recordCount: Int, rejected: [[UInt8]]) -> DecodedChanges {
        DecodedChanges(
            changes: decoded.changes,
            records: decoded.records,
            consumed: self.consumed,
            recordCount: recordCount,
            rejected: zip(decoded.malformed, rejected).map { .init(record: $0.index, bytes: $1, reason: $0.reason) }
        )
    }
}

extension Bytes {
    static var empty: Bytes { unsafe Bytes(("" as StaticString).utf8Start, count: 0) }

    init(_ buffer: UnsafeRawBufferPointer) {
        self = unsafe buffer.baseAddress.map { unsafe Bytes($0, count: buffer.count) } ?? .empty
    }

    var buffer: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(start: self.base, count: self.count) }
}
