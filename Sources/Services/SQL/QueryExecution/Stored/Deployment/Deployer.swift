internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats

/// The storing of a definition, and the wait for the views that it builds or restarts.
struct Deployer: StatementComponent {
    /// A function that binds the definition in a state of the catalog, or only names it if nothing is to be changed.
    typealias Bind = (CatalogState) throws(QueryError) -> (key: ObjectKey, bound: DefinitionBuilder.Bound?)

    let builder: DefinitionBuilder

    /// Whether `REFRESH` has asked for the rebuild, which then takes no snapshot and repeats no warnings.
    var isRefresh = false
    var request: StatementRequest { self.builder.request }
    private var server: ServerCatalog { self.builder.server }

    /// The number of times that a definition is bound while other statements change its inputs.
    private static let bindingLimit = 8

    /// Stores a definition.
    ///
    /// If `repairs` is true, an unchanged view is rebuilt if it has failed or may be wrong.
    func deploy(repairs: Bool, replaces: Bool, rebuilding: String? = nil, _ bind: Bind) throws(QueryError) {
        let (deployment, base, state, change) = try self.store(rebuilding: rebuilding, isEdit: repairs, bind)
        if let dryRun = self.server.dryRun { dryRun.record(deployment, base, state) }
        try change?.finish(in: state)
        var isStarted = false
        var lastBuilt: ObjectKey?
        for step in deployment.steps {
            guard let view = state[step.key], view.kind == .materializedView else { continue }
            if let pending = view.replacement, view.current == nil || replaces {
                isStarted = true
                try self.wait(for: pending, of: view, isDependent: step.key != deployment.steps[0].key)
                lastBuilt = view.key
            } else if let current = view.current, current.isStreaming, case .alter = step.action,
                (current.script, current.options.parallelism) != (
                    base[step.key]?.current?.script, base[step.key]?.current?.options.parallelism
                )
            {
                isStarted = true
                if self.server.dryRun == nil {
                    try self.server.views.waitForRestart(of: view, cancellation: self.cancellation)
                }
            }
        }
        try self.awaitPublication(of: deployment, base.unpublished.union(state.unpublished), loaded: lastBuilt)
        guard repairs, !isStarted, let view = state[deployment.steps[0].key], view.current != nil, view.pending == nil,
            self.server.dryRun?.hasStarted(view.key) != true, let repair = try self.server.views.repair(of: view)
        else { return }
        do { try self.deploy(repairs: false, replaces: true, rebuilding: repair.reason, bind) } catch {
            // A script that repeats its definitions must not fail because a working view has dropped a record.
            guard !repair.isRequired, error.code == "not-ready" else { throw error }
            self.notify("\(error.message); the view keeps its rows")
        }
    }

    /// Loads the views that have become visible with the deployment, or says why readers do not see it yet.
    private func awaitPublication(
        of deployment: Deployment,
        _ held: Set<ObjectKey>,
        loaded: ObjectKey?
    ) throws(QueryError) {
        guard self.server.dryRun == nil, !held.isEmpty else { return }
        let latest: CatalogState = try self.server.store.latest()
        for case let view? in held.subtracting(latest.unpublished).sorted().map({ latest[$0] }) where view.key != loaded
        {
            if let current = view.current { try self.wait(for: current, of: view, isDependent: true) }
        }
        if case .keep = deployment.steps[0].action { return }
        let later: Set<ObjectKey> = self.server.laterDefinitions.resolved(self.builder).keys
        guard let root = latest[deployment.steps[0].key], root.earlier != nil,
            let awaited = latest.lagging(inGroupOf: root).first(where: { !later.contains($0.key) })
        else { return }
        self.notify("readers keep the earlier definition of \(root.title) until \(awaited.title) has its new one")
    }

    private func wait(for pending: Generation, of view: StoredObject, isDependent: Bool) throws(QueryError) {
        guard self.server.dryRun == nil else {
            try self.server.store.update { _ = $0.promote(pending.id, of: view.key) }
            return
        }
        do {
            try self.server.views.wait(for: pending.id, of: view, cancellation: self.cancellation, report: self.relay)
        } catch {
            var error = error
            if isDependent, error.code == "not-ready" {
                error.help =
                    "the new definition is stored, but readers keep the earlier ones; correct the cause and repeat the statement"
            }
            throw error
        }
    }

