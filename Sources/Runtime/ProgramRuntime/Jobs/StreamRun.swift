package import ConnectorKit
internal import CoreTypes
internal import Engine
internal import FluentSyntax
package import JobExecution
package import JobPlan
internal import JobsCore
internal import Platform
internal import QueryExecution
internal import Storage
internal import StreamingSQL
internal import WorkerService

/// The properties that all incarnations of a stream's run share.
private struct RunIdentity {
    let id: JobID

    /// The position of the stream among the jobs that the program submits.
    let number: Int
    let onlyAligns: Bool
}

extension ProgramContext {
    /// Plans and compiles a stream.
    ///
    /// `number` is its position among the jobs that the program submits.
    func makeDriver(
        _ stream: StreamDefinition,
        _ queries: DataflowQueries?,
        id: JobID,
        number: Int,
        at range: SourceRange
    ) throws(EvaluationError) -> any JobDriver {
        let (stream, queries) = try self.replanned(queries, in: stream) ?? (stream, queries)
        let driver = try self.makeRun(stream, queries, (id, number), aligningAt: nil, at: range)
        // A cluster takes a savepoint before it changes the parallelism.
        guard self.options.cluster == nil,
            let stored = self.options.streaming.unalignedParallelism(of: stream.name, self.options.settings),
            try stored != self.parallelism(of: stream)
        else { return driver }
        self.warn(of: stream)(
            "the newest checkpoint is unaligned, so its in-flight records are processed at parallelism \(stored) first"
        )
        let aligning = try self.makeRun(stream, queries, (id, number), aligningAt: stored, at: range)
        return RescaledStream(aligning: aligning, rescaled: driver)
    }

    /// Creates the driver of a stream, or of the run that aligns its checkpoint at the given parallelism.
    private func makeRun(
        _ stream: StreamDefinition,
        _ queries: DataflowQueries?,
        _ job: (id: JobID, number: Int),
        aligningAt stored: Int?,
        at range: SourceRange
    ) throws(EvaluationError) -> any JobDriver {
        let identity = RunIdentity(id: job.id, number: job.number, onlyAligns: stored != nil)
        let planned = self.plan(stream)
        if let unset = planned.unsetParameters.first {
            throw EvaluationError(.unsetParameter(name: unset.name), at: unset.range)
        }
        if self.options.cluster != nil { try ProgramDefinition.stream(stream).checkHasNoPipe() }
        let memoryBytes = self.streamScale.memoryBytes(stream.settings.memoryBytes)
        let limits = self.recordLimits(memoryBytes: memoryBytes, self.streamScale)
        // Each run creates its own endpoints, but creating them now reveals errors before the stream starts.
        let endpoints = try self.endpoints(of: stream, limits.warnings)
        if planned.graph.needsTime { try Self.checkHasEventTime(stream, endpoints.sources) }
        let parallelism = if let stored { stored } else { try self.parallelism(of: stream) }
        // A restart under a different ordering assumption would repeat increments to eventually consistent data.
        let mayRestart = self.isAlone(parallelism) && !self.mayUseEventual && queries == nil
        let order = StreamAssembly.order(of: planned, endpoints.sources, allowsRestart: mayRestart)
        let external = try self.operators(of: queries, in: stream, parallelism: parallelism, limits: limits)
        let compile: @Sendable (TimeOrder?) throws(EvaluationError) -> CompiledStream = {
            [options] order throws(EvaluationError) in
            try StreamAssembly.compile(
                planned,
                parallelism: parallelism,
                memoryBytes: memoryBytes,
                sources: endpoints.sources,
                order: order,
                options: options,
                external: external,
                limits: limits
            )
        }
        let compiled = try compile(order)
        if compiled.keepsKeys { self.removeLeftovers() }
        let distribution = try self.distribution(of: stream, queries, compiled, limits: limits, at: range)
        // Report warnings about the stream's files only once, however often it restarts.
        let told = endpoints.noting(self.warn(of: stream))
        let first = try self.makeJob(identity, stream, compiled, told, distribution, incarnation: 1)
        if let distribution {
            return RestartingStream(first, note: distribution.note) { incarnation throws(EvaluationError) in
                let opened = try self.endpoints(of: stream, limits.warnings)
                return try self.makeJob(identity, stream, compiled, opened, distribution, incarnation: incarnation)
            }
        }
        guard order == .assumed else { return first }
        return ReorderedStream(first, note: self.warn(of: stream)) { () throws(EvaluationError) in
            let (compiled, endpoints) = (try compile(.unknown), try self.endpoints(of: stream, limits.warnings))
            let note = ReorderedStream.summaryNote
            return try self.makeJob(identity, stream, compiled, endpoints, nil, incarnation: 1, note: note)
        }
    }

