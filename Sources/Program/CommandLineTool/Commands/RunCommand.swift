import BackupStorage
import JobExecution
import QueryExecution
import ArgumentParser
import ConnectorCatalog
import ConnectorKit
import FluentSyntax
internal import JobManagement
import JobsCore
internal import NodeRuntime
import Platform
import ProgramRuntime

/// `weir run JOB.fl`, which runs a program and its jobs in this process.
struct RunCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        _superCommandName: "weir",
        abstract: "Run a program and its jobs locally, on all processors.",
        discussion: """
            Shows the progress of each job and, when it ends, its output location, the amount of data read \
            and written, and the resources used. Anything that the program prints goes to standard output.

              weir run jobs/word-count/job.fl
              weir run jobs/word-count/job.fl -D input='books/*.txt' --overwrite
              weir run big.fl --memory 512MiB --parallelism 2 --json > summary.json
              weir run clickstream.fl --state state --checkpoint-interval 10s --resume

            A stream runs until it is stopped or its input ends. If it writes to another system, or with --state, a \
            stopped stream takes a final checkpoint and exits with 0.

            Ctrl-C cancels the jobs and removes their partial output. A second Ctrl-C exits immediately. \
            Exits with 0 on success, 1 if a job failed, 2 if the command line or the program is invalid, \
            130 on Ctrl-C, 143 on SIGTERM, and silently with 141 if the output pipe was closed.
            """
    )

    @OptionGroup var program: ProgramOptions

    @Flag(help: "Overwrite existing output directories.")
    var overwrite = false

    @Flag(
        help: "Print one JSON object at the end. Program output and records written to (stdout) go to standard error."
    )
    var json = false

    @Flag(help: "With --json, also print the metrics of each stream every second, one object per line.")
    var watch = false

    @Flag(help: "Show no progress, no summary and no routine warnings.")
    var quiet = false

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "The maximum number of steps that a lambda may take per record. (default: 100_000_000)",
            valueName: "n"
        ),
        transform: OptionValue.steps
    )
    var stepLimit: Int?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "The maximum memory that a lambda may use per record. (default: a share of --memory, at most 256MiB)",
            valueName: "size"
        ),
        transform: OptionValue.recordMemory
    )
    var recordMemory: Int64?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "Run each job and stream in this many worker processes, from 1 to 64. A job survives the loss of a worker.",
            valueName: "n"
        ),
        transform: OptionValue.processes
    )
    var processes: Int?

    @Flag(help: "Allow services to listen on non-loopback interfaces without :tls.")
    var insecure = false

    @OptionGroup var query: QueryModeOption

    @OptionGroup(title: "Streams") var streaming: StreamingArguments

    @OptionGroup(title: "Development") var development: DevelopmentOptions

    func validate() throws {
        guard self.json || !self.watch else {
            throw ValidationError("--watch requires --json; without --json, metrics are shown by default")
        }
        try self.query.validate(for: [self.program.job])
        if let problem = Failpoint.problem { throw ValidationError(problem) }
    }

    func perform(_ console: Console) -> CommandStatus {
        // Keep records off standard output, which must contain only the JSON object.
        if self.json { console.reserveResults() }
        var session = RunSession(console: console, style: self.style, watchesStreams: self.watch)
        session.state = StateChoice(
            allowsStandard: !self.streaming.noState && !self.development.devBroker,
            isDeclined: self.streaming.noState,
            console: console,
            isQuiet: !self.style.showsWarnings
        )
        let streamOptions =
            self.streaming.givenNames + (self.watch ? ["--watch"] : []) + self.development.givenNames
        let path = self.program.job
        var broker: DevelopmentRun?
        defer { if self.style.showsProgress { broker?.showOutput(console) } }
        let start = { (options: inout RunOptions) throws(ConnectorError) -> [AnyObject] in
            let tracing = RunTracing(path, console, isQuiet: self.quiet)
            options.trace = tracing?.parent
            broker = try self.development.start(&options, console)
            let started: [AnyObject?] = [tracing, broker]
            return started.compactMap(\.self)
        }
        if QueryFile.isSQL(path) {
            return session.run(
                queries: path,
                mode: self.query.mode,
                options: self.options,
                streamOptions: streamOptions,
                start: start
            )
        }
        let parameters = self.program.runOptions.parameters
        // This cannot fail, because nothing has claimed standard input yet.
        if path == ProgramFile.standardInput { try? ConnectorCatalog.takeStandardInput(for: "the program itself") }
        return session.run(
            program: { () throws(CheckedFile.Problem) in try CheckedFile.load(path, parameters: parameters) },
            options: self.options,
            streamOptions: streamOptions,
            start: start
        )
    }

    /// The run options that the command line specifies.
    var options: RunOptions {
        var options = self.program.runOptions
        options.settings.overwritesOutput = self.overwrite
        options.settings.workerCount = self.processes
        options.settings.checkpointInterval = self.streaming.checkpointInterval
        options.settings.untilIdle = self.streaming.untilIdle
        options.streaming = self.streaming.options
        if self.streaming.takeOver { options.parameters[ConnectorCatalog.keptOutputParameter] = "0" }
        let parameters = options.parameters
        options.streaming.origin = RunOrigin(path: self.program.job, parameters: parameters)
        options.streaming.remote = self.streaming.savepoint.map { address in
            RemoteSavepoint(address) { try BucketOptions.folder($0, parameters) }
        }
        var runtime = NodeCommand.runtime
        (runtime.allowsInsecureServices, options.allowsInsecureServices) = (self.insecure, self.insecure)
        options.joining = ProgramNodes(runtime: runtime)
        if let steps = self.stepLimit { options.recordSteps = steps }
        if let bytes = self.recordMemory { options.recordMemoryBytes = Int(bytes) }
        return options
    }

    private var style: RunStyle { self.json ? .json(isQuiet: self.quiet) : self.quiet ? .quiet : .standard }
}

/// The verbosity and format of a run's output.
enum RunStyle: Hashable, Sendable {
    case standard
    case quiet
    case json(isQuiet: Bool)

    /// Whether progress and summaries are shown.
    var showsProgress: Bool { self == .standard }

    var showsWarnings: Bool { self == .standard || self == .json(isQuiet: false) }

    var isJSON: Bool {
        switch self {
        case .standard, .quiet: false
        case .json: true
        }
    }
}
