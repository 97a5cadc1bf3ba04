internal import NativeCode
package import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import DataService
internal import Engine
internal import EventualService
package import FluentSyntax
internal import JobPlan
internal import JobExecution
internal import MemoryShare
internal import Platform
internal import QueryExecution
internal import Storage
internal import StreamingSQL
package import WorkerService

/// The worker-side counterpart of a job that another process has submitted.
///
/// The job is sent as source text and evaluated options, and every worker checks and compiles it independently.
package struct WorkerProgram: Sendable {
    private let connectors: StoreConnectors
    private let checking: any ConnectorChecking & Sendable

    /// Creates the worker-side program.
    ///
    /// `checking` must be the checker that the program was originally checked with. The parent process's store is
    /// located through `nodeDirectory` or, if that is nil, through `parameters`.
    package init(
        connectors: any ConnectorResolver,
        checking: any ConnectorChecking & Sendable,
        nodeDirectory: String? = nil,
        parameters: [String: String] = [:]
    ) {
        let log = StoreRelay.parentStore(nodeDirectory: nodeDirectory, parameters: parameters)
        self.connectors = StoreConnectors(connectors, store: JobStore { log })
        self.checking = checking
    }

    /// Creates a job or stream from the given description.
    package func prepare(_ description: JobDescription) throws(WorkerRefusal) -> PreparedWork {
        let source = SourceFile(name: description.sourceName, bytes: description.source)
        guard let program = Frontend.check(source, connectors: self.checking).program else {
            throw WorkerRefusal(
                reason: "the program fails validation on this worker; use the same version of weir on all nodes"
            )
        }
        let job = SubmittedJob(description.jobName, optionValues: description.optionValues)
        guard let definition = try job?.definition(in: program, parameters: description.parameters) else {
            throw WorkerRefusal(reason: "no job was specified")
        }
        let explicitBytes =
            switch definition {
            case .job(let job): job.memoryBytes
            case .stream(let stream, _): stream.settings.memoryBytes
            case .dataflow(let dataflow): dataflow.settings.memoryBytes
            }
        if explicitBytes != nil { MemoryShare.fix() }
        do {
            return switch definition {
            case .job(let job): .job(try self.prepare(job, description, source))
            case .stream(let stream, let queries): .stream(try self.prepare(stream, queries, description, source))
            case .dataflow(let dataflow): .job(try self.prepare(dataflow, description, source))
            }
        } catch let error as WorkerRefusal {
            throw error
        } catch let error as CompilationError {
            throw WorkerRefusal(reason: error.diagnostic.message)
        } catch let error as ConnectorError {
            throw WorkerRefusal(reason: error.message)
        } catch let error as EvaluationError {
            throw WorkerRefusal(reason: error.code.message)
        } catch {
            throw WorkerRefusal(reason: "\(error)")
        }
    }

    private func prepare(
        _ definition: JobDefinition,
        _ description: JobDescription,
        _ source: SourceFile
    ) throws -> PreparedJob {
        let planned = PlannedJob(definition, options: PlanOptions(description))
        let output = try JoinedSink(definition.output, by: description.sinkTickets[0], self.connectors)
        var deadLetters: JoinedSink?
        if case .deadLetter(let call) = definition.onError {
            deadLetters = try JoinedSink(call, by: description.sinkTickets[BatchWork.deadLetterSink], self.connectors)
        }
        let input = try self.connectors.makeSource(definition.input.settings(overwriting: false))
        let job = try CompiledJob(planned.graph, limits: MachineLimits(description), source: source)
        let typed = InferringSource.wrapping(input.reportingLosses(to: job.warnings), decodedBy: job.decode)
        let text = FailureText(source: source, sight: RecordExcerpt([typed]))
        typed.capabilities.inference?.adoptEvidence(of: description)
        var endpoints = WorkerEndpoints(
            source: typed,
            sink: output.sink,
            deadLetters: deadLetters?.sink,
            spill: DiskSpillStore(disk: LocalDisk(), directory: description.spillDirectory)
        )
        endpoints.tables = try StreamAssembly(connectors: self.connectors).tables(
            of: job,
            processCount: description.parallelism / max(description.threadCount, 1)
        )
        var prepared = PreparedJob(
            job: job,
            endpoints: endpoints,
            outputs: description.makeOutputStore(),
            threadCount: description.threadCount,
            recordBytesLimit: description.recordMemoryBytes,
            failure: { text.failure(of: $0) }
        )
        if output.isElsewhere { prepared.relayedSinks.insert(0) }
        if deadLetters?.isElsewhere == true { prepared.relayedSinks.insert(BatchWork.deadLetterSink) }
        return prepared
    }

    private func prepare(
        _ definition: DataflowDefinition,
        _ description: JobDescription,
        _ source: SourceFile
    ) throws -> PreparedJob {
        let limits = MachineLimits(description)
        let environment = DataflowEnvironment(
            program: source,
            connectors: DataflowEndpoints(
                connectors: self.connectors,
                warnings: limits.warnings,
                dropsKeys: definition.dropsKeys
            ),
            limits: limits,
            description: description,
            isDistributed: true
        )
        return try PlannedDataflow.prepare(definition, in: environment, description: description)
    }

    private func prepare(
        _ definition: StreamDefinition,
        _ queries: DataflowQueries?,
        _ description: JobDescription,
        _ source: SourceFile
    ) throws -> PreparedStream {
        let generation = StreamAssembly.generation(inWorkerPlan: description.plan)
        let (definition, queries) = try queries?.replanned(generation: generation) ?? (definition, queries)
        guard queries?.generation ?? generation == generation else {
            throw WorkerRefusal(reason: "a newer version planned the stream; use the same version of Weir on all nodes")
        }
        let assembly = StreamAssembly(connectors: self.connectors)
        let limits = MachineLimits(description)
        let sources = try assembly.sources(of: definition, warnings: limits.warnings)
        var options = RunOptions()
        options.tableBytes = description.tableBytes
        options.kernelsEnabled = description.kernelsEnabled
        let plan = StreamPlan(definition, options: PlanOptions(description))
        let stream = try StreamAssembly.compile(
            plan,
            parallelism: min(description.parallelism, CompiledStream.keyGroupCount),
            memoryBytes: description.memoryBytes,
            sources: sources,
            order: StreamAssembly.order(of: plan, sources, allowsRestart: false),
            options: options,
            external: try assembly.operators(of: queries, description, limits: limits),
            limits: limits
        )
        let tables = try assembly.tables(stream.tables, warnings: limits.warnings, skipsErrors: stream.skipsErrors)
        // Remove the files left by workers that were killed earlier.
        if stream.keepsKeys { LocalScratchSpace().removeLeftovers(in: description.spillDirectory) }
        var prepared = PreparedStream(
            stream: stream,
            sources: sources,
            tables: try TableSource.read(
                tables,
                bytesLimit: stream.tableBytesLimit,
                for: sources.areBounded ? .boundedStream : .following
            ),
            spill: DiskSpillStore(disk: LocalDisk(), directory: description.spillDirectory),
            cold: RocksTier(scratch: LocalScratchSpace(), directory: description.spillDirectory),
            failure: { FailureText(source: source, sight: RecordExcerpt(sources.parts.map(\.source))).failure(of: $0) }
        )
        prepared.output = WorkerSinks(scratchDirectory: description.spillDirectory) {
            [connectors] name throws(ConnectorError) in
            try definition.call(of: name).map { call throws(ConnectorError) in
                try connectors.makeStreamSink(call.settings(overwriting: false))
            }
        }
        return prepared
    }
}

