import ArgumentParser
internal import JobsCore
import CoreTypes
import FluentSyntax
import QueryExecution
import StreamingSQL

/// `weir verify FILE --state DIR`, which compares the sinks of a streaming query with a recomputation.
struct VerifyCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Compare the sinks of a SQL stream with a batch query.",
        discussion: """
            Reads the sources again up to the positions of the newest checkpoint, runs the queries over those rows, \
            and prints the rows that each sink lacks or should not have. It changes neither the sinks nor the state.

              weir verify shop.sql --state state

            Exits with 0 if all sinks are equal, 1 if a sink is different, 2 if the command line, the statements or \
            the checkpoint are invalid, and 3 if the result is undecided.
            """
    )

    @Argument(help: "The SQL file that the job runs.", completion: .file(extensions: ["sql"]))
    var file: String

    @Option(help: ArgumentHelp("The job's state directory, or a savepoint.", valueName: "dir"), completion: .directory)
    var state: String?

    @Option(
        name: .customShort("D", allowingJoined: true),
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp("A parameter that the job was given. Repeatable.", valueName: "name=value"),
        transform: ParameterDefinition.parse
    )
    var parameters: [ParameterDefinition] = []

    @OptionGroup var resources: ResourceOptions

    @OptionGroup var query: QueryModeOption

    func validate() throws {
        try ParameterDefinition.checkUnique(self.parameters)
        if let job = [self.file, self.state ?? ""].first(where: ServerOptions.isJob) {
            throw ValidationError(
                "cannot verify the cluster job \(job) directly; run 'weir savepoint \(job) DIR', "
                    + "and then 'weir verify FILE.sql --state DIR'"
            )
        }
        guard QueryFile.isSQL(self.file) else { throw ValidationError("only a .sql file can be verified") }
        guard self.state?.isEmpty == false else { throw ValidationError("--state must name the job's state directory") }
    }

    func perform(_ console: Console) -> CommandStatus {
        var options = QueryOptions(mode: self.query.mode)
        options.parameters = ParameterDefinition.values(self.parameters)
        options.settings.parallelism = self.resources.parallelism
        (options.memoryBytes, options.tableBytes) = (self.resources.memory, self.resources.tableMemory)
        guard let source = QueryFile.read(self.file, console: console),
            QueryFile.uses(options.parameters.keys, in: source, console: console)
        else { return .refused }
        let verifier = StreamVerifier(directory: self.state ?? "", options: options)
        options.streams = verifier
        var findings = QueryFile.session(options, console: console).check(source)
        // A job that reads only bounded files has a checkpoint only if it ran with --mode stream.
        if self.query.mode == nil, verifier.reports.isEmpty {
            options.mode = .stream
            findings = QueryFile.session(options, console: console).check(source)
        }
        if let failure = findings.failure {
            console.note(failure.text)
            return failure.isRefusal ? .refused : .undecided
        }
        guard findings.warning == nil, verifier.reports.count == 1, let report = verifier.reports.first else {
            console.note("error: cannot verify '\(self.file)': its statements must form exactly one stream")
            return .refused
        }
        for verdict in report.verdicts { Self.show(verdict, checkpoint: report.checkpoint, on: console) }
        let outcomes = report.verdicts.map(\.outcome)
        return outcomes.contains(.different) ? .failed : outcomes.contains(.undecided) ? .undecided : .done
    }

    private static func show(_ verdict: SinkVerdict, checkpoint: Int64, on console: Console) {
        var line = "\(verdict.sink): \(verdict.outcome.rawValue) at checkpoint \(checkpoint)"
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
