internal import Columns
internal import CoreTypes
internal import JobExecution
internal import JobsCore
internal import SQLSyntax

/// The catalog in which a run with fixtures stores its original definitions, to find the views that a server refuses.
final class TrialCatalog {
    private let session: QuerySession
    private let tables: OfflineTables

    /// The definitions and settings that no materialized view has needed yet.
    private var pending: [(statement: Statement, text: QueryText)] = []

    /// The first reason why a definition is missing from the catalog.
    private var omission: QueryError?
    private var hasWarned = false

    init(like outer: QuerySession) {
        var options = outer.options
        self.tables = OfflineTables(fixtures: options.fixtures)
        (options.offline, options.fixtures, options.mode) = (self.tables, [:], .auto)
        self.session = QuerySession(options: options, connectors: outer.connectors, observer: SilentObserver())
        self.session.attachEmptyCatalog()
    }

    /// Records a statement, and throws if it defines a materialized view that a server would refuse.
    func add(_ statement: Statement, of request: StatementRequest) throws(QueryError) {
        switch statement.kind {
        case .stored(.createView(let creation, _, _, _)): try self.check(statement, named: creation.name.text, request)
        case .createTable, .createView, .createFunction, .createSchema, .stored(.createSecret), .drop, .dropFunction,
            .dropSchemas, .set, .setSearchPath:
            self.pending.append((statement, request.text))
        default: break
        }
    }

    private func check(_ view: Statement, named name: String, _ request: StatementRequest) throws(QueryError) {
        func store(_ statement: Statement, _ text: QueryText) throws(QueryError) {
            self.tables.reset()
            try StatementRun(self.session, text: text, output: nil, cancellation: request.cancellation)
                .execute([statement], combinesWrites: false)
        }
        for (statement, text) in exchange(&self.pending, with: []) {
            do { try store(statement, text) } catch { self.omission = self.omission ?? text.masked(error) }
        }
        do { try store(view, request.text) } catch {
            let lacksInput = self.omission != nil && error.code.hasPrefix("unknown-") && error.code != "unknown-option"
            // A test may pass parameters, such as relative paths, that a stored definition cannot have.
            let isLocal = error.code == "invalid-definition" || self.tables.hasFailed
            guard lacksInput || isLocal || self.tables.mayHaveCaused(error.code) else { throw error }
            let cause = (lacksInput ? self.omission : nil) ?? request.text.masked(error)
            self.omission = self.omission ?? cause
            guard !exchange(&self.hasWarned, with: true) || !lacksInput else { return }
            request.session.observer.log(
                .warning,
                "a server may refuse the materialized view '\(name)': \(cause.message)"
            )
        }
    }
}
