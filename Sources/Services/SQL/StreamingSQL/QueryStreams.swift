internal import CatalogCore
package import Columns
internal import ConnectorKit
internal import Engine
internal import Expressions
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import Locks
internal import Pieces
internal import Platform
package import QueryExecution
internal import QueryPlan
internal import Storage
internal import StreamFormats
internal import StreamOperators
internal import StreamPlanning
internal import StreamQuery
internal import TableKit
internal import WorkerService

/// The backend that plans streaming queries and runs them on the stream runtime.
package struct QueryStreams: StreamBackend {
    package init() {}

    package func plan(_ draft: StreamDraft) throws(QueryError) -> any PlannedStream { try PlannedStreamQuery(draft) }
}

/// A streaming query with its destinations.
struct PlannedStreamQuery: PlannedStream {
    let explained: ExplainedStream
    let generation: Int
    private let draft: StreamDraft
    let lowered: LoweredQuery
    private let outputs: [QueryExtension.Output]
    private var views: [ViewStage] = []
    private let clock = BarrierClock()

    init(_ draft: StreamDraft) throws(QueryError) {
        self.draft = draft
        self.outputs = try draft.outputs.map { output throws(QueryError) in
            let destination = try output.reference.map { reference throws(QueryError) in
                try draft.formats.destination(reference, fields: output.fields, primaryKey: output.primaryKey)
            }
            return QueryExtension.Output(destination: destination, columnNames: output.fields.map(\.name))
        }
        let accepting = self.outputs.map { $0.destination?.accepts ?? .anything }
        var generation = StreamPlanner.Options(generation: draft.generation).generation
        var query = try Self.plan(draft, accepting: accepting, generation: generation)
        let identifiers = draft.identifiers
        for later in query.cheaperGenerations where identifiers.storedGeneration == nil && generation < later {
            // Another order may lack a key or an event time that the query needs, and then the written one remains.
            let written = exchange(&identifiers.neededGeneration, with: later)
            if let cheaper = try? Self.plan(draft, accepting: accepting, generation: identifiers.generation),
                cheaper.mayReplace(query)
            {
                (query, generation) = (cheaper, identifiers.generation)
            } else {
                identifiers.neededGeneration = written
            }
        }
        self.generation = generation
        for (side, output) in draft.outputs.enumerated() {
            if let job = draft.view { self.views.append(try ViewStage(job, of: output, side: side, in: &query)) }
        }
        for stage in query.stages { try StreamOperators.check(stage) }
        self.lowered = try LoweredQuery(query)
        let names = { (edge: StreamQuery.Edge) in
            switch edge.producer {
            case .source(let source): query.sources[source].name
            case .stage(let stage): query.stages[stage].name
            }
        }
        let sources = query.sources.map {
            ExplainedStream.Operator(name: $0.name, label: "read \($0.table.summary)", inputs: [])
        }
        let stages = query.stages.map {
            ExplainedStream.Operator(name: $0.name, label: $0.label, inputs: $0.edges.map(names))
        }
        let shapes = Dictionary(query.stages.compactMap { stage in stage.storedShape.map { (stage.name, $0) } }) { $1 }
        var signatures = StateSignatures(shapes)
        // A changed view is rebuilt instead.
        for (index, stage) in query.stages.enumerated() where draft.view == nil {
            signatures.aggregates[stage.name] = StreamOperators.aggregateShape(of: stage)
            signatures.aggregates[stage.name]?.feedsAggregate = stage.feedsAggregate
            signatures.aggregates[stage.name]?.filtered = query.filteredCalls(ofStage: index)
            signatures.aggregates[stage.name]?.followsWindow = stage.followsWindow
        }
        self.explained = ExplainedStream(
            name: draft.name,
            plan: query.text + Self.guarantees(of: self.outputs, in: draft),
            operators: sources + stages,
            warnings: query.warnings,
            signatures: signatures,
            fingerprints: Self.fingerprints(of: query),
            calls: Self.calls(of: self.lowered, self.outputs, in: draft)
        )
    }

