internal import Columns
internal import Engine
internal import StreamQuery

/// A batch of changes that is sent on a channel between two stages.
///
/// Between processes it is encoded by `BatchCodec`, with any row weights as an additional last column.
final class ChannelBatch: ExternalBatch {
    let changes: ChangeBatch
    let byteCount: Int

    init(_ changes: ChangeBatch) {
        self.changes = changes
        self.byteCount = changes.rows.byteCount + (changes.weights?.byteCount ?? 0)
    }

    var rowCount: Int { self.changes.count }

    func encoded() -> EncodedBatch {
        unsafe Self.withEncoding(of: self.changes) { unsafe EncodedBatch($0, rowCount: self.rowCount) }
    }

    /// Encodes the changes and calls `body` with the resulting bytes.
    static func withEncoding<Value>(of changes: ChangeBatch, _ body: (UnsafeRawBufferPointer) -> Value) -> Value {
        let columns = changes.rows.columns + (changes.weights.map { [$0] } ?? [])
        let buffer = BatchCodec.encode(ColumnBatch(columns, count: changes.count))
        defer { withExtendedLifetime(buffer) {} }
        return unsafe body(UnsafeRawBufferPointer(start: buffer.base, count: buffer.byteCount))
    }

    /// Returns the changes in a batch, which may come from this process or from another one.
    static func changes(in batch: any ExternalBatch, _ storages: [Storage]) throws(QueryError) -> ChangeBatch {
        if let own = batch as? ChannelBatch { return own.changes }
        let encoded = batch.encoded()
        defer { withExtendedLifetime(encoded) {} }
        return unsafe try Self.decode(encoded.content, storages)
    }

    /// Decodes untrusted bytes.
    static func decode(_ content: UnsafeRawBufferPointer, _ storages: [Storage]) throws(QueryError) -> ChangeBatch {
        guard let base = content.baseAddress, content.count >= Self.headerBytes else { throw Self.damaged }
        let hasWeights = unsafe content.loadUnaligned(fromByteOffset: 4, as: UInt32.self) > storages.count
        let bytes = unsafe Columns.Bytes(base, count: content.count)
        var rows = try BatchCodec.decode(bytes, as: storages + (hasWeights ? [.int64] : []))
        let weights = hasWeights ? rows.columns.removeLast() : nil
        guard (1...ColumnBatch.rowLimit).contains(rows.count), weights?.nulls == nil else { throw Self.damaged }
        return ChangeBatch(rows, weights: weights)
    }

    /// The size of the header, which holds the row count and the column count.
    private static let headerBytes = 8
    private static let damaged = QueryError(
        "damaged-rows",
        "cannot read the rows from another worker: a batch is damaged",
        help: "check the network between the machines that run the query",
        cause: .transient
    )
}
