internal import SQLBinder

extension QuerySession {
    /// Drops the tables, views and functions that exist only in this session.
    package func dropTemporaryObjects() {
        // Connection pools call this often, and their cached plans should survive it.
        guard !self.catalog.entries.isEmpty || !self.catalog.functions.isEmpty else { return }
        for entry in self.catalog.entries { self.catalog.remove(entry.name) }
        (self.catalog.functions, self.tables, self.viewStatements) = ([:], [:], [:])
        self.statements.changeCount += 1
        self.statements.latest = nil
    }
}
