import Columns

/// Decodes the input as a batch, and parses it as the text of every type.
///
/// No input may cause a trap. A decoded batch must encode again, and a formatted value must parse to the same text.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzColumnBatch(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    let buffer = Buffer(copying: input)
    let layouts: [[Storage]] = [[], [.byte], [.int64], [.bytes], [.double, .int128], [.bytes, .bytes]]
    for storages in layouts {
        if let batch = try? PackedBatch.decode(buffer.bytes, as: storages) {
            _ = RowHashes(of: batch.columns, count: batch.count)
        }
        guard let batch = try? BatchCodec.decode(buffer.bytes, as: storages) else { continue }
        _ = RowHashes(of: batch.columns, count: batch.count)
        let encoded = BatchCodec.encode(batch)
        let again = withExtendedLifetime(encoded) { try? BatchCodec.decode(encoded.bytes, as: storages) }
        precondition(again?.count == batch.count, "a decoded batch encodes again")
    }
    withExtendedLifetime(buffer) {}
    let types: [SQLType] = [
        .boolean, .integer, .bigint, .double, .decimal(precision: 15, scale: 2), .decimal(precision: 38, scale: 20),
        .bytea, .json, .date, .time, .timestamp, .timestamptz, .interval,
    ]
    let text = Column(.bytes, [.bytes(input)])
    for type in types {
        guard let value = try? TextConversion.parse(text, as: type, isLenient: false) else { continue }
        let formatted = TextConversion.format(value, type)
        let again = (try? TextConversion.parse(formatted, as: type, isLenient: false)).map {
            TextConversion.format($0, type)
        }
        precondition(again?[0] == formatted[0], "a value parses as it is printed")
        let json = try? TextConversion.parse(TextConversion.json(value, type), as: .json, isLenient: false)
        precondition(json != nil, "the JSON of a value is valid")
    }
    return 0
}
