internal import CatalogCore
internal import Columns
package import FluentSyntax
internal import SQLSyntax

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
        guard self.session.server == nil, self.session.settings.mode == .batch, self.text.view == nil else {
            return statement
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
        case .createTable(let creation, _):
            let names = [creation.name.schema.map { "\($0).\(creation.name.key)" }, creation.name.key].compactMap(
                \.self
            )
            guard let path = names.lazy.compactMap({ self.options.fixtures[$0] }).first else { return statement }
            // The padding keeps the positions of errors.
            let padded =
                Array(repeating: UInt8(ascii: " "), count: statement.range.lowerBound)
                + statement.source[statement.range]
            let text = DefinitionText(padded).withOptions(["path = '\(path.replacing("'", with: "''"))'"]) { _ in false
            }
            return try statement.relocating { () throws(QueryError) in try SQLParser.statements(Array(text.utf8)).first
            }
        default: return statement
        }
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
