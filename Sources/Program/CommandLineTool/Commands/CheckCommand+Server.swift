import APIClient
import FluentSyntax
import JobManagement
import JobsCore
import QueryExecution
import SQLShell
import WireFormat

extension CheckCommand {
    /// Prints what deploying the files would do to each object of the cluster's catalog.
    func checkOnServer(_ console: Console) -> CommandStatus {
        let sources = self.jobs.compactMap { QueryFile.read($0, console: console) }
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
        if self.json {
            console.write(
                JSONValue.array(rows.map { .object(zip(Self.changeFields, $0).map { .init($0, .string($1)) }) }).text
            )
        } else {
            for row in rows where !self.quiet || row[2] != "unchanged" {
                console.write(
                    "\(row[1]) \(row[0]): \(row[2])\(row[3].isEmpty ? "" : " (\(row[3]))")".escapingControls()
                )
            }
        }
        self.checkMemory(forViews: rows.count { $0[1] == "materialized view" && $0[2] == "created" }, console)
        return rows.contains { $0[2] == "refused" } ? .refused : .done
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
