import APIClient
import ClusterService
import CoreTypes
import Environment
import EventLoops
import FoundationEssentials
import HTTPTypes
import Hummingbird
import JobExecution
import JobManagement
import JobsCore
import ProgramRuntime

extension JobRoutes {
    func results(_ request: Request, _ context: ControlContext) async throws -> Response {
        let job = try await self.job(try Self.id(context))
        let cursor = request.uri.queryParameters.get("cursor")
        guard let place = cursor.map({ JobOutput.Place($0) }) ?? JobOutput.Place() else {
            throw Problem(
                .badRequest,
                "invalid cursor '\(cursor ?? "")': use the value of \"next\" from the previous response"
            )
        }
        // There is no result until the job has ended.
        let result = try? JSONDecoder().decode(ProgramResult.self, from: Data(job.detail.utf8))
        guard let last = result?.jobs.last, last.state == "finished" else {
            let state =
                switch job.state {
                case .submitted, .running: "has not ended"
                case .finished: "finished without running a job that writes output"
                case .failed: "failed"
                case .cancelled: "was cancelled"
                }
            throw Problem(.conflict, "cannot read results of \(JobName.text(of: job.id)): it \(state)")
        }
        let output = last.output
        guard !output.hasPrefix("s3://") else {
            let advice = "read them with your own credentials, as in weir sql \"FROM '\(output)'\""
            throw Problem(
                .conflict,
                "cannot read results of \(JobName.text(of: job.id)): they are in a bucket; \(advice)"
            )
        }
        guard output.hasPrefix("/") else {
            throw Problem(
                .conflict,
                "cannot read results of \(JobName.text(of: job.id)): it wrote to '\(output)', which is a different "
                    + "location on each node (standard output goes to the node's log); write to an absolute path "
                    + "instead"
            )
        }
        do {
            let page = try await self.page(of: job, in: output, holding: last.outputBytes, from: place)
            return try .json(ResultPageDocument(lines: page.lines, next: page.next.text, isOpen: !page.lines.isEmpty))
        } catch let error as EnvironmentError {
            throw Problem(.notFound, "cannot read results of \(JobName.text(of: job.id)) on this node: \(error)")
        }
    }

    /// Reads a page of a job's output from the node that stores it, or locally if this node can access the same files.
    private func page(
        of job: JobCatalog.Job,
        in output: String,
        holding byteCount: Int64,
        from place: JobOutput.Place
    ) async throws -> JobOutput.Page {
        let isStream = try await self.reviews.check(job.program).definesStream
        let results = await FilesClient(self.node).results(
            of: job,
            in: output,
            holding: isStream ? nil : byteCount,
            from: place
        )
        if case .page(let page) = results { return page }
        return try await BlockingThreads.shared.runIfActive {
            let own = JobOutput(directory: output)
            guard !isStream, !own.holds(bytes: byteCount) else { return try own.page(from: place) }
            let name = JobName.text(of: job.id)
            if case .missing(let reason) = results {
                throw Problem(.notFound, "cannot read results of \(name): \(reason)")
            }
            let node = job.manager.map { "node \($0)" } ?? "another node"
            throw Problem(
                .serviceUnavailable,
                "cannot read results of \(name): they are stored on \(node), which is not responding, and "
                    + "'\(output)' on this node is not the job's output"
            )
        }
    }
}
