package import Columns
package import ConnectorKit
package import FluentSyntax
internal import JobExecution
package import QueryEngine
package import QueryPlan
package import SQLBinder
package import StreamFormats
package import WorkerService
internal import CoreTypes
internal import JobsCore
internal import Platform
internal import Storage

/// The bound statements of a streaming job.
///
/// The manager and its workers each derive an identical copy.
package struct StreamDraft {
    /// A query together with the destination of its rows.
    package struct Output {
        /// A name that is unique in the job, and that identifies the destination in checkpoints.
        package let name: String
        package let plan: LogicalPlan
        package let fields: [Field]
        /// The destination of the rows, or nil if they are returned to the session.
        package let reference: TableReference?
        package let primaryKey: [Int]
    }

    /// The job name, which is derived from the name of the SQL file.
    package let name: String
    package let outputs: [Output]

    /// The materialized view that stores the rows of the only output, if any.
    package let view: ViewJob?

    /// Whether the job may read related views at different versions.
    package let allowsSkew: Bool

    /// Whether a query depends on the current time in a way that its plan does not show.
    package let hidesClock: Bool
    package let identifiers: PlanIdentifiers
    /// The streaming form of each batch table of files, which a backfill reads.
    package private(set) var backfills: [ObjectIdentifier: StreamInputTable] = [:]
    package let formats: StreamFormats
    package let connectors: any ConnectorResolver
    /// The time in milliseconds after which unbounded state expires, if it is set.
    package let stateTimeToLive: Int64?
    /// The planner generation of the stored state, or nil for a new stream.
    package let generation: Int?
    /// The SQL text with its secrets masked.
    package let source: SourceFile
    /// A function that renders an error with its position, and without secrets.
    package let render: @Sendable (QueryError) -> String

    /// The maximum length of a destination name, which is limited because it is used in file names.
    private static let nameLimit = 80

    init(_ draft: JobDraft, text: QueryText, formats: StreamFormats, generation: Int?) {
        var counts: [String: Int] = [:]
        let numbers: [Int] = text.view?.tableNumbers ?? []
        self.outputs = draft.outputs.enumerated().map { index, output in
            let (query, target) = output
            let name = Self.fileName(target.map { $0.table?.name.lowercased() ?? "copy" } ?? "result")
            let count = (index < numbers.count ? numbers[index] : counts[name, default: 0]) + 1
            counts[name] = count
            var fields =
                target?.table.flatMap { $0.fields.count == query.fields.count ? $0.fields : nil } ?? query.fields
            // The binder omits the narrow types if the stream has been writing wide ones.
            for index in fields.indices { fields[index].narrow = query.fields[index].narrow }
            return Output(
                name: count == 1 ? name : "\(name).\(count)",
                plan: query.plan,
                fields: fields,
                reference: target?.reference,
                primaryKey: target?.primaryKey ?? []
            )
        }
        self.name = text.streamName
        self.view = draft.targets.isEmpty ? text.view : nil
        self.allowsSkew = draft.settings.allowsSkew || draft.settings.allowsStale
        self.hidesClock = draft.members.contains(where: \.record.hidesClock)
        self.identifiers = draft.identifiers
        self.formats = formats
        self.connectors = formats.connectors
        self.stateTimeToLive = draft.settings.stateTimeToLive
        self.generation = generation
        self.source = text.displayed
        self.render = { [offset = draft.members[0].offset] in text.failure($0, at: offset).text }
        for input in draft.inputs where !(input.table is StreamInputTable) && input.reference.filePatterns != nil {
            let table = try? QuerySettings.streamTable(input.reference, stored: input.table, formats)
            self.backfills[ObjectIdentifier(input.table)] = table
        }
    }

    private static func fileName(_ name: String) -> String {
        String(name.prefix(self.nameLimit).map { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") ? $0 : "_" })
    }

    /// Runs a batch query in this process and returns its rows, unless they exceed `limitBytes`.
    package func rows(
        of plan: LogicalPlan,
        _ resources: StreamResources,
        limitBytes: Int
    ) throws(QueryError) -> [ColumnBatch] {
        try resources.rows(of: plan, self.identifiers, name: self.name, limitBytes: limitBytes, render: self.render)
    }
}

extension StreamResources {
    /// Creates a stream's resources from its description, whose memory limit is the total for all processes.
    package init(_ description: JobDescription, hasCheckpoints: Bool) {
        (self.parallelism, self.threadCount) = (description.parallelism, description.threadCount)
        (self.memoryBytes, self.tableBytes) = (description.memoryBytes, description.tableBytes)
        (self.spillDirectory, self.hasCheckpoints) = (description.spillDirectory, hasCheckpoints)
    }

    /// Runs a batch query of the named stream in this process, and returns its rows unless they exceed `limitBytes`.
    package func rows(
        of plan: LogicalPlan,
        _ identifiers: PlanIdentifiers,
        name: String,
        limitBytes: Int,
        render: @escaping @Sendable (QueryError) -> String
    ) throws(QueryError) -> [ColumnBatch] {
        let tooLarge = QueryError(
            "lookup-too-large",
            "cannot load a table that the stream is joined with: it needs more than the "
                + "\(Quantity.memory(Int64(max(limitBytes, 0)))) still available for lookup tables",
            help: "raise --memory, or select fewer rows or columns from the table"
        )
        let rows = CollectedRows(limitBytes: limitBytes, error: tooLarge)
        let planning = PlannerOptions(parallelism: self.threadCount, memoryBytes: self.processBytes / 2)
        let planned = PlannedQuery(
            graph: try QueryPlanner.plan([(plan, true)], identifiers: identifiers, options: planning),
            destinations: [.callback(rows.add)],
            resources: PlannedQuery.Resources(
                planning: planning,
                threadCount: self.threadCount,
                tableBytes: self.tableBytes,
                spillDirectory: self.spillDirectory,
                isDistributed: false
            )
        )
        let job = planned.makeJob(name: name) { JobFailure($0, message: render($0)) }
        let summary = LocalJob(id: JobID(rawValue: name), graph: job, threadCount: self.threadCount).run()
        guard summary.state == .finished else { throw job.firstError ?? QueryError("job-failed", summary.failure) }
        return rows.take()
    }
}

/// The resources of a stream, which are the same in all of its processes.
package struct StreamResources: Sendable {
    /// The total number of subtasks per stage, across all processes.
    package var parallelism: Int
    /// The number of subtasks per stage in one process.
    package var threadCount: Int
    /// The total memory limit across all processes.
    package var memoryBytes: Int64
    /// The memory that each operator's state may use before it spills, or nil to derive this from the stream's memory
    /// limit.
    package var tableBytes: Int64?
    package var spillDirectory: String
    package var hasCheckpoints: Bool

    /// The memory limit of one process.
    package var processBytes: Int { Int(self.memoryBytes) / self.parallelism * self.threadCount }

    /// The memory that the lookup tables of one process may use.
    package var lookupBytes: Int { self.processBytes / 4 }

    /// Creates the store to which the batch operators inside the stream spill.
    package func makeSpillStore() -> any BatchSpillStore {
        JobSpillStore(DiskSpillStore(disk: LocalDisk(), directory: self.spillDirectory), counters: WorkerCounters())
    }
}

extension QueryText {
    /// The name of the stream, which is the name of the SQL file without its extension.
    package var streamName: String {
        let file = self.source.name.split(separator: "/").last ?? ""
        return file.lowercased().hasSuffix(".sql") && file.count > 4 ? String(file.dropLast(4)) : "query"
    }

    /// Whether the text has the option without which every table is a file, so that a script of files is planned once.
    package var namesConnector: Bool {
        String(decoding: self.source.bytes, as: UTF8.self).lowercased().contains("connector")
    }
}
