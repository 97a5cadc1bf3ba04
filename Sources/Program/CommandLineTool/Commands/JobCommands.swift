import APIClient
import ArgumentParser
import ClusterService
import ControlAPI
import CoreTypes
import FluentSyntax
import Foundation
import JobPlan
import JobsCore
import Platform
import ProgramRuntime

/// `weir submit JOB.fl`, which submits a program to a cluster.
struct SubmitCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "submit",
        abstract: "Have a cluster run a program.",
        discussion: """
            The nodes read and write the paths that the program names, so these are absolute. Files \
            are read on nodes that see them.

              weir submit count.fl --wait
              weir submit count.fl -D in='/data/*.txt' --server 10.0.0.5:8401

            If the program has streams, actors or services, the command waits until they have \
            started, and fails if the cluster refuses them. After 30 s it prints a note and succeeds.

            Streams go on when a node is lost: from their newest checkpoint, which several nodes \
            have. One that was cancelled goes on, also as another program, with --from:

              weir cancel job-12
              weir submit clicks-2.fl --from job-12

            It gets the parameters that job-12 had, but for those that -D sets anew.

            A savepoint is named by its absolute path, which all nodes must see.
            """
    )

    @Argument(help: "The program.")
    var file: String

    @Option(name: .customShort("D"), help: ArgumentHelp("Set a parameter.", valueName: "name=value"))
    var parameters: [String] = []

    @Option(
        help: ArgumentHelp(
            "Worker processes of each job; if it isn't given, one on each node, and one for a stream.",
            valueName: "n"
        )
    )
    var workers: Int?

    @Option(help: ArgumentHelp("Threads; one for each processor if it isn't given.", valueName: "n"))
    var parallelism: Int?

    @Option(
        help: ArgumentHelp(
            "Run it only on nodes that were started with this --label. Repeatable: they must have all.",
            valueName: "name=value"
        )
    )
    var on: [String] = []

    @Flag(help: "Replace what the output directory holds.")
    var overwrite = false

    @Flag(help: "Take over the streams and actors of the job that runs a program with this name.")
    var replace = false

    @Option(
        help: ArgumentHelp("Time from one checkpoint of its streams to the next. (default: 10s)", valueName: "time"),
        transform: TimeValue.positive
    )
    var checkpointInterval: Int64?

    @Option(
        help: ArgumentHelp("Stop its streams when nothing came for so long.", valueName: "time"),
        transform: TimeValue.positive
    )
    var untilIdle: Int64?

    @Option(
        help: ArgumentHelp(
            "Fail the job after this many consecutive restarts without progress. (default: 7, batch jobs 10)",
            valueName: "n"
        )
    )
    var restarts: Int?

    @Option(
        help: ArgumentHelp(
            "Begin its streams again after this time. (default: at once, then 400ms..10s)",
            valueName: "time[..time]"
        ),
        transform: TimeValue.range
    )
    var restartDelay: ClosedRange<Int64>?

    @Option(
        help: ArgumentHelp(
            "Go on with the stopped streams or the actors of this job, or from a savepoint.",
            valueName: "job|dir"
        )
    )
    var from: String?

    @Flag(help: "Wait until it has ended, and show how far it is. Ctrl-C ends the waiting, not the job.")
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
        let missing = CheckedFile.check(file.source, defaults: arguments.filter { $0.key.contains(".") }).diagnostics
            .filter { !known.contains($0) }
        if !missing.isEmpty { console.note(DiagnosticReport(source: file.source, diagnostics: missing).text) }
    }

    func perform(_ console: Console) -> CommandStatus {
        guard let file = CheckedFile.load(self.file, console: console) else { return .refused }
        guard file.source.bytes.count <= JobSubmission.sourceBytesLimit else {
            console.note(
                "error: can't submit '\(file.source.name)': it has \(file.source.bytes.count) bytes, and nodes take at most "
                    + "\(JobSubmission.sourceBytesLimit); let it read its data from files"
            )
            return .refused
        }
        let pairs = self.parameters.map { $0.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false) }
        let arguments = Dictionary(pairs.map { (String($0[0]), String($0[1])) }) { $1 }
        let problems = file.program.parameters.problems(with: arguments.keys, in: [file.source.name])
        guard problems.isEmpty else {
            for problem in problems { console.note("error: \(problem)") }
            return .refused
        }
        self.warn(of: file, arguments, console)
        var submission = SubmissionDocument(
            source: file.source.bytes,
            name: file.source.name,
            args: arguments,
            self.settings
        )
        submission.on = self.on
        submission.replace = self.replace
        submission.restarts = self.restarts.map { UInt32(clamping: $0) }
        submission.restartDelay = self.restartDelay.map { UInt32(clamping: $0.lowerBound) }
        submission.longestRestartDelay = self.restartDelay.map { UInt32(clamping: $0.upperBound) }
        submission.from = self.from
        guard let body = try? JSONEncoder().encode(submission) else { return .refused }  // Strings always encode.
        var quiet = self.options
        quiet.json = self.options.json && !self.wait
        switch quiet.ask(.post, "/v1/jobs", body: Array(body), as: JobDocument.self, console) {
        case .failure(let problem): return problem.status
        case .success(let job):
            for remark in job.remarks ?? [] { console.note("warning: \(remark)") }
            guard self.wait else {
                if !self.options.json { console.write(job.id) }
                console.flush()
                return self.waitForStart(of: job, file.program, console)
            }
            console.note("\(job.id) is submitted; Ctrl-C ends the waiting, not the job")
            return JobWait(id: job.id, options: self.options, console: console).run(hasAnswered: true)
        }
    }

    private func waitForStart(of job: JobDocument, _ program: Program, _ console: Console) -> CommandStatus {
        if let old = job.replacing {
            return HandoverWait(id: job.id, predecessor: old, options: self.options, console: console).run()
        }
        // A batch job has nothing to deploy, and may be queued for a long time.
        guard program.definesActors || !program.streamNames.isEmpty else { return .done }
        return DeploymentWait(id: job.id, options: self.options, console: console).run()
    }
}

