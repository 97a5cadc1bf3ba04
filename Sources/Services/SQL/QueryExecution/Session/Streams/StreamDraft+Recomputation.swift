package import Columns
internal import CoreTypes
internal import JobExecution
internal import JobsCore
package import QueryPlan

extension StreamDraft {
    /// Runs the queries as one batch job, with the same tie-breaking rules as a stream, and passes each batch to
    /// `receive`.
    ///
    /// `receive` is called on any thread with the query's index and a batch, which it must not retain.
    package func recompute(
        _ plans: [LogicalPlan],
        options: QueryOptions,
        receive: @escaping @Sendable (Int, ColumnBatch) throws(QueryError) -> Void
    ) throws(QueryError) {
        var planning = options.plannerOptions(processCount: 1)
        planning.breaksTies = true
        let planned = PlannedQuery(
            graph: try QueryPlanner.plan(plans.map { ($0, true) }, identifiers: self.identifiers, options: planning),
            destinations: plans.indices.map { index in
                .callback { batch throws(QueryError) in try receive(index, batch) }
            },
            resources: PlannedQuery.Resources(
                planning: planning,
                threadCount: options.threadCount,
                tableBytes: options.tableBytes,
                spillDirectory: options.spillDirectory,
                isDistributed: false
            )
        )
        let job = planned.makeJob(name: self.name) { [render] in JobFailure($0, message: render($0)) }
        let summary = LocalJob(id: JobID(rawValue: self.name), graph: job, threadCount: options.threadCount).run()
        guard summary.state == .finished else { throw job.firstError ?? QueryError("job-failed", summary.failure) }
    }
}
