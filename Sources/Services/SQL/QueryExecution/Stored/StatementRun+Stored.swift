internal import CatalogCore
internal import Columns
internal import Expressions
internal import FluentSyntax
internal import JobExecution
internal import SQLBinder
internal import SQLSyntax

/// The binding of statements against stored objects, and the statements that read or remove those objects.
extension StatementRun {
    var stored: (any StoredObjects)? { self.scope }

    func notify(_ message: String) { self.session.observer.log(.warning, message) }

    /// Makes the objects that were copied into the text visible, unless the session has a catalog of its own.
    func usePinnedObjects() {
        guard self.session.server == nil, let scope = StoredScope(pinnedIn: self.text.source.bytes) else { return }
        scope.viewTable = self.session.options.viewTables
        self.scope = scope
        let known = self.session.catalog.environment.schemas
        self.session.catalog.environment.schemas += scope.schemas.filter { !known.contains($0) }
    }

    @discardableResult func use(_ state: CatalogState, of server: ServerCatalog) -> StoredScope {
        let (scope, cancellation, observer) = (StoredScope(state), self.cancellation, self.session.observer)
        scope.warn = { observer.log(.warning, $0) }
        scope.isAdmin = server.isAdmin
        scope.systemTable = { name throws(QueryError) in try server.views.systemTable(name, in: state) }
        let described = self.session.statements.snapshots
        scope.viewTable = { [settings = self.session.settings] view throws(QueryError) in
            if let table = described.first(where: { $0.summary == view.name }) { return table }
            return try server.views.table(of: settings.applied(to: view), cancellation: cancellation) {
                observer.log(.warning, $0)
            }
        }
        self.scope = scope
        self.session.catalog.environment.schemas = state.schemas + [StoredScope.systemSchema]
        return scope
    }

    /// Binds a statement with the current catalog, and checks that the session's role may run it.
    func bind(_ statement: Statement, in context: BindingContext) throws(QueryError) -> BoundStatement {
        func attempt() throws(QueryError) -> BoundStatement {
            var context = context
            context.catalog = self.session.catalog
            if statement.isQuery { context.changeSetting = self.draft.settingChanges.add }
            if let server = self.session.server, let state = self.scope?.catalog {
                context.listStored = { server.listing(of: state) }
            }
            return try self.session.time.apply { () throws(QueryError) in try context.bind(statement) }
        }
        guard let server = self.session.server else { return try attempt() }
        if case .explain(let inner, _) = statement.kind, let command = self.session.storedCommand(inner) {
            throw QueryError("unsupported", "cannot explain \(command.tag)", help: "explain its query", at: inner.range)
        }
        let known = self.use(try server.store.cached(), of: server).catalog
        var bound: BoundStatement
        do { bound = try attempt() } catch {
            // Another node may have created or replaced an object a moment ago.
            guard error.code.hasPrefix("unknown-") || error.code == "not-ready",
                let latest = try? server.store.latest(), latest.version != known.version
            else { throw error }
            self.use(latest, of: server)
            context.record.results = []
            bound = try attempt()
        }
        try self.checkTemporaryLimits(bound, bytes: statement.source.count)
        var reference = bound.target?.reference
        if case .createTable(let table, _) = bound { reference = table.external }
        if let reference { try self.scope?.checkAccess(to: reference) }
        return bound
    }

    private func checkTemporaryLimits(_ statement: BoundStatement, bytes: Int) throws(QueryError) {
        switch statement {
        case .createTable, .createView, .createFunction:
            let (catalog, limit) = (self.session.catalog, CatalogState.definitionBytesLimit)
            guard
                catalog.entries.count + catalog.functions.count >= ServerCatalog.temporaryLimit
                    || statement.query == nil && bytes > limit
            else { return }
            let limits = "\(ServerCatalog.temporaryLimit) temporary objects, with definitions of \(limit >> 10) KiB"
            throw QueryError("limit-exceeded", "a connection can have at most \(limits)")
        default: break
        }
    }

    func checkAccess(to reference: TableReference) throws(QueryError) {
        if self.scope == nil, let server = self.session.server { self.use(try server.store.cached(), of: server) }
        try self.scope?.checkAccess(to: reference)
    }

    /// Throws if a connection would run a stream that writes to a sink.
    func refuseStream(_ statement: BoundStatement, _ draft: JobDraft) throws(QueryError) {
        guard self.session.server != nil, statement.target != nil, draft.isStream else { return }
        if case .explain = statement { return }
        throw QueryError(
            "unsupported",
            "a connection cannot run a stream into a sink, because the stream would end with the connection",
            help: "put the statement in a file and run it with 'weir submit', which can use the stored tables"
        )
    }

