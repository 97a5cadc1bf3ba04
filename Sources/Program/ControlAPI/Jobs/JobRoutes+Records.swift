internal import APIClient
import CoreTypes
import Credentials
internal import Engine
import Hummingbird
internal import JobManagement
import JobsCore
import Platform

extension JobRoutes {
    /// The number of stages that an error lists.
    private static let listedStageLimit: Int = 40

    /// Responds to `GET /v1/jobs/ID/records` with the records that have been sampled for a watcher.
    func records(_ request: Request, _ context: ControlContext) async throws -> Response {
        let job: JobCatalog.Job = try await self.job(try Self.id(context))
        let (name, asked): (String, SampleRequest) = (JobName.text(of: job.id), try Self.sampleRequest(request))
        // Any stage before the outputs may have fields that the job removes.
        guard asked.isOfOutputs || context.caller.grant?.role.includes(.admin) != false else {
            throw Problem.insufficientScope(
                "cannot sample '\(asked.stage)' of \(name): a source or a stage needs a token with the role admin; "
                    + "omit its name to sample the outputs"
            )
        }
        func response(_ sample: StageSample) throws -> Response {
            let (restarts, hasEnded): (UInt32, Bool) = (job.restarts.count, job.state.isTerminal)
            return try Response.json(
                SampleDocument(sample, watcher: asked.watcher, restarts: restarts, hasEnded: hasEnded)
            )
        }
        guard !job.state.isTerminal else {
            guard request.uri.queryParameters.get("watcher") != nil else {
                throw Problem(
                    .conflict,
                    "cannot sample \(name): it has ended; weir results shows the files that it wrote"
                )
            }
            return try response(StageSample())
        }
        switch await self.jobs.sample(of: job, asked) {
        case .sample(let sample) where sample.selected.isEmpty && !sample.stages.isEmpty:
            let stages: String = sample.stages.prefix(Self.listedStageLimit).joined(separator: ", ")
            throw Problem(.badRequest, "cannot find the stage '\(asked.stage)' in \(name); its stages are \(stages)")
        case .sample(let sample): return try response(sample)
        case .noStream:
            throw Problem(
                .conflict,
                "cannot sample \(name): it has no stream; weir results shows the output of a batch job when it has ended"
            )
        case .tooManyWatchers:
            throw Problem(
                .tooManyRequests,
                "cannot sample \(name): it already has \(SampleQueues.watcherLimit) watchers"
            )
        case .unsupported:
            throw Problem(.conflict, "cannot sample \(name) until all nodes of the cluster have been upgraded")
        }
    }

    private static func sampleRequest(_ request: Request) throws -> SampleRequest {
        let parameters = request.uri.queryParameters
        let (stage, text): (String, String) = (parameters.get("stage") ?? "", parameters.get("grep") ?? "")
        let conditions: [String] = parameters[values: "where"].map { String($0) }
        do { _ = try RecordFilter(conditions: conditions, text: text) } catch {
            throw Problem(.badRequest, error.message)
        }
        guard stage.utf8.count <= RecordFilter.lengthLimit else {
            throw Problem(.badRequest, "the name of a stage may have at most \(RecordFilter.lengthLimit) bytes")
        }
        guard let watcher = parameters.get("watcher").map({ UInt64($0, radix: 16) }) ?? SystemEntropy().next() else {
            throw Problem(.badRequest, "invalid watcher: use the value from the previous response, or omit it")
        }
        return SampleRequest(watcher: watcher, stage: stage, conditions: conditions, text: text)
    }
}
