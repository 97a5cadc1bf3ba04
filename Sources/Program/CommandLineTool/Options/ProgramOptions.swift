import ArgumentParser
import FluentSyntax
import JobPlan
import JobsCore
import ProgramRuntime

/// The options shared by the commands that examine a program's jobs.
struct ProgramOptions: ParsableArguments {
    @Argument(help: "The program, a FluentAI or .sql file; '-' reads it from standard input.")
    var job: String

    @Option(
        name: .customShort("D", allowingJoined: true),
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp(
            "A parameter, which the program reads as (param \"name\"). Repeatable, once for each name.",
            valueName: "name=value"
        ),
        transform: ParameterDefinition.parse
    )
    var parameters: [ParameterDefinition] = []

    @OptionGroup var resources: ResourceOptions

    @Flag(help: "Run lambdas on the virtual machine only, for comparison.")
    var noKernels = false

    func validate() throws {
        try ParameterDefinition.checkUnique(self.parameters)
    }

    /// Reads the program and checks that it uses the given parameters.
    ///
    /// On failure, prints the errors and returns nil.
    func load(_ console: Console) -> CheckedFile? {
        let parameters = self.runOptions.parameters
        guard let checked = CheckedFile.load(self.job, parameters: parameters, console: console) else { return nil }
        let names = self.parameters.map(\.name)
        let problems = checked.program.parameters.problems(with: names, in: [checked.source.name], console)
        for problem in problems { console.note("error: \(problem)") }
        return problems.isEmpty ? checked : nil
    }

    /// The run options derived from these command-line options.
    var runOptions: RunOptions {
        var options = RunOptions()
        for parameter in self.parameters { options.parameters[parameter.name] = parameter.value }
        options.settings.parallelism = self.resources.parallelism
        options.memoryBytes = self.resources.memory
        options.tableBytes = self.resources.tableMemory
        options.kernelsEnabled = !self.noKernels
        return options
    }
}

/// The options that limit the threads and the memory of local jobs.
struct ResourceOptions: ParsableArguments {
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("The number of worker threads, from 1 to 256. (default: one per processor)", valueName: "n"),
        transform: OptionValue.parallelism
    )
    var parallelism: Int?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "The memory limit of each job, such as 512MiB. A job that exceeds it spills to disk.",
            valueName: "size"
        ),
        transform: OptionValue.memory
    )
    var memory: Int64?

    @OptionGroup var interpreter: PythonOption

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "The memory that each table of a job may use before it spills to disk. (default: its share of --memory)",
            valueName: "size"
        ),
        transform: OptionValue.tableMemory
    )
    var tableMemory: Int64?
}
