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

/// The worker-side counterpart of a SQL job, which plans the job again and checks that it gets the manager's plan.
package enum WorkerQuery {
    private static let advice = "use the same version of weir everywhere"

    /// The size of the largest row that can be sent between processes.
    private static let rowBytesLimit = 256 << 20

    /// Creates the job from a description whose `plan` is not empty.
    package static func prepare(
        _ description: JobDescription,
        _ connectors: any ConnectorResolver
    ) throws(WorkerRefusal) -> PreparedWork {
        let result = DeepStack.run { Result { () throws(WorkerRefusal) in try Self.job(description, connectors) } }
        return .job(try result.get())
    }

    private static func job(
        _ description: JobDescription,
        _ connectors: any ConnectorResolver
    ) throws(WorkerRefusal) -> PreparedJob {
        let plan: WorkerPlan
        do {
            plan = try WorkerPlan(description.plan)
        } catch {
            throw WorkerRefusal(reason: "cannot read the plan of the query: \(error); \(Self.advice)")
        }
        let source = SourceFile(name: description.sourceName, bytes: description.source)
        let (text, offset) = (QueryText(source, parameters: description.parameters), plan.members[0].offset)
        do throws(QueryError) {
            var planned = try Self.plan(plan, description, FormatCatalog(connectors: connectors))
            guard WorkerPlan.digest(of: planned.graph) == plan.digest else {
                throw QueryError("different-plan", "this worker derives another plan for the query", help: Self.advice)
            }
            let relayed = try Self.joinSinks(of: &planned, tickets: description.sinkTickets)
            return Self.prepared(planned.makeJob(text: text, at: offset), description, relayedSinks: relayed)
        } catch {
            throw WorkerRefusal(reason: text.failure(error, at: offset).text)
        }
    }

    static func prepared(_ job: QueryJob, _ description: JobDescription, relayedSinks: Set<Int>) -> PreparedJob {
        var prepared = PreparedJob(
            graph: job,
            outputs: OutputStore(
                disk: LocalDisk(),
                directory: description.outputDirectory,
                key: description.outputKey,
                entropy: SystemEntropy(),
                waitingForSpace: description.spaceMilliseconds
            ),
            threadCount: description.threadCount,
            recordBytesLimit: Self.rowBytesLimit
        )
        prepared.relayedSinks = relayedSinks
        return prepared
    }

    private static func plan(
        _ plan: WorkerPlan,
        _ description: JobDescription,
        _ formats: FormatCatalog
    ) throws(QueryError) -> PlannedQuery {
        var statements: [Int: Statement] = [:]
        for statement in try SQLParser.statements(description.source) {
            statements[statement.range.lowerBound] = statement
        }
        let missing = QueryError(
            "different-plan",
            "this worker cannot find a statement of the query",
            help: Self.advice
        )
        let resolver = DescribedTables(descriptions: plan.descriptions, formats: formats)
        var draft = JobDraft()
        for member in plan.members {
            var catalog = Catalog()
            for table in member.tables { catalog.set(table) }
            for function in member.functions {
                catalog.functions[function.name] = try UserFunction(compiling: function, at: nil)
            }
            for origin in member.views {
                let earlier = try origin.text.map(SQLParser.statements)?.first
                guard let view = (earlier ?? statements[origin.offset]).flatMap({ ViewDefinition($0) }) else {
                    throw missing
                }
                catalog.set(.view(view))
            }
            guard let statement = statements[member.offset] else { throw missing }
            let context = BindingContext(
                catalog: catalog,
                resolver: resolver,
                identifiers: draft.identifiers,
                parameters: description.parameters,
                nowMicroseconds: plan.nowMicroseconds
            )
            draft.add(try context.bind(statement), at: member.offset, catalog, views: [:])
        }
        guard draft.members.count == plan.members.count else { throw missing }
        if draft.targets.isEmpty, let reference = plan.firstTarget { draft.redirect(to: reference) }
        let resources = PlannedQuery.Resources(description, isDistributed: true)
        return try PlannedQuery(draft, formats: formats, resources: resources)
    }

    /// Links the sinks to those of the manager, and returns the indexes of the ones that only the manager can write.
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

/// A resolver that opens external tables as the manager has described them, each of them once.
private final class DescribedTables: TableResolver {
    private let descriptions: [TableReference: [UInt8]]
    private let formats: FormatCatalog
    private var opened: [TableReference: any Table] = [:]

    init(descriptions: [TableReference: [UInt8]], formats: FormatCatalog) {
        self.descriptions = descriptions
        self.formats = formats
    }

    func table(_ reference: TableReference) throws(QueryError) -> any Table {
        if let table = self.opened[reference] { return table }
        guard let description = self.descriptions[reference] else {
            throw QueryError("different-plan", "the manager of the job has not described this table")
        }
        let table = try self.formats.reopen(reference, from: description)
        self.opened[reference] = table
        return table
    }
}
