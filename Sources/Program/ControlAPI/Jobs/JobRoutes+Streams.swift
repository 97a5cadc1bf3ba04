import APIClient
import ClusterCore
import ClusterService
import FoundationEssentials
import HTTPTypes
import Hummingbird
import JobManagement
import JobsCore
import ProgramRuntime
import Telemetry

extension JobRoutes {
    private struct Scale: Decodable { let parallelism: Int }
    private struct SavepointTarget: Decodable { let directory: String }

    /// Each is a directory `…/STREAM/checkpoint-N`.

    private static let stopMilliseconds: Int64 = 60_000

    /// Stops the streams of a job behind a last checkpoint, and submits them again to go on from there.
    ///
    /// Whoever tries again, after this node was lost in between, gets what is missing.
    func rescale(
        _ request: Request,
        _ context: ControlContext,
        _ span: OpenSpan
    ) async throws -> Response {
        let body = try await request.wholeBody(upTo: 1_024)
        guard let scale = try? JSONDecoder().decode(Scale.self, from: Data(body)),
            (1...RunSettings.parallelismLimit).contains(scale.parallelism)
        else { throw Problem(.badRequest, #"can't read the body: it must be an object like {"parallelism": 4}"#) }
        let id = try Self.id(context)
        var job = try await self.job(id)
        guard try await self.reviews.check(job.program).definesStream else {
            throw Problem(.conflict, "can't rescale \(JobName.text(of: id)): it has no stream that could go on")
        }
        if !job.state.isTerminal {
            try Self.checkHasNoHandover(id, in: try await self.jobs.all())
            try await self.jobs.cancel(id)
            job = try await self.job(id, waiting: Self.stopMilliseconds)
        }
        guard job.state.isTerminal else {
            throw Problem(
                .serviceUnavailable,
                "can't rescale \(JobName.text(of: id)) yet: it is being stopped; try again"
            )
        }
        var program = job.program
        program.key = IdempotencyKey(bytes: Array("rescale \(id) to \(scale.parallelism)".utf8))
        program.payload = nil
        // One that was stopped before its first checkpoint begins anew.
        let isBare = job.checkpoints.isEmpty && job.state != .finished && job.program.predecessor == 0
        program.predecessor = isBare ? 0 : try await self.predecessor(JobName.text(of: id), of: program.key)
        if !isBare { program.savepoint = "" }
        program.settings.parallelism = scale.parallelism
        let successor = try await self.job(try await self.submit(program, span, isStream: true))
        return Self.response(try Self.text(successor), status: .accepted, of: successor)
    }

    /// Copies the newest checkpoint of each stream, whoever has it, and answers when the copies are there.
    func savepoint(_ request: Request, _ context: ControlContext) async throws -> Response {
        let body = try await request.wholeBody(upTo: 2 * JobSubmission.nameBytesLimit)
        guard let target = try? JSONDecoder().decode(SavepointTarget.self, from: Data(body)) else {
            throw Problem(.badRequest, #"can't read the body: it must be an object like {"directory": "/backups"}"#)
        }
        try Problem.checkIsPath(target.directory)
        guard target.directory.hasPrefix("/") else {
            throw Problem(
                .badRequest,
                "can't make a savepoint in '\(target.directory)': the node that is asked writes it, so name an absolute path"
            )
        }
        let job = try await self.job(try Self.id(context))
        guard !job.checkpoints.isEmpty, job.state != .finished else {
            let name = JobName.text(of: job.id)
            throw Problem(.conflict, "can't make a savepoint of \(name): no stream of it has a checkpoint")
        }
        do {
            let directory = String(target.directory.reversed().drop { $0 == "/" }.reversed())
            let paths = try await self.jobs.save(job.id, to: directory)
            return try .json(SavepointsDocument(savepoints: paths))
        } catch ClusterError.node(let reason) {
            throw Problem(.conflict, "can't make a savepoint of \(JobName.text(of: job.id)): \(reason)")
        }
    }
}
