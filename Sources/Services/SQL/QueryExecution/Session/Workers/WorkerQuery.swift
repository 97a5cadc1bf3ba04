internal import Environment
internal import Expressions
internal import Storage
internal import JobExecution
internal import Engine
internal import StreamFormats
internal import Columns
package import ConnectorKit
internal import FluentSyntax
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import TableFormats
internal import WireFormat
package import WorkerService

/// The worker-side counterpart of a SQL job, which replans the job and checks that the result matches the manager's
/// plan.
package enum WorkerQuery {
    private static let advice = "use the same version of Weir on all nodes"

    private static let differentPlan = QueryError(
        "different-plan",
        "this worker computed a different plan for the query",
        help: Self.advice
    )

    /// The size of the largest row that can be sent between processes.
    private static let rowBytesLimit = 256 << 20

    /// Creates the job from a description whose `plan` is not empty.
    package static func prepare(
        _ description: JobDescription,
        _ connectors: any ConnectorResolver,
        streams: (any StreamBackend)? = nil
    ) throws(WorkerRefusal) -> PreparedWork {
        try DeepStack.run {
            Result { () throws(WorkerRefusal) in
                do throws(WorkerRefusal) {
                    return try Self.work(description, connectors, streams, generation: nil)
                } catch {
                    // The plan of a batch job does not name its generation, which is 1 if the manager is older.
                    guard let work = try? Self.work(description, connectors, nil, generation: 1) else { throw error }
                    return work
                }
            }
        }.get()
    }

    private static func work(
        _ description: JobDescription,
        _ connectors: any ConnectorResolver,
        _ streams: (any StreamBackend)?,
        generation: Int?
    ) throws(WorkerRefusal) -> PreparedWork {
        let plan: WorkerPlan
        do {
            plan = try WorkerPlan(description.plan)
        } catch {
            throw WorkerRefusal(reason: "cannot read the plan of the query: \(error); \(Self.advice)")
        }
        let source = SourceFile(name: description.sourceName, bytes: description.source)
        let (text, offset) = (QueryText(source, parameters: description.parameters), plan.members[0].offset)
        do throws(QueryError) {
            let (formats, warnings) = (FormatCatalog(connectors: connectors), DataWarnings())
            let messages = FormatCatalog(connectors: connectors) { warnings.report($0, about: $0) }
            let streamFormats = StreamFormats(formats: messages, connectors: connectors)
            let tables = DescribedTables(plan, formats, streamFormats)
            tables.stored = StoredScope(pinnedIn: description.source)
            tables.generation = plan.stream?.generation ?? generation
            let time = TimeContext(ZoneStore(description.timeZones, readsFiles: false), zone: plan.zone)
            let draft = try time.apply { () throws(QueryError) in
                try Self.draft(plan, description, tables)
            }
            if let stream = plan.stream {
                let planned = try streams?.plan(
                    StreamDraft(draft, text: text, formats: streamFormats, generation: stream.generation)
                )
                guard let planned, WorkerPlan.digest(of: planned.explained) == plan.digest else {
                    throw Self.differentPlan
                }
                var prepared = try Self.prepared(planned, description, text, hasCheckpoints: stream.hasCheckpoints)
                prepared.messageWarnings = warnings
                return .stream(prepared)
            }
            let resources = PlannedQuery.Resources(description, isDistributed: true)
            var planned = try PlannedQuery(draft, formats: formats, resources: resources)
            guard WorkerPlan.digest(of: planned.graph) == plan.digest else { throw Self.differentPlan }
            draft.identifiers.nullTimes.deliver(to: messages.warn)
            let relayed = try Self.joinSinks(of: &planned, tickets: description.sinkTickets)
            var prepared = Self.prepared(planned.makeJob(text: text, at: offset), description, relayedSinks: relayed)
            prepared.messageWarnings = warnings
            return .job(prepared)
        } catch {
            throw WorkerRefusal(reason: text.failure(error, at: offset).text)
        }
    }

    static func prepared(_ job: QueryJob, _ description: JobDescription, relayedSinks: Set<Int>) -> PreparedJob {
        var prepared = PreparedJob(
            graph: job,
            outputs: description.makeOutputStore(),
            threadCount: description.threadCount,
            recordBytesLimit: Self.rowBytesLimit
        )
        prepared.relayedSinks = relayedSinks
        return prepared
    }

    private static func prepared(
        _ planned: any PlannedStream,
        _ description: JobDescription,
        _ text: QueryText,
        hasCheckpoints: Bool
    ) throws(QueryError) -> PreparedStream {
        let stream = try planned.compile(StreamResources(description, hasCheckpoints: hasCheckpoints))
        let sources: StreamSources
        do { sources = try planned.sources() } catch { throw QueryError("input", error.message) }
        var prepared = PreparedStream(stream: stream, sources: sources, tables: [], spill: nil, cold: nil) { error in
            let sight = RecordExcerpt(sources.parts.map(\.source))
            return FailureText(source: text.displayed, sight: sight, skipAdvice: stream.external?.skipAdvice).failure(
                of: error
            )
        }
        let endpoints = planned.endpoints(result: nil, overwrites: false)
        prepared.output = WorkerSinks(scratchDirectory: description.spillDirectory) { name throws(ConnectorError) in
            try endpoints().sink(name)
        }
        return prepared
    }

    private static func draft(
        _ plan: WorkerPlan,
        _ description: JobDescription,
        _ resolver: DescribedTables
    ) throws(QueryError) -> JobDraft {
        var statements: [Int: Statement] = [:]
        for statement in try SQLParser.statements(description.source) {
            statements[statement.range.lowerBound] = statement
        }
        let message = "this worker cannot find one of the query's statements"
        let missing = QueryError("different-plan", message, help: Self.advice)
        var draft = JobDraft()
        draft.settings = resolver.settings
        draft.identifiers.storedGeneration = resolver.generation
        var binding = WorkerBinding()
        let bind = { [identifiers = draft.identifiers] (statement: Statement, catalog: Catalog) throws(QueryError) in
            var context = BindingContext(
                catalog: catalog,
                resolver: resolver,
                identifiers: identifiers,
                parameters: description.parameters,
                nowMicroseconds: plan.nowMicroseconds
            )
            context.record = binding.record
            context.clock = { SystemWallClock().millisecondsSince1970 * 1_000 }
            return try context.bind(statement)
        }
        for member in plan.members {
            var catalog = Catalog()
            binding = member.binding
            for table in binding.completing(member.tables) { catalog.set(plan.withNarrowTypes(table, of: member)) }
            for function in member.functions {
                catalog.functions[function.name] = try UserFunction(compiling: function, at: nil)
            }
            for origin in member.views {
                let earlier = try origin.text.map(SQLParser.statements)?.first
                guard let statement = earlier ?? statements[origin.offset] else { throw missing }
                switch statement.kind {
                case .createTable, .createView: catalog.environment = binding.nextDefinition()
                default: break
                }
                if case .set = statement.kind, case .set(Dialect.setting, let name) = try bind(statement, catalog) {
                    catalog.dialect = try Dialect(named: name)
                } else if let view = ViewDefinition(statement, in: catalog) {
                    catalog.set(.view(view))
                } else {
                    catalog.set(try Self.table(statement, catalog, description, plan, generation: resolver.generation))
                }
            }
            catalog.environment = binding.environment
            guard let statement = statements[member.offset] else { throw missing }
            draft.add(try bind(statement, catalog), at: member.offset, catalog, views: [:])
        }
        guard draft.members.count == plan.members.count else { throw missing }
        if draft.targets.isEmpty, let reference = plan.firstTarget { draft.redirect(to: reference) }
        return draft
    }

    /// Binds the declaration of a table.
    private static func table(
        _ statement: Statement,
        _ known: Catalog,
        _ description: JobDescription,
        _ plan: WorkerPlan,
        generation: Int?
    ) throws(QueryError) -> Catalog.Entry {
        var catalog = Catalog()
        catalog.environment = known.environment
        catalog.functions = known.functions
        catalog.dialect = known.dialect
        var context = BindingContext(
            catalog: catalog,
            resolver: UndescribedTables(
                descriptions: plan.descriptions,
                stored: StoredScope(pinnedIn: description.source)
            ),
            identifiers: PlanIdentifiers(),
            parameters: description.parameters,
            nowMicroseconds: plan.nowMicroseconds
        )
        context.identifiers.storedGeneration = generation
        context.clock = { SystemWallClock().millisecondsSince1970 * 1_000 }
        guard case .createTable(let definition, nil) = try context.bind(statement) else { throw Self.differentPlan }
        if case .table(_, let rows) = known[definition.name] { return .table(definition, contents: rows) }
        return .table(definition, contents: nil)
    }

    /// Connects the worker's sinks to the manager's, and returns the indexes of the sinks that only the manager can
    /// write to.
    static func joinSinks(of planned: inout PlannedQuery, tickets: [Int: String]) throws(QueryError) -> Set<Int> {
        var relayed: Set<Int> = []
        for (index, destination) in planned.destinations.enumerated() {
            guard case .sink(let sink, let content, let makeEncoder) = destination else { continue }
            let joined: (any Sink)?
            do throws(ConnectorError) {
                joined = try tickets[index].flatMap { ticket throws(ConnectorError) in try sink.joined(by: ticket) }
            } catch {
                throw QueryError("write-failed", error.message)
            }
            if joined == nil { relayed.insert(index) }
            planned.destinations[index] = .sink(joined ?? sink, content: content, makeEncoder: makeEncoder)
        }
        return relayed
    }
}

