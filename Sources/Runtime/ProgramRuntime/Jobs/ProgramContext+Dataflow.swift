internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import QueryExecution
internal import WorkerService

/// The connectors with which a batch dataflow reads and writes.
struct DataflowEndpoints: DataflowConnectors {
    let connectors: StoreConnectors
    var warnings: DataWarnings?
    var dropsKeys = false

    /// A function that returns whether a sink's existing output should be overwritten.
    var overwrites: (ConnectorCall) -> Bool = { _ in false }
    var resolver: (any ConnectorResolver)? { self.connectors }

    func makeSource(_ call: ConnectorCall) throws(ConnectorError) -> any Source {
        try self.connectors.makeSource(call.settings(overwriting: false))
            .reportingLosses(to: self.warnings, dropsKeys: self.dropsKeys)
    }

    func makeSink(_ call: ConnectorCall) throws(ConnectorError) -> any Sink {
        try self.connectors.makeSink(call.settings(overwriting: self.overwrites(call)))
    }

    func makeTables(_ calls: [ConnectorCall]) throws(EvaluationError) -> [TableSource] {
        try StreamAssembly(connectors: self.connectors).tables(calls, warnings: self.warnings)
    }
}

extension DataflowDefinition {
    /// Whether a sink writes a topic, and the program has not stated that it needs no keys from its sources.
    var dropsKeys: Bool {
        self.sinks.contains { $0.call.hasMessages && $0.call.settings(overwriting: false).options["keep-key"] == nil }
    }
}

extension EvaluationError {
    init(_ problem: Diagnostic) {
        let message = problem.help.isEmpty ? problem.message : "\(problem.message); \(problem.help)"
        self.init(.host(message: message), at: problem.range)
    }
}

extension ProgramContext {
    /// Plans a batch dataflow for the process count and memory limit in the run options.
    func plan(_ dataflow: DataflowDefinition, limits: MachineLimits) -> Result<PlannedDataflow, DataflowRefusal> {
        var description = JobDescription()
        self.describeResources(
            in: &description,
            memoryBytes: self.processBytes(of: dataflow),
            limits: limits,
            self.batchScale
        )
        description.parameters = self.options.parameters
        let endpoints = DataflowEndpoints(
            connectors: self.connectors,
            warnings: limits.warnings,
            dropsKeys: dataflow.dropsKeys
        ) { call in
            self.overwrites(call)
                || call.outputDirectory.map { JobOutput(directory: $0).isOf(self.ownOutputs) } == true
        }
        var environment = DataflowEnvironment(
            program: self.source,
            connectors: endpoints,
            limits: limits,
            description: description,
            isDistributed: self.batchScale.workerCount != nil
        )
        environment.note = self.warning(ofJob: dataflow.name)
        return PlannedDataflow.plan(dataflow, in: environment)
    }

    func recordLimits(of dataflow: DataflowDefinition) -> MachineLimits {
        self.recordLimits(memoryBytes: self.batchScale.memoryBytes(dataflow.settings.memoryBytes), self.batchScale)
    }

    private func processBytes(of dataflow: DataflowDefinition) -> Int64 {
        self.batchScale.memoryBytes(dataflow.settings.memoryBytes) / Int64(self.batchScale.workerCount ?? 1)
    }

    func warning(ofJob name: String) -> @Sendable (String) -> Void {
        { [observer] in observer.log(.warning, "job \(name): \($0)") }
    }

    /// Returns whether `--overwrite` is set, and warns if it has no effect because the sink is a database's table.
    func overwrites(_ sink: ConnectorCall) -> Bool {
        guard self.options.settings.overwritesOutput else { return false }
        if sink.isTable {
            self.observer.log(
                .warning,
                JobWarning.notOverwritten(sink.settings(overwriting: false).texts.first ?? sink.name)
            )
        }
        return true
    }

    /// Creates the driver that runs a batch dataflow, either in this process or in several worker processes.
    func makeDriver(
        _ dataflow: DataflowDefinition,
        id: JobID,
        at range: SourceRange
    ) throws(EvaluationError) -> any JobDriver {
        let limits = self.recordLimits(of: dataflow)
        limits.warnings?.deliver(to: self.warning(ofJob: dataflow.name))
        let planned: PlannedDataflow
        do { planned = try self.plan(dataflow, limits: limits).get() } catch {
            throw EvaluationError(error.diagnostic)
        }
        let (job, scale) = (planned.makeJob(), self.batchScale)
        guard let processCount = scale.workerCount else {
            return LocalJob(id: id, graph: job, threadCount: scale.threadCount, trace: self.options.trace)
        }
        let bytes = self.processBytes(of: dataflow)
        var description = try self.description(of: .dataflow(dataflow), memoryBytes: bytes, limits: limits, at: range)
        description.plan = planned.workerPlan
        if scale.cluster != nil { description.spaceMilliseconds = ClusterRunOptions.spaceMilliseconds }
        // The plan depends on the sizes of the files, so the stored outputs of an earlier run must not be reused.
        description.outputKey = self.uuid()
        return DistributedJob(
            id: id,
            graph: job,
            spill: self.makeSpillStore(),
            description: description,
            settings: self.settings(workerCount: processCount, job.sinks),
            launcher: scale.cluster?.launcher.reportingAllExits
                ?? ChildWorkerLauncher(scratchDirectory: self.spillDirectory),
            trace: self.options.trace,
            note: self.warning(ofJob: dataflow.name)
        )
    }
}
