package import CatalogCore
package import Columns
package import CoreTypes
package import JobsCore
internal import SQLBinder
internal import SQLSyntax

/// A message for the client of a statement that waits for a view.
package enum ViewNotice: Sendable {
    case progress(String)
    case warning(String)
}

/// The service that builds materialized views and supplies their rows.
///
/// Isolation: any thread that may block.
package protocol ViewProvider: Sendable {
    /// Throws unless all members of the cluster support a stored catalog.
    func checkCanChangeCatalog() throws(QueryError)
    func table(
        of view: StoredObject,
        cancellation: QueryCancellation,
        warn: (String) -> Void
    ) throws(QueryError) -> any Table

    /// Returns the snapshots that a statement must read in place of the newest ones, so that related views agree.
    func commonVersion(
        of read: [(view: StoredObject, table: any Table)],
        _ reads: inout ViewReads,
        cancellation: QueryCancellation,
        warn: (String) -> Void
    ) throws(QueryError) -> [any Table]

    /// Returns the version of the rows of a materialized view, or nil for any other table.
    func version(of table: any Table) -> SourceVersion?

    /// Asks views to catch up with their inputs, and returns when newer rows may have been loaded.
    func awaitNewerRows(of views: [StoredObject], cancellation: QueryCancellation) throws(QueryError)

    /// Returns a table such as `weir.views`, or nil if there is none with this name.
    func systemTable(_ name: String, in catalog: CatalogState) throws(QueryError) -> (any Table)?

    /// Waits until a generation is current and can be read, and discards it if the wait is cancelled.
    func wait(
        for generation: String,
        of view: StoredObject,
        cancellation: QueryCancellation,
        report: (ViewNotice) -> Void
    ) throws(QueryError)

    /// Returns whether all members of the cluster can change views in place, and run the scripts that have rules.
    func supportsLayers() throws(QueryError) -> Bool

    /// Returns whether all members of the cluster know ``ViewJob/Rules/namesLookups`` and the rules after it.
    func supportsNamedLookups() throws(QueryError) -> Bool

    /// Waits until the job of a view has been given the script of its current generation.
    func waitForRestart(of view: StoredObject, cancellation: QueryCancellation) throws(QueryError)

    /// Returns what the newest checkpoint of a view records about its input, or nil if it cannot be read.
    func input(of view: StoredObject) throws(QueryError) -> ViewInput?

    /// Returns the cause for which the job of a view has failed recently, if it has.
    func fault(of view: StoredObject) throws(QueryError) -> JobFault?

    /// Returns why building a view again could correct it, and whether it is unusable or wrong without that.
    func repair(of view: StoredObject) throws(QueryError) -> (reason: String, isRequired: Bool)?

    func refresh(_ view: StoredObject, cancellation: QueryCancellation, report: (ViewNotice) -> Void) throws(QueryError)

    /// Returns the view's rows and then its changes, each after the columns `batch` and `diff`.
    func subscribe(to view: StoredObject, cancellation: QueryCancellation) throws(QueryError) -> any RowCursor
}

/// The connection of a session to a cluster's catalog.
struct ServerCatalog: Sendable {
    /// The maximum total size of the temporary tables of one connection.
    static let tableBytesLimit = 64 << 20
    static let temporaryLimit = 256

    var store: any CatalogStore
    let views: any ViewProvider
    let isAdmin: Bool
    var dryRun: DryRun?
    var laterDefinitions = LaterDefinitions()
}

/// The description of a statement that runs against the stored catalog instead of being bound.
struct StoredCommand {
    let tag: String
    var fields: [Field]?
    var isSubscription = false
    var changesCatalog: Bool { self.fields == nil && !self.isSubscription }

    fileprivate static func show(_ columns: String...) -> StoredCommand {
        StoredCommand(tag: "SHOW", fields: columns.map { Field($0, .text) })
    }
}

extension QuerySession {
    /// Makes the session use and change a cluster's catalog, so that only `TEMPORARY` objects are its own.
    package func attach(_ store: any CatalogStore, views: any ViewProvider, isAdmin: Bool) {
        self.server = ServerCatalog(store: store, views: views, isAdmin: isAdmin)
    }

    package func storedObjects() throws(QueryError) -> [StoredObject] { try self.server?.store.cached().objects ?? [] }

    /// Returns the definition of a stored object as this session may see it.
    package func definition(of object: StoredObject) -> String { self.server?.text(of: object) ?? "" }

    /// Returns a number that changes whenever a cached plan may have become outdated by stored DDL.
    func catalogVersion() throws(QueryError) -> UInt64 { try self.server?.store.cached().version ?? 0 }

