internal import CatalogCore
internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats
internal import TableFormats

/// The `CREATE` statements of a stored catalog.
struct DefinitionBuilder: StatementComponent {
    let resolver: StatementResolver
    let server: ServerCatalog
    var request: StatementRequest { self.resolver.request }

    /// The maximum number of columns that PostgreSQL's clients accept.
    private static let columnLimit = 1_664

    /// A definition that has been bound, with the means to write its script if it is a materialized view.
    struct Bound {
        var object: StoredObject
        var builder: GenerationBuilder?
    }

    func create(_ statement: Statement) throws(QueryError) {
        if let substituted = try statement.substituting(self.options.parameters) {
            return try statement.relocating { () throws(QueryError) in try self.create(substituted) }
        }
        if case .createTable(let creation, let table) = statement.kind, table.options == nil {
            throw QueryError(
                "unsupported",
                "Weir does not store the rows of tables",
                help: "use CREATE TEMPORARY TABLE or CREATE MATERIALIZED VIEW, or add WITH (path = '…') or "
                    + "WITH (connector = '…')",
                at: creation.name.range
            )
        }
        guard self.server.isAdmin else { throw .needsAdmin(to: "change the catalog") }
        try self.server.views.checkCanChangeCatalog()
        switch statement.kind {
        case .stored(.createSecret(let creation, let value)):
            var change: AddressChange?
            let stored = try self.server.store.update { state throws(QueryError) in
                let (base, old) = (state, state.secret(named: creation.name.key))
                try state.createSecret(creation.name.key, value: value, creation.mode)
                let outcome: DryRun.Outcome =
                    old == nil ? .created : old == state.secret(named: creation.name.key) ? .unchanged : .altered
                self.server.dryRun?.record(outcome, of: creation.name.key, kind: "secret")
                change = AddressChange(of: ObjectKey(.secret, creation.name.key), from: base, to: state, self)
                try change?.apply(to: &state)
            }
            try change?.finish(in: stored)
        case .createSchema(let name, let isOptional):
            if isOptional, CatalogEnvironment.isDefault(name.key) { return }
            try StoredCommandRunner.checkIsOwn(schema: name)
            try self.create(.schema, name, isOptional ? .skip : .fail, statement)
        case .createTable(let new, _): try self.create(.table, new.name, new.mode, statement)
        case .createView(let new, _, _): try self.create(.view, new.name, new.mode, statement)
        case .createFunction(let new, _): try self.create(.function, new.name, new.mode, statement)
        case .stored(.createView(let new, _, _, _)):
            try self.create(.materializedView, new.name, new.mode, statement)
        default: throw QueryError("internal", "the statement does not define an object")
        }
    }

    private func create(
        _ kind: StoredObject.Kind,
        _ name: Name,
        _ mode: CreationMode,
        _ statement: Statement
    ) throws(QueryError) {
        self.session.server?.laterDefinitions.remove(statement)
        let dialect = self.session.catalog.dialect
        defer { self.session.catalog.dialect = dialect }
        try Deployer(builder: self).deploy(repairs: mode == .replace, replaces: mode == .replace) {
            base throws(QueryError) in
            self.resolver.use(base, of: self.server)
            var object = try self.newObject(kind, name, statement)
            guard try base.needsCreation(kind, object.key, mode, text: object.definition.text) else {
                return (object.key, nil)
            }
            let old = base[object.key].map { $0.pending?.definition ?? $0.definition }
            if !self.session.hasChosenDialect, let stored = old?.settings[Dialect.setting] {
                (self.session.catalog.dialect, object.definition.settings[Dialect.setting]) = (
                    try Dialect(named: stored), stored
                )
            }
            return (object.key, try self.bind(object, statement, in: base))
        }
    }

