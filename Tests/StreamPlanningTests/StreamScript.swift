import Columns
import Expressions
import QueryPlan
import SQLBinder
import SQLSyntax
import StreamPlanning
import StreamQuery

/// A table without rows, which does not end if its connector is `kafka`.
final class DeclaredTable: StreamTable {
    let summary: String
    let fields: [Field]
    let statistics = TableStatistics(rowCount: 0)
    let streaming: StreamProperties

    init(_ reference: TableReference) {
        self.summary = reference.tableName ?? "file"
        self.fields = reference.fields ?? []
        var properties = StreamProperties(name: self.summary, isBounded: reference.connector != "kafka")
        (properties.watermark, properties.primaryKey) = (reference.watermark, reference.primaryKey)
        if reference.format == "debezium-json" { properties.changes = .retractions }
        self.streaming = properties
    }

    func splits(for request: ScanRequest) -> [TableSplit] { [] }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        throw QueryError("unreadable", "the table has no rows")
    }
}

/// The statements of a job, bound against the Nexmark tables and a few others.
struct StreamScript: TableResolver {
    static let schema = """
        CREATE TABLE person (id BIGINT, name STRING, emailAddress STRING, creditCard STRING, city STRING, state STRING,
          `dateTime` TIMESTAMP(3), extra STRING, WATERMARK FOR `dateTime` AS `dateTime` - INTERVAL '4' SECOND)
          WITH ('connector' = 'kafka');
        CREATE TABLE auction (id BIGINT, itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT,
          `dateTime` TIMESTAMP(3), expires TIMESTAMP(3), seller BIGINT, category BIGINT, extra STRING,
          WATERMARK FOR `dateTime` AS `dateTime` - INTERVAL '4' SECOND) WITH ('connector' = 'kafka');
        CREATE TABLE bid (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING,
          `dateTime` TIMESTAMP(3), extra STRING, WATERMARK FOR `dateTime` AS `dateTime` - INTERVAL '4' SECOND)
          WITH ('connector' = 'kafka');
        CREATE TABLE side_input (`key` BIGINT, `value` STRING) WITH (path = 'side.csv');
        CREATE TABLE a (k BIGINT, v BIGINT, ts TIMESTAMPTZ, WATERMARK FOR ts AS ts - INTERVAL '4 s')
          WITH (connector = 'kafka');
        CREATE TEMPORARY TABLE b (k BIGINT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3), v BIGINT, pt AS PROCTIME(),
          WATERMARK FOR ts AS ts) WITH (connector = 'kafka');
        CREATE TABLE plain (k BIGINT, v BIGINT, ts TIMESTAMPTZ) WITH (connector = 'kafka');
        CREATE TABLE cdc (k BIGINT, v BIGINT, ts TIMESTAMPTZ, PRIMARY KEY (k) NOT ENFORCED)
          WITH (connector = 'kafka', format = 'debezium-json');
        CREATE TABLE dim (k BIGINT, v BIGINT) WITH (path = 'dim.csv');
        CREATE TABLE log (k BIGINT, v BIGINT) WITH (connector = 'kafka');
        CREATE TABLE keyed (k BIGINT PRIMARY KEY, v BIGINT, off BIGINT METADATA FROM 'offset' VIRTUAL)
          WITH (connector = 'kafka')
        """

    private static let catalog = Result { () throws(QueryError) in try StreamScript(Self.schema, Catalog()).catalog }

    let identifiers = PlanIdentifiers()
    private(set) var catalog: Catalog
    private(set) var roots: [StreamRoot] = []
    private(set) var settings: [String: String] = [:]

    init(_ text: String) throws(QueryError) { try self.init(text, Self.catalog.get()) }

