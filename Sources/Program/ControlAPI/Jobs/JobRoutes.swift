internal import APIClient
import ClusterCore
import ClusterService
import CoreTypes
import Credentials
import DataService
import Environment
import EventLoops
import FoundationEssentials
import HTTPTypes
import Hummingbird
internal import JobManagement
import JobsCore
import NIOCore
import NodeRuntime
import Platform
import ProgramRuntime
internal import SimulationSwitch
import Telemetry

/// The routes for the cluster's jobs.
///
/// | Request | Effect |
/// | --- | --- |
/// | `POST /v1/jobs` with `{"source": "(define-mapreduce …)", "name": "count.fl", "args": {"in": "…"}}` | submits a program: 202 |
/// | `POST /v1/jobs` with `{"source": "COPY …", "name": "report.sql"}` | submits SQL statements: 202 |
/// | `POST /v1/eval` with the same body | evaluates a program and returns the values of its forms when it has ended |
/// | `GET /v1/jobs`, `GET /v1/jobs/ID` | returns the status; `?wait=25s` waits up to that long for the job to end |
/// | `DELETE /v1/jobs/ID` | cancels the job |
/// | `POST /v1/jobs/ID/rescale` with `{"parallelism": 4}` | stops its streams and resumes them as a new job with that parallelism: 202 |
/// | `POST /v1/jobs/ID/savepoint` with `{"directory": "/backups"}` | copies the state of its streams to a directory on this node |
/// | `GET /v1/jobs/ID/checkpoints` | returns the manifest of the newest checkpoint of each of its streams |
/// | `GET /v1/jobs/ID/blobs/FILE?offset=0` | returns a part of a file in one of those checkpoints |
/// | `GET /v1/jobs/ID/logs` | returns the recent output of its worker processes, by node |
/// | `GET /v1/jobs/ID/records?stage=…` | returns a sample of the records that pass a stage of its streams |
/// | `GET /v1/jobs/ID/trace` | returns the spans of its trace that the nodes still have |
/// | `GET /v1/traces/ID` | returns the spans of any trace |
/// | `GET /v1/jobs/ID/results?cursor=…` | returns a page of its output and the cursor for the next page |
///
/// A repeated submission with the same `Idempotency-Key` returns the same job. A job's spans belong to the trace that
/// the
/// client specifies in `traceparent`, or else to a new trace.
struct JobRoutes {
    let node: ClusterNode
    let jobs: JobsClient
    let reviews: ProgramReviews
    private let services: HostedServices
    private let recorder: SpanRecorder

    init(_ services: HostedServices, runtime: RuntimeConfiguration, recorder: SpanRecorder) {
        self.services = services
        self.node = services.node
        self.jobs = JobsClient(services.node)
        self.reviews = ProgramReviews(
            runtime.readingFiles(through: JobsLink(services.node), for: .check),
            data: services.data
        )
        self.recorder = recorder
    }

    /// A submitted program that has passed the checks, together with the check results.
    struct Candidate {
        var program: JobSubmission
        let review: ProgramReview

        /// The working directory of the client, if it has named one.
        var directory: String?
        var deployment = JobDeployment()
    }

    /// The maximum size of a submission: the program, its options and its arguments, including JSON overhead.
    private static let bodyBytesLimit = 4 * JobSubmission.sourceBytesLimit
    private static let waitSecondsLimit: Int64 = 60

