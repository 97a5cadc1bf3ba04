internal import Columns
internal import Environment
package import Expressions
internal import Platform
internal import QueryPlan
internal import SQLBinder

extension QuerySession {
    package var time: TimeContext {
        var time = TimeContext(self.zones, zone: self.settings.zone)
        time.dateOrder = self.settings.dateOrder
        return time
    }
}

extension StatementRun {
    /// Binds the computed columns of all tables again, because they follow the session's time zone.
    func rebindComputedColumns() throws(QueryError) {
        for (name, statement) in self.session.viewStatements.sorted(by: { $0.key < $1.key }) {
            guard case .table(let old, nil) = self.session.catalog[name], old.hasComputedColumns else { continue }
            var context = BindingContext(
                catalog: self.session.catalog,
                resolver: self,
                identifiers: PlanIdentifiers(),
                parameters: self.session.options.parameters,
                nowMicroseconds: JobDraft().nowMicroseconds
            )
            context.clock = { SystemWallClock().millisecondsSince1970 * 1_000 }
            context.catalog.remove(name)
            context.catalog.dialect = Catalog.Entry.table(old, contents: nil).dialect
            context.catalog.environment.searchPath = [context.catalog.environment.schema(of: name)]
            context.identifiers.storedGeneration = self.storedGeneration
            let bound = try self.session.time.apply { () throws(QueryError) in try context.bind(statement) }
            if case .createTable(let table, nil) = bound { self.session.catalog.set(.table(table, contents: nil)) }
        }
    }
}
