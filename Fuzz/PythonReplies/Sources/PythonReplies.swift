import Columns
import PythonProtocol

/// Decodes the input as a header up to its first line break, and a body, in every way that a reply is read.
///
/// No input may cause a trap. A decoded column must be printable, and must encode to a body that decodes again.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzPythonReplies(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    let header = input.prefix { $0 != UInt8(ascii: "\n") }
    let body = Array(input.dropFirst(header.count + 1))
    guard let reply = try? PythonReply(header: Array(header), body: Buffer(copying: body)) else { return 0 }
    _ = (reply.failure, reply.missingModule, try? reply.positions(from: 0), try? reply.texts("splits"))
    let members: [SQLType.Member] = [.init("a", .integer), .init("b", .list(.text))]
    let types: [SQLType] = [
        .boolean, .integer, .bigint, .double, .decimal(precision: 15, scale: 2), .decimal(precision: 38, scale: 20),
        .text, .bytea, .json, .date, .time, .timestamp, .timestamptz, .interval, .list(.list(.date)),
        .structure(members), .map(key: .text, value: .structure(members)),
    ]
    let rowCount = Int(body.first ?? 0)
    for type in types + ((try? reply.fields()) ?? []).map(\.type) {
        guard let values = try? reply.results(type, count: rowCount).values else { continue }
        var writer = ArrowWriter()
        guard (try? writer.append(values, type)) != nil else { continue }
        var reader = withExtendedLifetime(writer) { ArrowReader(Buffer(copying: writer.output.bytes.array)) }
        let again = (try? reader.column(type, count: rowCount)).map { TextConversion.format($0, type).scalars }
        precondition(again == TextConversion.format(values, type).scalars, "a decoded column encodes again")
    }
    return 0
}