    func add(to router: Router<ControlContext>) {
        router.post("/v1/jobs") { request, context in
            try await self.recorder.traced(request, "POST /v1/jobs") { try await self.submit(request, context, $0) }
        }
        router.post("/v1/eval") { request, context in
            try await self.recorder.traced(request, "POST /v1/eval") { try await self.evaluate(request, context, $0) }
        }
        router.post("/v1/plans") { try await self.plan($0, $1) }
        router.get("/v1/jobs") { _, context in try await self.list(context) }
        router.get("/v1/jobs/:id") { request, context in
            try await self.show(try Self.id(context), waiting: Self.wait(request))
        }
        router.post("/v1/jobs/:id/rescale") { request, context in
            try await self.recorder.traced(request, "POST /v1/jobs/:id/rescale") {
                try await self.rescale(request, context, $0)
            }
        }
        router.post("/v1/jobs/:id/savepoint") { request, context in try await self.savepoint(request, context) }
        router.get("/v1/jobs/:id/checkpoints") { try await self.checkpoints($0, $1) }
        router.get("/v1/jobs/:id/blobs/:file") { request, context in try await self.blob(request, context) }
        router.get("/v1/jobs/:id/logs") { _, context in
            let job = try await self.job(try Self.id(context), waiting: 0)
            let logs = await self.jobs.logs(of: job.id)
            return try Response.json(
                LogsDocument(
                    logs: logs.map { .init(node: $0.node.node, text: String(decoding: $0.text, as: UTF8.self)) }
                )
            )
        }
        router.get("/v1/jobs/:id/trace") { _, context in
            let job = try await self.job(try Self.id(context), waiting: 0)
            guard let trace = job.program.trace else {
                throw Problem(
                    .notFound,
                    "cannot find a trace of \(JobName.text(of: job.id)): it was submitted to an older version of Weir"
                )
            }
            return try Response.json(TraceDocument(trace, await self.jobs.spans(of: trace.trace)))
        }
        router.get("/v1/traces/:id") { _, context in
            guard let trace = TraceContext.TraceID(try context.parameters.require("id")[...]) else {
                throw Problem(
                    .badRequest,
                    "invalid trace ID: it must be the 32 hexadecimal digits from traceparent"
                )
            }
            return try Response.json(TraceDocument(whole: trace, await self.jobs.spans(of: trace)))
        }
        router.get("/v1/jobs/:id/results") { request, context in try await self.results(request, context) }
        router.get("/v1/jobs/:id/records") { try await self.records($0, $1) }
        router.delete("/v1/jobs/:id") { _, context in
            let id = try Self.id(context)
            try Self.checkIsNoView(try await self.job(id, waiting: 0), to: "cancel")
            try await self.jobs.cancel(id)
            return Self.response(try Self.text(try await self.job(id, waiting: 0)))
        }
    }

    private func list(_ context: ControlContext) async throws -> Response {
        let jobs = try await self.jobs.all().filter { context.hasAccess(to: $0.program.programName) }
        let client = self.jobs
        async let reported = client.health(of: jobs)
        let (startups, health) = await (client.startups(of: jobs), reported)
        let ofViews = try await self.viewWarnings(of: jobs)
        // Encoding many jobs takes long enough to delay other requests.
        return try await BlockingThreads.shared.runIfActive {
            let texts = try jobs.map {
                try Self.text($0, starting: startups[$0.id], health: health[$0.id], ofView: ofViews[$0.id] ?? [])
            }
            return Self.response("[" + texts.joined(separator: ",") + "]")
        }
    }

    private func viewWarnings(of jobs: [JobCatalog.Job]) async throws -> [UInt64: [HealthWarning]] {
        guard jobs.contains(where: \.program.isView) else { return [:] }
        let services = self.services
        return try await BlockingThreads.shared.runIfActive { services.viewWarnings(of: jobs) }
    }

    private func submit(_ request: Request, _ context: ControlContext, _ span: OpenSpan) async throws -> Response {
        let client = await context.presence()
        var candidate = try await self.candidate(in: request, context) {
            try await self.reviews.evaluate($0, for: client)
        }
        let nodes = await self.node.workerNodes.with(candidate.program.labels).map(\.id)
        let locality = await FilesClient(self.node).locality(of: candidate.review, among: nodes)
        let paths: [String]
        let files = FilesClient(self.node)
        switch await files.relativePaths(of: candidate.review, from: candidate.directory, among: nodes) {
        case .remarks(let remarks): paths = remarks
        case .ambiguous(let reason): throw Problem(.unprocessableContent, reason)
        }
        do { candidate.deployment = try await self.deployment(of: candidate.program, candidate.review) } catch {
            throw (error as? ReplacementRefusal)?.problem ?? error
        }
        candidate.program.predecessor = candidate.deployment.predecessor
        candidate.program.savepoint = candidate.deployment.savepoint ?? candidate.program.savepoint
        try await self.preventRepetition(by: &candidate)
        let job = try await self.submit(candidate, span, on: locality.seeingAny)
        let remarks = candidate.review.warnings + paths + locality.remarks + candidate.deployment.remarks
        return Self.response(try Self.text(job, remarks: remarks), status: .accepted, of: job)
    }

