internal import NativeCode
import ArgumentParser
import ConnectorCatalog
import FluentSyntax
import JobPlan
import JobsCore
import ProgramRuntime
import StreamingSQL
import QueryExecution
import WireFormat

/// `weir explain JOB.fl`, which shows the plans of a program's jobs.
struct ExplainCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract: "Show how a program's jobs will be run, and why.",
        discussion: """
            For each job, shows the logical plan, the optimised plan, which rewrites were or were not applied \
            and why, and the stages with their memory budgets.

              weir explain jobs/word-count/job.fl
              weir explain jobs/word-count/job.fl --dot | dot -Tsvg > plan.svg

            Exits with 0 on success, 1 if evaluating a definition fails, and 2 if the command line or the \
            program is invalid.
            """
    )

    @OptionGroup var program: ProgramOptions

    @Flag(help: "Print a JSON array with an object for each job.")
    var json = false

    @Flag(help: "Print a Graphviz graph for each job.")
    var dot = false

    @Option(help: ArgumentHelp("Show the plan for this many worker processes, as on a cluster.", valueName: "n"))
    var workers: Int?

    @OptionGroup var query: QueryModeOption

    private var runOptions: RunOptions {
        var options = self.program.runOptions
        options.settings.workerCount = self.workers
        return options
    }

    func validate() throws {
        guard (1...RunSettings.parallelismLimit).contains(self.workers ?? 1) else {
            throw ValidationError("--workers must be from 1 to \(RunSettings.parallelismLimit)")
        }
        try self.query.validate(for: [self.program.job])
        guard !self.json || !self.dot else { throw ValidationError("--json and --dot cannot be used together") }
    }

    func perform(_ console: Console) -> CommandStatus {
        if QueryFile.isSQL(self.program.job) { return self.explainQueries(console) }
        guard let checked = self.program.load(console) else { return .refused }
        let options = self.runOptions
        if let problem = checked.program.submissionProblem(.warning) {
            console.note(DiagnosticReport(source: checked.source, diagnostics: [problem]).text)
        }
        let local = LocalProgram(
            checked.program,
            connectors: ConnectorCatalog(defaults: ConnectorDefaults.values(self.program.runOptions.parameters)),
            options: options,
            observer: SilentObserver(console: console)
        )
        switch local.plans() {
        case .success(let plans):
            for warning in checked.program.unplannedJobs(among: plans) {
                console.note(DiagnosticReport(source: checked.source, diagnostics: [warning]).text)
            }
            let text = self.text(of: plans, source: checked.source)
            console.write(text: self.json ? text : PlainText.lines(text))
            if let problem = NativeCompiler.problem {
                console.note("note: hot loops are interpreted, because \(problem)")
            }
            return .done
        case .failure(.refused(let diagnostics)):
            console.note(DiagnosticReport(source: checked.source, diagnostics: diagnostics).text)
            return .refused
        case .failure(.failed(let message)):
            console.note("error: \(message)")
            return .failed
        }
    }

    private func explainQueries(_ console: Console) -> CommandStatus {
        let options = QueryOptions(self.runOptions, mode: self.query.mode)
        guard let source = QueryFile.read(self.program.job, console: console),
            QueryFile.uses(options.parameters.keys, in: [source], console: console)
        else { return .refused }
        let findings = QueryFile.session(options, console: console).check(source)
        let report = DiagnosticReport(findings, in: source)
        if !report.diagnostics.isEmpty { console.note(report.text) }
        if let failure = findings.failure { return failure.isRefusal ? .refused : .failed }
        let (plans, streams) = (findings.plans, findings.streams)
        let texts = (plans.map(\.text) + streams.map(\.text)).map(PlainText.lines)
        if self.json {
            console.write(JSONValue.array(plans.map(\.json) + streams.map(\.json)).indentedText)
        } else if self.dot {
            console.write(text: PlainText.lines((plans.map(\.dot) + streams.map(\.dot)).joined()))
        } else {
            console.write(text: texts.isEmpty ? "the file has no queries" : texts.joined(separator: "\n"))
        }
        return .done
    }

    private func text(of plans: [ProgramPlan], source: SourceFile) -> String {
        if self.json { return JSONValue.array(plans.map { $0.json(source) }).indentedText + "\n" }
        if self.dot { return plans.map { $0.dot(source) }.joined() }
        return plans.isEmpty
            ? "the program defines no jobs\n" : plans.map { $0.text(source) }.joined(separator: "\n")
    }
}

extension ProgramPlan {
    fileprivate func text(_ source: SourceFile) -> String {
        switch self {
        case .job(let job): PlanExplanation(job, source: source).text
        case .stream(let plan, let queries):
            StreamExplanation(plan, source: source, labels: queries?.labels ?? [:]).text
        case .dataflow(let job): job.text
        }
    }

    fileprivate func json(_ source: SourceFile) -> JSONValue {
        switch self {
        case .job(let job): PlanExplanation(job, source: source).json
        case .stream(let plan, let queries):
            StreamExplanation(plan, source: source, labels: queries?.labels ?? [:]).json
        case .dataflow(let job): job.json
        }
    }

    fileprivate func dot(_ source: SourceFile) -> String {
        switch self {
        case .job(let job): PlanExplanation(job, source: source).dot
        case .stream(let plan, let queries): StreamExplanation(plan, source: source, labels: queries?.labels ?? [:]).dot
        case .dataflow(let job): job.dot
        }
    }
}