/// A table resolver for statements that do not read any table.
private struct UndescribedTables: TableResolver {
    static let error = QueryError("different-plan", "the job's manager did not send a description of this table")

    let descriptions: [TableReference: [UInt8]]
    var stored: (any StoredObjects)?

    func table(_ reference: TableReference) throws(QueryError) -> any Table { throw Self.error }

    func schema(of reference: TableReference, isWritten: Bool) -> RowSchema? {
        ProvidedSchemas(descriptions: self.descriptions)[ProvidedSchemas.key(reference, isWritten: isWritten)]
    }
}

/// A resolver that opens each external table once, from the description that the manager has sent.
private final class DescribedTables: TableResolver {
    let settings: QuerySettings
    let isBatch: Bool
    var generation: Int?
    var stored: (any StoredObjects)?
    private let descriptions: [TableReference: [UInt8]]
    private let formats: FormatCatalog
    private let streamFormats: StreamFormats
    private var opened: [TableReference: any Table] = [:]

    init(_ plan: WorkerPlan, _ formats: FormatCatalog, _ streamFormats: StreamFormats) {
        self.settings = plan.stream?.settings ?? QuerySettings()
        self.isBatch = plan.stream == nil
        self.descriptions = plan.descriptions
        self.formats = formats
        self.streamFormats = streamFormats
    }

    var fileFormats: [String] { self.formats.fileFormats }
    var topicConnectors: [String] { self.streamFormats.topicConnectors }
    var tableConnectors: [String] { self.streamFormats.tableConnectors }

    func schema(of reference: TableReference, isWritten: Bool) -> RowSchema? {
        UndescribedTables(descriptions: self.descriptions).schema(of: reference, isWritten: isWritten)
    }

    func table(_ reference: TableReference) throws(QueryError) -> any Table {
        if let table = self.opened[reference] { return table }
        guard let description = self.descriptions[reference.sent] else { throw UndescribedTables.error }
        let table = try self.settings.table(reference, self.streamFormats) { reference throws(QueryError) in
            JSONColumnsTable.wrapping(
                try self.formats.reopen(reference, from: description),
                generation: self.generation
            )
        }
        self.opened[reference] = table
        return table
    }
}
