internal import APIClient
import ArgumentParser
internal import JobManagement
internal import JobsCore
import CoreTypes
import FluentSyntax
import QueryExecution
import StreamingSQL

/// The command `weir verify`, which compares the sinks of a streaming query with a recomputation.
struct VerifyCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Compare the sinks of a SQL stream with a batch query.",
        discussion: """
            Reads the sources again up to the positions of the newest checkpoint, runs the queries over those rows, \
            and prints the rows that are missing or extra in each sink. The sinks and the state are not changed.

              weir verify shop.sql --state state
              weir verify job-12
              weir verify revenue

            Exits with 0 if all sinks match the query results, 1 if a sink differs, 2 if the command line, the \
            statements or the checkpoint are invalid, and 3 if the result is undecided.
            """
    )

    @Argument(
        help: "The stream's SQL file, the ID of a cluster job, or a materialized view.",
        completion: .file(extensions: ["sql"])
    )
    var file: String

    @Option(
        help: ArgumentHelp("For a SQL file: its state directory, a savepoint or a cluster job ID.", valueName: "dir"),
        completion: .directory
    )
    var state: String?

    @Option(
        name: .customShort("D", allowingJoined: true),
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp("A parameter with which the job was run. Repeatable.", valueName: "name=value"),
        transform: ParameterDefinition.parse
    )
    var parameters: [ParameterDefinition] = []

    @OptionGroup var resources: ResourceOptions

    @OptionGroup var query: QueryModeOption

    @OptionGroup var address: ServerAddress

    /// The parts of a job's submission that are needed to verify it.
    private struct Submitted: Decodable {
        let name: String
        let source: String
        let args: [String: String]
        let secrets: [String]
    }

    private var isView: Bool {
        self.state == nil && !ServerOptions.isJob(self.file) && !QueryFile.isSQL(self.file)
            && !self.file.hasSuffix(".fl") && !self.file.contains("/")
    }

    func validate() throws {
        try ParameterDefinition.checkUnique(self.parameters)
        guard !ServerOptions.isJob(self.file), !self.isView else {
            if self.state != nil { throw ValidationError("--state applies only to a file, not to a job") }
            return
        }
        guard QueryFile.isSQL(self.file) else { throw ValidationError("only a .sql file or a job can be verified") }
        guard self.state?.isEmpty == false else { throw ValidationError("--state must name the job's state directory") }
    }

    /// Returns the statements of a job on a cluster, and adds the parameters with which it was submitted.
    private func program(adding parameters: inout [String: String]) throws(ServerProblem) -> SourceFile {
        let program = try ServerOptions(self.address).reply(.get, "/v1/jobs/\(self.file)/program", as: Submitted.self).0
        guard QueryFile.isSQL(program.name) else {
            throw ServerProblem(status: .refused, message: "cannot verify \(self.file): its program is not SQL")
        }
        parameters.merge(program.args) { given, _ in given }
        if let secret = program.secrets.first(where: { parameters[$0] == nil }) {
            let message =
                "cannot verify \(self.file): the cluster does not reveal the parameter \(secret); pass it with -D"
            throw ServerProblem(status: .refused, message: message)
        }
        return SourceFile(name: program.name, bytes: Array(program.source.utf8))
    }

    private static func job(ofView name: String, _ server: ServerOptions) throws(ServerProblem) -> String {
        let jobs = try server.reply(.get, "/v1/jobs", as: [JobDocument].self).0
        if let job = jobs.jobs(named: name).last { return job.id }
        throw ServerProblem(
            status: .refused,
            message: "'\(name)' is neither a .sql file, a job nor a materialized view"
        )
    }

    private static func verifier(of place: String, _ server: ServerOptions, _ options: QueryOptions) -> StreamVerifier {
        guard ServerOptions.isJob(place) else { return StreamVerifier(directory: place, options: options) }
        let blob: @Sendable (String, Range<Int>) throws -> [UInt8] = { file, range in
            try stride(from: range.lowerBound, to: range.upperBound, by: BlobDocument.bytesLimit).flatMap {
                try server.reply(.get, "/v1/jobs/\(place)/blobs/\(file)?offset=\($0)", as: BlobDocument.self).0.bytes
            }
        }
        let hold: @Sendable (UInt32) -> Void = {
            _ = try? server.reply(.get, "/v1/jobs/\(place)/checkpoints?hold=\($0)", as: CheckpointsDocument.self)
        }
        return StreamVerifier(options: options, fetchBlob: blob, hold: hold) { name in
            let reply = try server.reply(.get, "/v1/jobs/\(place)/checkpoints", as: CheckpointsDocument.self).0
            guard let stored = reply.checkpoints.first(where: { $0.stream == name || name.isEmpty }) else {
                let reason = "the job has not taken one yet, has finished, or runs a file with a different name"
                throw ServerProblem(status: .refused, message: "\(place) has no checkpoint of '\(name)': \(reason)")
            }
            return (stored.manifest, stored.delivered)
        }
    }

    func perform(_ console: Console) -> CommandStatus {
        guard self.isView else { return self.verify(console) }
        var command = self
        do {
            command.file = try Self.job(ofView: self.file, ServerOptions(self.address))
        } catch {
            console.note("error: \(error.message)")
            return error.isPassing ? .undecided : .refused
        }
        return command.verify(console)
    }

    private func verify(_ console: Console) -> CommandStatus {
        var options = QueryOptions(mode: self.query.mode)
        options.parameters = ParameterDefinition.values(self.parameters)
        options.settings.parallelism = self.resources.parallelism
        (options.memoryBytes, options.tableBytes) = (self.resources.memory, self.resources.tableMemory)
        let source: SourceFile?
        do {
            source =
                ServerOptions.isJob(self.file)
                ? try self.program(adding: &options.parameters) : QueryFile.read(self.file, console: console)
        } catch {
            console.note("error: \(error.message)")
            // Do not return `failed`, which is reserved for a sink that differs from the recomputed result.
            return error.isPassing ? .undecided : .refused
        }
        guard let source,
            QueryFile.uses(ParameterDefinition.values(self.parameters).keys, in: [source], console: console)
        else { return .refused }
        let server = ServerOptions(self.address)
        options.readViews { [options] in Self.verifier(of: try Self.job(ofView: $0, server), server, options) }
        let verifier = Self.verifier(of: self.state ?? self.file, server, options)
        options.streams = verifier
        var findings = QueryFile.session(options, server: self.address.server, console: console).check(source)
        // A job that reads only bounded files has a checkpoint only if it ran with --mode stream.
        if self.query.mode == nil, verifier.reports.isEmpty {
            options.mode = .stream
            findings = QueryFile.session(options, server: self.address.server, console: console).check(source)
        }
        if let failure = findings.failure {
            console.note(failure.text)
            return failure.isRefusal ? .refused : .undecided
        }
        guard findings.warning == nil, verifier.reports.count == 1, let report = verifier.reports.first else {
            console.note("error: cannot verify '\(self.file)': its statements must form exactly one stream")
            return .refused
        }
        let view = ViewJob(script: source.bytes)?.name
        for verdict in report.verdicts {
            Self.show(verdict, of: view ?? verdict.sink, checkpoint: report.checkpoint, on: console)
        }
        let outcomes = report.verdicts.map(\.outcome)
        return outcomes.contains(.different) ? .failed : outcomes.contains(.undecided) ? .undecided : .done
    }

    private static func show(_ verdict: SinkVerdict, of name: String, checkpoint: Int64, on console: Console) {
        var line = "\(name): \(verdict.outcome.rawValue) at checkpoint \(checkpoint)"
        if verdict.outcome == .equal || !verdict.rows.isEmpty {
            let counts = [verdict.expectedCount, verdict.missingCount, verdict.unexpectedCount].map {
                Quantity.exact($0)
            }
            line += " (rows: \(counts[0]) expected, \(counts[1]) missing, \(counts[2]) unexpected)"
        }
        console.write(line)
        let reasons = verdict.reasons.flatMap { "reason: \($0)".split(separator: "\n").map(String.init) }
        for detail in reasons + verdict.rows { console.write("  " + detail.escapingControls()) }
    }
}