    /// Runs a statement that has a ``StoredCommand``, and returns its rows.
    func perform(stored statement: Statement) throws(QueryError) -> [[String]] {
        guard let server = self.session.server else { return [] }
        switch statement.kind {
        case .showTables:
            let stored = try server.store.latest().objects.filter { $0.key.namespace == .relation }
            let own = self.session.catalog.entries.map { entry in
                if case .view = entry { [entry.name, "temporary view"] } else { [entry.name, "temporary table"] }
            }
            return (own + stored.map { [$0.name, $0.kind.rawValue] }).sorted { $0[0] < $1[0] }
        case .stored(.show(let listing)): return try self.names(listing, in: server.store.latest()).map { [$0] }
        case .stored(.showCreate(let name, let isFunction)):
            let object = try self.object(name, isFunction ? .function : .table, in: server.store.latest())
            return [[object.name, server.text(of: object)]]
        case .stored(.refresh(let name)):
            guard server.isAdmin else { throw .needsAdmin(to: "refresh a view") }
            let view = try self.view(name, in: server.store.latest())
            try server.views.refresh(view, cancellation: self.cancellation, warn: self.notify)
        case .stored(.dropSecrets(let names, let isOptional, let cascades)):
            try self.drop(names, nil, isOptional: isOptional, cascades: cascades, server)
        case .stored(.dropViews(let names, let isOptional, let cascades)):
            try self.drop(names, .materializedView, isOptional: isOptional, cascades: cascades, server)
        case .drop(let names, let isView, let isOptional, let cascades):
            try self.drop(names, isView ? .view : .table, isOptional: isOptional, cascades: cascades, server)
        case .dropSchemas(let names, let isOptional, let cascades):
            try self.drop(names, .schema, isOptional: isOptional, cascades: cascades, server)
        case .dropFunction(let name, let isOptional):
            try self.drop([name], .function, isOptional: isOptional, cascades: false, server)
        case .createIndex(let table):
            let help = "to look up rows by key, create a materialized view WITH (order_by = '…')"
            throw QueryError("unsupported", "stored relations have no indexes", help: help, at: table.range)
        default: try self.create(statement, server)
        }
        return []
    }

    private func names(_ listing: StoredSyntax.Listing, in state: CatalogState) throws(QueryError) -> [String] {
        switch listing {
        case .secrets:
            guard self.session.server?.isAdmin == true else { throw .needsAdmin(to: "list the secrets") }
            return state.secretNames
        case .schemas: return (state.schemas + ["public"]).sorted()
        case .functions: return state.names(in: .function)
        case .views: return state.objects.filter { $0.kind == .view }.map(\.name)
        case .materializedViews: return state.materializedViews.map(\.name)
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
        guard let object = state[self.key(name, kind, in: state)] else { throw self.unknown(name, kind, in: state) }
        if object.kind == .unreadable { _ = try object.statement() }
        return object
    }

    private func view(_ name: Name, in state: CatalogState) throws(QueryError) -> StoredObject {
        let object = try self.object(name, .materializedView, in: state)
        guard object.kind != .materializedView else { return object }
        let help = "create one with CREATE MATERIALIZED VIEW name AS SELECT * FROM \(object.name)"
        throw QueryError("wrong-object-type", "\(object.title) is not a materialized view", help: help, at: name.range)
    }

    private func subscribed(_ statement: Statement) throws(QueryError) -> (StoredObject, ServerCatalog) {
        guard let server = self.session.server, case .stored(.subscribe(let name)) = statement.kind else {
            throw QueryError("internal", "the statement is not a subscription")
        }
        return (try self.view(name, in: server.store.latest()), server)
    }

    func subscriptionFields(_ statement: Statement) throws(QueryError) -> [Field] {
        let fields = try self.subscribed(statement).0.definition.fields
        return [Field("batch", .bigint), Field("diff", .bigint)] + fields
    }

    func subscribe(_ statement: Statement) throws(QueryError) -> any RowCursor {
        let (view, server) = try self.subscribed(statement)
        return try server.views.subscribe(to: self.session.settings.applied(to: view), cancellation: self.cancellation)
    }

    private func drop(
        _ names: [Name],
        _ kind: StoredObject.Kind?,
        isOptional: Bool,
        cascades: Bool,
        _ server: ServerCatalog
    ) throws(QueryError) {
        if kind?.namespace == .relation, let name = names.first(where: self.session.isTemporary) {
            let help = "drop it first, with a separate DROP TABLE or DROP VIEW"
            throw QueryError("wrong-object-type", "'\(name.text)' is temporary", help: help, at: name.range)
        }
        var notices: [String] = []
        try server.store.update { state throws(QueryError) in
            var keys: [ObjectKey] = []
            notices = []
            for name in names {
                let key = self.key(name, kind, in: state)
                // Scripts of any role remove their temporary objects with IF EXISTS before they create them.
                guard server.isAdmin || kind != nil && isOptional && !state.contains(key) else {
                    throw .needsAdmin(to: "change the catalog")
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
            notices = try state.drop(keys, cascades: cascades).map { "the statement has also dropped \($0.title)" }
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

extension QuerySettings {
    fileprivate func applied(to view: StoredObject) -> StoredObject {
        var view = view
        if self.allowsStale { view.current?.options.allowsStale = true }
        return view
    }
}
