import APIClient
import ArgumentParser
import ConnectorCatalog
import FluentSyntax
private import Glibc
import HTTPCalls
internal import JobExecution
import JobsCore
import QueryExecution
import SQLShell

/// `weir sql [STATEMENTS]`, which runs SQL statements or opens a prompt.
struct SQLCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "sql",
        _superCommandName: "weir",
        abstract: "Run SQL queries over CSV, JSON and Parquet files, and over topics.",
        discussion: """
            Runs the statements in order, and prints the result of each query. A quoted path in FROM or \
            COPY … TO is a file in the format of its extension. Without statements, it opens a prompt on a \
            terminal, and reads standard input otherwise.

              weir sql "SELECT country, sum(total) FROM 'orders/*.parquet' GROUP BY ALL"
              weir sql "COPY (FROM 'users.csv') TO 'users.parquet'"
              weir sql -f report.sql -D year=2024 --format csv > report.csv
              weir sql --server 127.0.0.1:8401 --remote "FROM revenue"
              weir sql

            With --remote, statements run on a node, and use and store the cluster's tables, views and secrets.

            Exits with 0 on success, 1 if a query failed, 2 if the command line or a statement is invalid, \
            130 on Ctrl-C, 143 on SIGTERM, and silently with 141 if the output pipe was closed.
            """
    )

    @Argument(help: "The statements, separated by semicolons; '-' reads them from standard input.")
    var statements: String?

    @Option(
        name: .customShort("c"),
        parsing: .unconditional,
        help: ArgumentHelp("The statements, as psql takes them.", valueName: "statements")
    )
    var command: String?

    @Option(
        name: [.short, .long],
        help: "Read the statements from this file. Repeatable.",
        completion: .file(extensions: ["sql"])
    )
    var file: [String] = []

    @OptionGroup var output: ResultFormatOption

    @Option(
        name: .customShort("D", allowingJoined: true),
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp("A parameter, which the statements read as $name. Repeatable.", valueName: "name=value"),
        transform: ParameterDefinition.parse
    )
    var parameters: [ParameterDefinition] = []

    @OptionGroup var address: ServerAddress

    @Flag(help: "Run all statements on the node, and store their definitions in its catalog.")
    var remote = false

    @OptionGroup var resources: ResourceOptions

    @Option(
        name: [.long, .customLong("workers")],
        parsing: .unconditional,
        help: ArgumentHelp("Run each query in this many worker processes, from 1 to 64.", valueName: "n"),
        transform: OptionValue.processes
    )
    var processes: Int?

    @Flag(help: "Overwrite existing output directories.")
    var overwrite = false

    @OptionGroup var query: QueryModeOption

    @Option(
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp(
            "With --mode batch, read a table from this file instead of its source. Repeatable.",
            valueName: "table=path"
        ),
        transform: ParameterDefinition.parse
    )
    var fixture: [ParameterDefinition] = []

    @Flag(help: "With --fixture, allow changes to topics, databases, buckets and web services.")
    var allowExternalWrites = false

    @Option(
        help: ArgumentHelp("Stop a stream when no input has arrived for this long.", valueName: "time"),
        transform: TimeValue.positive
    )
    var untilIdle: Int64?

    @Flag(help: "Start a stream although an earlier run has written its sinks.")
    var fromStart: Bool = false

    mutating func validate() throws {
        try ParameterDefinition.checkUnique(self.parameters)
        guard self.fixture.isEmpty || self.query.mode == .batch && self.address.server == nil && !self.remote else {
            throw ValidationError("--fixture needs --mode batch, and cannot be used with a server")
        }
        guard !self.fixture.isEmpty || !self.allowExternalWrites else {
            throw ValidationError("--allow-external-writes requires --fixture")
        }
        guard self.statements == nil || self.command == nil else {
            throw ValidationError("pass the statements either as an argument or with -c")
        }
        self.statements = self.statements ?? self.command
        guard self.statements == nil || self.file.isEmpty else {
            throw ValidationError("statements and --file cannot be used together")
        }
        if let text = self.statements, JobSubmission.isSQL(name: text), !text.contains(where: \.isWhitespace) {
            throw ValidationError("'\(text)' is a file name, not a statement; try 'weir sql -f \(text)'")
        }
    }

    private func router() throws(ServerAddressError) -> StatementRouter? {
        guard self.remote || self.address.server != nil else { return nil }
        let isGiven: KeyValuePairs = [
            "--parallelism": self.resources.parallelism != nil, "--memory": self.resources.memory != nil,
            "--table-memory": self.resources.tableMemory != nil, "--processes": self.processes != nil,
            "--overwrite": self.overwrite, "--mode": self.query.mode != nil, "--until-idle": self.untilIdle != nil,
            "--from-start": self.fromStart,
        ]
        return StatementRouter(
            try self.address.client(),
            variables: ParameterDefinition.values(self.parameters),
            isRemote: self.remote,
            localOptions: isGiven.filter(\.value).map(\.key)
        )
    }

    func perform(_ console: Console) -> CommandStatus {
        if !self.fixture.isEmpty, !self.allowExternalWrites { TrialRun.begin(with: "--fixture") }
        var options = QueryOptions(mode: self.query.mode)
        (options.settings.untilIdle, options.streaming.startsOver) = (self.untilIdle, self.fromStart)
        options.allowsRealWrites = self.allowExternalWrites
        options.fixtures = Dictionary(ParameterDefinition.values(self.fixture).map { ($0.lowercased(), $1) }) { $1 }
        options.parameters = ParameterDefinition.values(self.parameters)
        options.settings.parallelism = self.resources.parallelism
        options.settings.workerCount = self.processes
        options.settings.overwritesOutput = self.overwrite
        (options.memoryBytes, options.tableBytes) = (self.resources.memory, self.resources.tableMemory)
        let shell = SQLShell(
            options: options,
            connectors: QueryFile.connectors(options.parameters, server: self.address.server),
            format: self.output.format,
            console: console
        )
        do { shell.router = try self.router() } catch {
            console.note("error: \(error)")
            return .refused
        }
        if let text = self.statements, text != ProgramFile.standardInput {
            let source = SourceFile(name: "<input>", text: text)
            return self.run(
                [(try? ProgramFile.embeddingFiles(in: source, relativeTo: "")) ?? source],
                in: shell,
                console
            )
        }
        let paths = self.file.isEmpty ? [ProgramFile.standardInput] : self.file
        // This cannot fail, because nothing has claimed standard input yet.
        if paths.contains(ProgramFile.standardInput) { try? ConnectorCatalog.takeStandardInput(for: "the SQL text") }
        if self.statements == nil, self.file.isEmpty, isatty(STDIN_FILENO) == 1 {
            return CommandStatus(shell.interact())
        }
        let sources = paths.compactMap { QueryFile.read($0, console: console) }
        return sources.count == paths.count ? self.run(sources, in: shell, console) : .refused
    }

    /// Runs scripts in one session, until one of them fails.
    private func run(_ sources: [SourceFile], in shell: SQLShell, _ console: Console) -> CommandStatus {
        guard QueryFile.uses(self.parameters.map(\.name), in: sources, console: console) else { return .refused }
        let tables = self.fixture.isEmpty ? [] : sources.flatMap(QuerySession.definedTables)
        for name in self.fixture.map({ $0.name.lowercased() }) {
            let found = Set(tables.filter { $0 == name || $0.hasSuffix("." + name) })
            guard found.count != 1 else { continue }
            let problem = found.isEmpty ? "the statements do not define" : "is ambiguous; add its schema"
            console.note("error: --fixture names the table '\(name)', which \(problem)")
            return .refused
        }
        for source in sources {
            let status = CommandStatus(shell.run(source))
            guard status == .done else { return status }
        }
        return .done
    }
}