    private init(_ text: String, _ catalog: Catalog) throws(QueryError) {
        self.catalog = catalog
        for statement in try SQLParser.statements(Array(text.utf8)) {
            var context = BindingContext(
                catalog: self.catalog,
                resolver: self,
                identifiers: self.identifiers,
                nowMicroseconds: 0
            )
            context.clock = { 1 }
            switch try context.bind(statement) {
            case .createTable(let table, _): self.catalog.set(.table(table, contents: nil))
            case .createView(let view): self.catalog.set(.view(view))
            case .drop(let names): for name in names { self.catalog.remove(name) }
            case .set(let name, let value): self.settings[name] = value
            case .query(let query): self.roots.append(StreamRoot(plan: query.plan, name: "out", destination: .anything))
            case .insert(let table, let query):
                let destination: StreamRoot.Destination =
                    table.primaryKey.isEmpty ? .appends : .upserts(keys: table.primaryKey)
                self.roots.append(StreamRoot(plan: query.plan, name: table.name, destination: destination))
            default: break
            }
        }
    }

    func table(_ reference: TableReference) -> any Table { DeclaredTable(reference) }

    /// Plans a text, and checks that the plan follows the rules of its types.
    static func plan(_ text: String, timeToLive: Int64? = nil, generation: Int? = nil) throws(QueryError) -> StreamQuery
    {
        let script = try StreamScript(text)
        let query = try StreamPlanner.plan(
            script.roots,
            identifiers: script.identifiers,
            options: .init(stateTimeToLive: timeToLive, generation: generation)
        )
        try PlanChecker(query: query).check()
        for lookup in query.lookups {
            _ = try QueryPlanner.plan(
                [(lookup, true)],
                identifiers: script.identifiers,
                options: .init(parallelism: 1, memoryBytes: 1 << 26)
            )
        }
        return query
    }
}

extension StreamQuery {
    /// The kind of each stage, with `+lookup` for each lookup on its edges and the mode of each sink.
    var outline: String {
        self.stages.map { stage in
            let lookups = stage.edges.flatMap(\.steps).map { if case .lookup = $0 { "lookup " } else { "" } }.joined()
            guard case .sink(_, let mode) = stage.operation else {
                return lookups + stage.name.drop { $0 != "/" }.dropFirst().prefix { $0 != "(" && $0 != "#" }
            }
            return switch mode {
            case .append: lookups + "append"
            case .upsert(let keys): lookups + "upsert\(keys)"
            case .changes(let keys): lookups + "changes" + (keys.map { "\($0)" } ?? "")
            }
        }.joined(separator: " ")
    }

    /// The shape of each stage that has state, by its name.
    var shapes: [String: String] {
        let stateful = self.stages.filter { !$0.shape.isEmpty && !$0.name.contains("/sink") }
        return Dictionary(uniqueKeysWithValues: stateful.map { ($0.name, $0.shape) })
    }
}

/// A check that positions, types, routing and the updating of edges agree throughout a plan.
struct PlanChecker {
    let query: StreamQuery

    private func require(_ condition: Bool, _ rule: String) throws(QueryError) {
        guard condition else { throw QueryError("internal", "\(rule)\n\(self.query.text)") }
    }

    private func check(_ values: [Expression], _ types: [SQLType]) throws(QueryError) {
        let isWrong = values.contains { value in
            value.contains { part in
                part.columnID.map { !types.indices.contains($0) || types[$0] != part.type } ?? false
            }
        }
        try self.require(!isWrong, "an expression reads a column that its input lacks")
    }

    func check() throws(QueryError) {
        let names = self.query.stages.map(\.name) + self.query.sources.map(\.name)
        try self.require(Set(names).count == names.count, "two names are equal")
        var updating: [Bool] = []
        for stage in self.query.stages {
            let (keys, types, updates, acceptsUpdates) = try self.contract(of: stage)
            try self.require(types == stage.types, "\(stage.name) has other output types")
            try self.require(!stage.shape.contains("\n"), "a shape has several lines")
            for edge in stage.edges {
                try self.require(
                    self.types(of: edge) == stage.inputTypes[edge.input],
                    "an edge to \(stage.name) has other types"
                )
                try self.require(
                    keys.map { edge.routing == .hash($0[edge.input]) } ?? true,
                    "\(stage.name) is not routed by key"
                )
                try self.require(acceptsUpdates || !edge.updates, "\(stage.name) gets updates")
                guard case .stage(let producer) = edge.producer else { continue }
                try self.require(producer < updating.count, "\(stage.name) reads a later stage")
                try self.require(edge.updates == updating[producer], "an edge to \(stage.name) misstates its updates")
            }
            updating.append(updates && !stage.name.contains("/constant"))
        }
    }

