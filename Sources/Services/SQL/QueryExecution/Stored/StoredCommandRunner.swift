internal import CatalogCore
internal import Columns
internal import SQLBinder
internal import SQLSyntax

/// The statements that read or remove the objects of a stored catalog.
struct StoredCommandRunner: StatementComponent {
    private let resolver: StatementResolver
    private let server: ServerCatalog
    var request: StatementRequest { self.resolver.request }

    /// Returns nil if the session has no stored catalog.
    init?(_ resolver: StatementResolver) {
        guard let server = resolver.session.server else { return nil }
        (self.resolver, self.server) = (resolver, server)
    }

    /// Runs a statement that has a ``StoredCommand``, and returns its rows.
    func perform(_ statement: Statement) throws(QueryError) -> [[String]] {
        do { return try self.run(statement) } catch {
            // A dry run continues, so that it reports every object of a file.
            guard let dryRun = self.server.dryRun, dryRun.original != nil, error.cause != .cancelled,
                error.code != "permission-denied", let (name, kind) = statement.target
            else { throw error }
            let reason = self.text.masked(error)
            let key = self.key(name, kind, in: try self.server.store.latest())
            dryRun.record(
                .refused,
                of: key.name,
                kind: kind?.rawValue ?? "secret",
                because: reason.message + (reason.help.isEmpty ? "" : "; " + reason.help)
            )
            return []
        }
    }

    private func run(_ statement: Statement) throws(QueryError) -> [[String]] {
        switch statement.kind {
        case .showTables:
            let stored = try self.server.store.latest().objects.filter { $0.key.namespace == .relation }
            let own = self.session.catalog.entries.map { entry in
                if case .view = entry { [entry.name, "temporary view"] } else { [entry.name, "temporary table"] }
            }
            return (own + stored.map { [$0.name, $0.kind.rawValue] }).sorted { $0[0] < $1[0] }
        case .stored(.show(.changes)): return self.server.dryRun?.rows ?? []
        case .stored(.show(let listing)): return try self.names(listing, in: self.server.store.latest()).map { [$0] }
        case .stored(.showCreate(let name, let isFunction)):
            let object = try self.object(name, isFunction ? .function : .table, in: self.server.store.latest())
            return [[object.name, self.server.text(of: object), object.definition.settings[Dialect.setting] ?? "weir"]]
        case .stored(.refresh(let name)): try self.refresh(name)
        case .stored(.alter(let syntax)): try self.alter(syntax, statement)
        case .stored(.dropSecrets(let names, let isOptional, let cascades)):
            try self.drop(names, nil, isOptional: isOptional, cascades: cascades)
        case .stored(.dropViews(let names, let isOptional, let cascades)):
            try self.drop(names, .materializedView, isOptional: isOptional, cascades: cascades)
        case .drop(let names, let isView, let isOptional, let cascades):
            try self.drop(names, isView ? .view : .table, isOptional: isOptional, cascades: cascades)
        case .dropSchemas(let names, let isOptional, let cascades):
            try self.drop(names, .schema, isOptional: isOptional, cascades: cascades)
        case .dropFunction(let name, let isOptional):
            try self.drop([name], .function, isOptional: isOptional, cascades: false)
        case .createIndex(let table):
            let help = "to look up rows by key, create a materialized view WITH (order_by = '…')"
            throw QueryError("unsupported", "stored relations have no indexes", help: help, at: table.range)
        default: try DefinitionBuilder(resolver: self.resolver, server: self.server).create(statement)
        }
        return []
    }

    /// Refreshes a view, after the streaming views that it follows.
    private func refresh(_ name: Name) throws(QueryError) {
        guard self.server.isAdmin else { throw .needsAdmin(to: "refresh a view") }
        let state = try self.server.store.latest()
        let view = try self.view(name, in: state)
        guard self.server.dryRun == nil else { return }
        let deployer = Deployer(
            builder: DefinitionBuilder(resolver: self.resolver, server: self.server),
            isRefresh: true
        )
        for ancestor in state.followedViews(of: view) {
            try deployer.readBoundedTables(of: ancestor, in: state)
            // The view's own warnings include those of its inputs.
            try self.server.views.refresh(ancestor, cancellation: self.cancellation) {
                if case .progress = $0 { self.relay($0) }
            }
        }
        try deployer.readBoundedTables(of: view, in: state)
        try self.server.views.refresh(view, cancellation: self.cancellation, report: self.relay)
    }