    /// Creates the operators for a dataflow's queries, and reports any query state that can grow without bound.
    private func operators(
        of queries: DataflowQueries?,
        in stream: StreamDefinition,
        parallelism: Int,
        limits: MachineLimits
    ) throws(EvaluationError) -> (any StreamExtension)? {
        for warning in queries?.warnings ?? [] { self.warn(of: stream)(warning.message) }
        var description = JobDescription()
        self.describeResources(
            in: &description,
            memoryBytes: self.streamScale.memoryBytes(stream.settings.memoryBytes),
            limits: limits,
            self.streamScale
        )
        description.parallelism = parallelism
        description.threadCount = (parallelism - 1) / min(self.options.settings.workerCount ?? 1, parallelism) + 1
        (description.parameters, description.plan) = (self.options.parameters, self.workerPlan(queries))
        return try StreamAssembly(connectors: self.connectors).operators(of: queries, description, limits: limits)
    }

    /// Plans a dataflow's queries again if its checkpoint has another planner generation.
    private func replanned(
        _ queries: DataflowQueries?,
        in stream: StreamDefinition
    ) throws(EvaluationError) -> (StreamDefinition, DataflowQueries?)? {
        guard let queries else { return nil }
        let generation = self.options.streaming.plannerGeneration(of: stream.name, self.options.settings)
        do { return try queries.replanned(generation: generation) } catch { throw EvaluationError(error.problems[0]) }
    }

    private func workerPlan(_ queries: DataflowQueries?) -> [UInt8] {
        StreamAssembly.workerPlan(
            hasCheckpoints: self.options.streaming.stateDirectory != nil,
            generation: queries?.generation ?? 1
        )
    }

    private static func checkHasEventTime(_ stream: StreamDefinition, _ sources: StreamSources) throws(EvaluationError)
    {
        let timeless = sources.parts.indices.first {
            sources.parts[$0].isBounded && stream.settings(ofPart: $0).time == nil
        }
        guard let timeless else { return }
        let call = stream.sources[timeless].call
        let message =
            "\(call.name) provides no timestamps for its records; use :time to specify the event time of each record"
        throw EvaluationError(.host(message: message), at: call.range)
    }

    /// Returns whether a stream with the given parallelism runs entirely in this process and stores no state, so that
    /// it can be rerun from the beginning.
    private func isAlone(_ parallelism: Int) -> Bool {
        let streaming = self.options.streaming
        return streaming.stateDirectory == nil && streaming.beginning == nil
            && min(self.options.settings.workerCount ?? 1, parallelism) <= 1
    }

    private func warn(of stream: StreamDefinition) -> @Sendable (String) -> Void {
        { [observer] in observer.log(.warning, "stream \(stream.name): \($0)") }
    }

    /// Creates one run of a stream.
    ///
    /// Every run after the first resumes from the latest checkpoint.
    private func makeJob(
        _ job: RunIdentity,
        _ stream: StreamDefinition,
        _ compiled: CompiledStream,
        _ endpoints: StreamEndpoints,
        _ distribution: StreamDistribution?,
        incarnation: Int,
        note: String? = nil
    ) throws(EvaluationError) -> StreamJob {
        var endpoints = endpoints
        endpoints.tables = try StreamAssembly(connectors: self.connectors).tables(
            compiled.tables,
            warnings: compiled.warnings,
            skipsErrors: compiled.skipsErrors
        )
        let run = self.options
        let launch = StreamLaunch(job.id, self.source, run.streaming, run.settings, self.observer, run.trace)
            .identified(by: stream.calls(among: self.catalog), parameters: run.parameters)
        do {
            return try launch.job(compiled, endpoints, distribution, incarnation: incarnation) { options in
                options.note = note ?? options.note
                options.readsViews = endpoints.sources.parts.contains { $0.source is ViewSource }
                if job.onlyAligns { (options.onlyAligns, options.drains) = (true, false) }
                options.hasUpstream = { [weak self] in self?.jobs.hasUpstream(job.number) ?? false }
                options.isProgramStopping = { [weak self] in self?.wasCancelled ?? true }
            }
        } catch {
            throw EvaluationError(.host(message: error.message), at: stream.range)
        }
    }

