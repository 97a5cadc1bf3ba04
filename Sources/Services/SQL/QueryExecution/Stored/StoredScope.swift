internal import CatalogCore
internal import Columns
internal import Expressions
internal import FluentSyntax
internal import SQLBinder
internal import SQLSyntax
internal import TableFormats

/// The stored objects that a statement can use, with the rules of its role.
final class StoredScope: StoredObjects {
    /// The schema of the tables that describe the cluster.
    static let systemSchema = "weir"

    /// The endings of the options that accept a secret although their names do not mark them as credentials.
    private static let loginOptions = [
        "url", "uri", "user", "username", "key_id", "key-id", "access_key", "access-key",
    ]

    let catalog: CatalogState
    var isAdmin = true
    var viewTable: ((StoredObject) throws(QueryError) -> (any Table)?)?
    var systemTable: (String) throws(QueryError) -> (any Table)? = { _ in nil }
    var expanding: [String] = []

    /// Whether the statement is a definition that will be stored.
    var isDefining = false

    /// Whether the catalog already has that definition, which an earlier release may have accepted.
    var isRepeating = false

    /// The only objects that the statement itself sees, if it is a definition that has been bound before.
    var outermost: [Definition.Dependency]?

    /// The objects that the statement itself names, with their numbers of columns.
    private(set) var used: [ObjectKey: Int] = [:]

    /// The rows of the materialized views and system tables, so that a statement sees one snapshot of each.
    private(set) var tables: [String: any Table] = [:]

    /// The values to mask in errors.
    private var secrets: Set<String> = []
    private var compiled: [String: UserFunction] = [:]

    init(_ catalog: CatalogState) { self.catalog = catalog }

    /// Creates the scope of the objects that were copied into a job's source, if there are any.
    convenience init?(pinnedIn source: [UInt8]) {
        let pinned = PinnedObjects(in: source)
        guard !pinned.isEmpty else { return nil }
        self.init(pinned.catalog)
        self.outermost = pinned.catalog[.relation(PinnedObjects.queryName)]?.definition.dependencies
    }

    var relationNames: [String] { self.catalog.names(in: .relation) }
    var schemas: [String] { self.catalog.schemas }
    var sides: GroupSides { self.isDefining ? GroupSides() : GroupSides(of: Array(self.used.keys), in: self.catalog) }
    private var isInNewDefinition: Bool { self.isDefining && self.expanding.isEmpty }

    /// The only objects that are visible inside the stored definition that is being bound, or nil outside of one.
    private var visible: [Definition.Dependency]? {
        self.expanding.isEmpty
            ? self.outermost : self.expanding.last.flatMap { self.catalog[.relation($0)]?.definition.dependencies }
    }

    func hasRelation(named name: String) -> Bool {
        let key = ObjectKey.relation(name)
        return self.catalog[key]?.isCapture == false && self.visible?.contains { $0.key == key } != false
    }

    func relation(named name: String) throws(QueryError) -> StoredRelation? {
        let key = ObjectKey.relation(name)
        guard self.hasRelation(named: name), let object = self.catalog[key] else {
            // Tools take the schema that is named like the usual user to be on the search path.
            if key.name == "views" { return try self.relation(named: Self.systemSchema + ".views") }
            guard key.name.hasPrefix(Self.systemSchema + ".") else { return nil }
            if self.tables[key.name] == nil { self.tables[key.name] = try self.systemTable(key.name) }
            return self.tables[key.name].map { StoredRelation(key.name, .rows($0), fields: $0.fields) }
        }
        let (definition, count) = (object.definition, self.visible?.first { $0.key == key }?.columnCount ?? .max)
        if self.expanding.isEmpty { self.used[key] = min(definition.fields.count, count) }
        guard object.kind != .materializedView else {
            let table = try self.rows(of: object)
            // The rows may be newer than the catalog, but a job must see the columns for which it was written.
            let fields = object.current == nil && object.pending == nil ? definition.fields : table.fields
            return StoredRelation(object.name, .rows(table), fields: Array(fields.prefix(count)))
        }
        let fields = Array(definition.fields.prefix(count))
        var relation = StoredRelation(object.name, .definition(try object.statement()), fields: fields)
        (relation.inferred, relation.searchPath) = (definition.inferred, definition.searchPath)
        relation.dateOrder = definition.dateOrder
        relation.dialect = try Dialect(named: definition.settings[Dialect.setting] ?? "weir")
        return relation
    }

    private func rows(of view: StoredObject) throws(QueryError) -> any Table {
        self.tables[view.key.name] = try self.viewTable?(view)
        if let table = self.tables[view.key.name] { return table }
        let help =
            "read its changes with (source NAME (stored-table \"\(view.name)\")), or submit the query as a SQL file"
        throw QueryError("unsupported", "this job cannot read \(view.title)", help: help)
    }

    func functions(
        for text: ArraySlice<UInt8>,
        own: [String: UserFunction]
    ) throws(QueryError) -> [String: UserFunction] {
        guard self.catalog.hasFunctions || self.isDefining else { return own }
        var functions = own
        let keys = self.visible?.map(\.key) ?? MentionedNames(in: Array(text)).calls.map { ObjectKey(.function, $0) }
        for key in keys where key.namespace == .function {
            guard own[key.name] == nil else {
                if self.compiled[key.name] == nil { try self.checkTemporary(key.name) }
                continue
            }
            guard let object = self.catalog[key] else { continue }
            if self.expanding.isEmpty { self.used[key] = 0 }
            if self.compiled[key.name] == nil, let function = try object.function() {
                self.compiled[key.name] = try UserFunction(compiling: function, at: nil)
            }
            functions[key.name] = self.compiled[key.name]
        }
        return functions
    }

