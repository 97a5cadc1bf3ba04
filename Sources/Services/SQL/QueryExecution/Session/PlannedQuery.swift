internal import Columns
internal import CoreTypes
internal import Engine
internal import JobsCore
internal import Platform
internal import QueryEngine
internal import QueryPlan
internal import SQLBinder
internal import Storage
internal import TableFormats
internal import WorkerService

/// The stages and destinations of one job.
///
/// The manager and its workers each derive an identical copy.
struct PlannedQuery {
    /// The resources available to one process of a job.
    struct Resources {
        let planning: PlannerOptions
        let threadCount: Int
        let tableBytes: Int64?
        let spillDirectory: String
        let isDistributed: Bool

        /// The zstd compression level for spilled rows.
        ///
        /// It uses less CPU time and more disk space than level 1.
        private static let spillLevel = -5

        var spill: any SpillStore {
            DiskSpillStore(disk: LocalDisk(), directory: self.spillDirectory, compressionLevel: Self.spillLevel)
        }
    }

    let graph: QueryGraph
    var destinations: [QueryDestination] = []
    let resources: Resources
    var warnings: DataWarnings?

    init(graph: QueryGraph, destinations: [QueryDestination], resources: Resources, warnings: DataWarnings? = nil) {
        self.warnings = warnings
        self.graph = graph
        self.destinations = destinations
        self.resources = resources
    }

    /// Plans a job.
    ///
    /// `receive` is called with the result rows of a query that has no write target. `overwrites` returns whether
    /// existing output may be replaced.
    init(
        _ draft: JobDraft,
        formats: FormatCatalog,
        resources: Resources,
        overwrites: (TableReference) -> Bool = { _ in false },
        receive: @escaping @Sendable (ColumnBatch) throws(QueryError) -> Void = { _ in }
    ) throws(QueryError) {
        var roots: [(plan: LogicalPlan, isSingleOutput: Bool)] = []
        for (query, target) in draft.outputs {
            var found = (destination: QueryDestination.callback(receive), isSingleOutput: true)
            if let target {
                found = try target.destination(query.fields, formats, overwrites: overwrites(target.reference))
            } else if resources.isDistributed {
                found.destination =
                    RelayedResult(storages: query.fields.map(\.type.storage), receive: receive).destination
            }
            self.destinations.append(found.destination)
            roots.append((query.plan, found.isSingleOutput))
        }
        self.resources = resources
        var options = resources.planning
        options.disabled = draft.members.last?.catalog.environment.disabledOptimisations ?? []
        options.orderedSinks = Set(
            draft.outputs.enumerated().filter { $1.1?.reference.filePatterns != nil }.map(\.offset)
        )
        draft.identifiers.nullTimes.deliver(to: formats.warn)
        self.graph = try QueryPlanner.plan(roots, identifiers: draft.identifiers, options: options)
    }

    /// Creates the job.
    ///
    /// Errors without a source range are attributed to the statement at `offset`.
    func makeJob(text: QueryText, at offset: Int) -> QueryJob {
        self.makeJob(name: text.jobName(at: offset)) { JobFailure($0, message: text.failure($0, at: offset).text) }
    }

    func makeJob(name: String, render: @escaping @Sendable (QueryError) -> JobFailure) -> QueryJob {
        QueryJob(
            name: name,
            graph: self.graph,
            destinations: self.destinations,
            memory: MemoryBudget(
                limitBytes: self.resources.planning.memoryBytes,
                threadCount: self.resources.threadCount,
                tableBytes: self.resources.tableBytes.map { Int($0) }
            ),
            spill: self.resources.spill,
            isDistributed: self.resources.isDistributed,
            warnings: self.warnings,
            render: render
        )
    }
}

extension PlannedQuery.Resources {
    init(_ description: JobDescription, isDistributed: Bool) {
        var planning = PlannerOptions(parallelism: description.parallelism, memoryBytes: Int(description.memoryBytes))
        planning.adapts = isDistributed && description.adapts
        self.init(
            planning: planning,
            threadCount: description.threadCount,
            tableBytes: description.tableBytes,
            spillDirectory: description.spillDirectory,
            isDistributed: isDistributed
        )
    }
}
