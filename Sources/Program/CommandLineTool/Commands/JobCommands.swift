import APIClient
import ArgumentParser
import ClusterService
import ConnectorCatalog
import ConnectorKit
import ControlAPI
import CoreTypes
import FluentSyntax
import Foundation
import JobPlan
import JobsCore
import Platform
import ProgramRuntime
import QueryExecution

/// `weir submit JOB.fl`, which submits a program to a cluster.
struct SubmitCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "submit",
        abstract: "Submit a program to a cluster.",
        discussion: """
            A pattern matches the files of all nodes. A relative path starts in the working directory of each node.

              weir submit count.fl --wait
              weir submit count.fl -D in='/data/*.txt' --server 10.0.0.5:8401

            If the program has streams, actors or services, the command waits until they have \
            started, and fails if the cluster rejects them. After 30 s it prints a note and succeeds.

            If a node is lost, streams resume from their latest checkpoint, which is replicated on several \
            nodes. Use --from to resume a cancelled stream, even with a different program:

              weir cancel job-12
              weir submit clicks-2.fl --from job-12

            The new job inherits the parameters of job-12, unless -D overrides them.

            To resume from a savepoint, give its s3:// URL, or an absolute path that all nodes can access.
            """
    )

    @Argument(help: "The program, a FluentAI or .sql file.")
    var file: String

    @Option(name: .customShort("D"), help: ArgumentHelp("Set a parameter.", valueName: "name=value"))
    var parameters: [String] = []

    @Option(
        help: ArgumentHelp(
            "The number of worker processes per job. The default is one per node, or one for a stream.",
            valueName: "n"
        )
    )
    var workers: Int?

    @Option(help: ArgumentHelp("The number of threads. The default is one per processor.", valueName: "n"))
    var parallelism: Int?

    @Option(
        help: ArgumentHelp(
            "Run only on nodes that were started with this --label. If repeated, a node must have all the labels.",
            valueName: "name=value"
        )
    )
    var on: [String] = []

    @Flag(help: "Overwrite the output directory.")
    var overwrite = false

    @Flag(help: "Take over the streams and actors of the running job that has the same program name.")
    var replace = false

    @Option(
        help: ArgumentHelp(
            "The interval between stream checkpoints. (default: 10s, or less while messages wait)",
            valueName: "time"
        ),
        transform: TimeValue.positive
    )
    var checkpointInterval: Int64?

    @Option(
        help: ArgumentHelp("Stop the streams after they have received no input for this long.", valueName: "time"),
        transform: TimeValue.positive
    )
    var untilIdle: Int64?

    @Option(
        help: ArgumentHelp(
            "Fail a stream after this many consecutive restarts without progress, or a batch job after this many "
                + "restarts in total. (default: 7 for streams, 10 for batch jobs)",
            valueName: "n"
        )
    )
    var restarts: Int?

    @Option(
        help: ArgumentHelp(
            "The delay before streams restart. If a range is given, the delay doubles with each restart. (default: "
                + "none at first, then 400ms..10s)",
            valueName: "time[..time]"
        ),
        transform: TimeValue.range
    )
    var restartDelay: ClosedRange<Int64>?

    @Option(
        help: ArgumentHelp(
            "Resume the stopped streams or the actors of this job, or resume from a savepoint.",
            valueName: "job|dir"
        )
    )
    var from: String?

    @Flag(help: "With --from s3://..., continue the output of the job that was saved.")
    var takeOver = false

    @Flag(help: "With --from or --replace, continue although output or edited top-level calls may be repeated.")
    var allowDuplicates = false

    @Flag(help: ArgumentHelp(StreamingArguments.keepStateHelp))
    var keepState: Bool = false

    @Flag(help: ArgumentHelp(StreamingArguments.fromStartHelp))
    var fromStart: Bool = false

    @Flag(help: "Start without the files of nodes that are down.")
    var allowPartial = false

    @Flag(help: "Show progress until the job has ended. Ctrl-C stops waiting but does not stop the job.")
    var wait = false

    @OptionGroup var options: ServerOptions

    private var settings: RunSettings {
        var settings = RunSettings()
        settings.workerCount = self.workers
        settings.parallelism = self.parallelism
        settings.overwritesOutput = self.overwrite
        settings.checkpointInterval = self.checkpointInterval
        settings.untilIdle = self.untilIdle
        return settings
    }

    func validate() throws {
        guard self.parameters.allSatisfy({ $0.contains("=") }) else { throw ValidationError("-D needs name=value") }
        guard (1...4_096).contains(self.parallelism ?? 1) else {
            throw ValidationError("--parallelism must be from 1 to 4096")
        }
        guard (1...1_000).contains(self.workers ?? 1) else { throw ValidationError("--workers must be from 1 to 1000") }
        guard (0...1_000_000).contains(self.restarts ?? 0) else {
            throw ValidationError("--restarts must be from 0 to 1000000")
        }
    }

    /// Warns about missing connector settings, which the cluster would report only after the job has failed.
    private func warn(of file: CheckedFile, _ arguments: [String: String], _ console: Console) {
        // A resumed job inherits the settings of its predecessor.
        guard self.from == nil else { return }
        let known = file.warnings.diagnostics
        let defaults = arguments.filter { $0.key.contains(".") }
        let missing = CheckedFile.check(file.source, defaults: defaults, parameters: arguments).diagnostics
            .filter { !known.contains($0) }
        if !missing.isEmpty { console.note(DiagnosticReport(source: file.source, diagnostics: missing).text) }
    }

    func perform(_ console: Console) -> CommandStatus {
        let pairs = self.parameters.map { $0.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false) }
        let arguments = Dictionary(pairs.map { (String($0[0]), String($0[1])) }) { $1 }
        if QueryFile.isSQL(self.file) {
            guard let source = QueryFile.read(self.file, console: console),
                QueryFile.uses(arguments.keys, in: [source], console: console)
            else { return .refused }
            // Check only the syntax here. The node checks names and types, because it has access to the input files.
            guard let failure = QueryText(source).syntaxFailure else {
                return self.submit(source, program: nil, arguments, console)
            }
            console.note(failure.text)
            return .refused
        }
        let file: CheckedFile
        do { file = try CheckedFile.load(self.file, parameters: arguments) } catch {
            // Only a node can check a program that names a stored table.
            if case .wrong(let report) = error, SubmittedSource(report.source, isSQL: false).needsCatalog {
                return self.submit(report.source, program: nil, arguments, console)
            }
            error.show(console)
            return .refused
        }
        if !file.warnings.diagnostics.isEmpty { console.note(file.warnings.text) }
        let problems = file.program.parameters.problems(with: arguments.keys, in: [file.source.name], console)
        guard problems.isEmpty else {
            for problem in problems { console.note("error: \(problem)") }
            return .refused
        }
        self.warn(of: file, arguments, console)
        return self.submit(file.source, program: file.program, arguments, console)
    }

    /// Sends a checked program, or SQL statements if `program` is nil.
    private func submit(
        _ source: SourceFile,
        program: Program?,
        _ arguments: [String: String],
        _ console: Console
    ) -> CommandStatus {
        guard source.bytes.count <= JobSubmission.sourceBytesLimit else {
            console.note(
                "error: cannot submit '\(source.name)': its size is \(source.bytes.count) bytes, but nodes "
                    + "accept at most \(JobSubmission.sourceBytesLimit); move its data to files"
            )
            return .refused
        }
        if self.from == nil { ConnectorDefaults.warn(ofUnsubmitted: source.bytes, parameters: arguments, console) }
        var submission = SubmissionDocument(
            source: source.bytes,
            name: source.name,
            args: arguments,
            self.settings
        )
        submission.on = self.on
        // A job that is continued has read the nodes' files before.
        if self.from == nil { submission.directory = FileManager.default.currentDirectoryPath }
        submission.replace = self.replace
        submission.restarts = self.restarts.map { UInt32(clamping: $0) }
        submission.restartDelay = self.restartDelay.map { UInt32(clamping: $0.lowerBound) }
        submission.longestRestartDelay = self.restartDelay.map { UInt32(clamping: $0.upperBound) }
        submission.from = self.from
        (submission.fromStart, submission.keepState) = (self.fromStart ? true : nil, self.keepState ? true : nil)
        if self.allowDuplicates, self.from == nil, !self.replace {
            console.note("warning: --allow-duplicates has no effect without --from or --replace")
        }
        if self.allowDuplicates { submission.args?[RunOptions.duplicatesParameter] = RunOptions.duplicatesDeadline }
        if self.allowPartial { submission.args?[FileSelection.partialParameter] = "true" }
        if self.takeOver {
            submission.takeOver = true
            submission.args?[ConnectorCatalog.keptOutputParameter] = "0"
        }
        // Encoding strings cannot fail.
        guard let body = try? JSONEncoder().encode(submission) else { return .refused }
        var quiet = self.options
        quiet.json = self.options.json && !self.wait
        switch quiet.post(Array(body), onceTo: "/v1/jobs", as: JobDocument.self, console) {
        case .failure(let problem): return problem.status
        case .success(let job):
            for remark in job.remarks ?? [] { console.note("warning: \(remark)") }
            guard self.wait else {
                if !self.options.json { console.write(job.id) }
                console.flush()
                return self.waitForStart(of: job, program, console)
            }
            console.note("submitted \(job.id); Ctrl-C stops waiting but does not stop the job")
            return JobWait(id: job.id, options: self.options, console: console).run(hasResponded: true)
        }
    }

    private func waitForStart(of job: JobDocument, _ program: Program?, _ console: Console) -> CommandStatus {
        if let old = job.replacing {
            return HandoverWait(id: job.id, predecessor: old, options: self.options, console: console).run()
        }
        // A batch job has nothing to deploy, and may be queued for a long time.
        let isDeployment = program.map { $0.definesActors || !$0.streamNames.isEmpty } ?? job.isStreamingSQL
        guard isDeployment == true else { return .done }
        return DeploymentWait(id: job.id, options: self.options, console: console).run()
    }
}

