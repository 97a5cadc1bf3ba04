internal import Columns
internal import ConnectorKit
internal import Engine
internal import Expressions
internal import FluentSyntax
internal import JobPlan
internal import QueryPlan
internal import WorkerService

/// The translation of a batch dataflow to the logical plans of its sinks.
///
/// A stream dataflow also uses it to plan its lookups and each of its queries.
final class DataflowLowering {
    typealias Plan = QueryPlan.LogicalPlan

    /// A set of records, represented by its origin and the pending steps that have not been compiled yet.
    ///
    /// The steps are fused with the next operator's key extraction, so that each record is decoded only once.
    struct Records {
        enum Origin {
            case source(DataflowDefinition.Source)
            case rows(Plan, RecordInput)
            /// An input of a streaming query, as a function that plans the given outputs and an optional event-time
            /// column.
            case stream(([RecordOutput]) throws(QueryError) -> Plan)
        }

        let origin: Origin
        var chain = RecordChain()

        /// The source range to report for errors that have no position of their own.
        var range: SourceRange

        init(_ origin: Origin, at range: SourceRange) {
            self.origin = origin
            self.range = range
        }

        /// Creates a record set from a plan whose single column contains the encoded records.
        init(_ plan: Plan, at range: SourceRange) { self.init(.rows(plan, .single(.value)), at: range) }
    }

    /// The root of the plan that produces one sink's rows.
    struct Root {
        let plan: Plan
        let call: ConnectorCall

        /// The record format, or nil if the rows are already formatted as JSON lines.
        let format: RecordFormat?
    }

    let definition: DataflowDefinition
    let environment: DataflowEnvironment
    let facts: DataflowFacts
    private let onError: ErrorPolicy
    let identifiers = PlanIdentifiers()
    private(set) var roots: [Root] = []

    /// The flows that end in a `columns` step, by name.
    var tables: [String: (plan: SharedPlan, fields: [Field])] = [:]
    var queries = EmbeddedQueries()
    let resolver: DataflowTables

    /// Whether the functions that run as part of a scan are deterministic.
    private(set) var areScansRepeatable = true
    private var named: [String: () -> Records] = [:]
    private var deadLetters: [Plan] = []

    /// The flows in which the unmatched records of an outer join may lack fields.
    private var incompleteFlows: Set<String> = []

    /// The maximum number of steps that are fused into one function, which limits that function's nesting depth.
    private static let chainLimit = 64

    init(_ definition: DataflowDefinition, _ environment: DataflowEnvironment, facts: DataflowFacts) {
        self.definition = definition
        self.environment = environment
        self.facts = facts
        self.resolver = DataflowTables(environment, descriptions: facts.descriptions)
        // A stream loads its lookups before its sinks are open, so lookups cannot produce dead letters.
        let policy = definition.settings.onError
        self.onError = definition.isStream && policy != .skip ? .fail : policy
    }

    /// Lowers the sources and flows whose names satisfy `isIncluded`.
    func lowerFlows(including isIncluded: (String) -> Bool) throws(QueryError) {
        for source in self.definition.sources where isIncluded(source.name) {
            try self.define(source.name, as: Records(.source(source), at: source.range))
        }
        for flow in self.definition.flows where isIncluded(flow.name) {
            var records = try self.records(of: flow)
            var isIncomplete = flow.head.isOuterJoin || flow.head.inputs.contains(where: self.incompleteFlows.contains)
            for step in flow.steps {
                records = try self.apply(step, to: records, isIncomplete: isIncomplete)
                if step.operation.determinesFields { isIncomplete = false }
            }
            if isIncomplete { self.incompleteFlows.insert(flow.name) }
            if case .columns = flow.steps.last?.operation, case .rows(let plan, let input) = records.origin {
                let shared = self.identifiers.makeShared(flow.name, plan, isMaterialised: true)
                self.tables[flow.name] = (shared, plan.columns.map { Field(self.identifiers.names[$0.id], $0.type) })
                self.named[flow.name] = { Records(.rows(self.reference(to: shared), input), at: flow.range) }
            } else {
                try self.define(flow.name, as: records)
            }
        }
    }

    /// Breaks the reference cycles of the lowered flows, which cannot be read afterwards.
    func forgetFlows() { self.named = [:] }

    func lower() throws(QueryError) {
        defer { self.forgetFlows() }
        try self.lowerFlows { _ in true }
        for sink in self.definition.sinks {
            let isIncomplete = self.incompleteFlows.contains(sink.input)
            try self.write(self.records(sink.input), to: sink.call, as: sink.format, isIncomplete: isIncomplete)
        }
        guard case .deadLetter(let call) = self.onError else { return }
        self.roots.append(Root(plan: self.union(self.deadLetters), call: call, format: nil))
    }