    private static func calls(
        of lowered: LoweredQuery,
        _ outputs: [QueryExtension.Output],
        in draft: StreamDraft
    ) -> StreamCalls {
        let sources: [StreamCalls.Named] = zip(lowered.query.sources, lowered.tables).map { source, table in
            let view = ConnectorSettings(name: "view", arguments: [.string(table.streaming.name)], options: [:])
            return (source.name, table.ownSource == nil ? table.sourceSettings : view)
        }
        let sinks: [StreamCalls.Named] = zip(draft.outputs, outputs).compactMap { output, planned in
            planned.destination.map { (WrittenOutput.Sink.side(output.name).rawValue, $0.sinkSettings) }
        }
        // The catalog identifies a view, and rebuilds it.
        let isView: Bool = draft.view != nil
        return StreamCalls(
            sources: isView ? [] : sources,
            sinks: sinks,
            connectors: draft.connectors,
            hasOwnStore: false
        )
    }

    private static func guarantees(of outputs: [QueryExtension.Output], in draft: StreamDraft) -> String {
        zip(draft.outputs, outputs).compactMap { output, planned in
            planned.destination?.guarantee.map { "sink \(output.name): \($0)\n" }
        }.joined()
    }

    /// Returns the hashes of what computes each stage's state, apart from the contents of lookup tables.
    private static func fingerprints(of query: StreamQuery) -> [String: [String: UInt64]] {
        let name: String = CodeFingerprint.filters
        var all: [String: [String: UInt64]] = [:]
        for (stage, definitions) in zip(query.stages, query.definitionFingerprints) {
            all[stage.name] = stage.fingerprint.map { [name: $0] }
            var code: [String: UInt64] = stage.fingerprint == nil ? [:] : definitions
            if stage.fingerprint != nil { code.merge(stage.originFingerprints) { $1 } }
            code[name] = stage.callsFingerprint
            if stage.callsFingerprint == nil { code["a constant"] = stage.valuesFingerprint }
            if !code.isEmpty { all[CodeFingerprint.owner(stage.name)] = code }
            code[name] = stage.windowSignature?.fingerprint
            if stage.windowSignature != nil { all[CodeFingerprint.grouping(stage.name)] = code }
        }
        return all
    }

    private static func plan(
        _ draft: StreamDraft,
        accepting: [StreamDestination.Acceptance],
        generation: Int
    ) throws(QueryError) -> StreamQuery {
        let roots = zip(draft.outputs, accepting).map { output, acceptance in
            let destination: StreamRoot.Destination =
                switch acceptance {
                case .appends: .appends
                case .upserts(let keys): .upserts(keys: keys)
                case .changes(let keys): .changes(keys: keys)
                case .anything: .anything
                }
            return StreamRoot(plan: output.plan, name: output.name, destination: destination)
        }
        var options = StreamPlanner.Options(stateTimeToLive: draft.stateTimeToLive, generation: generation)
        options.backfills = draft.backfills
        (options.recomputesWindows, options.followsClock) = (
            draft.view != nil, draft.view?.rules.contains(.followsClock) == true
        )
        options.flagsTimes = draft.view?.rules.contains(.flagsTimes) == true
        return try StreamPlanner.plan(roots, identifiers: draft.identifiers, options: options)
    }

    var updatesResult: Bool { self.updatedSides.contains { self.outputs[$0].destination == nil } }

    private var updatedSides: [Int] {
        self.lowered.query.stages.compactMap { stage in
            if case .sink(let side, let mode) = stage.operation, mode != .append { side } else { nil }
        }
    }