    private func types(of edge: StreamQuery.Edge) throws(QueryError) -> [SQLType] {
        var types =
            switch edge.producer {
            case .source(let index):
                self.query.sources[index].fields.map { self.query.sources[index].table.fields[$0].type }
            case .stage(let index): self.query.stages[index].types
            }
        try self.require(edge.labels.count == edge.steps.count, "a step has no label")
        for step in edge.steps {
            switch step {
            case .filter(let conditions, let output):
                try self.check(conditions, types)
                types = output.map { types[$0] }
            case .project(let values):
                try self.check(values, types)
                types = values.map(\.type)
            case .expand(let rows):
                try self.check(rows.flatMap(\.self), types)
                types = rows[0].map(\.type)
            case .unnest(let array, _, let output):
                types = output.map { types[$0] } + [array.type.element ?? .json, .bigint]
            case .transform(let code, _): types = code.outputTypes
            case .lookup(let index, let join):
                let all = types + self.query.lookups[index].columns.map(\.type) + [.boolean]
                try self.require(join.probeTypes == types && !edge.updates, "a lookup has another input")
                try self.check(join.residual.map { [$0] } ?? [], all)
                types = join.output.map { all[$0] }
            }
        }
        return types
    }

    /// Returns the keys of each input, the output types, whether the output updates, and whether the input may.
    private func contract(of stage: StreamQuery.Stage) throws(QueryError) -> ([[Int]]?, [SQLType], Bool, Bool) {
        let (input, updates) = (stage.inputTypes[0], stage.edges.contains(where: \.updates))
        func joined(_ join: StreamJoinStep) throws(QueryError) -> ([[Int]], [SQLType]) {
            let all = input + stage.inputTypes[1] + [.boolean]
            try self.check(join.residual.map { [$0] } ?? [], all)
            return ([join.keys.map(\.left), join.keys.map(\.right)], join.output.map { all[$0] })
        }
        switch stage.operation {
        case .pass: return (nil, input, updates, true)
        case .differences, .lifespan: return ([[]], stage.types, true, true)
        case .windowAggregate(let keys, let time, _, let calls):
            try self.check(calls.flatMap(\.expressions), input)
            try self.require(!calls.contains(where: \.isDistinct), "a window aggregate has a DISTINCT call")
            return ([keys], (keys + [time, time]).map { input[$0] } + calls.map(\.type), false, false)
        case .session(let keys, let time, _): return ([keys], input + [input[time], input[time]], false, false)
        case .intervalJoin(let join, _, _, _):
            let (keys, types) = try joined(join)
            return (keys, types, false, false)
        case .temporalJoin(let join, _, _, _):
            let (keys, types) = try joined(join)
            return (keys, types, false, true)
        case .sort: return ([[]], input, false, false)
        case .clock: return (nil, input + stage.types.suffix(1), false, false)
        case .join(let join):
            let (keys, types) = try joined(join)
            return (keys, types, updates || (join.kind != .inner && join.kind != .semi), true)
        case .windowRank(let rank, _): return ([rank.keys], input + (rank.outputsRank ? [.bigint] : []), false, false)
        case .rank(let rank): return ([rank.keys], input + (rank.outputsRank ? [.bigint] : []), true, true)
        case .recomputedWindow(let window):
            return ([window.partition.compactMap(\.columnID)], input + window.calls.map(\.call.type), true, true)
        case .firstRow(let keys, _): return ([keys], input, false, false)
        case .over(let keys, _, let calls):
            try self.check(calls.flatMap(\.expressions), input)
            return ([keys], input + calls.map(\.call.type), false, false)
        case .aggregate(let keys, let calls):
            try self.check(calls.flatMap(\.expressions), input)
            return ([keys], keys.map { input[$0] } + calls.map(\.type), true, true)
        case .normalise(let keys, _): return ([keys], input, true, true)
        case .sink(_, .append): return (nil, input, false, false)
        case .sink(_, .upsert(let keys)): return ([keys], input, true, true)
        case .sink(_, .changes(let keys)): return ([keys ?? Array(input.indices)], input, true, true)
        }
    }
}