    /// Submits a program for evaluation and waits for its values.
    ///
    /// Responds with 202 if that takes too long.
    private func evaluate(_ request: Request, _ context: ControlContext, _ span: OpenSpan) async throws -> Response {
        var candidate = try await self.candidate(in: request, context) { try await self.reviews.check($0) }
        candidate.program.showsValues = true
        guard candidate.program.isAcceptable else {
            throw Problem(.contentTooLarge, "the request has too many entries in args; omit some of them")
        }
        let submitted = try await self.submit(candidate, span)
        let job = try await self.job(submitted.id, waiting: 1_000 * Self.waitSecondsLimit)
        return Self.response(try Self.text(job), status: job.state.isTerminal ? .ok : .accepted, of: job)
    }

    /// Parses and checks the program in a request.
    func candidate(
        in request: Request,
        _ context: ControlContext,
        _ review: (JobSubmission) async throws -> ProgramReview
    ) async throws -> Candidate {
        let bytes = try await request.wholeBody(upTo: Self.bodyBytesLimit)
        let decoded = try await self.reviews.onThread {
            try? JSONDecoder().decode(SubmissionDocument.self, from: Data(bytes))
        }
        guard let body = decoded else {
            throw Problem(.badRequest, #"cannot read the body: it must be an object like {"source": "…", "args": {}}"#)
        }
        let key = try RequestIdentity.submissionKey(of: request, path: context.endpointPath ?? request.uri.path)
        var program = JobSubmission(
            name: body.programName,
            source: Array(body.source.utf8),
            parameters: try Self.parameters(body.args ?? [:], in: request),
            settings: body.settings,
            key: key
        )
        program.settings.parallelism = body.settings.parallelism.map { min($0, RunSettings.parallelismLimit) }
        do {
            program.labels = try NodeLabels(body.on ?? [])
            program.replacesRunning = body.replace ?? false
        } catch {
            throw Problem(.badRequest, "\(error)")
        }
        program.restart = Self.restartPolicy(of: body)
        (program.startsOver, program.keepsState) = (body.fromStart ?? false, body.keepState ?? false)
        (program.job, program.savedCallText) = (body.job ?? "", body.calls)
        program.optionValues = Array(body.options ?? Data())
        if key != nil { program.payload = try Self.digest(of: body) }
        if let address = try await self.bucketSavepoint(of: body, context) {
            program.savepoint = address
        } else if let from = body.from, from.hasPrefix("/") {
            program.savepoint = try Self.savepoint(at: from)
        } else if let from = body.from {
            try await self.follow(from, with: &program, context)
        }
        try context.checkAccess(to: program.programName)
        program.source = try await self.reviews.pinnedSource(of: program, for: context.caller.grant)
        try Self.checkSize(of: program)
        if program.isSQL { program.isStreamingSQL = false }
        let start = ContinuousClock.Instant.current
        let found = try await review(program)
        if let problem = found.problem { throw Problem(.unprocessableContent, problem) }
        // A job that is continued has been accepted before.
        if body.from == nil, let text = found.mistakes { throw Problem(.unprocessableContent, text) }
        if program.isSQL {
            let hasTimedOut = ContinuousClock.Instant.current - start >= ProgramReviews.evaluationLimit
            try await self.checkAccepts(queries: body, isStream: found.definesStream, hasTimedOut: hasTimedOut)
            program.isStreamingSQL = found.definesStream
        }
        guard program.savepoint.isEmpty || found.definesStream else {
            throw Problem(.conflict, "cannot start from '\(program.savepoint)': the program has no stream")
        }
        if body.from == nil { try await self.reviews.checkViews(of: program) }
        return Candidate(program: program, review: found, directory: body.directory)
    }

    private static func restartPolicy(of body: SubmissionDocument) -> RestartPolicy {
        RestartPolicy(
            limit: body.restarts,
            delay: body.restartDelay.map { Int64($0) },
            longestDelay: body.longestRestartDelay.map { Int64($0) }
        )
    }

    private static func checkSize(of program: JobSubmission) throws {
        guard program.isAcceptable else {
            throw Problem(
                .contentTooLarge,
                "cannot accept '\(program.name)': the limits are \(JobSubmission.sourceBytesLimit >> 20) MiB for a "
                    + "program and \(JobSubmission.parametersLimit) args of "
                    + "\(JobSubmission.parameterBytesLimit >> 10) KiB each; read large data from files instead"
            )
        }
    }

    /// Configures a program to resume from the given job, either from that job's stream checkpoints or by taking over
    /// its actors.
    private func follow(_ name: String, with program: inout JobSubmission, _ context: ControlContext) async throws {
        guard let number = JobName.number(of: name) else {
            throw Problem(
                .badRequest,
                "cannot resume from '\(name)': specify a job, such as job-12, or an absolute path"
            )
        }
        let job = try await self.job(number)
        try context.checkAccess(to: job.program.programName)
        try Self.checkIsNoView(job, to: "resume from")
        program.takeParameters(of: job.program)
        let review = try await self.reviews.check(job.program)
        // Actors are identified by the program's name, so keep it even if the new file has another name.
        if review.keepsData { program.name = job.program.name }
        if review.keepsData, !review.definesStream {
            program.replacesRunning = true
        } else if review.definesStream, program.replacesRunning, !job.state.isTerminal {
            program.predecessor = number
        } else {
            program.predecessor = try await self.predecessor(name, of: program.key)
        }
    }

    /// Returns the parameters that a request passes to its program.
    ///
    /// - Throws: An error if a name is reserved by Weir.
    private static func parameters(_ args: [String: String], in request: Request) throws -> [String: String] {
        var args = args
        let header = HTTPField.Name(TraceContextKey.header).flatMap { request.headers[$0] }
        if let header, args[JobSubmission.tracingParameter] == header { args[JobSubmission.tracingParameter] = nil }
        if let name = JobSubmission.reservedName(in: args.keys) {
            throw Problem(
                .badRequest,
                "cannot use the parameter '\(name)': the name is reserved by Weir; choose another name"
            )
        }
        return args
    }

    /// Returns a digest of a submission's content that does not depend on how the client formatted the JSON.
    private static func digest(of submission: SubmissionDocument) throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        var submission = submission
        submission.directory = nil
        let digest = Digest(of: Array(try encoder.encode(submission)))
        return Data(digest.bytes).base64EncodedString()
    }