    func compile(_ resources: StreamResources) throws(QueryError) -> CompiledStream {
        let (query, draft) = (self.lowered.query, self.draft)
        var lookups = try StreamLookups(query, resources) { plan, limit throws(QueryError) in
            try draft.rows(of: plan, resources, limitBytes: limit)
        }
        if draft.identifiers.followsDatabases, draft.view == nil, !query.usesLookupKeys {
            try lookups.followDatabases(of: query, limitBytes: resources.lookupBytes) { plan throws(QueryError) in
                try draft.rows(of: plan, resources, limitBytes: resources.lookupBytes)
            }
        }
        Tenant.current?.reserve(Int64(lookups.byteCount))
        self.inputs?.begin(
            self.feeds,
            tables: self.capturedParts,
            freshness: self.draft.view?.freshness,
            allowsSkew: self.draft.view.map { !$0.rules.contains(.sharesVersions) } ?? self.draft.allowsSkew
        )
        let external = QueryExtension(
            lowered: self.lowered,
            outputs: self.outputs,
            lookups: lookups,
            resources: resources,
            memory: MemoryShares(self.lowered.query, resources, lookupBytes: lookups.byteCount),
            errors: QueryErrors(render: self.draft.render),
            spill: resources.makeSpillStore(),
            views: self.views,
            clock: self.clock,
            aggregateShapes: self.explained.signatures.aggregates
        )
        let definition = StreamDefinition(
            external: self.lowered.graph,
            name: self.draft.name,
            sinks: self.draft.outputs.map(\.name),
            at: SourceRange(start: 0, end: 0)
        )
        do {
            var plan = StreamPlan(definition, options: PlanOptions(parallelism: resources.parallelism))
            if self.generation > 1 {
                plan.fingerprints[CheckpointManifest.plannerOwner] = ["generation": UInt64(self.generation)]
            }
            plan.fingerprints.merge(self.explained.fingerprints) { $1 }
            for stage in self.lowered.query.stages where stage.growth != nil {
                plan.fingerprints[stage.name]?[CodeFingerprint.lookupRows] = lookups.fingerprint
                guard query.usesLookupKeys, draft.view == nil else { continue }
                plan.fingerprints[CodeFingerprint.owner(stage.name), default: [:]][CodeFingerprint.lookupKeys] =
                    lookups.fingerprint
            }
            return try CompiledStream(
                plan,
                parallelism: resources.parallelism,
                memoryBytes: resources.memoryBytes,
                outOfOrdernessBound: 0,
                sourceOrders: self.lowered.tables.map { $0.streaming.watermark.map { .bounded($0.delay) } ?? .unknown },
                external: external,
                limits: MachineLimits()
            )
        } catch {
            throw QueryError("internal", "cannot compile the stream: \(error.diagnostic.message)")
        }
    }

    var timedSources: [Int] {
        self.lowered.query.sources.indices.filter {
            !self.lowered.tables[$0].streaming.isView
                && self.lowered.stages(after: $0).contains(where: \.operation.usesEventTime)
        }
    }

    private var feeds: [any ViewFeed] { self.lowered.tables.compactMap { ($0.ownSource as? ViewSource)?.feed } }
    var inputs: (any StreamInputs)? { self.feeds.first?.inputs }

    var tableNumbers: [Int] {
        guard let numbers = self.draft.view?.tableNumbers, !numbers.isEmpty else { return [] }
        // The planner does not keep the sources in the order of the queries.
        let queries = Array(zip(self.draft.outputs.map(\.plan.tables), numbers))
        return self.lowered.tables.map { table in
            guard let query = queries.first(where: { $0.0.contains { $0 === table } }) else {
                preconditionFailure("each source of a capture belongs to one of its queries")
            }
            return query.1
        }
    }

    var viewTraits: RowTraits { self.views.first?.traits ?? RowTraits() }

    var readsOnlyViews: Bool { self.lowered.tables.allSatisfy { $0.ownSource is ViewSource } }

    var capturedParts: [CapturedRows] {
        zip(self.lowered.query.sources, self.lowered.tables).compactMap { source, table in
            var part = (table.ownSource as? ViewSource)?.part
            part?.fields = source.fields.map { Field(table.fields[$0].name, table.fields[$0].type) }.sorted {
                $0.name < $1.name
            }
            return part
        }
    }

    var alarmCount: @Sendable () -> Int64 { { [clock] in clock.alarmCount } }
    var followsClock: Bool {
        self.lowered.query.stages.contains { if case .lifespan = $0.operation { true } else { false } }
    }

    private var clockUse: ClockUse {
        let flagsTimes: Bool = self.draft.view?.rules.contains(.flagsTimes) == true
        return ClockUse(self.draft.outputs[0].plan, followsClock: self.followsClock, flagsTimes: flagsTimes)
    }

    var freezesClock: Bool { self.clockUse.isRead || self.clockWarning != nil }
    var readsArrivalTime: Bool { self.clockUse.readsArrivalTime }
    var isVolatile: Bool { self.clockUse.isVolatile }

