import ArgumentParser
import Platform

/// The `weir` command and its subcommands.
struct RootCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "weir",
        abstract: "Runs data jobs that are written in FluentAI.",
        discussion: """
            A job is a small text file that says what is read, what happens to each record, how \
            records with the same key are put together, and where the result goes. A first one, \
            saved as count.fl, counts the words of some files:

              (define-mapreduce word-count
                :input (distributed-files "books/*.txt")
                :output (distributed-path "results/word-count")
                :map (lambda (key line) (for (word (split line " ")) (emit word 1)))
                :reduce (lambda (word counts) (emit word (sum counts))))

            Then:

              weir check count.fl     says what is wrong with it, without running it
              weir run count.fl       runs it and shows where the output lies
              weir explain count.fl   shows how it will be run, and why
              weir fmt count.fl       lays the file out in the common form

            Results go to standard output, everything else to standard error. Exit codes: 0 done, \
            1 a job failed, 2 wrong usage or a program that doesn't check, 130 stopped with Ctrl-C.
            """,
        version: "weir \(ToolVersion.current) (\(ToolVersion.commit))",
        subcommands: [
            RunCommand.self, CheckCommand.self, FormatCommand.self, ExplainCommand.self, SimulateCommand.self,
            CheckpointCommand.self,
            SavepointCommand.self, WhyCommand.self, HistoryCommand.self, NodeCommand.self,
            NodesCommand.self, EvalCommand.self, SubmitCommand.self, JobsCommand.self, JobCommand.self,
            CancelCommand.self, ResultsCommand.self, LogsCommand.self, TraceCommand.self, RescaleCommand.self,
            ActorsCommand.self, ActorCommand.self, ServicesCommand.self, ExactDataCommand.self,
            ClusterCommand.self, ConfigCommand.self, CompletionCommand.self, ManualCommand.self, WorkerCommand.self,
        ]
    )

    /// The names of all subcommands.
    static var commandNames: [String] { self.names(of: self.configuration.subcommands) }

    /// The names of the subcommands for users.
    ///
    /// The others are for processes that Weir starts itself.
    static var shownCommandNames: [String] {
        self.names(of: self.configuration.subcommands.filter { $0.configuration.shouldDisplay })
    }

    private static func names(of commands: [any ParsableCommand.Type]) -> [String] {
        commands.compactMap { $0.configuration.commandName } + ["help"]
    }
}

/// The version of this build.
enum ToolVersion {
    static let current = "0.1.0"

    static var commit: String { BuildCommit.text.map { "commit \($0)" } ?? "unknown commit" }
}
