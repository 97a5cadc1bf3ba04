internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import SQLBinder
internal import StreamFormats

/// The capture from which a view can read all of its database tables.
///
/// A table stays in the capture that has it, even if its address changes. Another table joins one that is reached in the
/// same way. A view whose tables belong to two captures uses neither, because they may follow the same database.
struct CaptureChoice {
    private let name: String
    private let tables: [StoredObject]

    /// The options that say what a view does with a bad row, which the capture passes on.
    private static let errorOptions = ["on_error", "ignore_errors", "dead_letter"]

    /// Returns nil if the script has no such tables, or needs replication slots of its own.
    init?(for script: String, in catalog: CatalogState, _ formats: StreamFormats) {
        func connection(of table: StoredObject?) -> String? {
            guard let reference = try? table.flatMap(catalog.reference),
                (try? formats.transactionLog(of: reference)) != nil
            else { return nil }
            return try? formats.connection(of: reference)
        }
        self.tables = PinnedObjects(in: Array(script.utf8)).catalog.objects.filter { connection(of: $0) != nil }
        var (byTable, byConnection): ([String: String], [String: String]) = ([:], [:])
        for name in catalog.captureNames {
            for part in catalog.readers(ofCapture: name).flatMap({ $0.generation.capture?.parts ?? [] })
            where byTable.updateValue(name, forKey: part.table) == nil {
                if let text = connection(of: catalog[.relation(part.table)]) { byConnection[text] = name }
            }
        }
        let names = Set(
            self.tables.map { table in
                let text = connection(of: table) ?? ""
                let digest = text.utf8.reduce(UInt32(2_166_136_261)) { ($0 ^ UInt32($1)) &* 16_777_619 }
                return byTable[table.key.name] ?? byConnection[text] ?? CaptureUse.prefix
                    + UInt64(digest).hexadecimal(digitCount: 8)
            }
        )
        // Event time needs every version of a row, and a hint can change the table that is read.
        let needsOwnSlot = self.tables.contains { table in
            (try? catalog.reference(of: table))?.watermark != nil
                || table.definition.fields.contains { CellErrors.describes($0) }
        }
        guard let name = names.first, names.count == 1, !needsOwnSlot, !script.contains("/*+") else { return nil }
        self.name = name
    }

    /// The lines by which a script names the capture, with one column for each table that it reads.
    var pinnedLines: String {
        let definition = Definition(text: "", fields: self.tables.map { Field($0.key.name, .text) })
        let capture = StoredObject(.materializedView, name: self.name, definition)
        return PinnedObjects.lines(for: [capture.key], in: CatalogState(), replacing: [capture])
    }

    /// Returns what a view needs from the capture, given the columns that its plan reads.
    func use(of parts: [CapturedRows]) -> CaptureUse {
        let completed = parts.map { part in
            var part = part
            guard let table = self.tables.first(where: { $0.key.name == part.table }) else { return part }
            let text = DefinitionText(table.definition.text).withOptions([]) {
                !Self.errorOptions.contains(where: $0.contains)
            }
            part.options = String(decoding: text.utf8.dropFirst(DefinitionText(text).head.count), as: UTF8.self)
            part.secrets = table.requirements.filter { $0.namespace == .secret }.map(\.name)
            return part
        }
        return CaptureUse(name: self.name, parts: completed)
    }
}
