internal import APIClient
import ArgumentParser
import ControlAPI
import FluentSyntax
private import Glibc
internal import JobManagement
import JobsCore
internal import NodeRuntime
import ProgramRuntime

/// `weir eval [FILE]`, which runs a program locally against a cluster.
struct EvalCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "eval",
        abstract: "Evaluate FluentAI forms against a cluster, or open a prompt.",
        discussion: """
            The forms are evaluated locally, in order, and values other than nil are printed. Jobs that they \
            submit and actors that they define run on the cluster.

              weir eval -e '(cluster:nodes)'
              weir eval settings.fl --server 10.0.0.5:8401
              echo '(cluster:leader)' | weir eval
              weir eval     opens a prompt, which keeps its definitions

            A program that subscribes to membership changes, for example with cluster:on-node-join, runs \
            until it is stopped.
            """
    )

    @Argument(help: "The program. Without a file or -e, standard input is read.")
    var file: String?

    @Option(name: [.customShort("e"), .long], help: ArgumentHelp("Forms to evaluate. Repeatable.", valueName: "forms"))
    var expression: [String] = []

    @Option(
        name: .customShort("D", allowingJoined: true),
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp("Set a parameter. Repeatable, once for each name.", valueName: "name=value"),
        transform: ParameterDefinition.parse
    )
    var parameters: [ParameterDefinition] = []

    @Flag(help: "Overwrite the output directories of the program's jobs.")
    var overwrite = false

    @Flag(help: "Stop the job that runs another version of the program's actors, and take over those actors.")
    var replace = false

    @OptionGroup var server: ServerAddress

    func validate() throws {
        try ParameterDefinition.checkUnique(self.parameters)
        guard self.file == nil || self.expression.isEmpty else {
            throw ValidationError("specify either a file or -e, not both")
        }
    }

    func perform(_ console: Console) -> CommandStatus {
        var options = RunOptions()
        do {
            let cluster = RemoteCluster(try self.server.client())
            options.access = cluster
            options.data = cluster
            options.eventual = cluster.makeEventualStore()
        } catch {
            console.note("error: \(error)")
            return .refused
        }
        for parameter in self.parameters { options.parameters[parameter.name] = parameter.value }
        options.settings.overwritesOutput = self.overwrite
        options.replacesActors = self.replace
        options.submitsJobs = true
        options.showsValues = true
        options.joining = ProgramNodes(runtime: NodeCommand.runtime)
        if self.file == nil, self.expression.isEmpty, isatty(STDIN_FILENO) == 1 {
            return EvalPrompt(console: console, options: options).run()
        }
        let (path, expression) = (self.file ?? ProgramFile.standardInput, self.expression)
        return RunSession(console: console, style: .standard).run(
            program: { () throws(CheckedFile.Problem) in
                guard !expression.isEmpty else { return try CheckedFile.load(path) }
                return try CheckedFile.load(SourceFile(name: "<forms>", text: expression.joined(separator: "\n")))
            },
            options: options
        )
    }
}
