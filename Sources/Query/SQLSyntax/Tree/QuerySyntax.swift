/// A query with its common table expressions, ordering and limits.
package final class QuerySyntax: Sendable {
    package enum Body: Sendable {
        indirect case select(SelectSyntax)
        case values([[ExpressionSyntax]])
        /// A query in parentheses.
        case nested(QuerySyntax)
        /// Set operations, which apply from left to right.
        case combined(QuerySyntax, [SetOperationSyntax])
    }

    package let commonTables: [CommonTableSyntax]
    package let body: Body
    package let order: [OrderSyntax]
    package let limit: ExpressionSyntax?
    package let offset: ExpressionSyntax?

    /// Whether the limit also keeps the rows that tie with the last one.
    package let keepsTies: Bool
    package let range: Range<Int>

    init(
        _ body: Body,
        commonTables: [CommonTableSyntax] = [],
        order: [OrderSyntax] = [],
        limit: ExpressionSyntax? = nil,
        offset: ExpressionSyntax? = nil,
        keepsTies: Bool = false,
        at range: Range<Int>
    ) {
        self.commonTables = commonTables
        self.body = body
        self.order = order
        self.limit = limit
        self.offset = offset
        self.keepsTies = keepsTies
        self.range = range
    }

    /// Whether the query has no `WITH`, ordering or limit clauses.
    package var isPlain: Bool {
        self.commonTables.isEmpty && self.order.isEmpty && self.limit == nil && self.offset == nil
    }
}

/// A set operator and its right operand.
package struct SetOperationSyntax: Sendable {
    package enum Kind: String, Sendable {
        case union
        case intersect
        case except
    }

    package let kind: Kind
    package let isAll: Bool
    package let isByName: Bool
    package let query: QuerySyntax
}

/// A common table expression.
package struct CommonTableSyntax: Sendable {
    package let name: Name
    package let columns: [Name]
    package let isMaterialised: Bool?
    package let query: QuerySyntax

    /// The lower-case names of the tables in the query, or an empty set if it does not follow `WITH RECURSIVE`.
    package let references: Set<String>

    package var mayRecurse: Bool { self.references.contains(self.name.key) }
}

/// The clauses of one `SELECT`.
package struct SelectSyntax: Sendable {
    package var isDistinct = false
    package var distinctOn: [ExpressionSyntax] = []
    package var items: [(value: ExpressionSyntax, alias: Name?)] = []
    package var from: [FromSyntax] = []
    package var filter: ExpressionSyntax?
    package var groups: [GroupingSyntax] = []
    package var groupsByAll = false

    /// Whether repeated grouping sets are removed, as in `GROUP BY DISTINCT`.
    package var hasDistinctSets = false
    package var having: ExpressionSyntax?
    package var windows: [(name: Name, window: WindowSyntax)] = []
    package var qualify: ExpressionSyntax?
    package var sample: SampleSyntax?

    package init() {}
}

/// One element of `GROUP BY`.
package enum GroupingSyntax: Sendable {
    case keys([ExpressionSyntax])
    case rollup([[ExpressionSyntax]])
    case cube([[ExpressionSyntax]])
    case sets([GroupingSyntax])
}

/// One item of a `FROM` clause.
package struct FromSyntax: Sendable {
    package indirect enum Source: Sendable {
        /// A table, view or common table expression.
        case named(Name)
        /// A string or parameter that names files.
        case path(ExpressionSyntax)
        /// A set-returning function, with its name as written and its call.
        case setFunction(SetFunction, Name, ExpressionSyntax, hasOrdinality: Bool)
        case function(Name, arguments: [OptionSyntax.Value], options: [OptionSyntax])
        case unnest(ExpressionSyntax, hasOrdinality: Bool)
        case query(QuerySyntax, isLateral: Bool)
        case timeWindow(TimeWindowSyntax, FromSyntax)
        /// Joins, which apply from left to right.
        case joined(FromSyntax, [JoinSyntax])
        case derived(TableOperatorSyntax, FromSyntax)
    }

    package let source: Source
    package let range: Range<Int>
    package var alias: Name?
    package var columns: [Name] = []

    /// The columns of a function that returns records, as expressions of the ``recordParameters``.
    package var definitions: [(name: Name, value: ExpressionSyntax)] = []
    package static let recordParameters = ["record", "key"]

    /// The time expression in `FOR SYSTEM_TIME AS OF`.
    package var systemTime: ExpressionSyntax?

    /// The function of the source as an expression, if it could be a scalar function.
    package var call: ExpressionSyntax?
}

/// A call of `tumble`, `hop` or `session` in `FROM`, excluding its table argument.
package struct TimeWindowSyntax: Sendable {
    package let function: Name
    package let time: Name

    /// The intervals, in the order of the function's parameters.
    package let lengths: [ExpressionSyntax]
    package let partition: [ExpressionSyntax]

    package static let eventTimeHelp =
        "use a column with the event time, such as ts TIMESTAMPTZ METADATA FROM 'timestamp', and declare a WATERMARK for it"

    package static func usage(of function: String) -> String {
        switch function {
        case "tumble": "tumble(table, time, size[, offset])"
        case "hop": "hop(table, time, slide, size[, offset])"
        case "cumulate": "cumulate(table, time, step, size[, offset])"
        default: "session(table [PARTITION BY keys], time, gap)"
        }
    }
}

/// A join operator with its right operand and condition.
package struct JoinSyntax: Sendable {
    package enum Kind: String, Sendable {
        case inner
        case left
        case right
        case full
        case semi
        case anti
    }

    package enum Condition: Sendable {
        case always
        case on(ExpressionSyntax)
        case using([Name])
        case natural
        /// A join of the rows that have the same position.
        case positional
    }

    package let kind: Kind
    package let right: FromSyntax
    package let condition: Condition
    package var isAsOf = false
}

/// An option of a table, a table function or `COPY`.
package struct OptionSyntax: Sendable {
    package enum Value: Sendable {
        case expression(ExpressionSyntax)
        /// An unquoted word, such as `json` in `FORMAT json`.
        case word(Name)
        /// `SECRET name`.
        case secret(Name)
        case list([Value])
        case structure([OptionSyntax])
    }

    package let name: Name

    /// The value, or nil for an option such as `HEADER` that is written alone.
    package let value: Value?
}
