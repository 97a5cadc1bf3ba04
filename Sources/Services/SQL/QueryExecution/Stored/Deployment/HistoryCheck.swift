internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import SimulationSwitch
internal import StreamFormats

/// The search for input that the rows of a view include, and that a rebuild could no longer read.
///
/// The view may have that input from its own sources, or from the views below it.
struct HistoryCheck: StatementComponent {
    let builder: GenerationBuilder
    let views: any ViewProvider
    var request: StatementRequest { self.builder.request }

    /// The files and topics that one view reads, each with a description of what only that view still has.
    private typealias Holdings = [(origin: [String], loss: String?)]

    private func holdings(of view: StoredObject) throws(QueryError) -> Holdings {
        guard let current = view.current, current.isStreaming, current.definition.traits?.isDerived != true,
            let plan = try? self.builder.plan(current.script)
        else { return [] }
        let losses = try self.views.input(of: view).map { plan.losses(since: $0, self.cancellation) } ?? [:]
        // Only the job notices that a topic has the same name and other messages.
        let isReplaced = try self.views.fault(of: view) == .lostInput
        return plan.origins(self.streamFormats).map { name, origin in
            (origin, losses[name] ?? (isReplaced ? "a topic that the view has read was recreated" : nil))
        }
    }

    /// Describes the history that the view would lose with a new plan, whose inputs are in the catalog `future`.
    func loss(
        of view: StoredObject,
        in base: CatalogState,
        with new: GenerationBuilder.Candidate,
        in future: CatalogState
    ) throws(QueryError) -> String? {
        guard view.current?.isStreaming == true else { return nil }
        if let loss = try self.views.input(of: view).flatMap({
            new.plan.losses(since: $0, self.cancellation).values.min()
        }) {
            return loss
        }
        if RestoredFault.rebuildLosesHistory.isActive, new.generation.isStreaming { return nil }
        let earlier = base.ancestors(of: view).filter { $0.kind == .materializedView }
        let later = future.ancestors(of: StoredObject(view.kind, name: view.name, new.generation.definition))
        let added = later.filter { other in other.kind == .materializedView && !earlier.contains { $0.key == other.key }
        }
        var withoutHistory = Set(new.plan.origins(self.streamFormats).map(\.origin))
        for other in added {
            withoutHistory.formUnion(try self.holdings(of: other).filter { $0.loss == nil }.map(\.origin))
        }
        guard !withoutHistory.isEmpty else { return nil }
        // A view below that stays an input keeps its own history.
        let kept = Set(later.map(\.key))
        for holder in [view] + earlier.filter({ !kept.contains($0.key) }) {
            for case (let origin, let loss?) in try self.holdings(of: holder) where withoutHistory.contains(origin) {
                return loss
            }
        }
        return nil
    }
}
