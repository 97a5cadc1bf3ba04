package import Columns
internal import ConnectorKit
internal import Engine
package import FluentSyntax
internal import JobExecution
package import JobPlan
internal import JobsCore
internal import QueryPlan
package import WorkerService

/// A batch dataflow that has been planned as query stages.
package struct PlannedDataflow {
    private let name: String
    private var query: PlannedQuery
    private let facts: DataflowFacts
    private let errors: ErrorPlaces

    /// Plans a dataflow in the job manager's process.
    ///
    /// Source files are listed but not read, and sinks are not opened.
    package static func plan(
        _ definition: DataflowDefinition,
        in environment: DataflowEnvironment
    ) -> Result<PlannedDataflow, DataflowRefusal> {
        self.plan(definition, in: environment, facts: nil)
    }

    private static func plan(
        _ definition: DataflowDefinition,
        in environment: DataflowEnvironment,
        facts known: DataflowFacts?
    ) -> Result<PlannedDataflow, DataflowRefusal> {
        DeepStack.run {
            var errors = ErrorPlaces(program: environment.program, range: definition.range)
            do throws(QueryError) {
                var facts: DataflowFacts
                if let known { facts = known } else { facts = try DataflowFacts(definition, environment) }
                let lowering = DataflowLowering(definition, environment, facts: facts)
                let outcome = Result { () throws(QueryError) in try lowering.lower() }
                errors.queries = lowering.queries
                try outcome.get()
                let query = try Self.query(of: lowering)
                facts.descriptions = lowering.resolver.descriptions
                facts.digest = WorkerPlan.digest(of: query.graph)
                return .success(PlannedDataflow(name: definition.name, query: query, facts: facts, errors: errors))
            } catch {
                return .failure(DataflowRefusal(diagnostic: errors.diagnostic(error)))
            }
        }
    }

    private static func query(of lowering: DataflowLowering) throws(QueryError) -> PlannedQuery {
        let environment = lowering.environment
        let (limits, program) = (environment.limits, environment.program)
        try self.checkSinks(lowering.roots, settings: lowering.definition.settings)
        let destinations = try lowering.roots.map { root throws(QueryError) -> QueryDestination in
            let sink: any Sink
            do throws(ConnectorError) {
                sink = try environment.connectors.makeSink(root.call.following(lowering.definition.settings.onError))
            } catch {
                throw QueryError("output", error.message, in: root.call.range)
            }
            let content = root.format.map { RecordLineWriter(format: $0, limits: limits).content } ?? .json
            return .sink(sink, content: content) { [format = root.format, name = root.call.layoutName] _ in
                RecordEncoder(
                    format.map { RecordLineWriter(format: $0, limits: limits, sink: name) },
                    source: program,
                    emptyPart: format.map { PairFormatter.emptyPart(in: $0) } ?? []
                )
            }
        }
        let roots = lowering.roots.map { ($0.plan, $0.format == nil || $0.call.traits.contains(.console)) }
        var options = environment.resources.planning
        options.orderedSinks = Set(lowering.roots.indices.filter { lowering.roots[$0].call.traits.contains(.files) })
        let warnings: DataWarnings? = limits.warnings
        lowering.identifiers.nullTimes.deliver { warnings?.report($0, about: $0) }
        var graph = try QueryPlanner.plan(roots, identifiers: lowering.identifiers, options: options)
        (graph.isRepeatable, graph.weighsKeyFilters) = (graph.isRepeatable && lowering.areScansRepeatable, false)
        return PlannedQuery(
            graph: graph,
            destinations: destinations,
            resources: environment.resources,
            warnings: warnings
        )
    }

    private static func checkSinks(
        _ roots: [DataflowLowering.Root],
        settings: StreamDefinition.Settings
    ) throws(QueryError) {
        if let call = settings.late ?? settings.alerts {
            let message =
                "the option :\(settings.late == nil ? "alerts" : "late") applies only to streams, but this dataflow is "
                + "a batch job"
            throw QueryError("unsupported", message, help: "remove the option", in: call.range)
        }
        var paths: [[Substring]] = []
        for root in roots {
            let call = root.call
            if case .stored = root.format, !call.hasMessages {
                let help = "write the output to files, and then load them with define-mapreduce"
                throw QueryError(
                    "unsupported",
                    "a batch dataflow cannot write to \(call.name)",
                    help: help,
                    in: call.range
                )
            }
            guard !call.options.contains(where: { $0.name == "sorted" && $0.value == .boolean(true) }) else {
                let help = "end the flow with (sort KEY)"
                throw QueryError(
                    "unsupported",
                    "the sink of a dataflow does not support :sorted",
                    help: help,
                    in: call.range
                )
            }
            guard call.traits.contains(.files), let text = call.arguments.first?.optionText else { continue }
            let path = (text.hasPrefix("/") ? ["/"] : ["."]) + text.split(separator: "/").filter { $0 != "." }
            guard !paths.contains(where: { $0.starts(with: path) || path.starts(with: $0) }) else {
                let message = "the directory \(text) overlaps another sink's directory"
                throw QueryError("duplicate-name", message, help: "give each sink its own directory", in: call.range)
            }
            paths.append(path)
        }
    }

    package var explained: ExplainedJob { ExplainedJob(name: self.name, graph: self.query.graph, kind: "dataflow") }

    /// Creates the job, which can be run only once.
    package func makeJob() -> QueryJob {
        self.query.makeJob(name: self.name) { [errors] in JobFailure($0, message: errors.text($0)) }
    }

    /// The content of `JobDescription.plan`, from which a worker derives the same plan.
    package var workerPlan: [UInt8] { self.facts.encoded }

    /// Plans a dataflow in a worker process, and checks that the plan matches the manager's.
    package static func prepare(
        _ definition: DataflowDefinition,
        in environment: DataflowEnvironment,
        description: JobDescription
    ) throws(WorkerRefusal) -> PreparedJob {
        let different = WorkerRefusal(
            reason: "this worker computed a different plan for \(definition.name); use the same version of Weir on all "
                + "nodes"
        )
        guard let facts = try? DataflowFacts(description.plan) else { throw different }
        var planned: PlannedDataflow
        do { planned = try self.plan(definition, in: environment, facts: facts).get() } catch {
            throw WorkerRefusal(reason: error.diagnostic.message)
        }
        guard planned.facts.digest == facts.digest else { throw different }
        do {
            let relayed = try WorkerQuery.joinSinks(of: &planned.query, tickets: description.sinkTickets)
            return WorkerQuery.prepared(planned.makeJob(), description, relayedSinks: relayed)
        } catch {
            throw WorkerRefusal(reason: error.message)
        }
    }
}

/// The reason why a batch dataflow cannot be planned.
package struct DataflowRefusal: Error {
    package let diagnostic: Diagnostic
}

/// The information that is needed to report a query error at its position in the program.
package struct ErrorPlaces: Sendable {
    let program: SourceFile

    /// The source range of the whole dataflow form.
    let range: SourceRange
    var queries = EmbeddedQueries()

    package func diagnostic(_ error: QueryError, _ severity: Diagnostic.Severity = .error) -> Diagnostic {
        let range = error.range.map { self.queries.place(of: $0, in: self.program) } ?? self.range
        return Diagnostic(severity, error.code, error.message, help: error.help, at: range)
    }

    package func text(_ error: QueryError) -> String {
        error.range == nil ? error.description : DiagnosticRenderer(source: self.program).text(self.diagnostic(error))
    }
}