    var clockWarning: String? {
        let steps = self.lowered.query.stages.flatMap(\.edges).flatMap(\.steps)
        let filters = steps.contains {
            if case .filter(let tests, _) = $0 { tests.contains(where: \.readsCurrentTime) } else { false }
        }
        guard filters || self.draft.hidesClock || self.clockUse.isRelatedToRows else { return nil }
        return "it reads the current time only once for each row; use now() only in comparisons such as "
            + "ts > now() - INTERVAL '1 hour', or PROCTIME() for the time at which a row arrives"
    }

    func hashLookups(_ options: QueryOptions) throws(QueryError) -> UInt64? {
        guard !self.lowered.tables.contains(where: \.streaming.isBounded) else { return nil }
        let sum = Atomic<UInt64>(0)
        guard !self.lowered.query.lookups.isEmpty else { return 0 }
        try self.draft.recompute(self.lowered.query.lookups, options: options) { lookup, batch in
            // A sum ignores the order of the rows, and the odd factor distinguishes the tables.
            var total = UInt64(batch.count)
            if !batch.columns.isEmpty {
                let hashes = RowHashes(of: batch.columns, count: batch.count)
                for row in 0..<batch.count { total &+= hashes.values[row] }
            }
            sum.wrappingAdd(total &* UInt64(2 * lookup + 1), ordering: .relaxed)
        }
        return sum.load(ordering: .relaxed)
    }

    func sources() throws(ConnectorError) -> StreamSources { try Self.sources(self.lowered, self.draft.connectors) }

    private static func sources(
        _ lowered: LoweredQuery,
        _ connectors: any ConnectorResolver
    ) throws(ConnectorError) -> StreamSources {
        let parts = try zip(lowered.query.sources, lowered.tables).map { source, table throws(ConnectorError) in
            let made = try table.makeSource(table.sourceSettings, fields: source.fields, connectors: connectors)
            return StreamSources.Part(name: source.name, source: made.capabilities.variants.pipeStream?() ?? made)
        }
        return StreamSources(parts)
    }

    private var deadLetters: ConnectorSettings? {
        guard let sink = self.lowered.deadLetters, self.draft.view?.rules.contains(.ownsDeadLetters) == true,
            let path = sink.texts.first,
            SQLConnector(sink.name, among: self.draft.connectors.listed).traits.resource == .files
        else { return self.lowered.deadLetters }
        let folder = (path.hasSuffix("/") ? path : path + "/") + self.draft.name
        return ConnectorSettings(name: sink.name, arguments: [.string(folder)], options: sink.options)
    }

    func endpoints(result: StreamResult?, overwrites: Bool) -> @Sendable () throws(ConnectorError) -> StreamEndpoints {
        let (lowered, connectors, errors) = (
            self.lowered, self.draft.connectors, QueryErrors(render: self.draft.render)
        )
        let sinks = zip(self.draft.outputs, self.outputs).map { output, planned in
            (name: output.name, storages: output.fields.map(\.type.storage), destination: planned.destination)
        }
        let (deadLetters, updated) = (self.deadLetters, self.updatedSides.map { self.draft.outputs[$0].name })
        return { () throws(ConnectorError) in
            let open = { (call: ConnectorSettings) throws(ConnectorError) in
                let replaces = overwrites && SQLConnector(call.name, among: connectors.listed).traits.resource == .files
                return try connectors.makeStreamSink(replaces ? call.setting("overwrite", to: .boolean(true)) : call)
            }
            let sides = try sinks.map { name, storages, destination throws(ConnectorError) in
                guard let destination else {
                    return StreamEndpoints.Side(
                        name: name,
                        sink: ResultSink(result: result, storages: storages, errors: errors)
                    )
                }
                let sink: any StreamSink = try destination.makeSink(isUpdated: updated.contains(name), open)
                return StreamEndpoints.Side(name: name, sink: sink)
            }
            let unused = ResultSink(result: nil, storages: [], errors: errors)
            let sources = try Self.sources(lowered, connectors)
            return StreamEndpoints(
                sources: sources,
                sink: unused,
                alerts: unused,
                late: nil,
                deadLetters: try deadLetters.map(open),
                sides: sides
            )
        }
    }
}