    /// Binds a definition, in which only the given objects are visible if there is a list of them.
    ///
    /// If `keepsSchema` is true, a table keeps the columns that were inferred for it.
    func bind(
        _ object: StoredObject,
        _ statement: Statement,
        in state: CatalogState,
        seeing visible: [Definition.Dependency]? = nil,
        keepsSchema: Bool = false
    ) throws(QueryError) -> Bound {
        let scope = self.resolver.use(state, of: self.server)
        (scope.isDefining, scope.outermost, self.resolver.draft) = (true, visible, JobDraft())
        scope.isRepeating = state[object.key]?.definition.text == object.definition.text
        var bound = Bound(object: object)
        if !keepsSchema { bound.object.definition.inferred = nil }
        try self.session.time.at(self.resolver.draft.nowMicroseconds).apply { () throws(QueryError) in
            bound.builder = try self.resolve(&bound.object, statement, scope)
        }
        return bound
    }

    /// Returns an object with its name, text and settings.
    func newObject(
        _ kind: StoredObject.Kind,
        _ name: Name,
        _ statement: Statement
    ) throws(QueryError) -> StoredObject {
        let (environment, body) = (
            self.session.catalog.environment, name.range.lowerBound..<statement.rangeWithHint.upperBound
        )
        guard !name.text.contains(".") else {
            throw QueryError("unsupported", "a stored name cannot contain a dot", help: "rename it", at: name.range)
        }
        var full = name.isQuoted && kind.namespace == .relation ? name.text : name.key
        if kind.namespace == .relation, let schema = name.schema ?? environment.existingPath.first,
            !CatalogEnvironment.isDefault(schema)
        {
            try StoredCommandRunner.checkIsOwn(schema: Name(schema, at: name.range))
            guard environment.schemas.contains(schema) else {
                let help = "create it with CREATE SCHEMA"
                throw QueryError("unknown-schema", "unknown schema '\(schema)'", help: help, at: name.range)
            }
            full = "\(schema).\(full)"
        }
        let bytes = Array(statement.source[body])
        // Without OR REPLACE and IF NOT EXISTS, repetitions of a definition have the same text.
        let head = MentionedNames(in: Array(statement.source[statement.range.lowerBound..<body.lowerBound]))
        let keywords = (head.words.contains("recursive") ? "RECURSIVE " : "") + kind.rawValue.uppercased()
        var definition = Definition(text: "CREATE \(keywords) \(String(decoding: bytes, as: UTF8.self))")
        definition.settings[Dialect.setting] = self.session.catalog.dialect.rawValue
        if kind == .view || kind == .materializedView, environment.existingPath != ["public"] {
            definition.searchPath = environment.existingPath
        }
        if kind.namespace == .relation { definition.dateOrder = self.session.settings.dateOrder }
        return StoredObject(kind, name: full, definition)
    }

