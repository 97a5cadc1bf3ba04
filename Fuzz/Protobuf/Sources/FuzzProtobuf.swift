import Columns
import RecordCodecs

/// Reads the input as a byte with a length, a framed message of that length, and a descriptor set.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzProtobuf(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    let message = Array(input.dropFirst().prefix(Int(input.first ?? 0)))
    guard let frame = withExtendedLifetime(Buffer(copying: message), { SchemaFrame($0.bytes, hasIndexes: true) }),
        let schema = try? ProtobufSchema(descriptorSet: Array(input.dropFirst(1 + message.count))),
        let type = schema.message(at: frame.indexes), let fields = try? schema.fields(of: type)
    else { return 0 }
    let records = Column(.bytes, [.bytes(Array(message.dropFirst(frame.byteCount))), .bytes([])])
    for field in fields + fields.map({ Field($0.name, .json) }) {
        guard let column = try? ProtobufDecoder(schema, message: type, fields: [field]).decode(records)[0] else {
            continue
        }
        precondition(column.count == 2 && column.storage == field.type.storage, "a column matches its field")
        _ = try? TextConversion.json(column, field.type)
    }
    return 0
}
