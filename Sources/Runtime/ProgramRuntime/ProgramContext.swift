internal import NativeCode
internal import ClusterCore
internal import ClusterService
package import ConnectorKit
internal import CoreTypes
internal import DataService
internal import Engine
internal import Environment
package import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import Locks
internal import MemoryShare
internal import Platform
internal import QueryExecution
internal import Storage
internal import Telemetry
internal import WorkerService

/// The state that all parts of a running program share.
final class ProgramContext: Sendable {
    let program: Program
    let options: RunOptions
    let catalog: any ConnectorResolver
    let observer: any RunObserver
    let membership: ProgramMembership
    let data: ProgramStorage
    let actors: ProgramActors
    let services = ProgramServing()
    let jobStore: JobStore

    /// The time zone rules, which are the same for all jobs of the program wherever they run.
    let timeZones: TimeZones

    /// The log of the node that `cluster:join` starts, whose event loop must not wait for the output.
    let nodeLog: LogQueue
    let jobs = SubmittedJobs()
    let batchRuns = Mutex(BatchRuns())

    /// The index of the program's lambdas, built on first use.
    private let lambdas = Mutex<LambdaIndex?>(nil)
    private let isCancelled = Atomic<Bool>(false)

    /// Whether the journal of an earlier run has calls that this run has not replayed.
    let hasCallsToReplay = Mutex<Bool>(false)

    init(
        program: Program,
        options: RunOptions,
        connectors: any ConnectorResolver,
        observer: any RunObserver
    ) {
        self.program = program
        var options = options
        if program.mayRepeatBatchJobs, options.only == nil || options.streamFeed != nil {
            options.streaming.batches = BatchRecorder(
                streams: program.streamNames,
                options.streaming,
                hasRounds: !program.jobsWithParameters.isEmpty
            )
        }
        self.options = options
        self.catalog = connectors
        self.observer = observer
        self.nodeLog = LogQueue { observer.log(.info, String(decoding: $0.dropLast(), as: UTF8.self)) }
        self.membership = ProgramMembership(options.access)
        self.data = ProgramStorage(options, journal: LocalJournal(program, options)) { observer.log(.warning, $0) }
        self.jobStore = JobStore(self.data, self.membership, options)
        self.actors = ProgramActors(sourceName: program.source.name)
        self.timeZones = ProgramTimeZones.load(for: program, parameters: options.parameters)
    }

    var source: SourceFile { self.program.source }

    var keepsData: Bool { self.program.keepsData }

    var isJournaled: Bool { self.program.isJournaled }

    var mayUseEventual: Bool { self.program.mayUseEventual }

    var lambdaIndex: LambdaIndex {
        self.lambdas.withLock { lambdas in
            let known = lambdas ?? LambdaIndex(self.program)
            lambdas = known
            return known
        }
    }

    /// Whether the program is simulated, in which case it must have no external effects.
    var isSimulated: Bool {
        if case .simulated = self.options.actors { true } else { false }
    }

    var hasSubmitted: Bool { !self.jobs.all.isEmpty }

    var hasRunningJobs: Bool { self.jobs.all.contains { !$0.hasEnded } }

    var wasCancelled: Bool { self.isCancelled.load(ordering: .acquiring) || !self.options.isWanted() }

    /// Stops the running jobs and any that are submitted later.
    func cancel() {
        self.isCancelled.store(true, ordering: .releasing)
        for job in self.jobs.all { job.cancel() }
    }

    /// Waits for all jobs, and returns the first one that did not finish successfully, if any.
    func waitForAll() -> JobSummary? {
        let summaries = self.jobs.all.map { $0.wait() }
        return summaries.first { $0.state != .finished }
    }

    func plan(_ definition: ProgramDefinition) throws(DataflowRefusal) -> ProgramPlan {
        switch definition {
        case .job(let job): .job(self.plan(job))
        case .stream(let stream, let queries): .stream(self.plan(stream), queries)
        case .dataflow(let dataflow):
            .dataflow(try self.plan(dataflow, limits: self.recordLimits(of: dataflow)).get().explained)
        }
    }

