internal import ConnectorKit
internal import Engine
internal import FluentSyntax
internal import JobPlan
internal import QueryExecution
internal import StreamingSQL
internal import WorkerService

/// A builder for the components of a stream.
///
/// It is used both by the process that manages the stream and by the worker processes that run its subtasks.
struct StreamAssembly {
    let connectors: StoreConnectors

    /// The default out-of-orderness bound for the records of a topic's partition, in milliseconds.
    static let unboundedDisorder: Int64 = 2_000

    /// Compiles the functions of a stream that reads the given sources.
    static func compile(
        _ plan: StreamPlan,
        parallelism: Int,
        memoryBytes: Int64,
        sources: StreamSources,
        order: TimeOrder?,
        options: RunOptions,
        external: (any StreamExtension)?,
        limits: MachineLimits
    ) throws(EvaluationError) -> CompiledStream {
        do {
            return try CompiledStream(
                plan,
                parallelism: parallelism,
                memoryBytes: memoryBytes,
                outOfOrdernessBound: sources.parts.contains { !$0.isBounded } ? Self.unboundedDisorder : 0,
                order: order,
                sourceOrders: order == nil ? Self.sourceOrders(of: plan, sources) : nil,
                tableBytes: options.tableBytes,
                kernelsEnabled: options.kernelsEnabled,
                external: external,
                limits: limits
            )
        } catch {
            throw EvaluationError(.host(message: error.diagnostic.message), at: error.diagnostic.range)
        }
    }

    /// Returns the content of `JobDescription.plan` for a dataflow with queries.
    ///
    /// The first planner generation is omitted, so that older workers can read the plan.
    static func workerPlan(hasCheckpoints: Bool, generation: Int) -> [UInt8] {
        [hasCheckpoints ? 1 : 0] + (generation > 1 ? [UInt8(generation)] : [])
    }

    static func generation(inWorkerPlan plan: [UInt8]) -> Int { Int(plan.dropFirst().first ?? 1) }

    /// Loads the lookups of a dataflow's queries, and returns a factory that creates their operators in one process.
    func operators(
        of queries: DataflowQueries?,
        _ description: JobDescription,
        limits: MachineLimits
    ) throws(EvaluationError) -> (any StreamExtension)? {
        guard let queries else { return nil }
        var environment = DataflowEnvironment(
            program: queries.program,
            connectors: DataflowEndpoints(connectors: self.connectors, warnings: limits.warnings),
            limits: limits,
            description: description,
            isDistributed: false
        )
        environment.views = self.connectors.views
        let hasCheckpoints = description.plan.first == 1
        do {
            return try queries.makeExtension(environment, StreamResources(description, hasCheckpoints: hasCheckpoints))
        } catch {
            throw EvaluationError(error.problems[0])
        }
    }

    /// Adds the format of the job to a source of followed files, which needs it to find the ends of records.
    private static func settings(of call: ConnectorCall, in format: RecordFormat) -> ConnectorSettings {
        let own: ConnectorSettings = call.settings(overwriting: false)
        guard call.traits.contains(.files), own.boolean("follow") == true, own.text("format") == nil else { return own }
        var options: [String: SettingValue] = own.options
        if format == .json { options["format"] = .string("json") }
        if case .csv(let dialect) = format {
            (options["format"], options["header"]) = (.string("csv"), .boolean(dialect.hasHeader))
            options["separator"] = dialect.separator.map { .string(String(Unicode.Scalar($0))) }
            options["quote"] = dialect.quotes.map { .boolean($0) }
        }
        return ConnectorSettings(name: own.name, arguments: own.arguments, options: options)
    }

    func sources(of stream: StreamDefinition, warnings: DataWarnings?) throws(EvaluationError) -> StreamSources {
        var parts: [StreamSources.Part] = []
        for (part, source) in stream.sources.enumerated() {
            do throws(ConnectorError) {
                let settings = Self.settings(of: source.call, in: stream.settings(ofPart: part).format)
                var made = try self.connectors.makeSource(settings).reportingLosses(to: warnings)
                made = made.capabilities.variants.streamed?() ?? made
                made = made.capabilities.variants.pipeStream?() ?? made
                if case .csv = stream.settings(ofPart: part).format {
                    let graph = StreamPlan(stream, options: PlanOptions(parallelism: 1)).graph
                    for owner in graph.sources where owner.parts.contains(part) {
                        made = InferringSource.wrapping(made, decodedBy: owner.decode)
                    }
                }
                parts.append(StreamSources.Part(name: source.name, source: made))
            } catch {
                throw EvaluationError(.host(message: error.message), at: source.call.range)
            }
        }
        return StreamSources(parts)
    }

    /// Returns the lookup tables of a batch job.
    ///
    /// `processCount` is the number of processes that share the job's memory budget.
    func tables(of job: CompiledJob, processCount: Int) throws(EvaluationError) -> JobTables? {
        let tables = try self.tables(job.tables, warnings: job.warnings)
        guard !tables.isEmpty else { return nil }
        return JobTables(tables, bytesLimit: job.graph.memory.lookupBytes / Int64(max(processCount, 1)))
    }

    /// Returns the sources from which the tables are read.
    func tables(
        _ calls: [ConnectorCall],
        warnings: DataWarnings? = nil,
        skipsErrors: Bool = false
    ) throws(EvaluationError) -> [TableSource] {
        var tables: [TableSource] = []
        for call in calls {
            guard call.name == TableDefinition.constructor else {
                tables.append(self.connectors.table(for: call))
                continue
            }
            do {
                let definition = try TableDefinition(call)
                var settings: ConnectorSettings = definition.source.settings(overwriting: false)
                // The last row of a key replaces the earlier ones.
                if definition.source.traits.contains(.messages) {
                    settings = settings.setting(CorrectionHeader.option, to: .boolean(true))
                }
                settings.isLookup = true
                let made = try self.connectors.makeSource(settings).reportingLosses(to: warnings)
                let source = InferringSource.wrapping(made, decodedBy: DecodeStep(format: definition.format))
                let isDatabase: Bool = made.capabilities.isDatabase
                tables.append(
                    TableSource(
                        definition,
                        source: source,
                        warnings: warnings,
                        isDatabase: isDatabase,
                        skipsErrors: skipsErrors
                    )
                )
            } catch let error as ConnectorError {
                throw EvaluationError(.host(message: error.message), at: call.range)
            } catch let error as JobDefinitionError {
                let text = error.problems.map(\.message).joined(separator: "; ")
                throw EvaluationError(.host(message: text), at: call.range)
            } catch {
                throw EvaluationError(.host(message: "\(error)"), at: call.range)
            }
        }
        return tables
    }
}
