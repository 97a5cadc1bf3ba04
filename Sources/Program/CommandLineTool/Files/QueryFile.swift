internal import APIClient
import JobExecution
import ArgumentParser
import StreamingSQL
import ConnectorCatalog
import FluentSyntax
import JobPlan
import JobsCore
import ProgramRuntime
import QueryExecution

/// Functions that read and check files of SQL statements.
enum QueryFile {
    static func isSQL(_ path: String) -> Bool { JobSubmission.isSQL(name: path) }

    /// Reads a file, or prints the error and returns nil.
    static func read(_ path: String, console: Console) -> SourceFile? {
        do {
            return try ProgramFile.read(path)
        } catch {
            console.note("error: \(error.message)")
            return nil
        }
    }

    /// Returns whether the statements read all of the given parameters, and prints an error for each unused parameter.
    static func uses(_ names: some Sequence<String>, in sources: [SourceFile], console: Console) -> Bool {
        let problems = self.problems(with: names, in: sources, console)
        for problem in problems { console.note("error: \(problem)") }
        return problems.isEmpty
    }

    static func problems(with names: some Sequence<String>, in sources: [SourceFile], _ console: Console) -> [String] {
        sources.reduce(ProgramParameters(names: [], isComplete: true)) { $0.merged(with: self.parameters(of: $1)) }
            .problems(with: names, in: sources.map(\.name), isSQL: true, console)
    }

    static func parameters(of source: SourceFile) -> ProgramParameters {
        ProgramParameters(names: QueryText(source).parameterNames, isComplete: true)
    }

    /// Returns the connectors available to SQL statements.
    ///
    /// Replicated maps are accessed through a cluster node.
    static func connectors(_ parameters: [String: String], server: String? = nil) -> MapTables {
        MapTables(ConnectorCatalog(defaults: ConnectorDefaults.values(parameters))) {
            RemoteCluster(try ServerAddress.parse(server.map { ["--server=\($0)"] } ?? []).client())
        }
    }

    /// Creates a session for commands that examine statements without running them.
    static func session(_ options: QueryOptions, server: String? = nil, console: Console) -> QuerySession {
        QuerySession(
            options: options,
            connectors: Self.connectors(options.parameters, server: server),
            observer: SilentObserver(console: console)
        )
    }
}

extension QueryOptions {
    /// Creates the default command-line options, with streaming queries enabled.
    init(mode: QueryMode?) {
        self.init()
        (self.mode, self.streams) = (mode ?? .auto, QueryStreams())
    }

    /// Creates the SQL options from the options of a run.
    init(_ run: RunOptions, mode: QueryMode?) {
        self.init(mode: mode)
        self.streaming = run.streaming
        (self.parameters, self.settings, self.trace) = (run.parameters, run.settings, run.trace)
        (self.memoryBytes, self.tableBytes) = (run.memoryBytes, run.tableBytes)
    }
}

extension DiagnosticReport {
    /// Creates a report from the result of checking SQL statements, including any error or warning.
    init(_ findings: QueryFindings, in source: SourceFile) {
        self.init(
            source: QueryText(source).displayed,
            diagnostics: findings.streamWarnings + [findings.failure?.diagnostic, findings.warning].compactMap(\.self)
        )
    }
}

/// The option that selects whether SQL runs as batch jobs or as streams.
struct QueryModeOption: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Run SQL as a stream or as batch jobs. (default: a stream if any source is unbounded)",
            valueName: "stream|batch"
        ),
        completion: .list(QueryMode.allCases.map(\.rawValue)),
        transform: { text in
            guard let mode = QueryMode(rawValue: text) else { throw ValidationError("use stream, batch or auto") }
            return mode
        }
    )
    var mode: QueryMode?

    /// Throws if the option is used with a file that is not SQL.
    func validate(for paths: [String]) throws {
        guard self.mode != nil, let path = paths.first(where: { !QueryFile.isSQL($0) }) else { return }
        throw ValidationError("--mode applies only to .sql files, not to '\(path)'")
    }
}