/// `weir cancel ID`, which stops a job.
struct CancelCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "cancel",
        abstract: "Stop a job of a cluster.",
        discussion:
            "Of a batch job no output remains; streams leave a last checkpoint, from which weir submit --from goes on."
    )

    @Argument(help: "The job, as weir jobs lists it.", completion: JobCompletion.kind)
    var id: String

    @OptionGroup var options: ServerOptions

    func perform(_ console: Console) -> CommandStatus {
        switch self.options.ask(.delete, "/v1/jobs/\(self.id)", as: JobDocument.self, console) {
        case .failure(let problem): return problem.status
        case .success(let job):
            guard !self.options.json else { return .done }
            let stopping = "\(job.id) is stopping; weir job \(job.id) --wait waits for its end"
            console.write(job.hasEnded ? job.report.text : MarkedText(stopping))
            return .done
        }
    }
}

/// `weir results ID`, which prints the output of a job.
struct ResultsCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "results",
        abstract: "Print the output of a job that has ended.",
        discussion: "Any node can be asked: it finds the one that has the directory."
    )

    @Argument(help: "The job, as weir jobs lists it.", completion: JobCompletion.kind)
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
struct RescaleCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "rescale",
        abstract: "Let the streams of a job go on with more or fewer threads.",
        discussion: "Stops them behind a last checkpoint, and prints the id of the job that goes on from there."
    )

    @Argument(help: "The job, as weir jobs lists it.", completion: JobCompletion.kind)
    var id: String

    @Argument(help: "Threads, from 1 to 4096.")
    var parallelism: Int

    @OptionGroup var options: ServerOptions

    private static let seconds: Int64 = 90

    func validate() throws {
        guard (1...4_096).contains(self.parallelism) else {
            throw ValidationError("there must be from 1 to 4096 threads")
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