    func plan(_ definition: JobDefinition) -> PlannedJob {
        PlannedJob(definition, options: self.planOptions(memoryBytes: definition.memoryBytes, self.batchScale))
    }

    func plan(_ definition: StreamDefinition) -> StreamPlan {
        StreamPlan(
            definition,
            options: self.planOptions(memoryBytes: definition.settings.memoryBytes, self.streamScale)
        )
    }

    private func planOptions(memoryBytes: Int64?, _ scale: JobScale) -> PlanOptions {
        PlanOptions(
            parallelism: scale.threadCount,
            memoryBytes: scale.memoryBytes(memoryBytes),
            tableBytes: self.options.tableBytes,
            kernelsEnabled: self.options.kernelsEnabled,
            parameters: self.options.parameters
        )
    }

    var batchScale: JobScale { JobScale(batchJobsOf: self.options) }
    var streamScale: JobScale { JobScale(streamsOf: self.options) }

    /// Returns the resource limits for processing one record of a job.
    ///
    /// The limits leave enough memory for all threads to process a large record at the same time.
    func recordLimits(memoryBytes: Int64, _ scale: JobScale) -> MachineLimits {
        let part = max(Int(memoryBytes) / (4 * scale.threadCount), Self.recordMemoryMinimum)
        let standard = min(MachineLimits().memoryBytes, part)
        var limits = self.machineLimits(memoryBytes: standard)
        limits.jobData = self.jobDataAccess()
        limits.warnings = DataWarnings()
        limits.nativeCode = NativeCompiler.source(recordBytes: limits.memoryBytes)
        return limits
    }

    /// Returns the limits and time zones for a virtual machine that runs the program's functions.
    func machineLimits(memoryBytes: Int) -> MachineLimits {
        var limits = MachineLimits(
            steps: self.options.recordSteps,
            memoryBytes: self.options.recordMemoryBytes ?? memoryBytes
        )
        limits.timeZones = self.timeZones
        return limits
    }

    /// The lower bound on the default per-record memory limit.
    ///
    /// An explicit limit may be lower.
    private static let recordMemoryMinimum = 40 << 20

    /// Submits a job to the program's cluster.
    func submit(_ definition: ProgramDefinition, at range: SourceRange) throws(EvaluationError) -> ClusterJob {
        guard let access = self.membership.access else {
            throw EvaluationError(
                .host(message: "this program is not connected to a cluster that can run its jobs"),
                at: range
            )
        }
        let program: JobSubmission
        do {
            program = try JobSubmission(SubmittedJob(definition, self.lambdaIndex), self.source, self.options)
        } catch {
            throw EvaluationError(.host(message: "\(definition.name) cannot be sent to a cluster: \(error)"), at: range)
        }
        let isStream = if case .stream = definition { true } else { false }
        do {
            return try ClusterJob(program, name: definition.name, isStream: isStream, access: access)
        } catch {
            throw EvaluationError(.host(message: "\(error)"), at: range)
        }
    }

    /// Plans and compiles a batch job.
    ///
    /// `earlier` lists the jobs that the program submitted before this one.
    func makeDriver(
        _ definition: JobDefinition,
        id: JobID,
        after earlier: [RunningJob],
        at range: SourceRange
    ) throws(EvaluationError) -> any JobDriver {
        let planned = self.plan(definition)
        if let unset = planned.unsetParameters.first {
            throw EvaluationError(.unsetParameter(name: unset.name), at: unset.range)
        }
        let limits = self.recordLimits(memoryBytes: planned.graph.memory.limitBytes, self.batchScale)
        let compiled = try self.compile(planned, limits)
        return try self.makeJob(compiled, definition, id: id, after: earlier, limits: limits, at: range)
    }

    func compile(_ planned: PlannedJob, _ limits: MachineLimits) throws(EvaluationError) -> CompiledJob {
        do {
            return try CompiledJob(planned.graph, limits: limits, source: self.source)
        } catch {
            throw EvaluationError(.host(message: error.diagnostic.message), at: error.diagnostic.range)
        }
    }