/// `weir cancel ID`, which stops a job.
struct CancelCommand: JobArgumentCommand {
    static let configuration = CommandConfiguration(
        commandName: "cancel",
        abstract: "Stop a job on a cluster.",
        discussion:
            "A batch job leaves no output. Streams take a final checkpoint, from which weir submit --from can resume."
    )

    @Argument(help: ArgumentHelp(ServerOptions.jobHelp), completion: JobCompletion.kind)
    var id: String

    @OptionGroup var options: ServerOptions

    func perform(_ console: Console) -> CommandStatus {
        // Only a running job reports its replication slots, and one that does not respond must still be cancelled.
        let running =
            self.options.json
            ? nil : try? self.options.reply(.get, "/v1/jobs/\(self.id)", seconds: 3, as: JobDocument.self).0
        switch self.options.ask(.delete, "/v1/jobs/\(self.id)", as: JobDocument.self, console) {
        case .failure(let problem): return problem.status
        case .success(let job):
            guard !self.options.json else { return .done }
            let stopping = "\(job.id) is stopping; use 'weir job \(job.id) --wait' to wait for it to end"
            console.write(job.hasEnded ? job.report.text : MarkedText(stopping))
            if running?.progress?.statuses.contains(where: { $0.retainedLogBytes != nil }) == true {
                console.note(
                    "warning: the job's replication slot still retains the log of its database, which can fill that "
                        + "server's disk; unless the job will resume, drop it with 'weir postgres slots URL --drop NAME'"
                )
            }
            return .done
        }
    }
}