    private func store(
        rebuilding: String?,
        isEdit: Bool,
        _ bind: Bind
    ) throws(QueryError) -> (Deployment, base: CatalogState, CatalogState, AddressChange?) {
        var attempt = 1
        while true {
            let base = try self.server.store.latest()
            do throws(QueryError) {
                let (key, bound) = try bind(base)
                guard let bound else { return (Deployment([.init(key, .keep)]), base, base, nil) }
                let planner = try DeploymentPlanner(
                    bound,
                    in: base,
                    rebuilding: rebuilding,
                    keepsSnapshot: self.isRefresh,
                    self.builder
                )
                try self.refreshCaptures(for: planner.deployment, in: base)
                guard !self.cancellation.isCancelled else { throw .cancelled }
                var deployment: Deployment = planner.deployment
                if isEdit { deployment.appliedEdits.append(key) }
                var change: AddressChange?
                let state = try self.server.store.update { state throws(QueryError) in
                    try state.apply(deployment, plannedIn: base)
                    change = AddressChange(of: key, from: base, to: state, self.builder)
                    try change?.apply(to: &state)
                }
                if !self.isRefresh { planner.warnings.forEach(self.notify) }
                return (deployment, base, state, change)
            } catch {
                guard error == CatalogState.outdated, attempt < Self.bindingLimit else { throw error }
                attempt += 1
            }
        }
    }

    /// Makes the captures from which new generations will start include all transactions that have been committed.
    private func refreshCaptures(for deployment: Deployment, in base: CatalogState) throws(QueryError) {
        var refreshed: Set<ObjectKey> = []
        for step in deployment.steps where self.server.dryRun == nil {
            let new: Generation? =
                switch step.action {
                case .create(let object): object.pending
                case .rebuild(let generation): generation
                case .keep, .define, .defineLater, .alter: nil
                }
            guard let new, !base.waitsForCapture(new), let capture = base.capture(of: new),
                refreshed.insert(capture.key).inserted
            else { continue }
            do {
                try self.server.views.refresh(capture, cancellation: self.cancellation) {
                    if case .progress = $0 { self.relay($0) }
                }
            } catch {
                // Another statement may have dropped the capture's last view.
                throw error.code == "unknown-table" ? CatalogState.outdated : error
            }
        }
    }

    // MARK: REFRESH

    /// Rebuilds a stream if a bounded table, which it reads only once, may have changed, and ignores any other view.
    func readBoundedTables(of view: StoredObject, in state: CatalogState) throws(QueryError) {
        guard let current = view.current, current.isStreaming, current.definition.traits?.isDerived != true,
            !view.isCapture
        else { return }
        // Planning contacts the sources, which a view without such a table does not need.
        let tables = PinnedObjects(in: Array(current.script.utf8)).catalog.objects.compactMap {
            try? state.reference(of: $0)
        }
        guard current.lookupDigest != nil || tables.isEmpty || tables.contains(where: self.streamFormats.hasEnd) else {
            return
        }
        let now: Int64 = self.builder.resolver.draft.nowMicroseconds
        let plan = try PlannedView(current.script, secrets: state, now: now, like: self.request)
        guard let digest = try plan.lookupDigest(self.streamFormats, self.options),
            digest.isEmpty || digest != current.lookupDigest
        else { return }
        do throws(QueryError) {
            try self.deploy(repairs: false, replaces: true, rebuilding: "it reads bounded tables") {
                base throws(QueryError) in
                guard var object = base[view.key] else { throw CatalogState.outdated }
                object.definition = object.replacement?.definition ?? object.definition
                return (view.key, try self.builder.rebind(object, in: base, seeing: object.definition.dependencies))
            }
        } catch {
            var error: QueryError = error
            let names: String = plan.boundedTables(self.streamFormats).map { "'\($0)'" }.joined(separator: " and ")
            if error.code == "not-ready" { error.message = "cannot apply the changes of \(names): \(error.message)" }
            throw error
        }
    }

