package import CatalogCore
package import Columns
package import FluentSyntax

/// The materialized views that the dataflows of a submitted program read.
///
/// The node rewrites the source of a view as the changes of a map with a special name, followed by a `columns` step.
/// That source announces each checkpoint of the view, and the planner replaces the step with the view's differences.
package struct ProgramViews: Sendable {
    package typealias Feeds = @Sendable (StoredObject) throws(QueryError) -> any ViewFeed

    private static let prefix = "weir:view "
    private let catalog: CatalogState
    private let feeds: Feeds?

    /// Finds the views that were copied into a program; `feeds` is nil if the program is only planned.
    package init(of program: SourceFile, feeds: Feeds?) {
        (self.catalog, self.feeds) = (PinnedObjects(in: program.bytes).catalog, feeds)
    }

    package var isEmpty: Bool { !self.catalog.objects.contains { $0.kind == .materializedView } }

    /// Returns the name of the map whose changes stand for a view.
    static func mapName(of view: ObjectKey) -> String { Self.prefix + view.name }

    /// Returns the source and the columns of the view for which a map stands, or nil if it is an ordinary map.
    package func input(named map: String) throws(QueryError) -> (source: ViewSource, fields: [Field])? {
        guard map.hasPrefix(Self.prefix), let view = self.catalog[.relation(String(map.dropFirst(Self.prefix.count)))]
        else {
            return nil
        }
        var traits = RowTraits()
        traits.key = view.definition.traits?.key
        return (ViewSource(view.name, traits, try self.feeds?(view)), view.definition.fields)
    }
}
