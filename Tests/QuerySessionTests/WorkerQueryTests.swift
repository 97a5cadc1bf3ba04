import Columns
import ConnectorKit
import FluentSyntax
import JobExecution
import JobsCore
import QueryPlan
import SQLBinder
import SQLSyntax
import TableFormats
import Testing
import WorkerService

@testable import QueryExecution

/// Tests that a worker accepts exactly the plan of its manager.
struct WorkerQueryTests {
    /// Returns the description of a query over a view and a table that an earlier input has defined.
    private static func description() throws -> JobDescription {
        var options = QueryOptions()
        (options.settings.workerCount, options.settings.parallelism) = (2, 2)
        let session = QuerySession(options: options, connectors: NoConnectors(), observer: ProgramReport())
        let definitions = "CREATE TABLE t AS VALUES (1), (2); CREATE VIEW v(a) AS FROM t"
        _ = session.run(SourceFile(name: "a", text: definitions), output: ResultOutput(.csv) { _ in true })
        let text = QueryText(SourceFile(name: "b", text: "SELECT a, now() FROM v WHERE a > 1"))
        let run = StatementRun(session, text: text, output: nil, cancellation: QueryCancellation())
        var draft = JobDraft()
        let context = BindingContext(
            catalog: session.catalog,
            resolver: run.formats,
            identifiers: draft.identifiers,
            nowMicroseconds: draft.nowMicroseconds
        )
        let bound = try context.bind(SQLParser.statements(text.source.bytes)[0])
        draft.add(bound, at: 0, session.catalog, views: session.viewStatements)
        return run.batches.description(of: try run.batches.plan(draft), draft)
    }

    private static func refusal(of description: JobDescription) -> String? {
        do {
            _ = try WorkerQuery.prepare(description, NoConnectors())
            return nil
        } catch {
            return error.reason
        }
    }

    @Test func `a worker refuses a job for which it computed a different plan`() throws {
        let original = try Self.description()
        var changed = original
        changed.source = Array("SELECT a, now() FROM v WHERE a < 2".utf8)

        #expect(Self.refusal(of: original) == nil)
        #expect(Self.refusal(of: changed)?.contains("computed a different plan") == true)
    }

    @Test func `a truncated plan is an error`() throws {
        let plan = try Self.description().plan

        let accepted = (0...plan.count).filter { (try? WorkerPlan(Array(plan[..<$0]))) != nil }

        #expect(accepted == [plan.count])
    }
}

struct NoConnectors: ConnectorResolver {
    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source { throw call.error("unused") }
    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink { throw call.error("unused") }

    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
        throw call.error("unused")
    }
}