    func isTemporary(_ name: Name) -> Bool { self.catalog[self.catalog.resolve(name).text] != nil }

    func storedCommand(_ statement: Statement) -> StoredCommand? {
        guard self.server != nil else { return nil }
        func unlessTemporary(_ tag: String) -> StoredCommand? {
            MentionedNames(in: Array(statement.source[statement.range])).isTemporary ? nil : StoredCommand(tag: tag)
        }
        switch statement.kind {
        case .stored(.subscribe): return StoredCommand(tag: "SUBSCRIBE", isSubscription: true)
        case .stored(.showCreate): return .show("name", "definition", "dialect")
        case .stored(.show(.changes)):
            return StoredCommand(tag: "SHOW", fields: DryRun.columns.map { Field($0, .text) })
        case .stored(.show): return .show("name")
        case .showTables: return .show("name", "kind")
        case .stored(let syntax): return StoredCommand(tag: syntax.command)
        case .createTable: return unlessTemporary("CREATE TABLE")
        case .createView: return unlessTemporary("CREATE VIEW")
        case .createFunction: return unlessTemporary("CREATE FUNCTION")
        case .createSchema: return StoredCommand(tag: "CREATE SCHEMA")
        case .dropSchemas: return StoredCommand(tag: "DROP SCHEMA")
        case .createIndex(let table) where !self.isTemporary(table): return StoredCommand(tag: "CREATE INDEX")
        case .dropFunction(let name, _) where self.catalog.functions[name.key] == nil:
            return unlessTemporary("DROP FUNCTION")
        case .drop(let names, let isView, _, _) where !names.allSatisfy(self.isTemporary):
            return unlessTemporary(isView ? "DROP VIEW" : "DROP TABLE")
        default: return nil
        }
    }

    /// Returns an error with the advice that applies to a connection.
    func advising(_ error: QueryError) -> QueryError {
        guard self.server != nil, error.code == "unsupported" else { return error }
        var error = error
        switch error.message.prefix(while: \.isLetter) {
        case "UPDATE", "DELETE", "MERGE", "TRUNCATE":
            error.help = "change the rows in the system that holds them; materialized views follow their sources"
        case "ALTER":
            error.help = "use SET (…), RESET (…) or ADD COLUMN, or repeat the whole definition with CREATE OR REPLACE"
        case "GRANT", "REVOKE": error.help = "set the role of the user's token in the token file"
        case _ where error.message.hasPrefix("a batch query cannot read '"):
            error.help = "read it in a materialized view without the option refresh, and then query that view"
        default: break
        }
        return error
    }
}

extension ServerCatalog {
    /// Returns the definition of an object as this session may see it.
    func text(of object: StoredObject) -> String {
        self.isAdmin || object.kind == .function
            ? object.definition.text : WebCredentials.masking(object.definition.text)
    }

    /// Returns the objects for the system catalogs.
    func listing(of state: CatalogState) -> StoredListing {
        let kinds: [StoredObject.Kind: ListedRelation.Kind] = [
            .table: .table, .view: .view, .materializedView: .materialisedView,
        ]
        let objects = state.objects
        var listing = StoredListing()
        listing.functions = objects.filter { $0.kind == .function }.compactMap { try? $0.function() }
        listing.relations = objects.compactMap { object in
            kinds[object.kind].map { kind in
                ListedRelation(
                    oid: object.oid,
                    schema: object.schema,
                    name: object.bareName,
                    kind: kind,
                    fields: object.definition.fields,
                    definition: kind == .table ? nil : Self.query(in: Array(self.text(of: object).utf8))
                )
            }
        }
        let schema = StoredScope.systemSchema
        if let fields = try? self.views.systemTable(schema + ".views", in: CatalogState())?.fields {
            let oid = ListedRelation.storedOIDs.upperBound - 1
            listing.relations.append(
                ListedRelation(oid: oid, schema: schema, name: "views", kind: .view, fields: fields)
            )
        }
        return listing
    }

    /// Returns the text after the `AS` of a view's definition.
    private static func query(in bytes: [UInt8]) -> String? {
        var (scanner, depth) = (LenientScanner(bytes: bytes), 0)
        while let token = scanner.next() {
            depth += token.kind == .open ? 1 : token.kind == .close ? -1 : 0
            guard depth == 0, token.kind == .word, bytes[token.range].map({ $0 | 0x20 }) == Array("as".utf8) else {
                continue
            }
            return String(decoding: bytes[token.range.upperBound...].drop { $0 <= 0x20 }, as: UTF8.self)
        }
        return nil
    }
}