    /// Creates the driver that runs a compiled job, either in this process or in several worker processes.
    private func makeJob(
        _ compiled: CompiledJob,
        _ definition: JobDefinition,
        id: JobID,
        after earlier: [RunningJob],
        limits: MachineLimits,
        at range: SourceRange
    ) throws(EvaluationError) -> any JobDriver {
        var endpoints = try self.endpoints(of: definition)
        endpoints = endpoints.reading(endpoints.source.reportingLosses(to: compiled.warnings))
        endpoints.tables = try StreamAssembly(connectors: self.connectors).tables(of: compiled, processCount: 1)
        let note = self.warning(ofJob: definition.name)
        compiled.warnings?.deliver(to: note)
        let scale = self.batchScale
        guard let processCount = scale.workerCount else {
            return LocalJob(
                id: id,
                job: compiled,
                endpoints: endpoints.reading(self.inferring(endpoints.source, definition, compiled)),
                source: self.source,
                threadCount: scale.threadCount,
                trace: self.options.trace,
                note: note
            )
        }
        let settings = self.settings(
            workerCount: processCount,
            [endpoints.sink, endpoints.deadLetters].compactMap(\.self)
        )
        var description = try self.description(
            of: .job(definition),
            memoryBytes: compiled.graph.memory.limitBytes,
            limits: limits,
            at: range
        )
        if scale.cluster != nil { description.spaceMilliseconds = ClusterRunOptions.spaceMilliseconds }
        // A later job may read an earlier job's output, which can differ when the program runs again, so the later job
        // must not reuse stored outputs.
        if !earlier.isEmpty { description.outputKey = self.uuid() }
        return DistributedJob(
            id: id,
            job: compiled,
            endpoints: endpoints.reading(self.inferring(endpoints.source, definition, compiled)),
            description: description,
            settings: settings,
            launcher: scale.cluster?.launcher.reportingAllExits
                ?? ChildWorkerLauncher(scratchDirectory: self.spillDirectory),
            trace: self.options.trace,
            note: note
        )
    }

    func settings(workerCount: Int, _ sinks: [any Sink]) -> DistributedJob.Settings {
        .init(workerCount: workerCount, cluster: self.batchScale.cluster, sinks: sinks, directory: self.spillDirectory)
    }

    private func inferring(
        _ source: any Source,
        _ definition: JobDefinition,
        _ compiled: CompiledJob
    ) -> any Source {
        let call = definition.input.settings(overwriting: false)
        return InferringSource.wrapping(
            source,
            spread: FilePatterns(call).flatMap { self.batchScale.cluster?.files?.scanner(of: $0) },
            of: call,
            decodedBy: compiled.decode,
            threadCount: self.options.batchCluster == nil ? self.batchScale.threadCount : Processors.count
        )
    }

    /// Returns the description of a job that is sent to worker processes.
    func description(
        of definition: ProgramDefinition,
        memoryBytes: Int64,
        limits: MachineLimits,
        at range: SourceRange
    ) throws(EvaluationError) -> JobDescription {
        try definition.checkHasNoPipe()
        var description = JobDescription()
        description.sourceName = self.source.name
        description.source = self.source.bytes
        description.jobName = definition.name
        do {
            description.optionValues = try SubmittedJob(definition, self.lambdaIndex).optionValues
        } catch {
            let message =
                "job \(definition.name) cannot be sent to worker processes: \(error); run it without --processes"
            throw EvaluationError(.host(message: message), at: range)
        }
        description.parameters = try self.workerParameters(at: range)
        description.timeZones = self.timeZones.data
        let scale = if case .stream = definition { self.streamScale } else { self.batchScale }
        self.describeResources(in: &description, memoryBytes: memoryBytes, limits: limits, scale)
        return description
    }

