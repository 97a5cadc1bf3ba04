import Columns
import RecordCodecs

/// The number of batches to read, because a few valid bytes can describe millions of rows.
private let batchLimit = 4

private func read(_ input: [UInt8], from start: Int, asJSON: Bool) throws(QueryError) {
    let file = try AvroFileReader(byteCount: input.count) { offset, buffer in
        unsafe UnsafeMutableRawBufferPointer(start: buffer.base, count: buffer.byteCount).copyBytes(
            from: input[offset..<offset + buffer.byteCount]
        )
    }
    let schema = try file.schema()
    let fields = try schema.fields().map { asJSON ? Field($0.name, .json) : $0 }
    let decoder = try AvroDecoder(writer: schema, reader: schema, fields: fields)
    _ = try file.estimatedRecordCount()
    try file.select(start..<input.count)
    for _ in 0..<batchLimit {
        let count = try file.advance(with: decoder)
        guard count > 0 else { return }
        let columns = try fields.indices.map { position throws(QueryError) in try file.column(position) }
        for (column, field) in zip(columns, fields) {
            precondition(column.count == count && column.storage == field.type.storage, "a column matches its field")
            _ = try? TextConversion.json(column, field.type)
        }
        _ = try? decoder.decode(AvroEncoder(schema, fields: fields).encode(ColumnBatch(columns, count: count)))
    }
}

/// Reads the input as an Avro container file, which includes its schema, and encodes the rows again.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzAvro(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    try? read(input, from: 0, asJSON: false)
    try? read(input, from: count / 2, asJSON: true)
    return 0
}
