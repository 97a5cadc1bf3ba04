internal import CatalogCore
internal import Columns
package import FluentSyntax
internal import JobsCore
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats

/// The handling of a file of stored definitions by a process that has no server.
///
/// A check stores them in an empty catalog. In batch mode, materialized views become plain views, so that a team can
/// test them on small files.
struct LocalDefinitions: StatementComponent {
    let resolver: StatementResolver
    var request: StatementRequest { self.resolver.request }

    /// Returns the statement that runs in place of one, or nil if nothing remains to be done.
    func runnable(_ statement: Statement) throws(QueryError) -> Statement? {
        if self.output == nil, let command = self.session.storedCommand(statement) {
            (self.resolver.progress.offset, self.resolver.progress.isValidating) = (statement.range.lowerBound, true)
            if command.changesCatalog { _ = try StoredCommandRunner(self.resolver)?.perform(statement) }
            return nil
        }
        let hasFixtures = !self.options.fixtures.isEmpty
        let isTest = hasFixtures || self.options.substitute != nil
        guard self.session.server == nil, self.session.settings.mode == .batch || isTest, self.text.view == nil else {
            return statement
        }
        if hasFixtures {
            (self.resolver.progress.offset, self.resolver.progress.isValidating) = (statement.range.lowerBound, true)
            try self.session.trialCatalog.add(statement, of: self.request)
        }
        switch statement.kind {
        case .stored(.createView): return statement.asPlainView
        case .stored(.refresh): return nil
        case .stored(.createSecret(let creation, let written)):
            var value = written
            if case .stored(.createSecret(_, let given))? = try statement.substituting(self.options.parameters)?.kind {
                value = given
            }
            self.session.localSecrets[PinnedObjects.parameter(creation.name.key)] = value
            return nil
        case .createTable(let creation, let table):
            let name = (creation.name.schema.map { $0 + "." } ?? "") + creation.name.key
            guard let substitute = try self.substitute(for: table, named: name) else { return statement }
            // The padding keeps the positions of errors.
            let padded =
                Array(repeating: UInt8(ascii: " "), count: statement.range.lowerBound)
                + statement.source[statement.range]
            let text = DefinitionText(padded).withOptions(substitute.added, keeping: substitute.keeps)
            return try statement.relocating { () throws(QueryError) in try SQLParser.statements(Array(text.utf8)).first
            }
        case .insert(let name, _, _) where hasFixtures:
            if self.options.settings.overwritesOutput,
                self.options.fixtures[table: self.session.catalog.resolve(name).text] != nil
            {
                self.notify("with --overwrite, each INSERT replaces all rows of the fixture of '\(name.text)'")
            }
            if case .table(let table, _) = self.session.catalog[self.session.catalog.resolve(name).text],
                self.options.fixtures[table: table.name] == nil, let reference = table.external,
                !self.options.allowsRealWrites, reference.paths.contains(where: { $0 != "-" && !$0.contains("://") })
            {
                throw QueryError(
                    "invalid-argument",
                    "a run with --fixture would write test rows to the real table '\(table.name)'",
                    help: "redirect them with --fixture \(table.name)=PATH, or pass --allow-external-writes",
                    at: name.range
                )
            }
            return statement
        default: return statement
        }
    }

    private func substitute(for table: TableSyntax, named name: String) throws(QueryError) -> TableSubstitute? {
        let path = self.options.fixtures[table: name]
        guard path != nil || self.options.substitute != nil && table.options != nil else { return nil }
        let declared = DeclaredTable(
            name: name.lowercased(),
            reference: try self.resolver.makeContext(for: JobDraft()).reference(withKnown: table.options ?? []),
            columns: table.columns.filter { $0.metadata == nil }.map(\.name.text),
            hasPrimaryKey: !table.primaryKey.isEmpty,
            hasWatermark: table.watermark != nil,
            formats: self.streamFormats
        )
        if let path { return declared.reading(path) }
        return try self.options.substitute?(declared)
    }
}

extension QuerySession {
    /// Returns the lower-case names of the tables that a text creates.
    package static func definedTables(in source: SourceFile) -> [String] {
        QuerySession.statementRanges(in: source.bytes).compactMap {
            StatementOutline(Array(source.bytes[$0])).createdTable
        }
    }
}

extension Statement {
    /// Whether only a stored catalog accepts the statement.
    var needsStoredCatalog: Bool { if case .stored = self.kind { true } else { false } }
}

extension [String: String] {
    /// The fixture of a table, whose name may have a schema.
    subscript(table name: String) -> String? {
        self[name.lowercased()] ?? name.lowercased().split(separator: ".").last.flatMap { self[String($0)] }
    }
}
