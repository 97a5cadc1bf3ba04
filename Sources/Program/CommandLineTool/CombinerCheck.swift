import ConnectorCatalog
import Engine
import FluentSyntax
import JobPlan
import ProgramRuntime
import StreamingSQL

/// A randomised test of the combiner functions in a program.
struct CombinerCheck: Sendable {
    let parameters: [ParameterDefinition]
    let seed: UInt64

    /// Evaluates the definitions of a valid program, and tests the combiner of each job.
    ///
    /// The result contains a report for each job, and an error for each counter-example or job that could not be
    /// evaluated.
    func findings(of program: Program, console: Console) -> Findings {
        var findings = Findings()
        switch self.plans(of: program, console: console) {
        case .failure(.refused(let diagnostics)): findings.diagnostics = diagnostics
        case .failure(.failed(let message)): findings.failure = message
        case .success(let plans):
            findings.diagnostics = program.unplannedJobs(among: plans)
            for case .job(let job) in plans {
                do {
                    let report = try self.report(on: job)
                    findings.reports.append(report)
                    if let diagnostic = report.diagnostic { findings.diagnostics.append(diagnostic) }
                } catch {
                    findings.diagnostics.append(error.diagnostic)
                }
            }
        }
        return findings
    }

    /// Plans the dataflows of a valid program, and returns any problems found, such as errors in their queries.
    ///
    /// No errors are reported if the program's definitions need a parameter or a running cluster, because it cannot
    /// then be planned.
    func dataflowProblems(of program: Program, console: Console) -> [Diagnostic] {
        let ranges = program.forms.compactMap { form -> SourceRange? in
            if case .defineJob(let job) = form.kind, job.kind == .dataflow { form.range } else { nil }
        }
        guard !ranges.isEmpty else { return [] }
        var problems: [Diagnostic] = []
        switch self.plans(of: program, console: console) {
        case .success(let plans): for case .stream(_, let queries?) in plans { problems += queries.warnings }
        case .failure(.refused(let errors)): problems = errors
        case .failure(.failed): break
        }
        // Ignore missing connector settings and parameters, because they may still be supplied at run time.
        let deferred = [EvaluationError.Code.unsetParameter(name: "").name, "unknown-parameter", "input", "output"]
        return problems.filter { problem in
            !deferred.contains(problem.code) && ranges.contains { ($0.start..<$0.end).contains(problem.range.start) }
        }
    }

    private func plans(of program: Program, console: Console) -> Result<[ProgramPlan], ProgramProblem> {
        var options = RunOptions()
        for parameter in self.parameters { options.parameters[parameter.name] = parameter.value }
        let observer = SilentObserver(console: console)
        let connectors = ConnectorCatalog(defaults: ConnectorDefaults.values(options.parameters))
        return LocalProgram(program, connectors: connectors, options: options, observer: observer)
            .plans()
    }

    /// The results of testing the combiners of a program.
    struct Findings: Sendable {
        var reports: [CombinerReport] = []
        var diagnostics: [Diagnostic] = []

        /// The error message if the definitions cannot be evaluated.
        var failure: String?
    }

    private func report(on job: PlannedJob) throws(CompilationError) -> CombinerReport {
        let name = job.definition.name
        // A builtin is left in the plan only if the reduce function does more than to repeat it.
        let tried: Closure? =
            switch job.combiner {
            case .closure(let closure)?: closure
            case .builtin(let builtin)? where builtin != .first && builtin != .last:
                Closure(calling: builtin, parameterCounts: 1...1, range: job.definition.range)
            default: nil
            }
        guard let combiner = tried, let reduce = job.wholeReduce, let map = job.map else {
            let outcome: CombinerReport.Outcome =
                switch job.definition.combiner {
                case .some(.builtin(let builtin)):
                    [.first, .last].contains(builtin) ? .arbitrary(builtin) : .known(builtin)
                default: .absent
                }
            return CombinerReport(job: name, range: job.definition.range, outcome: outcome, seed: self.seed)
        }
        var laws = try CombinerLaws(
            combiner: combiner,
            reduce: reduce,
            emitted: EmittedShapes(map, format: job.definition.format),
            seed: self.seed
        )
        let verdict = laws.verdict()
        return CombinerReport(job: name, range: combiner.lambda.range, outcome: .tried(verdict), seed: self.seed)
    }
}

extension PlannedJob {
    fileprivate var map: MapFunction? {
        for case .map(let function) in self.optimised.operators { return function }
        return nil
    }

    fileprivate var combiner: CombineFunction? {
        for case .combine(let function) in self.optimised.operators { return function }
        return nil
    }

    /// The reduce function that takes the key and the sequence of its values.
    fileprivate var wholeReduce: Closure? {
        for case .reduce(let function) in self.optimised.operators {
            switch function {
            case .general(let closure): return closure
            case .aggregates(let reduce): return reduce.whole
            }
        }
        return nil
    }
}
