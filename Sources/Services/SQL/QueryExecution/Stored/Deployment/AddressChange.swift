internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import Platform
internal import SQLBinder
internal import StreamFormats
internal import TableKit

/// The effects on materialized views if a definition or a secret gives their tables other URLs or users.
///
/// Source: docs/decisions/0186-views-follow-the-addresses-of-their-tables.md
struct AddressChange: StatementComponent {
    private let builder: DefinitionBuilder
    private let cause: ObjectKey

    /// The views that read such a table, with the name of one that they do not follow.
    private var views: [(view: StoredObject, bounded: String?)] = []
    var request: StatementRequest { self.builder.request }

    /// Compares two states of the catalog, which differ in the given table or secret.
    init(of cause: ObjectKey, from base: CatalogState, to state: CatalogState, _ builder: DefinitionBuilder) {
        (self.builder, self.cause) = (builder, cause)
        guard cause.namespace == .secret || base[cause]?.kind == .table else { return }
        let (dependents, formats) = (state.dependents(of: cause), builder.streamFormats)
        var moved: [ObjectKey: TableReference] = [:]
        for key in [cause] + dependents.map(\.key) {
            guard let old = try? base[key].flatMap(base.reference), let new = try? state[key].flatMap(state.reference),
                TableAddress(of: old) != TableAddress(of: new)
            else { continue }
            moved[key] = new
        }
        for view in dependents where view.kind == .materializedView && !moved.isEmpty {
            let read = state.expansion(of: view.requirements).filter { moved[$0] != nil }
            if !read.isEmpty { self.views.append((view, read.first { moved[$0].map(formats.hasEnd) == true }?.name)) }
        }
    }

    /// Makes the jobs use the new addresses, in the transaction that stores them.
    func apply(to state: inout CatalogState) throws(QueryError) {
        if self.cause.namespace == .secret,
            self.views.contains(where: { ($0.view.current ?? $0.view.pending)?.isStreaming == true })
        {
            guard try self.builder.server.views.supportsLayers() else { throw .olderNodes }
            state.restartViews(using: self.cause.name)
        }
        for name in self.captures { CapturePlanner(name, in: state) { $0.script(freshness: $1) }.revise(in: &state) }
        for (view, _) in self.views where self.builder.server.dryRun == nil {
            guard let current = view.current, !current.isStreaming else { continue }
            state.annotate(current.id, of: view.key, Generation.oldAddressNote, "")
            guard view.replacement == nil else { continue }
            // A refresh in progress has opened the old address.
            if let pending = view.pending { state.discard(pending.id, of: view.key, failure: nil) }
            state.beginRefresh(of: view.key, id: Generation.randomID(), at: SystemWallClock().millisecondsSince1970)
        }
    }

    private var captures: Set<String> { Set(self.views.compactMap { $0.view.current?.capture?.name }) }

    /// Reports the change, and waits until no stream uses the old addresses.
    ///
    /// It does not wait for new rows, which may need the address that the next statement corrects.
    func finish(in state: CatalogState) throws(QueryError) {
        let server = self.builder.server
        var restarted = self.captures.compactMap { state[.relation($0)] }
        for (view, bounded) in self.views where view.replacement == nil {
            server.dryRun?.record(
                .altered,
                of: view.name,
                kind: view.kind.rawValue,
                because: "a table that it reads has another address"
            )
            guard view.current?.isStreaming == true else {
                self.notify("\(view.title) cannot be read until its refresh from the new address has ended")
                continue
            }
            restarted.append(view)
            guard let bounded, let script = view.current?.script else { continue }
            guard ViewJob(script: Array(script.utf8))?.rules.contains(.namesLookups) == true else {
                self.notify(
                    "\(view.title) has state from the old address of '\(bounded)', and may fail until you run "
                        + "ALTER MATERIALIZED VIEW \(view.name) REBUILD"
                )
                continue
            }
            self.notify(
                "\(view.title) keeps the rows that it has computed from the old address of '\(bounded)'; "
                    + "to replace them, run REFRESH MATERIALIZED VIEW \(view.name)"
            )
        }
        for view in restarted where server.dryRun == nil {
            try server.views.waitForRestart(of: view, cancellation: self.cancellation)
        }
    }
}
