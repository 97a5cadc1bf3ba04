import Columns
import ConnectorKit
import CoreTypes
import SQLBinder
import StreamFormats
import StreamQuery
import TableFormats

/// Decodes the input as lines of Debezium messages, for a table with a primary key and for one without.
///
/// No input may cause a trap, a rejected record must not produce a change, and a key must not be NULL.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzDebezium(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes, count > 0 else { return 0 }
    let block = SourceBlock(capacity: count)
    block.fill(with: unsafe Array(UnsafeBufferPointer(start: bytes, count: count)))
    for key in [[], [0]] {
        do { try decode(block, key: key) } catch { preconditionFailure("a record failed the decoder: \(error)") }
    }
    return 0
}

private func decode(_ block: SourceBlock, key: [Int]) throws(QueryError) {
    let fields = [
        Field("id", .bigint), Field("at", .timestamp), Field("time", .time), Field("day", .date),
        Field("price", .decimal(precision: 20, scale: 2)), Field("bytes", .bytea), Field("name", .text),
    ]
    var reference = TableReference(paths: ["input"], format: "debezium-json", fields: fields)
    reference.primaryKey = key
    let catalog = FormatCatalog(connectors: NoInput())
    let table = try StreamFormats(formats: catalog, connectors: NoInput()).table(reference, opening: catalog.table)
    let decoder = try table.makeDecoder(fields: Array(fields.indices))
    decoder.begin(block, of: Split(id: SplitID(rawValue: 0), resource: "input", start: 0, end: nil, weightBytes: 0))
    while let decoded = try decoder.next() {
        let rejected = Set(decoded.rejected.map(\.record))
        for row in 0..<decoded.records.count {
            precondition(!rejected.contains(Int(decoded.records.rows[row])), "a rejected record has no change")
            precondition(key.isEmpty || !decoded.changes.rows.columns[0].isNull(row), "a key is not NULL")
        }
    }
}

/// A connector without splits.
private struct NoInput: ConnectorResolver, Source {
    let summary = "input"
    private let unused = ConnectorError(.internal, retry: .never, "the fuzz target opens nothing")

    func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] { [] }
    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader { throw self.unused }
    func makeSource(_ call: ConnectorSettings) -> any Source { self }
    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink { throw self.unused }
    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink { throw self.unused }
}
