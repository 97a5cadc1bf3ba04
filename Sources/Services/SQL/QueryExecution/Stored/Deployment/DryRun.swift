internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import JobsCore
internal import Locks
internal import QueryPlan
internal import SQLSyntax
internal import TableKit

/// The record of what definitions would do, while a session applies them only to a copy of the catalog.
final class DryRun: Sendable {
    /// The effects on an object, of which the record keeps the strongest.
    enum Outcome: String, CaseIterable {
        case unchanged
        case altered = "altered in place"
        case rebuilt, created, dropped, refused

        fileprivate var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }

    private struct Entry {
        let name: String
        let kind: String
        var outcome: Outcome
        var reason: String
    }

    /// The time for which a check waits for a source that is unavailable.
    static let outageLimit = Duration.seconds(5)
    static let setting = "dry_run"
    static let columns = ["name", "kind", "outcome", "reason"]

    /// The cluster's own catalog, or nil if a file is checked without a server, in which case nothing is recorded.
    let original: (any CatalogStore)?
    private let state = Mutex<(entries: [Entry], started: Set<ObjectKey>)>(([], []))
    private let snapshots = Mutex<[CaptureUse]>([])

    /// Whether the session cannot end the dry run, because it checks a file that may try to.
    let isPermanent: Bool

    init(original: (any CatalogStore)?, isPermanent: Bool = true) {
        (self.original, self.isPermanent) = (original, isPermanent)
    }

    var rows: [[String]] {
        self.state.withLock { $0.entries.map { [$0.name, $0.kind, $0.outcome.rawValue, $0.reason] } }
    }

    /// Returns whether an earlier statement would have built or restarted a view.
    func hasStarted(_ key: ObjectKey) -> Bool { self.state.withLock { $0.started.contains(key) } }

    func record(_ outcome: Outcome, of name: String, kind: String, because reason: String = "") {
        guard self.original != nil else { return }
        let entry = Entry(name: name, kind: kind, outcome: outcome, reason: reason)
        self.state.withLock { state in
            guard
                let index = state.entries.firstIndex(where: {
                    $0.name.lowercased() == name.lowercased() && $0.kind == kind
                })
            else {
                if state.entries.count < CatalogState.objectLimit { state.entries.append(entry) }
                return
            }
            if state.entries[index].outcome == .dropped, outcome == .created {
                state.entries[index] = Entry(
                    name: name,
                    kind: kind,
                    outcome: .rebuilt,
                    reason: "it is dropped and created again, which discards its history"
                )
            } else if state.entries[index].outcome.rank < outcome.rank {
                state.entries[index] = entry
            }
        }
    }

    func record(_ deployment: Deployment, _ base: CatalogState, _ state: CatalogState) {
        for step in deployment.steps {
            guard let object = state[step.key] else { continue }
            let outcome: Outcome =
                switch step.action {
                case .keep: .unchanged
                case .create: .created
                case .define, .defineLater, .alter: .altered
                case .rebuild: .rebuilt
                }
            if object.pending != nil || object.current?.script != base[step.key]?.current?.script {
                self.state.withLock { _ = $0.started.insert(step.key) }
            }
            guard outcome != .unchanged || step.key == deployment.steps[0].key else { continue }
            let tables: String = self.newTables(of: object.pending, in: state).map { "'\($0)'" }.joined(separator: ", ")
            let snapshot: String = tables.isEmpty ? "" : "it takes a new snapshot of \(tables)"
            let reason: String = [step.reason, snapshot].filter { !$0.isEmpty }.joined(separator: "; ")
            self.record(outcome, of: object.name, kind: object.kind.rawValue, because: reason)
        }
    }

    /// Returns the tables of a generation whose snapshots neither its capture nor an earlier statement provides.
    private func newTables(of generation: Generation?, in state: CatalogState) -> [String] {
        guard let generation, let use = generation.capture else { return [] }
        return self.snapshots.withLock { taken in
            defer { taken.append(use) }
            return state.awaitedTables(of: generation).filter { need in
                !taken.contains { $0.name == use.name && $0.serves([need]) }
            }.map(\.table)
        }
    }
}

extension QuerySession {
    /// Starts or ends a dry run.
    func setDryRun(_ value: String) throws(QueryError) {
        guard
            let isOn = TableOptions.flags[value.lowercased()]
                ?? ["on": true, "off": false, "always": true][value.lowercased()]
        else {
            throw QueryError("option-value", "'\(value)' is not a valid value of dry_run", help: "use true or false")
        }
        guard var server = self.server else {
            throw QueryError("unsupported", "dry_run needs a SQL server", help: "use weir check")
        }
        guard isOn || server.dryRun?.isPermanent != true else {
            throw QueryError(
                "unsupported",
                "a file that is being checked cannot end the dry run",
                help: "remove the setting"
            )
        }
        if isOn, server.dryRun == nil {
            (server.dryRun, server.store) = (
                DryRun(original: server.store, isPermanent: value == "always"), MemoryCatalog(try server.store.latest())
            )
        } else if !isOn, let original = server.dryRun?.original {
            (server.dryRun, server.store) = (nil, original)
        }
        self.server = server
    }

    func checkDryRun(allows statement: Statement) throws(QueryError) {
        guard self.server?.dryRun != nil, self.storedCommand(statement)?.isSubscription != false else { return }
        switch statement.kind {
        case .set, .setSearchPath: return
        default:
            throw QueryError(
                "unsupported",
                "a dry run accepts only stored definitions and settings",
                help: "SET dry_run = false"
            )
        }
    }

    /// Makes the session check stored definitions against an empty catalog.
    func attachEmptyCatalog() {
        self.server = ServerCatalog(
            store: MemoryCatalog(),
            views: NoViews(),
            isAdmin: true,
            dryRun: DryRun(original: nil)
        )
    }
}

/// The views of a file that is checked without a server, which have no rows and no jobs.
private struct NoViews: ViewProvider {
    func checkCanChangeCatalog() {}
    func supportsLayers() -> Bool { true }
    func supportsNamedLookups() -> Bool { true }
    func commonVersion(
        of read: [(view: StoredObject, table: any Table)],
        _ reads: inout ViewReads,
        cancellation: QueryCancellation,
        warn: (String) -> Void
    ) -> [any Table] { read.map(\.table) }

    func version(of table: any Table) -> SourceVersion? { nil }
    func awaitNewerRows(of views: [StoredObject], cancellation: QueryCancellation) {}
    func systemTable(_ name: String, in catalog: CatalogState) -> (any Table)? { nil }
    func input(of view: StoredObject) -> ViewInput? { nil }
    func fault(of view: StoredObject) -> JobFault? { nil }
    func repair(of view: StoredObject) -> (reason: String, isRequired: Bool)? { nil }
    func wait(
        for generation: String,
        of view: StoredObject,
        cancellation: QueryCancellation,
        report: (ViewNotice) -> Void
    ) {}
    func waitForRestart(of view: StoredObject, cancellation: QueryCancellation) {}
    func refresh(_ view: StoredObject, cancellation: QueryCancellation, report: (ViewNotice) -> Void) {}

    func table(of view: StoredObject, cancellation: QueryCancellation, warn: (String) -> Void) -> any Table {
        MemoryTable(view.name, view.definition.fields, [])
    }

    func subscribe(to view: StoredObject, cancellation: QueryCancellation) throws(QueryError) -> any RowCursor {
        throw QueryError("unsupported", "SUBSCRIBE is not supported without a SQL server")
    }
}