    private func write(
        _ records: Records,
        to call: ConnectorCall,
        as format: RecordFormat,
        isIncomplete: Bool
    ) throws(QueryError) {
        guard isIncomplete, case .csv = format else {
            return self.roots.append(Root(plan: try self.encoded(records), call: call, format: format))
        }
        // Every part file needs the full set of columns before its first line, so collect the field names first.
        let make = try self.sharing(records, as: "records for CSV")
        let plan = try self.encoded(make()).joined(.left, self.fieldNames(of: make()), on: .always)
        self.roots.append(Root(plan: plan, call: call, format: format))
    }

    // MARK: Names

    private func define(_ name: String, as records: Records) throws(QueryError) {
        let readers = self.definition.flows.flatMap(\.head.inputs) + self.definition.sinks.map(\.input)
        self.named[name] = readers.count { $0 == name } > 1 ? try self.sharing(records, as: name) : { records }
    }

    /// Returns a function that creates references to a shared record set, which is computed only once.
    private func sharing(_ records: Records, as name: String) throws(QueryError) -> () -> Records {
        let shared = self.identifiers.makeShared(name, try self.encoded(records), isMaterialised: true)
        return { Records(self.reference(to: shared), at: records.range) }
    }

    func reference(to shared: SharedPlan) -> Plan {
        Plan(.shared(shared), columns: self.copies(shared.plan.columns))
    }

    func copies(_ columns: [PlanColumn]) -> [PlanColumn] {
        columns.map { self.identifiers.makeColumn(self.identifiers.names[$0.id], $0.type) }
    }

    func records(_ name: String) -> Records {
        guard let make = self.named[name] else { preconditionFailure("the checker must have resolved every name") }
        return make()
    }

    private func records(of flow: DataflowDefinition.Flow) throws(QueryError) -> Records {
        switch flow.head {
        case .name(let name): return self.records(name)
        case .union(let names):
            let plans = try names.map { name throws(QueryError) in try self.encoded(self.records(name)) }
            return Records(self.union(plans), at: flow.range)
        case .join(let join): return try self.join(join, self.records(join.left), self.records(join.right))
        case .sql(let query): return try self.query(query)
        }
    }

    private func union(_ plans: [Plan]) -> Plan {
        plans.count == 1 ? plans[0] : Plan(.unionAll, plans, columns: self.copies(plans[0].columns))
    }

    // MARK: Steps

    private func apply(
        _ step: DataflowDefinition.Step,
        to input: Records,
        isIncomplete: Bool
    ) throws(QueryError) -> Records {
        switch step.operation {
        case .records(let segment):
            return try self.apply(segment, to: input, isIncomplete: isIncomplete, at: step.range)
        case .group(let segment): return try self.group(input, by: segment, at: step.range)
        case .sort(let keys): return try self.sort(input, by: keys, count: nil, at: step.range)
        case .top(let top): return try self.top(top, of: input, at: step.range)
        case .limit(let count): return Records(try self.encoded(input).limited(count: count), at: step.range)
        case .distinct(let key): return try self.distinct(input, by: key, at: step.range)
        case .columns(let columns): return try self.table(of: input, columns, at: step.range)
        case .python(let call):
            let step = try PythonStep(call, profile: self.environment.limits.warnings.profile, at: step.range)
            let transform = PythonTransform(step, policy: self.policy, in: self.environment.program)
            let rows = try self.plan(input, step.inputs)
            let columns = transform.fields.map { self.identifiers.makeColumn($0.name, $0.type) }
            let plan = Plan(.transform(transform, rows.columns.map(\.expression)), [rows], columns: columns)
            return Records(.rows(self.withoutDeadLetters(plan), step.form), at: step.range)
        }
    }

    private func apply(
        _ segment: DataflowDefinition.Segment,
        to input: Records,
        isIncomplete: Bool,
        at range: SourceRange
    ) throws(QueryError) -> Records {
        var records = input
        for link in segment.links {
            guard let side = link.side else {
                if records.chain.count >= Self.chainLimit { records = Records(try self.encoded(records), at: range) }
                records.chain.append(link.chain)
                records.range = range
                continue
            }
            let make = try self.sharing(records, as: side.name)
            var copies = make()
            copies.chain = link.chain
            try self.write(copies, to: side.sink, as: side.format, isIncomplete: isIncomplete)
            records = make()
        }
        return records
    }

    // MARK: Compiling

    /// Returns a plan whose single column contains the encoded records.
    func encoded(_ records: Records) throws(QueryError) -> Plan {
        if case .rows(let plan, .single(.value)) = records.origin, records.chain.count == 0 { return plan }
        return try self.plan(records, [self.whole(records)])
    }

    func whole(_ records: Records) -> RecordOutput { RecordOutput(.whole(at: records.range), .value, for: "a flow") }

