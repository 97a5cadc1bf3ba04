internal import ConnectorKit
package import FluentSyntax
package import JobPlan
internal import Platform
package import QueryExecution
package import StreamingSQL
package import WireFormat
package import WorkerService

/// A job that a program defines.
package enum ProgramDefinition: Sendable {
    case job(JobDefinition)
    /// A stream, together with its queries if it is a `define-dataflow` form that contains queries.
    case stream(StreamDefinition, DataflowQueries? = nil)
    /// A `define-dataflow` that is a batch job.
    case dataflow(DataflowDefinition)

    /// Validates the evaluated options of a form.
    init(
        form: JobForm,
        values: [String: Constant],
        range: SourceRange,
        program: SourceFile,
        parameters: [String: String]
    ) throws(JobDefinitionError) {
        switch form.kind {
        case .mapReduce: self = .job(try JobDefinition(form: form, values: values, range: range))
        case .streamingJob, .streamProcessor:
            self = .stream(try StreamDefinition(form: form, values: values, range: range))
        case .dataflow:
            let dataflow = try DataflowDefinition(form: form, values: values, range: range)
            if dataflow.isStream {
                let (stream, queries) = try DataflowQueries.plan(dataflow, program: program, parameters: parameters)
                self = .stream(stream, queries)
            } else {
                self = .dataflow(dataflow)
            }
        }
    }

    var name: String {
        switch self {
        case .job(let job): job.name
        case .stream(let stream, _): stream.name
        case .dataflow(let dataflow): dataflow.name
        }
    }

    var range: SourceRange {
        switch self {
        case .job(let job): job.range
        case .stream(let stream, _): stream.range
        case .dataflow(let dataflow): dataflow.range
        }
    }

    /// The job's inputs, excluding tables.
    package var inputs: [ConnectorCall] {
        switch self {
        case .job(let job): [job.input]
        case .stream(let stream, let queries): stream.sources.map(\.call) + (queries?.lookupSources ?? [])
        case .dataflow(let dataflow): dataflow.sources.map(\.call)
        }
    }

    /// The directories to which the job writes its results.
    package var outputDirectories: [String] {
        switch self {
        case .job(let job): [job.output].compactMap(\.outputDirectory)
        case .stream(let stream, _) where stream.dataflow != nil:
            stream.settings.sides.compactMap(\.sink.outputDirectory)
        case .stream(let stream, _): [stream.output].compactMap { $0?.outputDirectory }
        case .dataflow(let dataflow): dataflow.sinkCalls.compactMap(\.outputDirectory)
        }
    }

    /// The option values.
    ///
    /// Together with the program's source, they are all that another process needs to run the job.
    var optionValues: [String: Constant] {
        switch self {
        case .job(let job): job.optionValues
        case .stream(let stream, _): stream.optionValues
        case .dataflow(let dataflow): dataflow.optionValues
        }
    }
}

extension ConnectorCall {
    /// The directory that the connector writes to, or nil if it does not write files.
    package var outputDirectory: String? {
        guard self.traits.contains(.files), case .string(let path) = self.arguments.first else { return nil }
        return LocalPath.resolved(String(decoding: path, as: UTF8.self), home: ProcessEnvironment.value("HOME"))
    }
}

/// A single job from a program, together with its option values as evaluated in the submitting process.
package struct SubmittedJob: Sendable {
    let name: String

    /// The option values, encoded by ``OptionValues``.
    let optionValues: [UInt8]

    /// Creates a submitted job, or returns nil if the name is empty, which means that the whole program was submitted.
    package init?(_ name: String, optionValues: [UInt8]) {
        guard !name.isEmpty else { return nil }
        self.name = name
        self.optionValues = optionValues
    }

    /// Encodes a definition.
    ///
    /// `lambdas` is the index of the program's lambdas.
    package init(_ definition: ProgramDefinition, _ lambdas: LambdaIndex) throws(MessageError) {
        self.name = definition.name
        self.optionValues = try OptionValues(lambdas).encode(definition.optionValues)
    }

    /// Returns this job's definition from the given program, which was checked in this process.
    package func definition(
        in program: Program,
        parameters: [String: String] = [:]
    ) throws(WorkerRefusal) -> ProgramDefinition {
        for form in program.forms {
            guard case .defineJob(let job) = form.kind, job.name == self.name else { continue }
            do {
                let values = try OptionValues(LambdaIndex(program)).decode(self.optionValues)
                return try ProgramDefinition(
                    form: job,
                    values: values,
                    range: form.range,
                    program: program.source,
                    parameters: parameters
                )
            } catch {
                throw WorkerRefusal(reason: "the options of \(job.name) cannot be read: \(error)")
            }
        }
        throw WorkerRefusal(reason: "the program defines no job \(self.name)")
    }
}

extension Program {
    /// Returns a warning for each job with parameters that has no plan, because no definition calls it.
    package func unplannedJobs(among plans: [ProgramPlan]) -> [Diagnostic] {
        let planned: [String] = plans.compactMap { plan in
            switch plan {
            case .job(let job): job.definition.name
            case .dataflow(let job): job.name
            case .stream: nil
            }
        }
        return self.forms.compactMap { form in
            guard case .defineJob(let job) = form.kind, job.parameters != nil, !planned.contains(job.name) else {
                return nil
            }
            return Diagnostic(
                .warning,
                "unplanned-job",
                "the job \(job.name) is omitted, because it has parameters and no definition calls it",
                help: "add (define example (\(job.name) argument…))",
                at: form.range
            )
        }
    }
}

/// The execution plan of a job that a program defines.
package enum ProgramPlan: Sendable {
    case job(PlannedJob)
    case stream(StreamPlan, DataflowQueries?)
    case dataflow(ExplainedJob)

    /// The parameters that the job reads but that have no value.
    var unsetParameters: [(name: String, range: SourceRange)] {
        switch self {
        case .job(let job): job.unsetParameters
        case .stream(let stream, _): stream.unsetParameters
        case .dataflow: []
        }
    }
}
