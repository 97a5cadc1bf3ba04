internal import CatalogCore
internal import Columns
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax

extension CatalogState {
    /// Returns the files or the connector of a stored table without contacting them, or nil for other objects.
    ///
    /// A secret that this catalog lacks is represented by its name.
    func reference(of table: StoredObject) throws(QueryError) -> TableReference? {
        guard table.kind == .table else { return nil }
        let secrets = table.requirements.filter { $0.namespace == .secret }.map {
            (PinnedObjects.parameter($0.name), $0.name)
        }
        let context = BindingContext(
            catalog: Catalog(),
            resolver: DeclaredTables(stored: StoredScope(self)),
            identifiers: PlanIdentifiers(),
            parameters: Dictionary(secrets) { $1 },
            nowMicroseconds: 0
        )
        return try context.storedTable(Name(table.key.name, at: 0..<0), isWritten: false)?.external
    }
}
