package import Columns
package import Expressions

/// A column of a logical plan.
package struct PlanColumn: Hashable, Sendable {
    /// The column's ID.
    ///
    /// Each ID is defined by exactly one operator in a statement.
    package let id: Int
    package let type: SQLType

    /// The rest of the type, which equality ignores.
    package var details = TypeDetails()

    package var expression: Expression {
        var details = self.details
        // On a value, a wide type stands for a cast, which only the column's definition has.
        details.narrow = details.narrow.unlessWide
        return Expression.column(self.id, self.type).with(details)
    }

    package static func == (left: PlanColumn, right: PlanColumn) -> Bool {
        left.id == right.id && left.type == right.type
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.id) }
}

/// An ID generator for the columns and shared plans of a statement.
package final class PlanIdentifiers {
    /// The name of each column, which is used only to display plans.
    package private(set) var names: [String] = []
    private var sharedCount = 0

    /// The declaration from which each external table was opened, used to recognise the same table across statements.
    ///
    /// `format` has the format options of files, whose change a stream reports if the table is a lookup.
    package var declarations: [ObjectIdentifier: (table: any Table, key: AnyHashable, format: String)] = [:]

    /// The planner generation of the state from which a stream resumes, or nil for any other job.
    package var storedGeneration: Int?

    /// The newest planner generation whose rules would change one of the plans.
    package var neededGeneration = 1

    /// The generation of a stream, which is as old as possible so that nodes of earlier versions can run it.
    package var generation: Int { self.storedGeneration ?? self.neededGeneration }

    /// The name and the key's field indexes of each external table that has a primary key.
    package var primaryKeys: [ObjectIdentifier: (table: String, fields: [Int])] = [:]

    /// The names that identify bounded tables in the state of a stream, in place of their summaries.
    package var lookupNames: [ObjectIdentifier: String] = [:]

    /// Whether a statement has a temporal join, which must choose among equal times in the same way as a stream.
    package var hasVersions = false

    /// Whether a join with a database has `FOR SYSTEM_TIME AS OF`, so that a stream must see its changes.
    package var followsDatabases: Bool = false

    package let nullTimes = NullTimeWarnings()

    package init() {}

    /// Returns whether the rules of a generation apply, and records that a plan depends on them.
    package func usesGeneration(_ generation: Int) -> Bool {
        self.neededGeneration = max(self.neededGeneration, generation)
        return self.generation >= generation
    }

    package func makeColumn(_ name: String, _ type: SQLType) -> PlanColumn {
        self.names.append(name)
        return PlanColumn(id: self.names.count - 1, type: type)
    }

    package func makeShared(_ name: String, _ plan: LogicalPlan, isMaterialised: Bool? = nil) -> SharedPlan {
        self.sharedCount += 1
        return SharedPlan(id: self.sharedCount, name: name, plan: plan, isMaterialised: isMaterialised)
    }
}

/// A relational operator with its inputs.
///
/// Expressions refer to columns by identifier. A subquery is the right input of a join, and is correlated if it refers
/// to columns that the left input of that join, or of an enclosing join, defines.
package struct LogicalPlan: Sendable {
    package enum Operation: Sendable {
        /// A scan of the given fields of a table.
        case scan(any Table, fields: [Int])
        /// Literal rows, whose expressions refer to no columns.
        ///
        /// A `SELECT` without `FROM` reads one row without columns.
        case values([[Expression]])
        case filter(Expression)
        /// A projection with one expression per output column.
        ///
        /// An output column keeps the identifier of an input column only if its expression is that column.
        case project([Expression])
        /// An operator that appends one computed column per expression to its input.
        ///
        /// The optimiser turns projections into this form.
        case extend([Expression])
        /// An operator that outputs one row per expression list for each input row.
        ///
        /// It is used for grouping sets.
        case expand([[Expression]])
        /// An external operator that computes rows from the given arguments.
        ///
        /// It never occurs in a subquery.
        case transform(any RowTransform, [Expression])
        case join(JoinKind, condition: Expression)
        /// An aggregation, which outputs the grouping keys followed by the aggregate results.
        ///
        /// Without keys, the result has one row even if the input has none.
        case aggregate(keys: [Expression], calls: [AggregateCall])
        /// A window operator, which appends one column per window function call to its input.
        case window(WindowSpecification)
        /// An operator that repeats each input row for each element of a JSON array, appending the element and its
        /// position.
        ///
        /// If `keepsEmpty` is set, a row without elements is kept, with NULL in both columns.
        case unnest(Expression, keepsEmpty: Bool)
        /// An operator that repeats each input row for each time window that contains it, appending the window's start
        /// and end.
        ///
        /// In a batch query, the first pass of the optimiser replaces it with other operators.
        case timeWindow(TimeWindowing)
        /// A sort, whose order is preserved by the projections, filters and limits directly above it.
        case sort([SortKey])
        case limit(count: Int?, offset: Int)
        /// A `UNION ALL` of the inputs, whose columns must match the output by position and type.
        case unionAll
        /// A reference to a view or common table expression that is not correlated, with columns matched by position.
        case shared(SharedPlan)
        /// The rows of the first input, followed by those of the second input, which is repeated until it is empty.
        ///
        /// Columns are matched as in ``unionAll``.
        case recursion(Recursion)
        /// The rows that the previous iteration of the enclosing recursion with this ID produced.
        case workingTable(Int)
    }

    package var operation: Operation
    package var inputs: [LogicalPlan]

    /// The output columns.
    package var columns: [PlanColumn]

    /// The operator's byte range in the SQL text, if known.
    package var range: Range<Int>?

    /// The view that defines the operator.
    ///
    /// A streaming query uses it to name the operator's state.
    package var view: String?

    /// The number of keys at the end of a `sort` or `window` ordering that were added only to break ties.
    package var tieKeyCount = 0

    /// For a `window` that computes the periods of a temporal join's versions, the origin of those versions.
    package var versioning: Versioning?

    /// The estimated number of output rows, which the last pass of the optimiser sets.
    var estimatedRows = 1.0

    /// For an inner join, the conditions of filters above it that could not be moved into it because they may fail.
    var laterConditions: [Expression] = []

    package init(_ operation: Operation, _ inputs: [LogicalPlan] = [], columns: [PlanColumn]) {
        self.operation = operation
        self.inputs = inputs
        self.columns = columns
    }
}

