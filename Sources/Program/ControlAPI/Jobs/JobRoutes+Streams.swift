import APIClient
import ClusterCore
import ClusterService
import CoreTypes
import Environment
import FoundationEssentials
import HTTPTypes
import Hummingbird
import JobManagement
import JobsCore
import ObjectStorage
import ProgramRuntime
import Telemetry

extension JobRoutes {
    private struct Scale: Decodable { let parallelism: Int }
    private struct SavepointTarget: Decodable {
        let directory: String
        let args: [String: String]?
    }

    /// The timeout for stopping a job's streams.
    private static let stopMilliseconds: Int64 = 60_000

    /// Stops a job's streams after a final checkpoint and resubmits them to resume from it.
    ///
    /// If this node fails between the two steps, a retry performs the remaining step.
    func rescale(
        _ request: Request,
        _ context: ControlContext,
        _ span: OpenSpan
    ) async throws -> Response {
        let body = try await request.wholeBody(upTo: 1_024)
        guard let scale = try? JSONDecoder().decode(Scale.self, from: Data(body)),
            (1...RunSettings.parallelismLimit).contains(scale.parallelism)
        else { throw Problem(.badRequest, #"cannot read the body: it must be an object like {"parallelism": 4}"#) }
        let id = try Self.id(context)
        var job = try await self.job(id)
        try Self.checkIsNoView(job, to: "rescale")
        guard try await self.reviews.check(job.program).definesStream else {
            throw Problem(.conflict, "cannot rescale \(JobName.text(of: id)): it has no stream to resume")
        }
        if !job.state.isTerminal {
            try Self.checkHasNoHandover(id, in: try await self.jobs.all())
            try await self.jobs.cancel(id)
            job = try await self.job(id, waiting: Self.stopMilliseconds)
        }
        guard job.state.isTerminal else {
            throw Problem(
                .serviceUnavailable,
                "cannot rescale \(JobName.text(of: id)) yet: it is being stopped; try again"
            )
        }
        var program = job.program
        program.key = IdempotencyKey(bytes: Array("rescale \(id) to \(scale.parallelism)".utf8))
        program.payload = nil
        // A job that was stopped before its first checkpoint restarts from the beginning.
        let isBare = job.checkpoints.isEmpty && job.state != .finished && job.program.predecessor == 0
        program.predecessor = isBare ? 0 : try await self.predecessor(JobName.text(of: id), of: program.key)
        if !isBare { program.savepoint = "" }
        (program.settings.parallelism, program.inheritedJournal) = (scale.parallelism, job.journal)
        let successor = try await self.job(try await self.submit(program, span, isStream: true))
        return Self.response(try Self.text(successor), status: .accepted, of: successor)
    }

    /// The maximum number of attempts to read a checkpoint, which a newer one may replace during the read.
    private static let readAttemptLimit = 5

    private static let holdLimit: UInt32 = 10_000

    func checkpoints(_ request: Request, _ context: ControlContext) async throws -> Response {
        let (id, jobs) = (try Self.id(context), self.jobs)
        for _ in 0..<Self.readAttemptLimit {
            let job = try await self.job(id)
            if let hold = request.uri.queryParameters["hold"].flatMap({ UInt32($0) }) {
                jobs.holdCheckpoints(of: job, milliseconds: min(hold, Self.holdLimit))
            }
            let wanted = job.state == .finished && !job.program.isView ? [] : job.checkpoints
            let found = try await self.reviews.onThread { wanted.compactMap(jobs.read) }
            if found.count == wanted.count { return try .json(CheckpointsDocument(checkpoints: found)) }
        }
        throw Problem(
            .serviceUnavailable,
            "cannot read the checkpoints of \(JobName.text(of: id)): the nodes that store them did not reply; try again"
        )
    }

    func blob(_ request: Request, _ context: ControlContext) async throws -> Response {
        let (job, name) = (try await self.job(try Self.id(context)), try context.parameters.require("file"))
        guard let offset = Int(request.uri.queryParameters.get("offset") ?? "0"), (0..<1 << 50).contains(offset) else {
            throw Problem(.badRequest, "invalid offset: it must be a number of bytes")
        }
        let (link, nodes) = (JobsLink(self.node), await self.node.workerNodes.map(\.id))
        for checkpoint in job.checkpoints where name.hasSuffix(".blob") && !name.contains("/") {
            // A blob is in the share of a worker, among the common blobs, or beside the manifest of a savepoint.
            let places = [
                ("shares", checkpoint.shares.flatMap(\.holders)), ("blobs", checkpoint.holders),
                ("checkpoint-\(checkpoint.number)", checkpoint.holders),
            ]
            for (folder, holders) in places {
                let path = "\(JobsLink.directory(of: checkpoint))/\(folder)/\(name)"
                for node in nodes where holders.contains(node) {
                    let bytes = try await self.reviews.onThread {
                        try? link.disk(of: node).openFile(path).read(at: Int64(offset), count: BlobDocument.bytesLimit)
                    }
                    if let bytes { return try .json(BlobDocument(bytes)) }
                }
            }
        }
        throw Problem(.notFound, "cannot find the file in the newest checkpoint of the job")
    }

    /// Copies the newest checkpoint of each stream from the nodes that store it, and responds when the copies are
    /// complete.
    func savepoint(_ request: Request, _ context: ControlContext) async throws -> Response {
        let body = try await request.wholeBody(upTo: JobSubmission.parameterBytesLimit)
        guard let target = try? JSONDecoder().decode(SavepointTarget.self, from: Data(body)) else {
            throw Problem(.badRequest, #"cannot read the body: it must be an object like {"directory": "/backups"}"#)
        }
        try Problem.checkIsPath(target.directory)
        let url = ObjectURL(target.directory)
        guard url != nil || target.directory.hasPrefix("/") else {
            throw Problem(
                .badRequest,
                "cannot create a savepoint in '\(target.directory)': the path must be absolute, because the node that "
                    + "receives the request writes the savepoint"
            )
        }
        let job = try await self.job(try Self.id(context))
        guard !job.checkpoints.isEmpty, job.state != .finished else {
            let name = JobName.text(of: job.id)
            throw Problem(.conflict, "cannot create a savepoint of \(name): none of its streams has a checkpoint")
        }
        if let url { return try await self.savepoint(of: job, to: url, args: target.args ?? [:], context) }
        do {
            let directory = String(target.directory.reversed().drop { $0 == "/" }.reversed())
            let paths = try await self.jobs.save(job.id, to: directory)
            return try .json(SavepointsDocument(savepoints: paths))
        } catch ClusterError.node(let reason) {
            throw Problem(.conflict, "cannot create a savepoint of \(JobName.text(of: job.id)): \(reason)")
        }
    }
}
