import Columns
import Expressions
import QueryPlan
import SQLBinder
import SQLSyntax

/// A table that has columns and no rows.
final class EmptyTable: Table {
    let summary: String
    let fields: [Field]
    let statistics = TableStatistics(rowCount: 0)

    init(_ summary: String, _ fields: [Field]) {
        self.summary = summary
        self.fields = fields
    }

    func splits(for request: ScanRequest) -> [TableSplit] { [] }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        throw QueryError("unreadable", "the table has no rows")
    }
}

/// A resolver that records what it is asked for.
final class RecordingResolver: TableResolver {
    private(set) var references: [TableReference] = []

    func table(_ reference: TableReference) throws(QueryError) -> any Table {
        guard reference.paths != ["missing.csv"] else { throw QueryError("no-file", "the file does not exist") }
        self.references.append(reference)
        let inferred = [Field("id", .bigint), Field("Name", .text), Field("name", .text)]
        return EmptyTable("file", reference.fields ?? inferred)
    }
}

/// A catalog that statements are bound against and applied to.
final class TestDatabase {
    static let schema = """
        CREATE TABLE t (a INT, b INT, c TEXT); CREATE TABLE u (a INT, d DOUBLE);
        CREATE TABLE events (id BIGINT PRIMARY KEY, day DATE NOT NULL, price DECIMAL(8,2), doc JSON)
        """

    let resolver = RecordingResolver()
    private(set) var identifiers = PlanIdentifiers()
    private var catalog = Catalog()

    init() throws(QueryError) {
        try self.run(Self.schema)
    }

    /// Binds each statement, applies it to the catalog, and returns the last.
    @discardableResult func run(_ text: String) throws(QueryError) -> BoundStatement {
        var last = BoundStatement.nothing
        for statement in try SQLParser.statements(Array(text.utf8)) {
            self.identifiers = PlanIdentifiers()
            last = try BindingContext(
                catalog: self.catalog,
                resolver: self.resolver,
                identifiers: self.identifiers,
                parameters: ["count": "3", "path": "in.csv", "day": "2024-01-31"],
                nowMicroseconds: 86_400_000_001
            ).bind(statement)
            switch last {
            case .createTable(let table, _):
                let contents = table.external == nil ? EmptyTable(table.name, table.fields) : nil
                self.catalog.set(.table(table, contents: contents))
            case .createView(let view): self.catalog.set(.view(view))
            case .drop(let names): for name in names { self.catalog.remove(name) }
            default: break
            }
        }
        return last
    }

    /// Binds a statement that has a plan, and checks the rules of logical plans.
    func query(_ text: String) throws(QueryError) -> BoundQuery {
        guard let query = try self.run(text).query else { throw QueryError("no-plan", "the statement has no plan") }
        try PlanChecker().check(query.plan, outer: [])
        return query
    }

    func error(_ text: String) -> QueryError? {
        do {
            try self.run(text)
            return nil
        } catch {
            return error
        }
    }

    func text(_ expression: Expression) -> String { expression.text { self.identifiers.names[$0] } }

    /// Returns the operators of a plan, with inputs in parentheses.
    func shape(_ plan: LogicalPlan) -> String {
        let name =
            switch plan.operation {
            case .scan(let table, _): table.summary
            case .shared(let shared): "#\(shared.name)"
            case .join(let kind, _): String("\(kind)".prefix { $0 != "(" })
            case .aggregate(let keys, let calls): "aggregate\(keys.count)+\(calls.count)"
            case .expand(let rows): "expand\(rows.count)"
            case .limit(let count, let offset): "limit\(count ?? -1)+\(offset)"
            default: Mirror(reflecting: plan.operation).children.first?.label ?? "\(plan.operation)"
            }
        return plan.inputs.isEmpty ? name : "\(name)(\(plan.inputs.map(self.shape).joined(separator: ", ")))"
    }
}

/// The check that each column is defined once, and is read only by operators that receive it.
final class PlanChecker {
    private var defined: Set<Int> = []
    private var checkedShared: Set<Int> = []

    func check(_ plan: LogicalPlan, outer: Set<PlanColumn>) throws(QueryError) {
        var visible = outer
        for input in plan.inputs {
            let isJoin = if case .join = plan.operation { true } else { false }
            try self.check(input, outer: isJoin ? visible : outer)
            visible.formUnion(input.columns)
        }
        if case .shared(let shared) = plan.operation, self.checkedShared.insert(shared.id).inserted {
            try self.check(shared.plan, outer: [])
        }
        let (read, types) = Self.contents(of: plan)
        let available = Set(visible.map(\.expression))
        guard !read.contains(where: { $0.contains { $0.columnID != nil && !available.contains($0) } }) else {
            throw QueryError("invalid-plan", "an operator reads a column that it does not receive")
        }
        guard types.allSatisfy({ $0 == plan.columns.map(\.type) }) else {
            throw QueryError("invalid-plan", "the columns of an operator do not have the types of its values")
        }
        let passed = Set(plan.inputs.flatMap(\.columns))
        for column in plan.columns where !passed.contains(column) && !self.defined.insert(column.id).inserted {
            throw QueryError("invalid-plan", "a column is defined twice")
        }
    }

    /// Returns the expressions of an operator, and each list of types that its columns must have.
    private static func contents(of plan: LogicalPlan) -> (read: [Expression], types: [[SQLType]]) {
        switch plan.operation {
        case .values(let rows), .expand(let rows): (rows.flatMap(\.self), rows.map { $0.map(\.type) })
        case .project(let values): (values, [values.map(\.type)])
        case .join(.mark(_, let test), let condition): ([test, condition], [])
        case .filter(let condition), .join(_, let condition): ([condition], [])
        case .unnest(let array, _): ([array], [])
        case .timeWindow(let windowing): ([windowing.time] + windowing.partition, [])
        case .aggregate(let keys, let calls):
            (keys + calls.flatMap(\.expressions), [keys.map(\.type) + calls.map(\.type)])
        case .window(let specification): (specification.expressions, [])
        case .sort(let keys): (keys.map(\.expression), [])
        case .unionAll: ([], plan.inputs.map { $0.columns.map(\.type) })
        default: ([], [])
        }
    }
}
