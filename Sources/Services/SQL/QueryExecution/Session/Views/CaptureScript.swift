package import CatalogCore
package import Columns
package import ConnectorKit
internal import CoreTypes
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats
internal import TableFormats

extension CaptureUse {
    /// Returns the script of a capture, which has one query for each of its tables.
    package func script(freshness: Int64) -> String {
        var job = ViewJob(name: self.name)
        (job.rules, job.freshness) = (.isCapture, freshness)
        if self.hasSeparateTables { job.tableNumbers = self.numbers }
        let tables: [StoredObject] = zip(self.parts, self.aliases).map { $0.declaration(named: $1) }
        return job.header + tables.map { "SELECT * FROM \($0.name.asQuotedName);\n" }.joined()
            + PinnedObjects.lines(for: tables.map(\.key), in: CatalogState(), replacing: tables)
    }
}

extension CapturedRows {
    private var schema: RowSchema {
        var schema = RowSchema(
            fields: self.storedFields,
            primaryKey: self.key.compactMap(self.fields.map(\.name).firstIndex)
        )
        if !self.key.isEmpty { schema.primaryKey.append(self.fields.count) }
        schema.hasDefaults = true
        return schema
    }

    fileprivate func declaration(named name: String) -> StoredObject {
        var definition = Definition(
            text: "CREATE TABLE \(name.asQuotedName) \(self.options)",
            fields: self.storedFields
        )
        (definition.inferred, definition.dependencies) = (
            self.schema, self.secrets.map { .init(ObjectKey(.secret, $0)) }
        )
        return StoredObject(.table, name: name, definition)
    }

    /// Returns the reason why a new capture could not read these columns, or throws if the database is unavailable.
    package func problem(secrets: CatalogState, connectors: any ConnectorResolver) throws(QueryError) -> String? {
        let table = self.declaration(named: "captured")
        var catalog = secrets
        catalog.assume(.init(table.key, .create(table)))
        let (scope, formats) = (
            StoredScope(catalog), StreamFormats(formats: FormatCatalog(connectors: connectors), connectors: connectors)
        )
        let outcome = DeepStack.run {
            Result { () throws(QueryError) in
                let context = BindingContext(
                    catalog: Catalog(),
                    resolver: DeclaredTables(stored: scope),
                    identifiers: PlanIdentifiers(),
                    parameters: [:],
                    nowMicroseconds: 0
                )
                guard var reference = try context.storedTable(Name(table.name, at: 0..<0), isWritten: false)?.external
                else { return }
                (reference.fields, reference.primaryKey) = (self.schema.fields, self.schema.primaryKey)
                try formats.checkChanges(of: reference)
            }
        }
        guard case .failure(let error) = outcome else { return nil }
        guard error.cause != .transient else { throw error }
        return scope.masking(error).description
    }
}

extension Generation {
    package static func randomID() -> String {
        (0..<2).map { _ in SystemEntropy().next().hexadecimal(digitCount: 16) }.joined()
    }
}
