internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// A column that a `FROM` clause makes available by name.
struct ScopeColumn {
    enum Visibility {
        case everywhere
        /// One side's copy of a `USING` column, which can be referenced only with its table name.
        case qualified
        /// An alternative name for a column, which is omitted when `*` is expanded.
        case unlisted
    }

    var name: String
    var table: String?
    var value: Expression
    var visibility = Visibility.everywhere

    /// The schema of the table, if the table is in the catalog and has no alias.
    var schema: String?

    func belongs(to table: Name) -> Bool {
        guard self.table?.lowercased() == table.key else { return false }
        guard let schema = table.schema else { return true }
        return self.schema == (CatalogEnvironment.isDefault(schema) ? "public" : schema)
    }

    var qualifiedName: String { self.table.map { "\($0).\(self.name)" } ?? self.name }
}

/// The columns of a `FROM` clause, indexed by name.
final class ColumnList {
    private(set) var columns: [ScopeColumn] = []

    /// The IDs of the plan columns that these columns refer to.
    private(set) var ids: Set<Int> = []
    private(set) var tableKeys: Set<String> = []
    private var positions: [String: [Int]] = [:]

    init(_ columns: [ScopeColumn] = []) {
        self.append(columns)
    }

    func append(_ columns: [ScopeColumn]) {
        for column in columns {
            self.positions[column.name.lowercased(), default: []].append(self.columns.count)
            if let table = column.table, table != self.columns.last?.table { self.tableKeys.insert(table.lowercased()) }
            column.value.addColumnIDs(to: &self.ids)
            self.columns.append(column)
        }
    }

    /// Returns the positions of the columns that a name can refer to, preferring case-sensitive matches to
    /// case-insensitive ones.
    func matches(_ name: Name, of table: Name? = nil) -> [Int] {
        var found = self.positions[name.key] ?? []
        if let table {
            found = found.filter { self.columns[$0].belongs(to: table) }
            found = found.preferring { self.columns[$0].table == table.text }
        } else {
            found = found.filter { self.columns[$0].visibility != .qualified }
        }
        return found.preferring { self.columns[$0].name == name.text }
    }

    /// Returns the position of the column that a name refers to, or nil if there is none.
    func position(of name: Name, in table: Name? = nil) throws(QueryError) -> Int? {
        let found = self.matches(name, of: table)
        guard found.count > 1 else { return found.first }
        let candidates = found.map { self.columns[$0].qualifiedName }
        let advice = Set(candidates).count == found.count ? "write one of" : "add aliases that distinguish"
        let help = "\(advice) \(QueryError.list(candidates))"
        throw QueryError("ambiguous-name", "the column '\(name.text)' is ambiguous", help: help, at: name.range)
    }
}

extension Array {
    /// Returns the elements that satisfy the predicate, or all if none does.
    func preferring(_ predicate: (Element) -> Bool) -> [Element] {
        guard self.count > 1 else { return self }
        let preferred = self.filter(predicate)
        return preferred.isEmpty ? self : preferred
    }
}

/// The clause of a query in which an expression occurs, which determines what the expression may contain.
struct Clause {
    let name: String
    var allowsAggregates = false
    var allowsWindows = false

    /// Whether the clause is evaluated after `GROUP BY`, in which case an alias takes precedence over an ungrouped
    /// column of the same name.
    var followsGrouping = false

    static let from = Clause(name: "FROM")
    static let select = Clause(name: "SELECT", allowsAggregates: true, allowsWindows: true)
    static let having = Clause(name: "HAVING", allowsAggregates: true, followsGrouping: true)

    static func late(_ name: String) -> Clause {
        Clause(name: name, allowsAggregates: true, allowsWindows: true, followsGrouping: true)
    }
}

/// An auxiliary operator, such as a subquery join, that computes a column needed by an expression.
///
/// It is added to the plan below the operator that evaluates the expression.
enum Attachment {
    /// A subquery, which is the right input of a join.
    case subquery(JoinKind, LogicalPlan, condition: Expression = .always)
    /// The elements of an array, with one row for each element.
    case unnest(PlanColumn, position: PlanColumn, Expression)
    /// A value that is computed once because the expression uses it several times.
    case value(PlanColumn, Expression)
}

