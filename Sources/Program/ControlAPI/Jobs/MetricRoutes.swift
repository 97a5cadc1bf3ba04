internal import APIClient
import ClusterService
import Credentials
import Hummingbird
internal import JobManagement
import JobsCore
internal import NodeRuntime
import ProgramRuntime
internal import QueryExecution

/// The routes that provide the dashboard with programs and metrics.
///
/// | Request | Response |
/// | --- | --- |
/// | `GET /v1/jobs/ID/program` | the source of a job's program, and the options with which it was submitted |
/// | `GET /v1/jobs/ID/history` | the metrics of a running job over the last hour |
/// | `GET /v1/load` | the load and capacity of each node |
struct MetricRoutes {
    let node: ClusterNode
    let runtime: RuntimeConfiguration

    private struct History: Encodable { let series: [MetricSeries] }

    func add(to router: Router<ControlContext>) {
        router.get("/v1/jobs/:id/program") { _, context in
            let job = try await self.job(try context.parameters.require("id"))
            let hasStream = self.runtime.definesStream(job.program)
            var program = job.program.withoutSecretsInSource
            var hidden: [String] = []
            if context.caller.grant?.role.includes(.admin) == false {
                program.source = SubmittedSource.withoutCredentials(program.source, isSQL: program.isSQL)
                for (name, value) in program.parameters
                where SubmittedSource.isCredential(parameter: name, value: value) {
                    hidden.append(name)
                }
            }
            return try Response.json(ProgramDocument(program, hasStream: hasStream, hiding: hidden))
        }
        router.get("/v1/jobs/:id/history") { _, context in
            let job = try await self.job(try context.parameters.require("id"))
            return try Response.json(History(series: await JobsClient(self.node).history(of: job)))
        }
        router.get("/v1/load") { _, _ in
            try Response.json(LoadDocument(await JobsClient(self.node).loads()))
        }
    }

    private func job(_ name: String) async throws -> JobCatalog.Job {
        guard let id = JobName.number(of: name), let job = try await JobsClient(self.node).job(id)
        else {
            throw Problem(
                .notFound,
                "cannot find the job '\(name)': it does not exist, or the cluster no longer keeps it"
            )
        }
        return job
    }
}
