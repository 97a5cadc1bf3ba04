import ArgumentParser
import Platform

/// The `weir` command and its subcommands.
struct RootCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "weir",
        abstract: "A dataflow engine for batch jobs, streams and actors.",
        discussion: """
            Weir is a dataflow engine. Its programs are written in SQL or in FluentAI, a Lisp. SQL queries \
            read files and Kafka topics:

              weir sql "SELECT shop, sum(amount) FROM 'sales.csv' GROUP BY shop"
              weir sql                opens an interactive prompt
              weir run report.sql     runs a file of statements as batch jobs or a stream

            A node keeps materialized views up to date, and serves them to PostgreSQL clients such as psql:

              weir node --data node --sql 127.0.0.1:5432

            A FluentAI job is a small text file that specifies the input, how each record is processed, how \
            records with the same key are combined, and where the output goes. This example, saved as \
            count.fl, counts the words in a set of files:

              (define-mapreduce word-count
                :input (distributed-files "books/*.txt")
                :output (distributed-path "results/word-count")
                :map (lambda (key line) (for (word (split line " ")) (emit word 1)))
                :reduce (lambda (word counts) (emit word (sum counts))))

            Then:

              weir check count.fl     reports errors in it without running it
              weir run count.fl       runs it and shows where the output is stored
              weir explain count.fl   shows how it will be run, and why
              weir fmt count.fl       formats the file in the standard style

            'weir help TOPIC' explains a form, a builtin or a SQL function, as in 'weir help windows'.

            Results go to standard output, and everything else to standard error. Exit codes: 0 success, \
            1 a job failed, 2 invalid usage or an invalid program, 130 interrupted by Ctrl-C.
            """,
        version: "weir \(ToolVersion.current) (\(ToolVersion.commit))",
        groupedSubcommands: [
            CommandGroup(
                name: "Development",
                subcommands: [
                    InitCommand.self, TestCommand.self,
                    RunCommand.self, SQLCommand.self, EvalCommand.self, SchemaCommand.self, CheckCommand.self,
                    FormatCommand.self, ExplainCommand.self, SimulateCommand.self,
                ]
            ),
            CommandGroup(
                name: "Deployment",
                subcommands: [SubmitCommand.self, CancelCommand.self, RescaleCommand.self, SavepointCommand.self]
            ),
            CommandGroup(
                name: "Monitoring",
                subcommands: [
                    JobsCommand.self, JobCommand.self, TailCommand.self, ResultsCommand.self, LogsCommand.self,
                    ActorsCommand.self, ActorCommand.self, ServicesCommand.self,
                ]
            ),
            CommandGroup(
                name: "Diagnosis",
                subcommands: [
                    WhyCommand.self, TraceCommand.self, CheckpointCommand.self, VerifyCommand.self, HistoryCommand.self,
                ]
            ),
            CommandGroup(
                name: "Administration",
                subcommands: [
                    NodeCommand.self, NodesCommand.self, ClusterCommand.self, ConfigCommand.self, StoreCommand.self,
                    BackupCommand.self, PostgresCommand.self, WorkerCommand.self, SQLProcessCommand.self,
                ]
            ),
            CommandGroup(
                name: "Shell and editor",
                subcommands: [LanguageServerCommand.self, CompletionCommand.self, ManualCommand.self]
            ),
        ]
    )

    /// The names of all subcommands.
    static var commandNames: [String] { self.names(of: self.configuration.subcommands) }

    /// The names of the user-facing subcommands.
    ///
    /// The hidden subcommands are used only by processes that Weir starts itself.
    static var shownCommandNames: [String] {
        self.names(of: self.configuration.subcommands.filter { $0.configuration.shouldDisplay })
    }

    private static func names(of commands: [any ParsableCommand.Type]) -> [String] {
        commands.compactMap { $0.configuration.commandName } + ["help"]
    }
}

/// The version of this build.
enum ToolVersion {
    static let current = "0.7.0"

    static var commit: String { BuildCommit.text.map { "commit \($0)" } ?? "unknown commit" }
}