/// One column of a select list.
struct SelectItem {
    let name: String
    var value: Expression

    /// The original expression, or nil for a column that was expanded from `*`.
    var syntax: ExpressionSyntax?
    var hasAggregate = false
    var hasWindow = false
}

/// The name resolution scope of one query, which also collects the subqueries, aggregates and other operators that its
/// expressions need.
final class Scope {
    let list: ColumnList
    let parent: Scope?
    let serial: Int
    var clause: Clause

    /// Whether any name has been resolved to a column of this scope.
    var isReferenced = false

    var items: [SelectItem] = []

    /// The positions of the aliased select-list items, keyed by lower-case alias.
    var aliases: [String: [Int]] = [:]
    var namedWindows: [String: WindowSyntax] = [:]

    /// The auxiliary operators, keyed by the ID of the column that each defines.
    var attachments: [Int: Attachment] = [:]
    var attachedIDs: Set<Int> = []
    var sharedValues: [Expression: PlanColumn] = [:]

    /// The array that the select list unnests, and the column that holds its elements.
    var unnested: (element: PlanColumn, array: Expression)?

    /// The columns that the keys of `GROUP BY` read, or nil if there is no such clause.
    var groupedIDs: Set<Int>?
    var groupWindow: GroupWindow?

    /// The texts of the keys of `GROUP BY` that contain a subquery, and the values of those that have been bound.
    var subqueryKeys: Set<ArraySlice<UInt8>> = []
    var boundKeys: [ArraySlice<UInt8>: Expression] = [:]
    var aggregates: [(column: PlanColumn, call: AggregateCall)] = []
    var aggregateColumns: [AggregateCall: PlanColumn] = [:]

    /// For each call with volatile arguments, its first occurrence, in which those arguments are columns.
    var volatileCalls: [AggregateCall: AggregateCall] = [:]
    var groupingCalls: [(column: PlanColumn, arguments: [Expression])] = []
    var windows: [(columns: [PlanColumn], specification: WindowSpecification)] = []

    /// The source range of each window function, keyed by the identifier of its column.
    var windowRanges: [Int: Range<Int>] = [:]

    /// The number of aggregate uses so far.
    ///
    /// Comparing the count before and after binding an expression shows whether it contains an aggregate.
    var aggregateUses = 0
    var windowUses = 0

    init(_ list: ColumnList, parent: Scope?, serial: Int, clause: Clause) {
        self.list = list
        self.parent = parent
        self.serial = serial
        self.clause = clause
    }

    /// This scope followed by those of the enclosing queries.
    var chain: some Sequence<Scope> { sequence(first: self, next: \.parent) }

    /// Returns the auxiliary operators that the expressions need and that are not yet in the plan, in dependency order.
    func takeAttachments(for expressions: [Expression]) -> [Attachment] {
        guard self.attachedIDs.count < self.attachments.count else { return [] }
        var ids: Set<Int> = []
        for expression in expressions { expression.addColumnIDs(to: &ids) }
        return self.takeAttachments(defining: ids)
    }

    private func takeAttachments(defining ids: Set<Int>) -> [Attachment] {
        var taken: [Attachment] = []
        for id in ids.sorted() {
            guard let attachment = self.attachments[id], self.attachedIDs.insert(id).inserted else { continue }
            if self.attachedIDs.count < self.attachments.count {
                taken += self.takeAttachments(defining: attachment.referencedIDs)
            }
            taken.append(attachment)
        }
        return taken
    }

    /// Extends the plan with the auxiliary operators that the expressions need.
    func prepare(_ plan: LogicalPlan, for expressions: [Expression]) -> LogicalPlan {
        plan.attaching(self.takeAttachments(for: expressions))
    }

    func filter(_ plan: LogicalPlan, by condition: Expression?) -> LogicalPlan {
        guard let condition else { return plan }
        return self.prepare(plan, for: [condition]).filtered(condition)
    }
}
