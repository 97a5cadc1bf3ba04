package import Columns
internal import SQLBinder
internal import SQLSyntax

/// The temporary objects of a session at one moment, whose catalog has a snapshot of the rows of each table.
struct TemporaryObjects {
    fileprivate let catalog: Catalog
    fileprivate let tables: [String: StoredTable]
    fileprivate let viewStatements: [String: Statement]
}

/// The transactions of a connection, which can undo changes only to its temporary objects.
extension QuerySession {
    /// The size of the present and the dropped temporary tables beyond which no further savepoint is accepted.
    private static let markedBytesLimit: Int = 4 * ServerCatalog.tableBytesLimit

    /// Records the temporary objects at the start of a transaction or at a savepoint.
    package func addMark() throws(QueryError) {
        let marks: [TemporaryObjects] = self.statements.marks
        if let last = marks.last, self.tables.contains(where: { last.tables[$0] !== $1 }) {
            var seen: Set<ObjectIdentifier> = []
            let tables: [StoredTable] = marks.flatMap(\.tables.values) + self.tables.values
            let bytes: Int = tables.reduce(0) { seen.insert(ObjectIdentifier($1)).inserted ? $0 + $1.byteCount : $0 }
            guard bytes <= Self.markedBytesLimit else {
                let message = "the savepoints keep more than \(Self.markedBytesLimit >> 20) MiB of temporary tables"
                throw QueryError("limit-exceeded", message, help: "release some of them")
            }
        }
        self.statements.marks.append(
            TemporaryObjects(catalog: self.catalog, tables: self.tables, viewStatements: self.viewStatements)
        )
    }

    package func removeMarks(from index: Int) { self.statements.marks.removeSubrange(index...) }

    package func rollBack(toMark index: Int) {
        let mark: TemporaryObjects = self.statements.marks[index]
        // Drivers roll back after every query, and their cached plans should survive that.
        let isEmpty = { (catalog: Catalog) in catalog.entries.isEmpty && catalog.functions.isEmpty }
        guard !isEmpty(self.catalog) || !isEmpty(mark.catalog) else { return }
        var tables: [String: StoredTable] = [:]
        for case .table(let definition, let rows as TableSnapshot) in mark.catalog.entries {
            let name: String = definition.name.lowercased()
            if case .table(_, let present?)? = self.catalog[name], present === rows {
                tables[name] = self.tables[name]
                continue
            }
            let table = StoredTable(definition)
            // The rows have passed the same checks before.
            try? table.insert(rows.batches)
            tables[name] = table
        }
        for entry in self.catalog.entries { self.catalog.remove(entry.name) }
        for entry in mark.catalog.entries { self.catalog.set(entry) }
        (self.catalog.functions, self.tables) = (mark.catalog.functions, tables)
        self.viewStatements = mark.viewStatements
        self.statements.changeCount += 1
        self.statements.latest = nil
    }

    /// Throws if a rollback could not undo a statement; as in PostgreSQL, it need not undo `COPY … TO` a file.
    func checkTransaction(allows statement: BoundStatement) throws(QueryError) {
        if case .explain(let inner, let isAnalysed) = statement {
            if isAnalysed { try self.checkTransaction(allows: inner) }
            return
        }
        guard !self.statements.marks.isEmpty, let table = statement.target?.table else { return }
        throw QueryError(
            "active-transaction",
            "cannot write to '\(table.name)' inside a transaction, because a rollback could not undo that",
            help: "enable autocommit in the client, or run COMMIT first"
        )
    }
}
