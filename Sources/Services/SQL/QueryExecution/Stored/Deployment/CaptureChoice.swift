internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import Platform
internal import SQLBinder
internal import StreamFormats

/// The capture from which a view can read all of its database tables.
///
/// A table stays in the capture that has it, even if its address changes. Another table joins one that is reached in the
/// same way, unless one slot cannot serve both, as with a table and its partition. A view reads at most one capture.
struct CaptureChoice {
    private let name: String
    private let tables: [StoredObject]

    /// The options that say what a view does with a bad row, which the capture passes on.
    private static let errorOptions = ["on_error", "ignore_errors", "dead_letter"]

    /// Returns nil if the script has no such tables, or needs replication slots of its own.
    ///
    /// The database is asked which tables can share a slot only if `asksDatabase` is true.
    init?(
        for script: String,
        of view: ObjectKey,
        in catalog: CatalogState,
        _ formats: StreamFormats,
        asksDatabase: Bool
    ) {
        func reference(of table: StoredObject?) -> TableReference? {
            (try? table.flatMap(catalog.reference)).flatMap { (try? formats.transactionLog(of: $0)) == nil ? nil : $0 }
        }
        func connections(of references: [TableReference]) -> Set<String> {
            Set(references.compactMap { try? formats.connection(of: $0) })
        }
        let tables = PinnedObjects(in: Array(script.utf8)).catalog.objects.filter { reference(of: $0) != nil }
        // Event time needs every version of a row, and a hint can change the table that is read.
        let needsOwnSlot = tables.contains { table in
            reference(of: table)?.watermark != nil || table.definition.fields.contains { CellErrors.describes($0) }
        }
        guard !tables.isEmpty, !needsOwnSlot, !script.contains("/*+") else { return nil }
        let own = catalog[view].flatMap { $0.replacement ?? $0.current }?.capture?.name
        let candidates = catalog.captureNames.map { name in
            let stored = Set(
                catalog.readers(ofCapture: name).flatMap { $0.generation.capture?.parts ?? [] }.map(\.table)
            )
            let added = tables.filter { !stored.contains($0.key.name) }
            return (name: name, stored: stored, added: added, rank: name == own ? -1 : added.count)
        }
        let chosen = candidates.sorted { $0.rank < $1.rank }.first { candidate in
            guard !candidate.added.isEmpty else { return true }
            let added = candidate.added.compactMap(reference)
            let present = candidate.stored.compactMap { reference(of: catalog[.relation($0)]) }
            // If the database cannot be asked, the capture's snapshot reports the cause.
            return connections(of: added).isSubset(of: connections(of: present))
                && (!asksDatabase || (try? formats.canShareLog(added, with: present)) != false)
        }
        guard chosen != nil || connections(of: tables.compactMap(reference)).count == 1 else { return nil }
        // Readers see the name, so it must not depend on the credentials.
        self.name = chosen?.name ?? CaptureUse.prefix + SystemEntropy().next().hexadecimal(digitCount: 16)
        self.tables = tables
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