    /// Sets the threads, the limits and the directory that each process of a job uses.
    func describeResources(
        in description: inout JobDescription,
        memoryBytes: Int64,
        limits: MachineLimits,
        _ scale: JobScale
    ) {
        description.parallelism = scale.threadCount
        description.memoryBytes = memoryBytes
        description.tableBytes = self.options.tableBytes
        description.kernelsEnabled = self.options.kernelsEnabled
        description.recordSteps = limits.steps
        description.recordMemoryBytes = limits.memoryBytes
        let processCount = scale.workerCount ?? 1
        description.threadCount = (scale.threadCount + processCount - 1) / processCount
        description.spillDirectory = self.spillDirectory
        description.adapts = scale.cluster?.isMixed != true
    }

    func endpoints(of definition: JobDefinition) throws(EvaluationError) -> WorkerEndpoints {
        var deadLetters: (any Sink)?
        if case .deadLetter(let call) = definition.onError { deadLetters = try self.sink(call) }
        do {
            let input = definition.input
            return WorkerEndpoints(
                source: try self.connectors.makeSource(input.settings(overwriting: false)),
                sink: try self.sink(definition.output.following(definition.onError)),
                deadLetters: deadLetters,
                spill: self.makeSpillStore()
            )
        } catch let error as ConnectorError {
            throw EvaluationError(.host(message: error.message), at: definition.input.range)
        } catch let error as EvaluationError {
            throw error
        } catch {
            throw EvaluationError(.host(message: "\(error)"), at: definition.input.range)
        }
    }

    private func sink(_ call: ConnectorCall) throws(EvaluationError) -> any Sink {
        do {
            let isOwn = call.outputDirectory.map { JobOutput(directory: $0).isOf(self.ownOutputs) } ?? false
            return try self.connectors.makeSink(
                call.settings(overwriting: self.overwrites(call) || isOwn)
            )
        } catch {
            throw EvaluationError(.host(message: error.message), at: call.range)
        }
    }

    /// Creates the store to which a job spills data that does not fit in memory.
    func makeSpillStore() -> any SpillStore {
        DiskSpillStore(disk: LocalDisk(), directory: self.spillDirectory)
    }

    /// Creates the store to which a stream spills keyed state that does not fit in memory.
    func makeColdTier() -> any ColdTier {
        RocksTier(scratch: LocalScratchSpace(), directory: self.spillDirectory)
    }

    /// Removes the on-disk keyed state left over from runs that were killed.
    func removeLeftovers() { LocalScratchSpace().removeLeftovers(in: self.spillDirectory) }

    var spillDirectory: String { self.options.spillDirectory ?? LocalScratchSpace.standardDirectory }

    /// Returns a random version 4 UUID (RFC 9562).
    func uuid() -> String { HostFunctions.uuid(self.options.entropy.next(), self.options.entropy.next()) }
}

extension JobSubmission {
    /// Creates a cluster submission for one job of a program that runs in this process.
    ///
    /// The submission has an idempotency key, so it is safe to retry.
    init(_ job: SubmittedJob, _ source: SourceFile, _ options: RunOptions) {
        let entropy = SystemEntropy()
        self.init(
            name: source.name,
            source: source.bytes,
            parameters: options.parameters,
            settings: options.settings,
            key: IdempotencyKey(bytes: Array("\(entropy.next())-\(entropy.next())".utf8))
        )
        self.trace = options.trace?.context
        (self.startsOver, self.keepsState) = (options.streaming.startsOver, options.streaming.keepsState)
        self.job = job.name
        self.optionValues = job.optionValues
    }
}

extension ConnectorCall {
    /// Returns the settings that are passed to the connector.
    package func settings(overwriting: Bool) -> ConnectorSettings {
        if let settings = self.changesSettings { return settings }
        var options: [String: SettingValue] = [:]
        for option in self.options where option.name != CallTraits.option {
            guard option.name == "format", case .connector(let format) = option.value else {
                options[option.name] = SettingValue(option.value)
                continue
            }
            // `:format (csv :header true)` is equivalent to `:format 'csv :header true`.
            options[option.name] = .string(format.name)
            for inner in format.options { options[inner.name] = SettingValue(inner.value) }
        }
        if overwriting, self.traits.contains(.files) { options["overwrite"] = .boolean(true) }
        return ConnectorSettings(name: self.name, arguments: self.arguments.map { SettingValue($0) }, options: options)
    }
}
