import Columns
@testable import IcebergConnector
import ObjectStorage
import Parquet
import RecordCodecs
import WireFormat

/// Splits the input at each `<next>` into a table's metadata and its files `/1`, `/2` and so on, and uses the table.
///
/// No input may cause a trap.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzIceberg(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    try? use(input.split(separator: Array("<next>".utf8)).map { Array($0) })
    return 0
}

private func use(_ parts: [[UInt8]]) throws {
    let files = TableFiles(stores: MemoryStore())
    for (number, part) in parts.enumerated() { try files.put(part, at: "/\(number)") }
    let loaded = LoadedTable(
        metadata: try TableMetadata(JSONValue(parsing: parts.first ?? [])),
        path: "/0",
        files: files
    )
    _ = try? loaded.metadata.version(atMilliseconds: .max)
    try? withExtendedLifetime(Buffer(copying: parts.last ?? [])) { try FrameWriter(loaded, fields: []).write($0.bytes) }
    let fields = loaded.metadata.schema.columns.map(\.field)
    let table = try ScannedTable(ScanDescription(loaded, loaded.metadata.current), summary: "", fields: fields)
    var request = ScanRequest(columns: Array(fields.indices))
    request.describedFields = request.columns
    if fields[0].type.storage == .int64 { request.bounds = [ColumnBound(field: 0, lower: .int64(1), upper: .int64(1))] }
    let reader = try table.makeReader(for: request)
    for split in try table.splits(for: request) {
        try reader.open(split)
        for _ in 0..<4 where try reader.advance() > 0 {
            for position in fields.indices { _ = try reader.column(position, rows: nil) }
        }
    }
}
