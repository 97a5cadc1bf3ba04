internal import CatalogCore
internal import Columns
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats

/// The rewriting of materialized views as plain ones, for a stream that would otherwise see an ancestor twice.
///
/// It plans the views of 0.5.0 again, and those whose inputs read one database through different slots.
struct ViewExpansion: StatementComponent {
    let request: StatementRequest
    let catalog: CatalogState

    /// Returns the plain views that replace some of the materialized views below a view.
    func views(below view: StoredObject) throws(QueryError) -> [StoredObject] {
        let zone = view.definition.settings["timezone"]
        let paths = InputPaths(of: view.definition.dependencies.map(\.key), in: self.catalog) { table in
            try? self.catalog.reference(of: table).flatMap(self.streamFormats.transactionLog)
        } canExpand: { other in
            other.definition.traits?.isDerived == true && other.current?.options.retainMilliseconds == nil
                && other.definition.settings["timezone"] == zone
        }
        if let obstacle = paths.obstacle {
            throw QueryError(
                "unsupported",
                "the query reads \(obstacle.title) and another input that follow the same view or database, and could see a "
                    + "transaction in one before the other",
                help: "add WITH (allow_skew = true) to accept that, or make '\(obstacle.name)' a plain view"
            )
        }
        return try paths.expanded.compactMap { self.catalog[$0] }.map(Self.plain)
    }

    private static func plain(_ view: StoredObject) throws(QueryError) -> StoredObject {
        guard case .stored(.createView(_, _, _, let query)) = try view.statement().kind else { return view }
        var definition = view.definition
        let columns = definition.fields.map(\.name.asQuotedName).joined(separator: ", ")
        definition.text =
            "CREATE VIEW \(view.bareName.asQuotedName) (\(columns)) AS "
            + String(decoding: query.source[query.rangeWithHint], as: UTF8.self)
        return StoredObject(.view, name: view.name, definition)
    }
}
