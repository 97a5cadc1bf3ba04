import Columns
import ConnectorKit
import TableKit

@testable import PostgresConnector

/// Reads the input as replication messages, each after a byte with its length, and decodes them to rows and records.
///
/// No input may cause a trap or move the position backwards, and every page must be decodable.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzPostgresChanges(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    var input = unsafe MessageCursor(Bytes(bytes, count: count))
    var assembler = ChangeAssembler(tables: [1, 1], position: 1)
    while let message = try? input.take(Int(input.read(UInt8.self))) {
        let position = assembler.position
        do {
            if case .define(let relation) = try assembler.step(message) {
                for member in 0..<2 { assembler.define(member, as: layout(of: relation, isForRecords: member == 1)) }
            }
        } catch {
            break
        }
        precondition(assembler.position >= position, "the position never decreases")
        for page in assembler.takeCommitted() ?? [] { decode(page) }
    }
    return 0
}

private func layout(of relation: LogRelation, isForRecords: Bool) -> ChangeLayout {
    let columns = zip(relation.names, relation.types).map { name, type in
        PostgresColumn(
            name: name,
            type: PostgresType(name: "t", declared: type, base: type, dimensions: name.utf8.count % 3)
        )
    }
    return ChangeLayout(
        table: "t",
        columns: columns,
        positions: Array(columns.indices),
        width: columns.count,
        key: relation.identity,
        isForRecords: isForRecords
    )
}

private func decode(_ page: ChangePage) {
    guard case .memory(let buffer) = page.content else { return }
    let block = MessageBlock(capacity: ColumnBatch.rowLimit)
    do {
        var records = ChangeRecords()
        guard !page.layout.isForRecords else {
            return try records.append(entriesOf: buffer, page.layout, position: 1, to: block)
        }
        block.append(entriesOf: buffer, page.layout, position: 1)
        let decoded = try ChangeRows(page.layout.columns.map(\.field)).decode(block, in: 0..<block.count)
        precondition(
            decoded.changes.count + decoded.malformed.count == page.count,
            "each entry is a row or is rejected"
        )
    } catch {
        preconditionFailure("cannot decode a page: \(error)")
    }
    withExtendedLifetime(page) {}
}
