import APIClient
import FluentSyntax
import Foundation
import JobManagement
import JobsCore
import QueryExecution
import SQLShell
import SQLSyntax
import WireFormat

extension CheckCommand {
    /// Prints what deploying the files would do to each object of the cluster's catalog.
    func checkOnServer(_ console: Console) -> CommandStatus {
        let sources = self.jobs.compactMap { QueryFile.read($0, console: console) }
        if self.jobs.count == 1, let source = sources.first, self.isJob(source) { return self.plan(source, console) }
        guard sources.count == self.jobs.count,
            QueryFile.uses(self.parameters.map(\.name), in: sources, console: console)
        else {
            return .refused
        }
        let (variables, router): ([String: String], StatementRouter)
        variables = ParameterDefinition.values(self.parameters)
        do {
            router = StatementRouter(try self.address.client(), variables: variables, isRemote: true, localOptions: [])
        } catch {
            console.note("error: \(error)")
            return .refused
        }
        let connectors = QueryFile.connectors(variables, server: self.address.server)
        let shell = SQLShell(options: QueryOptions(), connectors: connectors, format: .table, console: console)
        let rows: [[String]]
        do {
            rows = try router.preview(sources, in: shell).map { row in Self.changeFields.map { row[$0] ?? "" } }
        } catch {
            console.note(String(error.text.reversed().drop(while: \.isNewline).reversed()))
            return error.isRefusal ? .refused : .failed
        }
        self.show(changes: rows, console)
        self.checkMemory(forViews: rows.count { $0[1] == "materialized view" && $0[2] == "created" }, console)
        return rows.contains { $0[2] == "refused" } ? .refused : .done
    }

    private func show(changes rows: [[String]], _ console: Console) {
        guard !self.json else {
            let objects = rows.map { JSONValue.object(zip(Self.changeFields, $0).map { .init($0, .string($1)) }) }
            return console.write(JSONValue.array(objects).text)
        }
        for row in rows where !self.quiet || row[2] != "unchanged" {
            console.write("\(row[1]) \(row[0]): \(row[2])\(row[3].isEmpty ? "" : " (\(row[3]))")".escapingControls())
        }
    }

    /// Returns whether a file is submitted as a job, and does not store definitions.
    private func isJob(_ source: SourceFile) -> Bool {
        guard QueryFile.isSQL(source.name) else { return true }
        var (writes, reads) = (false, false)
        for statement in (try? SQLParser.statements(source.bytes)) ?? [] {
            switch statement.kind {
            case .stored: return false
            case .insert, .copyTo: writes = true
            case .query: reads = true
            default: break
            }
        }
        // A file of definitions may end with a query, so that file is a job only if it has been submitted.
        return writes || (reads && (try? self.planned(source))?.replaces != nil)
    }

    private func planned(_ source: SourceFile) throws(ServerProblem) -> PlanDocument {
        let arguments = ParameterDefinition.values(self.parameters)
        let submission = SubmissionDocument(source: source.bytes, name: source.name, args: arguments, RunSettings())
        let body = Array((try? JSONEncoder().encode(submission)) ?? Data())
        return try ServerOptions(self.address).reply(.post, "/v1/plans", body: body, as: PlanDocument.self).0
    }

    /// Prints what `weir submit --replace` would do with a job.
    private func plan(_ main: SourceFile, _ console: Console) -> CommandStatus {
        var source = main
        switch QueryFile.isSQL(main.name) ? nil : ProgramImports.bundle(main) {
        case .success(let bundled): source = bundled
        case .failure(let failure):
            console.note(DiagnosticReport(source: failure.source, diagnostics: failure.diagnostics).text)
            return .refused
        case nil: break
        }
        do {
            let plan = try self.planned(source)
            for remark in plan.remarks { console.note("warning: \(remark)") }
            let outcome = plan.replaces.map { "replaces \($0)" } ?? "starts from the beginning"
            let job = [main.name, "job", plan.refusal == nil ? outcome : "refused", plan.refusal ?? ""]
            self.show(changes: plan.changes.map { [$0.name, $0.kind, $0.outcome, $0.reason] } + [job], console)
            return plan.refusal == nil ? .done : .refused
        } catch {
            console.note("error: " + (error.isMissing ? "the node cannot plan jobs; upgrade it first" : error.message))
            return error.status
        }
    }

    private func checkMemory(forViews count: Int, _ console: Console) {
        guard count > 0, let loads = try? ServerOptions(self.address).reply(.get, "/v1/load", as: LoadDocument.self).0
        else { return }
        let spare = loads.nodes.compactMap { $0.load.memory?.spareWorkers }
        guard !spare.isEmpty, case let total = spare.reduce(0, +), total < count else { return }
        console.note(
            "warning: the nodes have free memory for \(total) of the \(count) new materialized views, so the others may "
                + "have to wait; drop views, cancel jobs, or start the nodes with more --memory"
        )
    }

    private static let changeFields = ["name", "kind", "outcome", "reason"]
}