    // MARK: ALTER

    func alter(_ syntax: AlterationSyntax, _ statement: Statement, key: ObjectKey) throws(QueryError) {
        let isRebuild = if case .rebuild = syntax.change { true } else { false }
        try self.deploy(repairs: false, replaces: true, rebuilding: isRebuild ? "the statement asks for it" : nil) {
            base throws(QueryError) in
            guard var object = base[key] else { throw CatalogState.outdated }
            object.definition = object.replacement?.definition ?? object.definition
            let (text, written) = (
                DefinitionText(object.definition.text),
                { String(decoding: statement.source[$0 as Range<Int>], as: UTF8.self) }
            )
            var added: Name?
            switch syntax.change {
            case .rebuild: break
            case .set(let options):
                object.definition.text = text.withOptions(options.map { written($0.range) }) { name in
                    !options.contains { $0.name.key == name }
                }
            case .reset(let names):
                object.definition.text = text.withOptions([]) { name in !names.contains { $0.key == name } }
            case .addColumn(let name, let range, let isOptional):
                if isOptional, object.definition.fields.contains(where: { $0.name.lowercased() == name.key }) {
                    return (key, nil)
                }
                (object.definition.text, added) = (text.addingColumn(written(range)), name)
            }
            let bound = try statement.relocating { () throws(QueryError) in
                let visible = syntax.isView ? object.definition.dependencies : nil
                return try self.builder.rebind(
                    object,
                    in: base,
                    seeing: visible,
                    keepsSchema: added == nil,
                    warns: true
                )
            }
            guard let added, !bound.object.definition.fields.contains(where: { $0.name.lowercased() == added.key })
            else {
                return (key, bound)
            }
            let message = "the columns of \(object.title) come from its source, which has no column '\(added.text)'"
            throw QueryError("unknown-column", message, help: "add it to the source first", at: added.range)
        }
    }
}

extension DefinitionBuilder {
    /// Binds the text of a stored object again, in a session that has the settings under which it was written.
    func rebind(
        _ object: StoredObject,
        in state: CatalogState,
        seeing visible: [Definition.Dependency]?,
        keepsSchema: Bool = true,
        warns: Bool = false
    ) throws(QueryError) -> Bound {
        let observer: any RunObserver = warns ? self.session.observer : SilentObserver()
        let session = QuerySession(options: self.options, connectors: self.session.connectors, observer: observer)
        (session.server, session.settings.mode) = (self.server, .auto)
        session.settings.dateOrder = object.definition.dateOrder
        session.catalog.dialect = try Dialect(named: object.definition.settings[Dialect.setting] ?? "weir")
        if let zone = object.definition.settings["timezone"] {
            try session.settings.set("timezone", to: zone, zones: session.zones)
        }
        if !object.definition.searchPath.isEmpty {
            session.catalog.environment.searchPath = object.definition.searchPath
        }
        let limits = ((object.replacement ?? object.current)?.script ?? "").split(separator: "\n").prefix(5)
        if let limit = limits.first(where: { $0.hasPrefix("SET recursion_limit = ") }).flatMap({
            Int($0.filter(\.isNumber))
        }) {
            session.catalog.environment.recursionLimit = limit
        }
        let text = QueryText(SourceFile(name: object.name, text: object.definition.text), parameters: [:])
        let request = StatementRequest(session, text: text, results: .columns, cancellation: self.cancellation)
        var copy = StoredObject(object.kind, name: object.name, object.definition)
        copy.definition.traits = nil
        return try DefinitionBuilder(resolver: StatementResolver(request), server: self.server)
            .bind(copy, try text.statements()[0], in: state, seeing: visible, keepsSchema: keepsSchema)
    }
}

/// An observer that drops the warnings about a dependent, which its author has already seen.
final class SilentObserver: RunObserver {
    func log(_ level: LogLevel, _ message: String) {}
    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {}
    func jobEnded(_ summary: JobSummary) {}
    func printLine(_ line: [UInt8]) {}
}