    private func parallelism(of stream: StreamDefinition) throws(EvaluationError) -> Int {
        do {
            return try self.options.streaming.parallelism(
                of: stream.name,
                self.options.settings,
                threadCount: self.streamScale.threadCount
            )
        } catch {
            throw EvaluationError(.host(message: error.message), at: stream.range)
        }
    }

    /// Returns the distribution of a stream over worker processes, or nil if it runs in this process.
    private func distribution(
        of stream: StreamDefinition,
        _ queries: DataflowQueries?,
        _ compiled: CompiledStream,
        limits: MachineLimits,
        at range: SourceRange
    ) throws(EvaluationError) -> StreamDistribution? {
        let processCount = min(self.options.settings.workerCount ?? 1, compiled.parallelism)
        guard processCount > 1 else { return nil }
        guard queries?.readsViews != true else {
            let message = "a stream that reads a materialized view runs in one process; submit it with --workers 1"
            throw EvaluationError(.host(message: message), at: range)
        }
        var description = try self.description(
            of: .stream(stream),
            memoryBytes: self.streamScale.memoryBytes(stream.settings.memoryBytes),
            limits: limits,
            at: range
        )
        description.parallelism = compiled.parallelism
        if compiled.external != nil { description.plan = self.workerPlan(queries) }
        return StreamDistribution(
            description,
            processCount: processCount,
            on: self.options.cluster,
            scratch: self.spillDirectory,
            note: self.warn(of: stream)
        )
    }

    private func endpoints(
        of stream: StreamDefinition,
        _ warnings: DataWarnings?
    ) throws(EvaluationError) -> StreamEndpoints {
        func find(_ name: WrittenOutput.Sink) throws(EvaluationError) -> (any StreamSink)? {
            try stream.call(of: name).map(self.streamSink)
        }
        func sink(_ name: WrittenOutput.Sink) throws(EvaluationError) -> any StreamSink {
            try self.streamSink(stream.call(of: name) ?? .standardOutput(at: stream.range))
        }
        let (deadLetters, output, alerts, late) = try (find(.deadLetters), sink(.output), sink(.alerts), find(.late))
        let sides = try stream.settings.sides.map { side throws(EvaluationError) in
            StreamEndpoints.Side(name: side.name, sink: try sink(.side(side.name)))
        }
        return StreamEndpoints(
            sources: try StreamAssembly(connectors: self.connectors).sources(of: stream, warnings: warnings),
            sink: output,
            alerts: alerts,
            late: late,
            deadLetters: deadLetters,
            sides: sides,
            spill: self.makeSpillStore(),
            cold: self.makeColdTier()
        )
    }

    private func streamSink(_ call: ConnectorCall) throws(EvaluationError) -> any StreamSink {
        do {
            return try self.connectors.makeStreamSink(
                call.settings(overwriting: self.overwrites(call))
            )
        } catch {
            throw EvaluationError(.host(message: error.message), at: call.range)
        }
    }
}

extension StreamDefinition {
    /// Returns the calls that identify the stream.
    package func calls(among connectors: any ConnectorResolver) -> StreamCalls {
        let names: [WrittenOutput.Sink] = [.output, .alerts] + self.settings.sides.map { .side($0.name) }
        return StreamCalls(
            sources: self.sources.map { ($0.name, $0.call.settings(overwriting: false)) },
            sinks: names.compactMap { name in
                self.call(of: name).map { (name.rawValue, $0.settings(overwriting: false)) }
            },
            connectors: connectors,
            hasOwnStore: true
        )
    }

    /// Returns the call that creates one of the stream's sinks, or nil if the definition has none.
    func call(of sink: WrittenOutput.Sink) -> ConnectorCall? {
        switch sink {
        case .output: self.output?.following(self.settings.onError)
        case .alerts: self.settings.alerts
        case .late: self.settings.late
        case .deadLetters: if case .deadLetter(let call) = self.settings.onError { call } else { nil }
        case .side(let name): self.settings.sides.first { $0.name == name }?.sink.following(self.settings.onError)
        }
    }
}

extension ConnectorCall {
    fileprivate static func standardOutput(at range: SourceRange) -> ConnectorCall {
        ConnectorCall(name: "stdout", arguments: [], options: [], range: range)
    }
}