/// `weir results ID`, which prints the output of a job.
struct ResultsCommand: JobArgumentCommand {
    static let configuration = CommandConfiguration(
        commandName: "results",
        abstract: "Print the output of a job that has ended.",
        discussion: "You can connect to any node. It fetches the output from the node that stores it."
    )

    @Argument(help: ArgumentHelp(ServerOptions.jobHelp), completion: JobCompletion.kind)
    var id: String

    @OptionGroup var options: ServerOptions

    func perform(_ console: Console) -> CommandStatus {
        var path = "/v1/jobs/\(self.id)/results"
        while console.outputFailure == nil {
            switch self.options.ask(.get, path, as: ResultPageDocument.self, console) {
            case .failure(let problem): return problem.status
            case .success(let page):
                if !self.options.json { for line in page.lines { console.write(line) } }
                guard page.isOpen else { return .done }
                path = "/v1/jobs/\(self.id)/results?cursor=\(page.next)"
            }
        }
        return .brokenPipe
    }
}

/// `weir rescale ID N`, which changes the number of threads of a job's streams.
struct RescaleCommand: JobArgumentCommand {
    static let configuration = CommandConfiguration(
        commandName: "rescale",
        abstract: "Change the number of threads of a job's streams.",
        discussion: "Stops the streams after a final checkpoint, and prints the id of the new job that resumes from it."
    )

    @Argument(help: ArgumentHelp(ServerOptions.jobHelp), completion: JobCompletion.kind)
    var id: String

    @Argument(help: "The number of threads, from 1 to 4096.")
    var parallelism: Int

    @OptionGroup var options: ServerOptions

    private static let seconds: Int64 = 90

    func validate() throws {
        guard (1...4_096).contains(self.parallelism) else {
            throw ValidationError("the number of threads must be from 1 to 4096")
        }
    }

    func perform(_ console: Console) -> CommandStatus {
        let body = Array("{\"parallelism\": \(self.parallelism)}".utf8)
        let path = "/v1/jobs/\(self.id)/rescale"
        switch self.options.ask(.post, path, body: body, seconds: Self.seconds, as: JobDocument.self, console) {
        case .failure(let problem): return problem.status
        case .success(let job):
            if !self.options.json { console.write(job.id) }
            return .done
        }
    }
}