/// The origin of the versions in a temporal join.
package enum Versioning: Sendable {
    /// The changes of a table with a primary key and a watermark.
    case table
    /// The rows from which a view selects the latest one of each key.
    case view
}

/// The type of a join.
package enum JoinKind: Hashable, Sendable {
    case inner
    case left
    case right
    case full
    /// A semi join, which outputs the left rows that have a match.
    case semi
    /// An anti join, which outputs the left rows that have no match.
    case anti
    /// A left join for a scalar subquery, which fails if a left row has more than one match.
    case single(Range<Int>?)
    /// A mark join, which adds a boolean column to each left row: the three-valued `OR` of `test` over its matches.
    ///
    /// For `EXISTS`, the test is true. For `x IN (SELECT y …)`, it is `x = y`.
    case mark(PlanColumn, test: Expression)
}

/// A plan that a statement may refer to several times.
package final class SharedPlan: Sendable {
    package let id: Int
    package let name: String
    package let plan: LogicalPlan

    /// Whether the plan is materialised (computed only once), or nil to let the optimiser decide.
    package let isMaterialised: Bool?

    init(id: Int, name: String, plan: LogicalPlan, isMaterialised: Bool?) {
        self.id = id
        self.name = name
        self.plan = plan
        self.isMaterialised = isMaterialised
    }
}

extension LogicalPlan {
    /// A plan with one row and no columns.
    package static let singleRow = LogicalPlan(.values([[]]), columns: [])

    package func filtered(_ condition: Expression) -> LogicalPlan {
        condition == .always ? self : LogicalPlan(.filter(condition), [self], columns: self.columns)
    }

    package func projected(_ outputs: [(column: PlanColumn, value: Expression)]) -> LogicalPlan {
        LogicalPlan(.project(outputs.map(\.value)), [self], columns: outputs.map(\.column))
    }

    /// Returns a projection of this plan onto the given columns, in the given order.
    package func selecting(_ columns: [PlanColumn]) -> LogicalPlan {
        columns == self.columns ? self : self.projected(columns.map { ($0, $0.expression) })
    }

    package func joined(_ kind: JoinKind, _ right: LogicalPlan, on condition: Expression = .always) -> LogicalPlan {
        let columns =
            switch kind {
            case .inner, .left, .right, .full, .single: self.columns + right.columns
            case .semi, .anti: self.columns
            case .mark(let column, _): self.columns + [column]
            }
        return LogicalPlan(.join(kind, condition: condition), [self, right], columns: columns)
    }

    /// The tables that the plan scans.
    package var tables: [any Table] {
        var (pending, seen, tables) = ([self], Set<Int>(), [any Table]())
        while let plan = pending.popLast() {
            pending += plan.inputs
            if case .shared(let shared) = plan.operation, seen.insert(shared.id).inserted {
                pending.append(shared.plan)
            }
            if case .scan(let table, _) = plan.operation { tables.append(table) }
        }
        return tables
    }

    package func sorted(by keys: [SortKey]) -> LogicalPlan {
        keys.isEmpty ? self : LogicalPlan(.sort(keys), [self], columns: self.columns)
    }

    package func limited(count: Int?, offset: Int = 0) -> LogicalPlan {
        LogicalPlan(.limit(count: count, offset: offset), [self], columns: self.columns)
    }
}