    /// Returns a plan that runs the pending steps and produces the columns for the given outputs.
    func plan(_ records: Records, _ outputs: [RecordOutput]) throws(QueryError) -> Plan {
        var function: Closure {
            let values = outputs.map(\.value)
            return records.chain.function(emitting: values, parameters: self.environment.parameters, at: records.range)
        }
        let plan: Plan
        switch records.origin {
        case .source(let source): plan = try self.scan(source, function, outputs)
        case .rows(let input, let form): plan = try self.transform(input, form, function, outputs, of: records)
        case .stream(let make): return try make(outputs)
        }
        return self.withoutDeadLetters(plan)
    }

    /// Separates the rows whose last column is a dead letter, if the job keeps those.
    private func withoutDeadLetters(_ plan: Plan) -> Plan {
        guard case .deadLetter = self.onError else { return plan }
        let shared = self.identifiers.makeShared("checked records", plan, isMaterialised: true)
        let (good, bad) = (self.reference(to: shared), self.reference(to: shared))
        let last = plan.columns.count - 1
        self.deadLetters.append(
            bad.filtered(bad.columns[last].expression.isNullTest.negated).selecting([bad.columns[last]])
        )
        return good.filtered(good.columns[last].expression.isNullTest).selecting(good.columns.dropLast())
    }

    private func scan(
        _ source: DataflowDefinition.Source,
        _ closure: Closure,
        _ outputs: [RecordOutput]
    ) throws(QueryError) -> Plan {
        let (decode, map) = source.decoding(for: closure)
        var compiler = ProgramCompiler()
        let function: SourceFunction
        do { function = try SourceFunction(map, decode: decode, with: &compiler) } catch {
            throw QueryError(error.diagnostic)
        }
        let code = try self.code(compiler.finish(), outputs, at: source.range)
        self.areScansRepeatable = self.areScansRepeatable && code.program.isRepeatable
        let table = RecordTable(
            source.name,
            source: try self.environment.source(source.call),
            function: function,
            code: code,
            estimatedRows: self.facts.estimatedRows[source.name] ?? 1,
            note: self.environment.note
        )
        return Plan(.scan(table, fields: Array(table.fields.indices)), columns: self.columns(of: code))
    }

    private func transform(
        _ plan: Plan,
        _ input: RecordInput,
        _ closure: Closure,
        _ outputs: [RecordOutput],
        of records: Records
    ) throws(QueryError) -> Plan {
        var compiler = ProgramCompiler()
        var combiner: FunctionIndex?
        let steps: FunctionIndex
        do {
            steps = try compiler.add(emitting: closure)
            if case .pair(let function) = input { combiner = try compiler.add(function) }
        } catch {
            throw QueryError(error.diagnostic)
        }
        let code = try self.code(compiler.finish(), outputs, at: records.range)
        let words = (combiner == nil ? [] : ["combine"]) + records.chain.labels
        let label = (words + ["compute " + outputs.map(\.value.name).joined(separator: ", ")]).joined(
            separator: ", then "
        )
        let transform = RecordTransform(label, code, input: input, steps: steps, combiner: combiner)
        return Plan(.transform(transform, plan.columns.map(\.expression)), [plan], columns: self.columns(of: code))
    }

    private func columns(of code: RecordCode) -> [PlanColumn] {
        code.fields.map { self.identifiers.makeColumn($0.name, $0.type) }
    }

    private var policy: RecordCode.Policy {
        switch self.onError {
        case .fail: .fail
        case .skip: .skip
        case .deadLetter: .deadLetter
        }
    }

    private func code(
        _ program: CompiledProgram,
        _ outputs: [RecordOutput],
        at range: SourceRange
    ) throws(QueryError) -> RecordCode {
        RecordCode(
            program: program,
            outputs: outputs,
            policy: self.policy,
            limits: self.environment.limits,
            tables: try self.environment.tables(program.tables),
            source: self.environment.program,
            range: range
        )
    }
}

extension DataflowDefinition.Head {
    fileprivate var isOuterJoin: Bool {
        if case .join(let join) = self { [.left, .right, .full].contains(join.kind) } else { false }
    }
}

extension DataflowDefinition.Operation {
    /// Whether all results have the same fields, regardless of the input.
    fileprivate var determinesFields: Bool {
        switch self {
        case .group, .columns: true
        case .records, .sort, .top, .limit, .distinct, .python: false
        }
    }
}

extension QueryError {
    init(_ problem: Diagnostic) { self.init(problem.code, problem.message, help: problem.help, in: problem.range) }

    /// Creates an error at a source range in a program.
    init(_ code: String, _ message: String, help: String = "", in range: SourceRange) {
        self.init(code, message, help: help, at: range.start..<range.end)
    }
}
