import ArgumentParser
import Engine
import FluentSyntax
import JobPlan
import Platform
import QueryExecution
import WireFormat

/// `weir check JOB.fl…`, which reports errors and warnings in programs.
struct CheckCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Check a program for errors without running it.",
        discussion: """
            Prints every error and warning with its location, the source line and a hint. Exits with 0 if \
            there are no errors, and with 2 otherwise.

            With --combiner, it also tests lambda combiners with random values, and shows any values for \
            which combining changes the result. Numbers are compared to nine digits, so that rounding \
            errors are ignored.

            With --server, it prints whether each object in a file of SQL definitions would be created, \
            unchanged, altered in place, rebuilt or refused, and changes nothing. For a job, it prints which \
            state and positions 'weir submit --replace' would keep, what would start empty, and what is refused.

              weir check jobs/word-count/job.fl
              weir check jobs/*/job.fl --json
              weir check views.sql --server 127.0.0.1:8401
              weir check --combiner job.fl --seed 17
            """
    )

    @Argument(help: "The programs to check. '-' reads one from standard input.")
    var jobs: [String]

    @Flag(help: "Also test the combiners of the jobs.")
    var combiner = false

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("The random seed, to reproduce the values of an earlier run.", valueName: "n")
    )
    var seed: UInt64?

    @Option(
        name: .customShort("D", allowingJoined: true),
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp(
            "Set a parameter of the SQL statements, or of the jobs that --combiner evaluates.",
            valueName: "name=value"
        ),
        transform: ParameterDefinition.parse
    )
    var parameters: [ParameterDefinition] = []

    @Flag(
        help: ArgumentHelp(
            "Print all diagnostics as a JSON array. With --combiner, print an object that also contains the test "
                + "results."
        )
    )
    var json = false

    @Flag(help: "Do not print 'ok' for programs without errors.")
    var quiet = false

    @OptionGroup var query: QueryModeOption
    @OptionGroup var interpreter: PythonOption
    @OptionGroup var address: ServerAddress

    func validate() throws {
        try self.query.validate(for: self.jobs)
        guard self.seed == nil || self.combiner else {
            throw ValidationError("--seed has no effect without --combiner; add --combiner")
        }
        guard self.address.server == nil || self.jobs.count == 1 || self.jobs.allSatisfy(QueryFile.isSQL) else {
            throw ValidationError("--server checks either one job or files of SQL definitions")
        }
        try ParameterDefinition.checkUnique(self.parameters)
    }

    func perform(_ console: Console) -> CommandStatus {
        self.address.server == nil ? self.checkLocally(console) : self.checkOnServer(console)
    }

    private func checkLocally(_ console: Console) -> CommandStatus {
        var status = CommandStatus.done
        var diagnostics: [JSONValue] = []
        var combiners: [JSONValue] = []
        var read: ProgramParameters? = ProgramParameters(names: [], isComplete: true)
        // A 32-bit seed is enough to vary the runs, and is easy to type.
        let check = CombinerCheck(parameters: self.parameters, seed: self.seed ?? SystemEntropy().next() >> 32)
        for path in self.jobs {
            do {
                let main = try ProgramFile.read(path)
                if QueryFile.isSQL(path) {
                    let report = self.check(queries: main, console: console)
                    read = read?.merged(with: QueryFile.parameters(of: main))
                    diagnostics += report.json
                    if report.hasErrors { status = .refused }
                    continue
                }
                let (source, checked) = CheckedFile.bundleAndCheck(
                    main,
                    defaults: self.defaults,
                    parameters: self.values
                )
                var report = DiagnosticReport(source: source, diagnostics: checked.diagnostics)
                // If a program has errors, it is not known which parameters it reads.
                read = checked.program.flatMap { read?.merged(with: $0.parameters) }
                if let program = checked.program, !report.hasErrors {
                    var more = Self.refusals(of: program)
                    if more.isEmpty, !self.combiner { more = check.dataflowProblems(of: program, console: console) }
                    more += [program.submissionProblem(.warning)].compactMap(\.self)
                    report = DiagnosticReport(source: source, diagnostics: report.diagnostics + more)
                }
                var notes: [String] = []
                if self.combiner, let program = checked.program, !report.hasErrors {
                    let found = check.findings(of: program, console: console)
                    if let failure = found.failure {
                        console.note("error: \(failure)")
                        status = .refused
                        continue
                    }
                    report = DiagnosticReport(source: source, diagnostics: report.diagnostics + found.diagnostics)
                    combiners += found.reports.map { $0.json(source) }
                    notes = found.reports.compactMap(\.note)
                }
                diagnostics += report.json
                if report.hasErrors { status = .refused }
                self.show(report, notes: notes, console: console)
            } catch {
                console.note("error: \(error.message)")
                status = .refused
                read = nil
            }
        }
        let isSQL = self.jobs.allSatisfy(QueryFile.isSQL)
        for problem in read?.problems(with: self.parameters.map(\.name), in: self.jobs, isSQL: isSQL, console) ?? [] {
            console.note("error: \(problem)")
            status = .refused
        }
        if self.json { console.write(self.document(diagnostics, combiners).text) }
        return status
    }

    /// Checks SQL statements against their input files and prints the result.
    private func check(queries source: SourceFile, console: Console) -> DiagnosticReport {
        var options = QueryOptions(mode: self.query.mode)
        options.parameters = self.values
        let report = DiagnosticReport(
            QueryFile.session(options, console: console).checkWithoutServer(source),
            in: source
        )
        self.show(report, notes: [], console: console)
        return report
    }

    private var values: [String: String] { ParameterDefinition.values(self.parameters) }

    private var defaults: [String: String] { ConnectorDefaults.values(self.values) }

    /// Returns the errors that only the compiler detects, such as an invalid regular expression or a function that is
    /// too large.
    static func refusals(of program: Program) -> [Diagnostic] {
        var compiler = ProgramCompiler()
        do {
            _ = try compiler.add(program)
            return []
        } catch {
            return [error.diagnostic]
        }
    }

    private func document(_ diagnostics: [JSONValue], _ combiners: [JSONValue]) -> JSONValue {
        guard self.combiner else { return .array(diagnostics) }
        return .object([.init("diagnostics", .array(diagnostics)), .init("combiners", .array(combiners))])
    }

    private func show(_ report: DiagnosticReport, notes: [String], console: Console) {
        guard !self.json else { return }
        if !report.diagnostics.isEmpty { console.note(report.text) }
        guard !self.quiet else { return }
        for note in notes { console.note("\(report.source.name): \(note)") }
        if !report.hasErrors { console.note("\(report.source.name): ok") }
    }
}
