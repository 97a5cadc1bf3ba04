import ArgumentParser
import ConnectorCatalog
package import ConnectorKit
import Foundation
private import Glibc
import Platform

/// The entry point of the command-line tool, which runs a command and returns its exit status.
package enum CommandLineProgram {
    /// Runs the command given on the command line, and exits.
    ///
    /// Programs can use `connectors` in addition to the built-in connectors.
    package static func main(adding connectors: [any ConnectorFactory] = []) -> Never {
        if !connectors.isEmpty { ConnectorCatalog.add(connectors) }
        HeapMemory.returnLargeBlocks()
        FailedWrites.reportAsErrors()
        OpenFilesLimit.raise()
        let console = Console(streams: StandardStreams(), shape: StandardShape())
        guard !CommandLine.arguments.isEmpty else {
            console.note(
                "error: cannot read the command line, because /proc is not mounted; run: mount -t proc proc /proc"
            )
            exit(CommandStatus.refused.code)
        }
        let status = self.run(Array(CommandLine.arguments.dropFirst()), console: console)
        ProcessOutput.results.drain()
        ProcessOutput.errors.drain()
        // A detached thread may be blocked in a call to an external system. Skip the exit handlers, which would destroy
        // state that the thread uses.
        if DetachedThread.areRunning || ConnectorCatalog.hasBackgroundThreads { _exit(status.code) }
        exit(status.code)
    }

    /// Runs one command.
    ///
    /// `arguments` excludes the program name.
    static func run(_ arguments: [String], console: Console) -> CommandStatus {
        let status = self.perform(arguments, console: console)
        console.flush()
        guard let failure = console.outputFailure else { return status }
        guard !failure.isBrokenPipe else { return .brokenPipe }
        console.note("error: \(failure.message)")
        return status == .done ? .failed : status
    }

    private static func perform(_ arguments: [String], console: Console) -> CommandStatus {
        if let problem = self.unknownCommand(arguments) {
            console.note("error: \(problem)")
            return .refused
        }
        if let help = TopicHelp(arguments) { return help.perform(console) }
        do {
            var command = try self.command(arguments)
            let repetitions = RepeatedOptions.problems(with: arguments, of: type(of: command))
            for problem in repetitions { console.note("error: \(problem)") }
            guard repetitions.isEmpty else { return .refused }
            if command is NodeCommand {
                ProcessOutput.startQueueing()
                for note in NodeSettings.notes(on: ProcessInfo.processInfo.environment) { console.note(note) }
            }
            if let command = command as? any ToolCommand { return command.resolveAndPerform(console) }
            try command.run()
            return .done
        } catch {
            return self.report(error, console: console)
        }
    }

    /// Parses the arguments into a command.
    ///
    /// `variables` is the process environment, from which a node reads some settings. Most commands never read it.
    static func command(
        _ arguments: [String],
        variables: @autoclosure () -> [String: String] = ProcessInfo.processInfo.environment
    ) throws -> any ParsableCommand {
        let submits = ["submit", "eval", "run"].contains(arguments.first)
        var arguments = try ParameterSources.resolved(arguments, variables: variables(), marksSecrets: submits)
        // The argument parser would mistake SQL that starts with a `--` comment for an option.
        if arguments.first == "sql" {
            arguments = arguments.map { $0.hasPrefix("--") && $0.contains(where: \.isNewline) ? " " + $0 : $0 }
        }
        if arguments.first == "node", !arguments.contains("--help"), !arguments.contains("-h") {
            let own = Array(arguments.dropFirst())
            arguments = ["node"] + (try NodeSettings(own, variables: variables())).completed(own)
        }
        return try self.frequentCommand(arguments) ?? RootCommand.parseAsRoot(arguments)
    }

    /// Parses the arguments on a fast path for commands whose start-up time matters.
    ///
    /// Returns nil for other commands and for invalid arguments. The full parser is slower because it inspects every
    /// command, but it is still needed for help and usage errors. These commands set `_superCommandName`, so that the
    /// parser does not also parse their arguments as two kinds of request for a completion script.
    private static func frequentCommand(_ arguments: [String]) -> (any ParsableCommand)? {
        guard let expected = self.frequentType(named: arguments.first),
            let command = try? expected.parseAsRoot(Array(arguments.dropFirst()))
        else { return nil }
        return type(of: command) == expected ? command : nil
    }

    private static func frequentType(named name: String?) -> (any ParsableCommand.Type)? {
        switch name {
        case "sql": SQLCommand.self
        case "run": RunCommand.self
        case "worker": WorkerCommand.self
        case "sql-process": SQLProcessCommand.self
        default: nil
        }
    }

    /// Prints the help text or usage error that the argument parser threw.
    private static func report(_ error: any Error, console: Console) -> CommandStatus {
        let text = RootCommand.fullMessage(for: error, columns: console.columnCount)
        guard RootCommand.exitCode(for: error).isSuccess else {
            let prefix = "Error: "
            console.note(text.hasPrefix(prefix) ? "error: \(text.dropFirst(prefix.count))" : text)
            return .refused
        }
        console.write(text)
        return .done
    }

    /// Returns an error message if the first argument is neither a command nor an option.
    ///
    /// The argument parser would only report an unexpected argument.
    private static func unknownCommand(_ arguments: [String]) -> String? {
        // The list of all names loads the configuration of every command, so frequent commands skip it.
        guard let first = arguments.first, self.frequentType(named: first) == nil,
            !RootCommand.commandNames.contains(first)
        else { return nil }
        if let advice = Self.usualCommands.first(where: { $0.names.contains(first) })?.advice {
            return "unknown \(first.hasPrefix("-") ? "option" : "command") '\(first)'; \(advice)"
        }
        guard !first.hasPrefix("-") else { return nil }
        guard !first.hasSuffix(".fl"), !QueryFile.isSQL(first) else {
            return "'\(first)' is a program, not a command; try 'weir run \(first)'"
        }
        let nearest = NearestName.of(first, among: RootCommand.shownCommandNames).map { "did you mean '\($0)'? " }
        return "unknown command '\(first)'; \(nearest ?? "")'weir --help' lists the commands"
    }

    /// The advice for the commands and options that other systems have.
    private static let usualCommands: [(names: [String], advice: String)] = [
        (["version", "-v", "-V"], "'weir --version' prints the version"),
        (["start"], "'weir node' starts a node, and 'weir run' runs a program"),
        (["serve", "server", "up"], "'weir node' starts a node"),
        (
            ["status"],
            "'weir nodes' shows the cluster, 'weir jobs' its jobs, and 'weir why' the health of a job or a view"
        ),
        (
            ["list", "ls", "get", "ps"],
            "'weir jobs' lists the jobs, 'weir nodes' the nodes, and 'weir data list' the data"
        ),
        (
            ["describe", "inspect", "info", "show"],
            "'weir job ID' shows a job, and 'weir schema' the columns of a table"
        ),
        (["apply", "deploy", "create"], "'weir submit FILE' deploys a program, and --replace updates a running one"),
        (["stop", "kill"], "'weir cancel' stops a job, and Ctrl-C or SIGTERM stops a node"),
        (["delete", "rm", "drop"], "'weir cancel' stops a job, and 'weir data' removes maps, queues and actors"),
        (["scale", "modify"], "'weir rescale' changes the number of threads of a job's streams"),
        (["top", "watch"], "'weir jobs --watch' follows the jobs, and 'weir why' shows what limits one of them"),
        (["peek", "consume", "sample", "head"], "'weir tail JOB' prints a sample of a running stream's records"),
        (["ui", "dashboard", "web"], "each node serves the dashboard, by default at http://127.0.0.1:8401"),
        (["query", "-c", "--command"], "'weir sql \"SELECT 1\"' runs SQL statements"),
        (["exec", "-e"], "'weir eval -e FORMS' evaluates FluentAI, and 'weir sql' runs SQL statements"),
        (["repl", "shell", "console"], "'weir sql' is the prompt for SQL, and 'weir eval' the prompt for FluentAI"),
        (["-f", "--file"], "'weir run FILE' runs a program, and 'weir submit FILE' deploys it"),
        (["lint", "validate", "compile", "build"], "'weir check' reports the errors in a program"),
        (["format"], "'weir fmt' formats a program"),
        (["plan", "diff"], "'weir explain' shows how a program runs, and 'weir check --server' what it would change"),
    ]
}