/// `weir schema PATH`, which prints the columns of a file, a table or a topic.
struct SchemaCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "schema",
        abstract: "Show the columns and types of a file, a database table or a topic.",
        discussion: """
            Shows the columns as SQL queries see them. The types of CSV and JSON columns are inferred from the \
            data. A pattern or a directory describes all of its files together.

              weir schema orders.parquet
              weir schema 'logs/*.jsonl' --format json
              weir schema clicks --with connector=kafka --with brokers=localhost:9092
            """
    )

    @Argument(help: "The file, directory, pattern, table or topic.", completion: .file())
    var path: String

    @Option(
        name: .customLong("with"),
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp(
            "An option as in CREATE TABLE, such as connector=kafka. Repeatable.",
            valueName: "name=value"
        ),
        transform: ParameterDefinition.parse
    )
    var tableOptions: [ParameterDefinition] = []

    @Option(
        name: .customShort("D", allowingJoined: true),
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp("A connector setting, such as kafka.brokers. Repeatable.", valueName: "name=value"),
        transform: ParameterDefinition.parse
    )
    var parameters: [ParameterDefinition] = []

    @OptionGroup var output: ResultFormatOption

    func perform(_ console: Console) -> CommandStatus {
        guard ConnectorDefaults.accepts(self.parameters.map(\.name), console) else { return .refused }
        let shell = SQLShell(
            options: QueryOptions(),
            connectors: ConnectorCatalog(
                defaults: ConnectorDefaults.values(ParameterDefinition.values(self.parameters))
            ),
            format: self.output.format,
            console: console
        )
        return CommandStatus(shell.describe(path: self.path, options: ParameterDefinition.values(self.tableOptions)))
    }
}

/// The option that selects how query results are printed.
struct ResultFormatOption: ParsableArguments {
    @Option(
        help: ArgumentHelp("Print an aligned table, CSV or JSON lines. (default: table)", valueName: "table|csv|json"),
        completion: .list(ResultFormat.allCases.map(\.rawValue)),
        transform: { text in
            guard let format = ResultFormat(rawValue: text) else { throw ValidationError("use table, csv or json") }
            return format
        }
    )
    var format = ResultFormat.table
}

extension Console: ShellConsole {}

extension CommandStatus {
    fileprivate init(_ status: SQLShell.Status) {
        switch status {
        case .finished: self = .done
        // The console itself reports output errors.
        case .failed, .outputFailed: self = .failed
        case .refused: self = .refused
        case .stopped(let code): self = .stopped(code: code)
        }
    }
}
