internal import CoreTypes
internal import Environment
internal import FluentSyntax
internal import Platform
internal import QueryExecution
internal import SQLSyntax

extension SQLShell {
    /// Reads statements from the terminal and runs them, until the user quits.
    package func interact() -> Status {
        self.router?.startPrompt(on: self.console)
        do {
            var prompt = Prompt(shell: self, input: try LineEditor(), history: .standard)
            return prompt.run()
        } catch {
            self.console.note("error: \(error)")
            return .failed
        }
    }
}

/// The loop that reads statements and dot commands.
struct Prompt {
    private static let help = """
        End a statement with a semicolon. Ctrl-C cancels a query or clears the input, and Ctrl-D exits.
        Tab completes names and paths.

          .tables                 List the tables and views.
          .schema NAME|'PATH'     Show the columns of a table, a view or a file.
          .format table|csv|json  Set the format of results.
          .rows N|all             Set how many rows a table shows; 'all' also shows all columns in full.
          .timer on|off           Show how long each input takes.
          .help                   Show this text.
          .quit                   Exit.

        The psql commands \\d, \\d NAME, \\dt, \\timing, \\r, \\? and \\q also work.

        """

    /// The commands of psql and DuckDB, with their equivalents.
    private static let synonyms = [
        "\\q": ".quit", "\\quit": ".quit", ".q": ".quit", ".exit": ".quit", "quit": ".quit", "exit": ".quit",
        "\\?": ".help", "\\h": ".help", "help": ".help", "\\dt": ".tables", "\\dt+": ".tables", "\\dv": ".tables",
        "\\d+": "\\d", "\\timing": ".timer", ".mode": ".format", ".maxrows": ".rows",
    ]

    static let commands = [".format", ".help", ".quit", ".rows", ".schema", ".tables", ".timer", "\\timing"]

    private let shell: SQLShell
    private var input: RecordedInput
    private var showsTime = false

    init(shell: SQLShell, input: any LineInput, history: StatementHistory?) {
        self.shell = shell
        self.input = RecordedInput(input, history: history, console: shell.console)
    }

    mutating func run() -> SQLShell.Status {
        self.note("Enter SQL statements that end with a semicolon, or .help for help.")
        var pending: [UInt8] = []
        while true {
            let typed = self.input.lines.read(prompt: pending.isEmpty ? "weir> " : "   -> ") { [shell] before, after in
                let earlier = String(decoding: pending, as: UTF8.self)
                return Completion(before: "\(earlier)\n\(before)", after: after, session: shell.session)
            }
            switch typed {
            case .interrupted:
                self.note("")
                pending = []
            case .end:
                self.note(pending.isEmpty ? "" : "\nthe unfinished statement was not run")
                return .finished
            case .text(let line):
                if let status = self.take(line, pending: &pending) { return status }
            }
        }
    }

    /// Processes a line, and returns the exit status if the prompt must end.
    private mutating func take(_ line: String, pending: inout [UInt8]) -> SQLShell.Status? {
        let words = line.split(maxSplits: 1, whereSeparator: \.isWhitespace)
        let command = words.first?.filter { $0 != ";" }.lowercased() ?? ""
        let rest = words.dropFirst().joined().drop(while: \.isWhitespace)
        let argument = rest.lastIndex { !$0.isWhitespace && $0 != ";" }.map { String(rest[...$0]) } ?? ""
        let isKnown = Self.synonyms[command] != nil && argument.isEmpty
        if pending.isEmpty, words.isEmpty || command.hasPrefix("--") { return nil }
        // SQL has no backslash outside strings and comments, so such a command may interrupt a statement.
        if command.hasPrefix("\\") && SQLParser.isComplete(pending + "\nend;".utf8)
            || pending.isEmpty && (isKnown || command.hasPrefix("."))
        {
            self.input.remember(line)
            guard command == "\\r" else { return self.perform(Self.synonyms[command] ?? command, argument) }
            pending = []
            return nil
        }
        // The word may be a column, so it remains part of the statement.
        if isKnown, !line.contains(";") { self.note("the statement is unfinished; Ctrl-C clears it, and Ctrl-D exits") }
        pending += (pending.isEmpty ? line : "\n" + line).utf8
        // Only a semicolon or the end of a comment can complete a statement. Skipping other lines avoids quadratic time
        // on long input.
        guard line.contains(where: { $0 == ";" || $0 == "/" }), SQLParser.isComplete(pending) else { return nil }
        let text = String(decoding: pending, as: UTF8.self)
        pending = []
        self.input.remember(text)
        return self.execute(text)
    }

    private func execute(_ text: String) -> SQLShell.Status? {
        let start = ContinuousClock.Instant.current
        let status = self.shell.run(SourceFile(name: "<input>", text: text))
        switch status {
        case .stopped(TerminationSignal.interrupt.exitCode): self.note("the query was cancelled")
        case .stopped, .outputFailed: return status
        case .finished, .failed, .refused: break
        }
        if self.showsTime { self.note("time: \(Quantity.duration(ContinuousClock.Instant.current - start))") }
        return nil
    }

    private mutating func perform(_ command: String, _ argument: String) -> SQLShell.Status? {
        switch (command, argument) {
        case (".quit", _): return .finished
        case (".help", _): _ = self.shell.console.writeResults(Array(Self.help.utf8))
        case (".tables", ""), ("\\d", ""): return self.execute("SHOW TABLES")
        case (".tables", _): self.note("error: .tables takes no argument")
        case (".schema", ""): self.note("error: .schema needs the name of a table or a quoted path")
        case (".schema", _), ("\\d", _): return self.execute("DESCRIBE \(argument)")
        case (".timer", ""): self.showsTime.toggle()
        case (".timer", "on"), (".timer", "off"): self.showsTime = argument == "on"
        case (".timer", _): self.note("error: .timer takes on or off")
        case (".rows", "all"): self.shell.rowLimit = nil
        case (".rows", _):
            guard let count = Int(argument), (1...Self.rowLimitMaximum).contains(count) else {
                self.note("error: .rows takes a number from 1 to \(Self.rowLimitMaximum), or all")
                return nil
            }
            self.shell.rowLimit = count
        case (".format", ""): self.note("the format is \(self.shell.format.rawValue)")
        case (".format", _):
            guard let format = ResultFormat(rawValue: argument) else {
                self.note("error: there is no format '\(argument)'; use table, csv or json")
                return nil
            }
            self.shell.format = format
        default: self.note("error: there is no command '\(command)'; enter .help to list the commands")
        }
        return nil
    }

    /// The maximum value for `.rows`.
    ///
    /// It is limited because the displayed rows are kept in memory.
    private static let rowLimitMaximum = 100_000

    private func note(_ text: String) { self.shell.console.note(text) }
}