    /// Submits a checked program.
    ///
    /// `places` lists the nodes that can access the program's input, or is nil if all nodes can.
    ///
    /// - Returns: The new job, or the existing job if the request is a retry.
    private func submit(
        _ candidate: Candidate,
        _ span: OpenSpan,
        on places: [ReplicaID]? = nil
    ) async throws -> JobCatalog.Job {
        let program = candidate.program
        let (isStream, newestJob) = (candidate.review.definesStream, candidate.deployment.newestJob)
        let id = try await self.submit(program, span, isStream: isStream, on: places, newestJob: newestJob)
        let job = try await self.job(id)
        guard program.payload == nil || job.program.payload == program.payload else {
            throw Problem(
                .unprocessableContent,
                "cannot accept the program: \(JobName.text(of: id)) was submitted with the same Idempotency-Key but "
                    + "different content; choose another key"
            )
        }
        return job
    }

    /// Submits a program.
    ///
    /// `places` lists the nodes that can access the program's input, or is nil if all nodes can.
    ///
    /// - Returns: The ID of the job.
    func submit(
        _ program: JobSubmission,
        _ span: OpenSpan,
        isStream: Bool,
        on places: [ReplicaID]? = nil,
        newestJob: UInt64? = nil
    ) async throws -> UInt64 {
        var program = program
        program.trace = span.traceContext
        guard let id = try await self.jobs.submit(program, isStream: isStream, on: places, newestJob: newestJob) else {
            throw try await self.refusal(of: program, newestJob: newestJob)
        }
        span["weir.job"] = .text(JobName.text(of: id))
        return id
    }

    /// Validates the path of a savepoint.
    ///
    /// Throws if the path does not exist on this node, because a savepoint must be accessible from all nodes.
    private static func savepoint(at path: String) throws -> String {
        try Problem.checkIsPath(path)
        guard LocalDisk().exists(path) else {
            throw Problem(
                .conflict,
                "cannot start from '\(path)': the directory does not exist on this node; put it where all nodes can "
                    + "read it"
            )
        }
        return path
    }

