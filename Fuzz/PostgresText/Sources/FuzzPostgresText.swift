import Columns
import ConnectorKit
@testable import PostgresConnector

private let columns = [23, 17, 1184, 1700, 1042, 3802, 1186, 701, 1083].flatMap { oid in
    [0, 2].map { (UInt32(oid), $0) }
}
.enumerated().map { index, type in
    let base = PostgresType.Reference(oid: type.0)
    return PostgresColumn(
        name: "c\(index)",
        type: PostgresType(name: "", declared: base, base: base, dimensions: type.1)
    )
}

/// Decodes the input as a row of COPY, as the stored output of a sink, and as records for a sink.
///
/// No input may cause a trap, and the encoded records must be valid output.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzPostgresText(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Bytes(bytes, count: count)
    var rows = TextRows(width: 2)
    if rows.append(copyLine: input) {
        for text in rows.take().columns {
            for column in columns {
                for type in [column.type.sqlType, .bigint, .json] where column.type.isReadable(as: type) {
                    _ = try? RowLineEncoder.text(of: column.values(text, as: type), type)
                }
            }
        }
    }
    _ = isOutput(input)
    _ = PostgresError.login(input.string, user: "", database: "", needsPassword: false)
    let relation = PostgresRelation(
        oid: 1,
        schema: "",
        name: "",
        description: "",
        kind: "r",
        replicaIdentity: "d",
        columns: columns,
        primaryKey: ["c0"]
    )
    for appliesChanges in [false, true] {
        let call = ConnectorSettings(name: "", arguments: [], options: ["changes": .boolean(appliesChanges)])
        let encoder = RecordLineEncoder(TargetTable(relation), call, summary: "", skipsErrors: true)
        precondition((try? encoder.output(for: input)).map(isOutput) == true, "encoded records are valid output")
        withExtendedLifetime(encoder) {}
    }
    return 0
}

private func isOutput(_ bytes: Bytes) -> Bool {
    var chunk = LineChunk()
    chunk.text.append(bytes)
    do { try chunk.parse() } catch { return false }
    return chunk.groups(of: chunk.rows.indices).allSatisfy { group in
        group.layout.names.isEmpty
            || group.rows.allSatisfy { LineLayout.values(in: chunk.line(Int($0))).count == group.layout.names.count }
    }
}
