internal import Columns
internal import SQLBinder
internal import TableFormats
internal import WireFormat

/// The narrow types of the catalog's tables are sent among the descriptions, where earlier versions ignore them.
extension WorkerPlan {
    private static func key(_ table: TableDefinition, offset: Int) -> TableReference {
        TableReference(paths: ["\(offset)", table.name], connector: "(narrow types)")
    }

    static func narrowTypes(of draft: JobDraft) -> [(TableReference, [UInt8])] {
        var descriptions: [(TableReference, [UInt8])] = []
        for member in draft.members {
            for case .table(let table, _) in member.catalog.entries {
                var writer = MessageWriter()
                table.fields.writeNarrowTypes(to: &writer)
                writer.write(table.marks.map(\.rawValue))
                descriptions.append((self.key(table, offset: member.offset), writer.bytes))
            }
        }
        return descriptions
    }

    func withNarrowTypes(_ entry: Catalog.Entry, of member: Member) -> Catalog.Entry {
        guard case .table(var table, let contents) = entry else { return entry }
        var reader = MessageReader(self.descriptions[Self.key(table, offset: member.offset)] ?? [])
        try? table.fields.readNarrowTypes(from: &reader)
        table.marks = ((try? reader.readBytes()) ?? []).map { NarrowType(rawValue: $0) ?? .wide }
        return .table(table, contents: contents)
    }
}
