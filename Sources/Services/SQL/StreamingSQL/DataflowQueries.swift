internal import Columns
package import Engine
internal import Expressions
package import FluentSyntax
package import JobPlan
package import QueryExecution
internal import QueryPlan
internal import StreamOperators
internal import StreamPlanning
internal import StreamQuery

/// The joins, queries and other steps of a stream dataflow that run on the operators of streaming SQL.
///
/// Each step is planned as a separate query. The query reads the records on its incoming edges as tables, and its
/// result is converted back to records. Every process plans the same stages from the dataflow and its parameters.
package struct DataflowQueries: Sendable {
    private let dataflow: DataflowDefinition
    package let program: SourceFile
    package let labels: StreamExplanation.Labels

    /// One warning for each stage whose state can grow without bound.
    package let warnings: [Diagnostic]

    /// The planner generation that produced the stages.
    package let generation: Int

    /// Whether a source is a materialized view.
    package let readsViews: Bool
    private let parameters: [String: String]

    /// Lowers a dataflow to a stream, and also returns its queries if it has any.
    package static func plan(
        _ dataflow: DataflowDefinition,
        program: SourceFile,
        parameters: [String: String],
        generation: Int? = nil
    ) throws(JobDefinitionError) -> (StreamDefinition, DataflowQueries?) {
        let environment = DataflowEnvironment(program: program, parameters: parameters)
        let (stream, planner) = try DataflowPlanner.plan(
            dataflow,
            in: environment,
            resources: nil,
            generation: generation
        )
        // Another order may lack a key or an event time that a query needs, and then the written one remains.
        for later in planner.query.cheaperGenerations where generation == nil {
            let cheaper = try? DataflowPlanner.plan(dataflow, in: environment, resources: nil, generation: later)
            guard let (_, other) = cheaper, other.query.mayReplace(planner.query) else { continue }
            return try self.plan(dataflow, program: program, parameters: parameters, generation: later)
        }
        if generation == nil, case let needed = planner.lowering.identifiers.neededGeneration, needed > 1 {
            return try self.plan(dataflow, program: program, parameters: parameters, generation: needed)
        }
        let queries = DataflowQueries(
            dataflow: dataflow,
            program: program,
            labels: planner.labels,
            warnings: planner.warnings,
            generation: planner.options.generation,
            readsViews: !planner.viewInputs.isEmpty,
            parameters: parameters
        )
        return (stream, planner.inputs.isEmpty ? nil : queries)
    }

    /// Plans the dataflow again for stored state of another generation, or returns nil if that is unnecessary.
    package func replanned(generation: Int?) throws(JobDefinitionError) -> (StreamDefinition, DataflowQueries?)? {
        guard let generation, generation != self.generation else { return nil }
        return try Self.plan(self.dataflow, program: self.program, parameters: self.parameters, generation: generation)
    }

    /// The sources of the lookup tables, which are loaded before the stream starts.
    package var lookupSources: [ConnectorCall] {
        let lookups = self.dataflow.lookups
        return self.dataflow.sources.filter { lookups.contains($0.name) }.map(\.call)
    }

    /// Loads the lookups, and creates the operator factory for this process.
    package func makeExtension(
        _ environment: DataflowEnvironment,
        _ resources: StreamResources
    ) throws(JobDefinitionError) -> any StreamExtension {
        let (stream, planner) = try DataflowPlanner.plan(
            self.dataflow,
            in: environment,
            resources: resources,
            generation: self.generation
        )
        let (query, places) = (planner.query, planner.lowering.places(at: self.dataflow.range))
        let lookups: StreamLookups
        do {
            lookups = try StreamLookups(query, resources) { plan, limit throws(QueryError) in
                try resources.rows(
                    of: plan,
                    planner.lowering.identifiers,
                    name: stream.name,
                    limitBytes: limit,
                    render: places.text
                )
            }
        } catch {
            throw JobDefinitionError(problems: [places.diagnostic(error)])
        }
        let feeds: [any ViewFeed] = planner.viewInputs.sorted { $0.key < $1.key }.compactMap(\.value.source.feed)
        feeds.first?.inputs.begin(feeds, tables: [], freshness: nil, allowsSkew: false)
        // The engine divides its half of the memory equally among all stateful stages, including external ones.
        // Subtract the part that goes to its built-in stages.
        let stateful = stream.dataflow?.stages.filter { $0.operatorID != nil } ?? []
        var share = resources
        share.memoryBytes -=
            resources.memoryBytes / 2 / Int64(max(stateful.count, 1)) * Int64(stateful.count { $0.external == nil })
        return QueryExtension(
            lowered: LoweredQuery(stagesOf: query),
            outputs: [],
            lookups: lookups,
            resources: resources,
            memory: MemoryShares(query, share, lookupBytes: lookups.byteCount),
            errors: QueryErrors(render: places.text),
            spill: resources.makeSpillStore(),
            inputs: planner.inputs,
            results: planner.results,
            viewInputs: planner.viewInputs
        )
    }
}
