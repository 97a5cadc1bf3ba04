import JobsCore
import ProgramRuntime
import Testing

@testable import CommandLineTool

@Suite struct CommandLineProgramTests {
    @Test func `the version goes to standard output`() {
        let call = Invocation("--version")

        #expect(call.status == .done)
        #expect(call.results == "weir \(ToolVersion.current) (unknown commit)\n")
        #expect(call.notes.isEmpty)
    }

    @Test(arguments: [["--help"], ["help"], [], ["run", "--help"], ["help", "fmt"]])
    func `help goes to standard output`(arguments: [String]) {
        let streams = RecordedStreams()

        let status = CommandLineProgram.run(arguments, console: Console(streams: streams, shape: FixedShape()))

        #expect(status == .done)
        #expect(streams.results.hasPrefix("OVERVIEW: "))
        #expect(streams.notes.isEmpty)
    }

    @Test func `an unknown command gets a suggestion`() {
        let call = Invocation("chek", "job.fl")

        #expect(call.status == .refused)
        #expect(call.notes == "error: unknown command 'chek'; did you mean 'check'? 'weir --help' lists the commands\n")
    }

    @Test(arguments: [
        ("version", "weir --version"), ("ps", "weir jobs"), ("describe", "weir job ID"), ("apply", "weir submit"),
        ("delete", "weir cancel"), ("scale", "weir rescale"), ("ui", "dashboard"), ("-c", "weir sql"),
    ])
    func `a command of a similar tool gets a pointer`(command: String, advice: String) {
        let call = Invocation(command, "job-1")

        #expect(call.status == .refused)
        #expect(call.notes.contains(advice))
    }

    @Test func `a program given without a command gets a suggestion to use run`() {
        let call = Invocation("job.fl")

        #expect(call.status == .refused)
        #expect(call.notes.contains("try 'weir run job.fl'"))
    }

    @Test func `an unknown option gets a suggestion`() {
        let call = Invocation("run", "job.fl", "--paralelism", "2")

        #expect(call.status == .refused)
        #expect(call.notes.hasPrefix("error: Unknown option '--paralelism'. Did you mean '--parallelism'?\n"))
    }

    @Test(arguments: [
        (["run"], "Missing expected argument '<job>'"),
        (["run", "job.fl", "--parallelism", "0"], "the number of threads must be from 1 to 256"),
        (["run", "job.fl", "--parallelism", "257"], "the number of threads must be from 1 to 256"),
        (["run", "job.fl", "--parallelism", "two"], "the number of threads must be from 1 to 256"),
        (["run", "job.fl", "--memory", "much"], "a size must be a number and a unit, as in 512MiB"),
        (["run", "job.fl", "--memory", "-5"], "The value '-5' is invalid for '--memory <size>': a size must be"),
        (["run", "job.fl", "--record-memory", "-1"], "The value '-1' is invalid for '--record-memory <size>'"),
        (["run", "job.fl", "--parallelism", "-2"], "the number of threads must be from 1 to 256"),
        (["check", "job.fl", "--combiner", "--seed", "-1"], "The value '-1' is invalid for '--seed <n>'"),
        (
            ["run", "job.fl", "-D", "a=1", "-D", "a=2"],
            "-D a=… is given twice, as '1' and as '2'; specify it only once"
        ),
        (["check", "job.fl", "-Da=1", "-Da=1"], "-D a=… is given twice"),
        (["run", "job.fl", "--memory", "1KiB"], "the size is too small; specify at least 16 MiB"),
        (["run", "job.fl", "--table-memory", "1B"], "specify at least 64 B"),
        (["run", "job.fl", "--step-limit", "0"], "the number of steps must be from 1"),
        (["run", "job.fl", "--record-memory", "1B"], "specify at least 1 KiB"),
        (["run", "job.fl", "-D", "name"], "a parameter must have the form name=value"),
        (["run", "job.fl", "-D=value"], "a parameter must have the form name=value"),
        (["explain", "job.fl", "--json", "--dot"], "--json and --dot cannot be used together"),
        (["check"], "Missing expected argument '<jobs> ...'"),
    ])
    func `an invalid command line is refused with an explanation`(arguments: [String], message: String) {
        let streams = RecordedStreams()

        let status = CommandLineProgram.run(arguments, console: Console(streams: streams, shape: FixedShape()))

        #expect(status == .refused)
        #expect(streams.notes.hasPrefix("error: "))
        #expect(streams.notes.contains(message))
        #expect(streams.results.isEmpty)
    }

    @Test func `run options are taken from the command line`() throws {
        let options = try Self.options(
            "run",
            "job.fl",
            "-D",
            "input=a=b",
            "-D",
            "--x=1",
            "-Dother=c=",
            "--parallelism",
            "4",
            "--memory",
            "512MiB",
            "--table-memory",
            "4KiB",
            "--overwrite",
            "--no-kernels",
            "--step-limit",
            "1_000",
            "--record-memory",
            "64MiB"
        )

        #expect(options.parameters == ["input": "a=b", "other": "c=", "--x": "1"])
        #expect(options.settings.parallelism == 4)
        #expect(options.memoryBytes == 512 << 20)
        #expect(options.tableBytes == 4 << 10)
        #expect(options.settings.overwritesOutput)
        #expect(!options.kernelsEnabled)
        #expect(options.recordSteps == 1_000)
        #expect(options.recordMemoryBytes == 64 << 20)
    }

    @Test func `unspecified options are left to the engine`() throws {
        let options = try Self.options("run", "job.fl")

        #expect(options.parameters.isEmpty)
        #expect(options.settings.parallelism == nil)
        #expect(options.memoryBytes == nil)
        #expect(options.tableBytes == nil)
        #expect(!options.settings.overwritesOutput)
        #expect(options.kernelsEnabled)
    }

    @Test func `exit codes match the documentation`() {
        let statuses: [CommandStatus] = [.done, .failed, .refused, .stopped(code: 130), .brokenPipe]

        #expect(statuses.map(\.code) == [0, 1, 2, 130, 141])
    }

    @Test func `a broken pipe ends the command silently`() {
        let streams = RecordedStreams(failure: OutputFailure(isBrokenPipe: true, message: "gone"))

        let status = CommandLineProgram.run(["--version"], console: Console(streams: streams, shape: FixedShape()))

        #expect(status == .brokenPipe)
        #expect(streams.notes.isEmpty)
    }

    @Test func `a failure to write output fails the command`() {
        let streams = RecordedStreams(failure: OutputFailure(isBrokenPipe: false, message: "cannot write: disk full"))

        let status = CommandLineProgram.run(["--version"], console: Console(streams: streams, shape: FixedShape()))

        #expect(status == .failed)
        #expect(streams.notes == "error: cannot write: disk full\n")
    }

    static func options(_ arguments: String...) throws -> RunOptions {
        let command = try CommandLineProgram.command(arguments) as? RunCommand
        return try #require(command).options
    }
}