    private func alter(_ syntax: AlterationSyntax, _ statement: Statement) throws(QueryError) {
        guard self.server.isAdmin else { throw .needsAdmin(to: "change the catalog") }
        if let substituted = try statement.substituting(self.options.parameters) {
            return try statement.relocating { () throws(QueryError) in _ = try self.run(substituted) }
        }
        try self.server.views.checkCanChangeCatalog()
        let (state, kind) = (
            try self.server.store.latest(), syntax.isView ? StoredObject.Kind.materializedView : .table
        )
        guard !self.session.isTemporary(syntax.name) else {
            throw QueryError(
                "unsupported",
                "ALTER is not supported for '\(syntax.name.text)', which is temporary",
                at: syntax.name.range
            )
        }
        if syntax.isOptional, !state.contains(self.key(syntax.name, kind, in: state)) { return }
        let object = try self.object(syntax.name, kind, in: state)
        guard object.kind == kind else {
            let help =
                object.kind == .view ? "use CREATE OR REPLACE VIEW" : "use ALTER \(object.kind.rawValue.uppercased())"
            throw QueryError(
                "wrong-object-type",
                "'\(object.name)' is a \(object.kind.rawValue)",
                help: help,
                at: syntax.name.range
            )
        }
        try Deployer(builder: DefinitionBuilder(resolver: self.resolver, server: self.server)).alter(
            syntax,
            statement,
            key: object.key
        )
    }

    private func names(_ listing: StoredSyntax.Listing, in state: CatalogState) throws(QueryError) -> [String] {
        switch listing {
        case .secrets:
            guard self.server.isAdmin else { throw .needsAdmin(to: "list the secrets") }
            return state.secretNames
        case .schemas: return (state.schemas + ["public"]).sorted()
        case .changes: return []
        case .functions: return state.names(in: .function)
        case .views: return state.objects.filter { $0.kind == .view }.map(\.name)
        case .materializedViews: return state.objects.filter { $0.kind == .materializedView }.map(\.name)
        }
    }

    /// Returns the key that a name has for a kind of object, which is nil for a secret.
    private func key(_ name: Name, _ kind: StoredObject.Kind?, in state: CatalogState) -> ObjectKey {
        guard kind?.namespace == .relation else { return ObjectKey(kind?.namespace ?? .secret, name.text) }
        return .relation(self.session.catalog.resolve(name, stored: StoredScope(state)).text)
    }

    private func unknown(_ name: Name, _ kind: StoredObject.Kind?, in state: CatalogState) -> QueryError {
        let namespace = kind?.namespace ?? .secret
        let code = namespace == .relation ? "table" : namespace.rawValue
        let written = self.key(name, kind, in: state).name
        let help = Spelling.nearest(to: written, among: state.names(in: namespace)).map { "did you mean '\($0)'?" }
        let message = "there is no stored \(kind?.rawValue ?? "secret") '\(written)'"
        return QueryError("unknown-" + code, message, help: help ?? "", at: name.range)
    }

    private func object(
        _ name: Name,
        _ kind: StoredObject.Kind,
        in state: CatalogState
    ) throws(QueryError) -> StoredObject {
        guard let object = state[self.key(name, kind, in: state)], !object.isCapture else {
            throw self.unknown(name, kind, in: state)
        }
        if object.kind == .unreadable { _ = try object.statement() }
        return object
    }

    private func view(_ name: Name, in state: CatalogState) throws(QueryError) -> StoredObject {
        let object = try self.object(name, .materializedView, in: state)
        guard object.kind != .materializedView else { return object }
        let help = "create one with CREATE MATERIALIZED VIEW name AS SELECT * FROM \(object.name)"
        throw QueryError("wrong-object-type", "\(object.title) is not a materialized view", help: help, at: name.range)
    }

