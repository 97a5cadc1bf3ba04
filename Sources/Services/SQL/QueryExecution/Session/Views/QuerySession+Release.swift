internal import CatalogCore
internal import Columns
package import ConnectorKit
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats
internal import TableFormats

extension QuerySession {
    /// Removes what the stored tables in a view's script have reserved for `owner`, such as replication slots.
    ///
    /// It binds neither the query nor the tables' columns, because the tables may no longer exist in their systems.
    package static func releaseSources(
        of script: [UInt8],
        owner: String,
        parameters: [String: String],
        connectors: any ConnectorResolver
    ) throws {
        guard ViewJob(script: script)?.rules.contains(.readsCapture) != true else { return }
        let catalog = PinnedObjects(in: script).catalog
        let formats = StreamFormats(formats: FormatCatalog(connectors: connectors), connectors: connectors)
        // A secret that is gone matters only to a source that needs to connect.
        let blanks = PinnedObjects(in: script).secrets.map { (PinnedObjects.parameter($0), "missing") }
        let results = DeepStack.run {
            catalog.objects.filter { $0.kind == .table }.map { table in
                Result {
                    let context = BindingContext(
                        catalog: Catalog(),
                        resolver: DeclaredTables(stored: StoredScope(catalog)),
                        identifiers: PlanIdentifiers(),
                        parameters: parameters.merging(blanks) { known, _ in known },
                        nowMicroseconds: 0
                    )
                    guard let reference = try context.storedTable(Name(table.key.name, at: 0..<0))?.external else {
                        return
                    }
                    try formats.release(reference, owner: owner)
                }
            }
        }
        for result in results { try result.get() }
    }
}