    /// Returns the ID of the job to resume from, after checking that its streams have stopped and left a checkpoint.
    ///
    /// `key` is the idempotency key of the current request.
    func predecessor(_ text: String, of key: IdempotencyKey?) async throws -> UInt64 {
        let job = try await self.job(try Self.id(text), waiting: 0)
        guard job.state.isTerminal else {
            throw Problem(
                .conflict,
                "cannot resume from \(text): it is still running; add --replace, or cancel it first, which takes a "
                    + "final checkpoint"
            )
        }
        guard !job.checkpoints.isEmpty, job.state != .finished else {
            throw Problem(.conflict, "cannot resume from \(text): it left no checkpoint")
        }
        let successor = try await self.jobs.all().first { $0.program.predecessor == job.id && !$0.state.isTerminal }
        // It is not a conflict if the successor job was created by an earlier attempt of this request.
        if let successor, key == nil || successor.program.key != key {
            throw Problem(
                .conflict,
                "cannot resume from \(text): \(JobName.text(of: successor.id)) has already resumed from it; cancel "
                    + "\(JobName.text(of: successor.id)) and resume from that job"
            )
        }
        return job.id
    }

    private func show(_ id: UInt64, waiting milliseconds: Int64) async throws -> Response {
        var job = try await self.job(id, waiting: milliseconds)
        let progress = !job.state.isTerminal ? await self.jobs.progress(of: job) : nil
        // The reason for a restart may have been logged after the first read.
        let readsAgain = progress?.startup != nil && !RestoredFault.restartWithoutReason.isActive
        if readsAgain, let newer = try? await self.job(id), !newer.state.isTerminal { job = newer }
        let ofView = try await self.viewWarnings(of: [job])[job.id] ?? []
        return Self.response(try Self.text(job, progress, starting: progress?.startup, ofView: ofView))
    }

    /// Returns the job with the given ID, after waiting up to `milliseconds` for it to end.
    func job(_ id: UInt64, waiting milliseconds: Int64 = 0) async throws -> JobCatalog.Job {
        guard let job = try await self.jobs.job(id, waiting: milliseconds) else { throw Self.absence(of: id) }
        return job
    }

    static func absence(of id: UInt64) -> Problem {
        Problem(.notFound, "cannot find \(JobName.text(of: id)); run weir jobs to list the known jobs")
    }

    // MARK: Requests and responses

    static func id(_ context: ControlContext) throws -> UInt64 {
        try self.id(try context.parameters.require("id"))
    }

    static func id(_ text: String) throws -> UInt64 {
        guard let id = JobName.number(of: text) else {
            throw Problem(.notFound, "cannot find the job '\(text)': a job ID looks like \(JobName.text(of: 12))")
        }
        return id
    }

    /// Returns the parameter `wait=25s` in milliseconds, or 0 if it is missing.
    private static func wait(_ request: Request) throws -> Int64 {
        guard let text = request.uri.queryParameters.get("wait") else { return 0 }
        guard let seconds = Int64(text.hasSuffix("s") ? text.dropLast() : text[...]), seconds >= 0 else {
            throw Problem(.badRequest, "invalid wait time '\(text)': the value must be in seconds, such as wait=25s")
        }
        return 1_000 * min(seconds, self.waitSecondsLimit)
    }

    static func text(
        _ job: JobCatalog.Job,
        _ progress: JobProgressReport? = nil,
        starting: JobStartup? = nil,
        health: JobHealth? = nil,
        ofView warnings: [HealthWarning] = [],
        remarks: [String] = []
    ) throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        var document = JobDocument(job, progress, health: health, ofView: warnings)
        document.starting = starting
        document.remarks = remarks.isEmpty ? nil : remarks
        let text = String(decoding: try encoder.encode(document), as: UTF8.self)
        return job.detail.isEmpty ? text : text.dropLast() + ",\"result\":\(job.detail)}"
    }

    /// Creates a JSON response.
    ///
    /// `job` is the job that the request created, if any, and sets the `Location` header.
    static func response(
        _ text: String,
        status: HTTPResponse.Status = .ok,
        of job: JobCatalog.Job? = nil
    ) -> Response {
        let body = ResponseBody(byteBuffer: ByteBuffer(string: text + "\n"))
        var headers: HTTPFields = [.contentType: "application/json"]
        headers[.location] = job.map { "/v1/jobs/\(JobName.text(of: $0.id))" }
        return Response(status: status, headers: headers, body: body)
    }
}