    /// Binds a definition, and records its columns and dependencies.
    private func resolve(
        _ object: inout StoredObject,
        _ statement: Statement,
        _ scope: StoredScope
    ) throws(QueryError) -> GenerationBuilder? {
        var context = self.resolver.makeContext(for: self.resolver.draft)
        context.parameters = [:]
        context.listStored = { self.server.listing(of: scope.catalog) }
        context.warn = { self.notify($0.description) }
        context.evaluate = { _ throws(QueryError) in
            let help = "list the values of PIVOT with IN (…), and write LIMIT and OFFSET as constants"
            throw QueryError("invalid-definition", "the plan of a stored view cannot depend on the data", help: help)
        }
        switch statement.kind {
        case .createTable(_, let syntax):
            context.catalog.remove(object.name)
            guard case .createTable(let table, _) = try context.bind(statement) else { return nil }
            try self.resolve(table, isDeclared: !syntax.columns.isEmpty, in: &object.definition)
        case .createView:
            if statement.source[statement.rangeWithHint].contains("/*+".utf8) {
                try SQLParser.refuseHints(in: statement.source)
            }
            object.definition.fields = try context.fields(ofView: statement, named: object.name)
        case .createFunction:
            context.catalog.functions = [:]
            guard case .createFunction(let function, let range) = try context.bind(statement) else { return nil }
            _ = try UserFunction(compiling: function, isImported: self.session.options.offline == nil, at: range)
            object.definition.fields = function.parameters + [Field("result", function.type)]
            return nil
        case .stored(.createView(_, let columns, _, let query)):
            let bound = try context.bind(query)
            object.definition.fields = try Self.renamed(bound.query?.fields ?? [], to: columns)
            for (index, field) in object.definition.fields.enumerated() where field.type == .text || field.type == .json
            {
                object.definition.fields[index].narrow = context.record.marks[index].map { [$0] } ?? []
                object.definition.fields[index].textRules = context.record.textRules[index] ?? .unknown
            }
        default: return nil
        }
        try Self.check(object.definition.fields)
        object.definition.plannerGeneration = context.identifiers.neededGeneration
        object.definition.dependencies = scope.used.sorted { $0.key < $1.key }.map { .init($0, columnCount: $1) }
        if object.kind == .materializedView { object.definition.settings["timezone"] = self.session.settings.zone }
        if let old = scope.catalog[object.key]?.definition, old.isRepeated(by: object.definition) {
            object.definition = old
        }
        guard case .stored(.createView(_, _, let options, let query)) = statement.kind else { return nil }
        return GenerationBuilder(
            request: self.request,
            draft: self.resolver.draft,
            context: context,
            scope: scope,
            view: object,
            query: query,
            written: options,
            supportsRules: try self.server.views.supportsLayers()
        )
    }

    private func resolve(_ table: TableDefinition, isDeclared: Bool, in definition: inout Definition) throws(QueryError)
    {
        guard var reference = table.external else {
            throw QueryError("unsupported", "a stored table needs the option path or connector")
        }
        try self.resolver.scope?.checkAccess(to: reference)
        // This checks the names of the connector and its options, and contacts nothing.
        _ = try self.streamFormats.isStreamOnly(reference)
        var fields = table.fields
        if !isDeclared, let known = definition.inferred {
            fields = known.fields
        } else if !isDeclared, reference.fields == nil || reference.hasInferredFields {
            (reference.fields, reference.primaryKey, reference.watermark) = (nil, [], nil)
            definition.inferred = try self.resolver.schema(of: reference, isWritten: false)
            if definition.inferred == nil {
                definition.inferred = RowSchema(fields: try self.resolver.table(reference).fields)
            }
            fields = definition.inferred?.fields ?? []
        } else if reference.isOfFiles {
            // The paths of files can add columns. A table that cannot be read may still be meant for writing.
            do { fields += try self.resolver.table(reference).fields.dropFirst(fields.count) } catch {
                self.notify("the table cannot be read at the moment: \(error)")
            }
        }
        definition.fields = table.addingComputedFields(to: table.marking(fields))
    }

    private static func renamed(_ fields: [Field], to names: [Name]) throws(QueryError) -> [Field] {
        guard names.count <= fields.count else {
            let message = "the view has more names than its query has columns"
            throw QueryError("column-count", message, help: "remove the extra names", at: names[fields.count].range)
        }
        var fields = fields
        for (index, name) in names.enumerated() { fields[index].name = name.isQuoted ? name.text : name.key }
        return fields
    }

    private static func check(_ fields: [Field]) throws(QueryError) {
        guard fields.count <= Self.columnLimit else {
            throw QueryError("limit-exceeded", "a stored relation can have at most \(Self.columnLimit) columns")
        }
        var seen: Set<String> = []
        guard let repeated = fields.first(where: { !seen.insert($0.name.lowercased()).inserted }) else { return }
        let message = "the column '\(repeated.name)' is specified twice"
        throw QueryError("duplicate-column", message, help: "rename one of them with AS")
    }
}

extension CreationSyntax {
    fileprivate var mode: CreationMode { self.replaces ? .replace : self.isOptional ? .skip : .fail }
}