    private func subscribed(_ statement: Statement) throws(QueryError) -> StoredObject {
        guard case .stored(.subscribe(let name)) = statement.kind else {
            throw QueryError("internal", "the statement is not a subscription")
        }
        return try self.view(name, in: self.server.store.latest().published)
    }

    func subscriptionFields(_ statement: Statement) throws(QueryError) -> [Field] {
        try [Field("batch", .bigint), Field("diff", .bigint)] + self.subscribed(statement).definition.fields
    }

    func subscribe(_ statement: Statement) throws(QueryError) -> any RowCursor {
        let view = try self.session.settings.applied(to: self.subscribed(statement))
        return try self.server.views.subscribe(to: view, cancellation: self.cancellation)
    }

    private func drop(_ names: [Name], _ kind: StoredObject.Kind?, isOptional: Bool, cascades: Bool) throws(QueryError)
    {
        if kind?.namespace == .relation, let name = names.first(where: self.session.isTemporary) {
            let help = "drop it first, with a separate DROP TABLE or DROP VIEW"
            throw QueryError("wrong-object-type", "'\(name.text)' is temporary", help: help, at: name.range)
        }
        var notices: [String] = []
        try self.server.store.update { state throws(QueryError) in
            var keys: [ObjectKey] = []
            notices = []
            for name in names {
                let key = self.key(name, kind, in: state)
                // Scripts of any role remove their temporary objects with IF EXISTS before they create them.
                guard self.server.isAdmin || kind != nil && isOptional && !state.contains(key) else {
                    throw .needsAdmin(to: "change the catalog")
                }
                guard state[key]?.isCapture != true else {
                    let message = "cannot drop '\(key.name)': it is the capture from which views read their database"
                    throw QueryError("dependent-objects", message, help: "drop those views instead", at: name.range)
                }
                if let object = state[key], object.kind != kind, object.kind != .unreadable {
                    let (actual, code) = (object.kind.rawValue, "wrong-object-type")
                    let help = "use DROP \(actual.uppercased())"
                    throw QueryError(code, "'\(object.name)' is a \(actual)", help: help, at: name.range)
                }
                if kind == .schema { try Self.checkIsOwn(schema: name) }
                guard state.contains(key) || isOptional else { throw self.unknown(name, kind, in: state) }
                if state.contains(key) { keys.append(key) }
            }
            let before = state
            let others = try state.drop(keys, cascades: cascades)
            notices = others.map { "the statement has also dropped \($0.title)" }
            for key in keys + others.map(\.key) {
                self.server.dryRun?.record(
                    .dropped,
                    of: before[key]?.name ?? key.name,
                    kind: before[key]?.kind.rawValue ?? "secret"
                )
            }
        }
        for notice in notices { self.notify(notice) }
    }

    static func checkIsOwn(schema name: Name) throws(QueryError) {
        guard
            CatalogEnvironment.isDefault(name.key) || name.key.hasPrefix("pg_")
                || [StoredScope.systemSchema, "information_schema"].contains(name.key)
        else { return }
        let message = "the schema '\(name.key)' is built in, and cannot be changed"
        throw QueryError("permission-denied", message, help: "use another schema", at: name.range)
    }
}

extension Statement {
    /// The first object that a statement defines, alters or drops, with a kind that is nil for a secret.
    fileprivate var target: (name: Name, kind: StoredObject.Kind?)? {
        switch self.kind {
        case .createTable(let new, _): (new.name, .table)
        case .createView(let new, _, _): (new.name, .view)
        case .createFunction(let new, _): (new.name, .function)
        case .createSchema(let name, _): (name, .schema)
        case .stored(.createView(let new, _, _, _)): (new.name, .materializedView)
        case .stored(.createSecret(let new, _)): (new.name, nil)
        case .stored(.alter(let syntax)): (syntax.name, syntax.isView ? .materializedView : .table)
        case .stored(.dropViews(let names, _, _)): names.first.map { ($0, .materializedView) }
        case .drop(let names, let isView, _, _): names.first.map { ($0, isView ? .view : .table) }
        default: nil
        }
    }
}

extension QuerySettings {
    func applied(to view: StoredObject) -> StoredObject {
        var view = view
        if self.allowsStale { view.current?.options.allowsStale = true }
        return view
    }
}