    func secret(named name: String) throws(QueryError) -> String? {
        guard self.isAdmin || !self.expanding.isEmpty else { throw .needsAdmin(to: "use a secret") }
        if self.expanding.isEmpty { self.used[ObjectKey(.secret, name)] = 0 }
        guard let value = self.catalog.secret(named: name) else { return nil }
        let definition = self.expanding.last.flatMap { self.catalog[.relation($0)]?.definition.text } ?? ""
        if !value.isEmpty, !QueryText.isVisible(value, in: definition) { self.secrets.insert(value) }
        return value
    }

    func checkAccess(to reference: TableReference) throws(QueryError) {
        guard self.expanding.isEmpty else { return }
        guard self.isAdmin else { throw .needsAdmin(to: "name a file or a connector, or write to one") }
        guard self.isDefining else { return }
        let files = reference.options.filter { $0.key.hasSuffix("_path") || $0.key.hasSuffix(".location") }
        let paths = reference.paths.filter { reference.isOfFiles || $0.contains("/") }
        let schemas = reference.options.values.compactMap(\.text).filter {
            $0.hasSuffix(".avsc") || $0.hasSuffix(".proto")
        }
        for path in paths + files.values.compactMap(\.text) + schemas {
            if !self.secrets.contains(path) {
                try self.checkOption("path", literal: path)
            } else if !["http://", "https://"].contains(where: path.lowercased().hasPrefix) {
                let message = "only an HTTP URL can be a secret path, because plans and errors hide only its query"
                throw QueryError("invalid-definition", message, help: "write the path itself")
            }
            guard !path.hasPrefix("/"), !path.contains("://") else { continue }
            let message = "a stored definition cannot contain the relative path '\(path)'"
            throw QueryError("invalid-definition", message, help: "use an absolute path that all nodes can read")
        }
    }

    func checkOption(_ name: String, literal: String?) throws(QueryError) {
        guard let literal else {
            if WebCredentials.isHeader(name) || name == "path" { return }
            if Secret.isSecret(name) || Self.loginOptions.contains(where: name.hasSuffix) { return }
            let message = "the option \(name) cannot be a secret, because plans and errors show its value"
            throw QueryError("invalid-definition", message, help: "write the value itself")
        }
        let isCertain: Bool = Secret.isSecret(name, value: literal)
        guard self.isInNewDefinition, !literal.isEmpty,
            isCertain || !self.isRepeating && WebCredentials.areContained(in: literal, ofOption: name)
        else { return }
        let written: String = name.contains(".") ? "'\(name)'" : name
        let target: String = WebCredentials.isHeader(name) ? "its value as" : written + " ="
        let message: String =
            isCertain
            ? "the option \(name) contains credentials, but every user can read a stored definition"
            : "the option \(name) seems to contain credentials, which plans, errors and backups would show"
        let help: String = "run CREATE SECRET name AS '…', and write \(target) SECRET name"
        throw QueryError("invalid-definition", message, help: help)
    }

    func checkTemporary(_ name: String) throws(QueryError) {
        guard self.isInNewDefinition else { return }
        let message = "a stored definition cannot use '\(name)', which is temporary"
        throw QueryError("invalid-definition", message, help: "store that object too, or use CREATE TEMPORARY VIEW")
    }

    /// Returns an error of a connector without the values of the secrets that it was given.
    func masking(_ error: QueryError) -> QueryError {
        var error = error
        let secrets = self.secrets.sorted { $0.count > $1.count }
        error.message = secrets.reduce(error.message, QueryText.masking)
        error.help = secrets.reduce(error.help, QueryText.masking)
        return error
    }
}

extension Definition {
    /// The order in which the definition reads a date such as `02/03/2024`.
    var dateOrder: DateOrder {
        get { self.settings[DateOrder.setting].flatMap(DateOrder.init) ?? .monthFirst }
        set { self.settings[DateOrder.setting] = newValue == .monthFirst ? nil : newValue.rawValue }
    }

    /// The schemas of the search path, which are separated by dots because their names cannot contain one.
    var searchPath: [String] {
        get { self.settings["search_path"]?.split(separator: ".").map { String($0) } ?? [] }
        set { self.settings["search_path"] = newValue.isEmpty ? nil : newValue.joined(separator: ".") }
    }
}

extension StoredObject {
    func function() throws(QueryError) -> FunctionDefinition? {
        guard case .createFunction(_, let syntax) = try self.statement().kind else { return nil }
        let dialect = try Dialect(named: self.definition.settings[Dialect.setting] ?? "weir")
        return FunctionDefinition(syntax, name: self.key.name, dialect: dialect)
    }

    func statement() throws(QueryError) -> Statement {
        if let statement = try? SQLParser.statements(Array(self.definition.text.utf8)).first { return statement }
        let message = "cannot read the definition of \(self.title): it is damaged, or a newer version of Weir wrote it"
        throw QueryError("invalid-definition", message, help: "upgrade this node, or drop the object")
    }
}

extension QueryError {
    static func needsAdmin(to action: String) -> QueryError {
        let help = "this role can query and subscribe to stored tables and views, and create temporary views"
        return QueryError("permission-denied", "permission denied: only the role admin can \(action)", help: help)
    }
}
