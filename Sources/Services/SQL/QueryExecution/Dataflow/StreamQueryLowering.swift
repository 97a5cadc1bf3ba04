package import Columns
internal import ConnectorKit
internal import Engine
internal import Expressions
package import FluentSyntax
package import JobPlan
internal import Platform
package import QueryPlan
internal import StreamQuery
internal import WorkerService

/// A translator from a stream dataflow's queries to logical plans, which reuses the batch dataflow operators.
package final class StreamQueryLowering {
    /// The logical form of one ``DataflowQuery``.
    package struct Draft {
        /// The plan, or nil for the steps `columns` and `python`, which pass their single input through.
        package let plan: QueryPlan.LogicalPlan?

        /// The tables created for this query, each with the index of the query input that supplies its records.
        package let inputs: [(position: Int, table: RecordColumns)]
        package let result: RecordResult
    }

    private typealias Plan = DataflowLowering.Plan

    private let lowering: DataflowLowering

    /// The plans of the lookups, and the resources with which they run, or nil if the queries are only checked.
    private let loading: (lookups: DataflowLowering, resources: StreamResources)?
    private var loadedBytes = 0
    private var inputs: [(position: Int, table: RecordColumns)] = []

    private init(_ lowering: DataflowLowering, loading: (DataflowLowering, StreamResources)?) {
        self.lowering = lowering
        self.loading = loading
    }

    /// Creates an instance and passes it to `body`, on a stack that is large enough for any query.
    ///
    /// If `resources` is nil, all lookup tables are left empty. This does not affect the stream's plan.
    package static func run<Value>(
        _ definition: DataflowDefinition,
        in environment: DataflowEnvironment,
        resources: StreamResources?,
        _ body: @escaping (StreamQueryLowering) -> Result<Value, JobDefinitionError>
    ) throws(JobDefinitionError) -> Value {
        try DeepStack.run { () -> Result<Value, JobDefinitionError> in
            let lookups = DataflowLowering(definition, environment, facts: DataflowFacts())
            defer { lookups.forgetFlows() }
            do throws(QueryError) {
                if resources != nil { try lookups.lowerFlows(including: definition.lookups.contains) }
            } catch {
                return .failure(JobDefinitionError(problems: [lookups.places(at: definition.range).diagnostic(error)]))
            }
            let lowering = DataflowLowering(definition, environment, facts: DataflowFacts())
            return body(StreamQueryLowering(lowering, loading: resources.map { (lookups, $0) }))
        }.get()
    }

    package var identifiers: PlanIdentifiers { self.lowering.identifiers }

    /// Returns the source map of the queries lowered so far, which reports errors without a position at `range`.
    package func places(at range: SourceRange) -> ErrorPlaces { self.lowering.places(at: range) }

    package func draft(_ query: DataflowQuery) throws(QueryError) -> Draft {
        self.inputs = []
        let records: DataflowLowering.Records
        switch query.operation {
        case .columns(let columns): return try self.table(columns, of: query)
        case .python(let call): return try self.python(call, of: query)
        case .join(let join):
            let hasTime = join.interval != nil || query.inputs.contains(where: \.isLookup)
            let sides = [0, 1].map { self.records($0, of: query, withTime: hasTime) }
            records = try self.lowering.join(join, sides[0], sides[1])
        case .group(let segment):
            let input = self.records(0, of: query, withTime: false)
            records = try self.lowering.group(input, by: segment, isStream: true, at: query.range)
        case .distinct(let key): records = try self.distinct(by: key, query)
        case .top(let top):
            let keys = top.per?.values ?? []
            let input = self.records(0, of: query, withTime: false)
            let (plan, order) = try self.lowering.ordered(input, by: top.order, per: keys, isRanking: true)
            let ranked = self.lowering.first(top.count, of: plan, by: order, keyCount: keys.count)
            let columns = ranked.columns.suffix(2).reversed() + ranked.columns.prefix(keys.count)
            let form = RecordInput.fields([("rank", .sql(.bigint)), ("record", .value)])
            records = .init(.rows(ranked.selecting(Array(columns)), form), at: query.range)
        case .sql(let text):
            for input in query.inputs where input.isLookup && self.lowering.tables[input.name] == nil {
                let flow = self.lowering.definition.flows.first { $0.name == input.name }
                guard case .columns(let columns) = flow?.steps.last?.operation else { continue }
                self.define(input.name, as: try self.lookup(input.name, try DataflowLowering.outputs(of: columns)))
            }
            records = try self.lowering.query(text) { SystemWallClock().millisecondsSince1970 * 1_000 }
        }
        guard case .rows(let plan, let form) = records.origin else { preconditionFailure("an operator has a plan") }
        return Draft(plan: plan, inputs: self.inputs, result: self.result(form))
    }

    private func result(_ form: RecordInput) -> RecordResult {
        RecordResult(form, limits: self.lowering.environment.limits)
    }

    private func scan(_ table: any Table) -> Plan {
        let columns = table.fields.map { self.identifiers.makeColumn($0.name, $0.type) }
        return Plan(.scan(table, fields: Array(table.fields.indices)), columns: columns)
    }

    private func define(_ name: String, as plan: Plan) {
        let fields = plan.columns.map { Field(self.identifiers.names[$0.id], $0.type) }
        self.lowering.tables[name] = (self.identifiers.makeShared(name, plan), fields)
    }

    private func records(_ position: Int, of query: DataflowQuery, withTime: Bool) -> DataflowLowering.Records {
        let input = query.inputs[position]
        let origin = DataflowLowering.Records.Origin.stream { outputs throws(QueryError) in
            guard !input.isLookup else { return try self.lookup(input.name, outputs) }
            let table = RecordColumns(input, outputs, timeOutput: nil, self.lowering)
            self.inputs.append((position, table))
            let plan = self.scan(table)
            return withTime && input.hasTime ? plan : plan.selecting(plan.columns.dropLast())
        }
        return DataflowLowering.Records(origin, at: query.range)
    }

    /// Returns a table that holds the given outputs for each record of a lookup.
    private func lookup(_ name: String, _ outputs: [RecordOutput]) throws(QueryError) -> Plan {
        var rows: [ColumnBatch] = []
        if let (lookups, resources) = self.loading {
            let definition = lookups.definition
            // Read a table directly if possible, because converting its rows to records would round decimals and times.
            let isTable = outputs.allSatisfy { if case .sql = $0.encoding { true } else { false } }
            let plan =
                if isTable, let table = lookups.tables[name] { lookups.reference(to: table.plan) } else {
                    try lookups.plan(lookups.records(name), outputs)
                }
            rows = try resources.rows(
                of: plan,
                lookups.identifiers,
                name: definition.name,
                limitBytes: resources.lookupBytes - self.loadedBytes,
                render: lookups.places(at: definition.range).text
            )
            self.loadedBytes += rows.reduce(0) { $0 + $1.byteCount }
        }
        return self.scan(MemoryTable(name, outputs.flatMap(\.fields), rows))
    }

    private func table(_ columns: [DataflowDefinition.Column], of query: DataflowQuery) throws(QueryError) -> Draft {
        if let second = columns.filter(\.isEventTime).dropFirst().first {
            let message = "only one column can have the type \(second.type)"
            throw QueryError("duplicate-name", message, help: "use 'timestamptz for other times", in: second.range)
        }
        let outputs = try DataflowLowering.outputs(of: columns)
        let time = columns.firstIndex(where: \.isEventTime)
        let table = RecordColumns(query.inputs[0], outputs, timeOutput: time, self.lowering)
        let plan = self.scan(table)
        let last = self.lowering.definition.flows.first { $0.name == query.flow }?.steps.last
        if last?.range == query.range {
            self.define(query.flow, as: plan.selecting(Array(plan.columns.prefix(columns.count))))
        }
        var result = self.result(RecordInput(outputs.flatMap(\.fields)))
        result.times = [EventTime(time ?? columns.count)]
        return Draft(plan: nil, inputs: [(0, table)], result: result)
    }

    private func python(_ call: DataflowDefinition.PythonCall, of query: DataflowQuery) throws(QueryError) -> Draft {
        let step = try PythonStep(call, profile: self.lowering.environment.limits.warnings.profile, at: query.range)
        let table = RecordColumns(query.inputs[0], step.inputs, timeOutput: nil, self.lowering, python: step)
        var result = self.result(step.form)
        result.times = [EventTime(table.fields.count - 1)]
        return Draft(plan: nil, inputs: [(0, table)], result: result)
    }

    /// Returns the first record of each key by event time, or the distinct records if they have no event time.
    private func distinct(
        by key: DataflowDefinition.Key?,
        _ query: DataflowQuery
    ) throws(QueryError) -> DataflowLowering.Records {
        let records = self.records(0, of: query, withTime: true)
        let keys = (key?.values ?? [.whole(at: query.range)]).map { RecordOutput($0, .key, for: "distinct") }
        guard query.inputs[0].hasTime else {
            return .init(
                self.lowering.aggregate(try self.lowering.plan(records, keys), keyCount: 1, []),
                at: query.range
            )
        }
        let plan = try self.lowering.plan(records, keys + [self.lowering.whole(records)])
        let order = [SortKey(plan.columns[keys.count + 1].expression)]
        let first = self.lowering.first(1, of: plan, by: order, keyCount: keys.count)
        return .init(first.selecting(plan.columns.suffix(2)), at: query.range)
    }
}

extension DataflowLowering {
    fileprivate func places(at range: SourceRange) -> ErrorPlaces {
        ErrorPlaces(program: self.environment.program, range: range, queries: self.queries)
    }
}

extension DataflowEnvironment {
    /// Creates an environment in which the queries of a stream can be planned, but no lookup can be read.
    package init(program: SourceFile, parameters: [String: String]) {
        var description = JobDescription()
        description.parameters = parameters
        self.init(
            program: program,
            connectors: NoConnectors(),
            limits: MachineLimits(),
            description: description,
            isDistributed: false
        )
    }
}

/// Placeholder connectors for a dataflow that is planned but not run.
private struct NoConnectors: DataflowConnectors {
    private static let unavailable = ConnectorError(.user, retry: .never, "the dataflow is not running")

    func makeSource(_ call: ConnectorCall) throws(ConnectorError) -> any Source { throw Self.unavailable }
    func makeSink(_ call: ConnectorCall) throws(ConnectorError) -> any Sink { throw Self.unavailable }
    func makeTables(_ calls: [ConnectorCall]) -> [TableSource] { [] }
    var resolver: (any ConnectorResolver)? { nil }
}