/// A worker's handle to a sink that the job's manager owns.
private struct JoinedSink {
    let sink: any Sink

    /// Whether only the manager can write to the sink.
    let isElsewhere: Bool

    /// Creates the handle.
    ///
    /// `ticket` is nil if only the manager can ever write to the sink.
    init(
        _ call: ConnectorCall,
        by ticket: String?,
        _ connectors: any ConnectorResolver
    ) throws(ConnectorError) {
        let sink = try connectors.makeSink(call.settings(overwriting: false))
        let joined = try ticket.flatMap { ticket throws(ConnectorError) in try sink.joined(by: ticket) }
        self.sink = joined ?? sink
        self.isElsewhere = joined == nil
    }
}

extension PlanOptions {
    fileprivate init(_ description: JobDescription) {
        self.init(
            parallelism: description.parallelism,
            memoryBytes: description.memoryBytes,
            tableBytes: description.tableBytes,
            kernelsEnabled: description.kernelsEnabled,
            parameters: description.parameters
        )
    }
}

extension MachineLimits {
    fileprivate init(_ description: JobDescription) {
        self.init(steps: description.recordSteps, memoryBytes: description.recordMemoryBytes)
        self.warnings = DataWarnings()
        self.nativeCode = NativeCompiler.source(recordBytes: self.memoryBytes)
        self.timeZones = TimeZones(data: description.timeZones)
        self.jobData = JobDataAccess { .success(RemoteEventualStore.ofParent) }
    }
}
