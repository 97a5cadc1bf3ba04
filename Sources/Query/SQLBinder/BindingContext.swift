package import Columns
package import QueryPlan

/// The context in which a statement is bound, including the catalog and the parameters.
package struct BindingContext {
    package var catalog: Catalog
    package var resolver: any TableResolver

    /// The column ID generator, shared by all statements of a job.
    package var identifiers: PlanIdentifiers

    /// The values of `$name` parameters, by name without the dollar sign.
    package var parameters: [String: String]

    /// The values of `$1`, `$2` and so on, if the statement is prepared.
    package var positional: PositionalParameters?

    /// The value of `now()` in microseconds since 1970-01-01 00:00 UTC.
    package var nowMicroseconds: Int64

    /// A function that returns the current time in microseconds.
    ///
    /// `now()` calls it for each row if the statement's input is unbounded.
    package var clock: (@Sendable () -> Int64)?

    /// Whether each comparison of a `BETWEEN` or a `CASE` reads that clock itself, so that a view can update it.
    package var repeatsClock: Bool = false

    /// A function that receives the warnings about a statement.
    package var warn: ((QueryError) -> Void)?

    /// Whether a statement is refused if its result would not be the one that its author has asked for.
    ///
    /// This is false if the statement has been accepted before, as for a worker.
    package var refusesDoubts: Bool = false

    /// Whether `SET dialect` has chosen the meaning of the expressions on which systems disagree.
    package var hasChosenDialect: Bool = true

    /// A function that receives the calls of `set_config` while the query runs, or nil if they are not allowed.
    package var changeSetting: (@Sendable (SettingChange) throws(QueryError) -> Void)?

    /// A function that lists the stored objects for the system catalogs.
    package var listStored: () throws(QueryError) -> StoredListing = { StoredListing() }

    /// Plans that the statement can reference as tables, keyed by lower-case name.
    package var plans: [String: (plan: SharedPlan, fields: [Field])] = [:]

    /// The inputs of binding that are not in the text, which a worker receives from the job's manager.
    package var record = BindingRecord()

    /// A function that runs a query on whose result the plan depends, or nil to take the results from ``record``.
    package var evaluate: ((LogicalPlan) throws(QueryError) -> [ColumnBatch])?

    package init(
        catalog: Catalog,
        resolver: any TableResolver,
        identifiers: PlanIdentifiers,
        parameters: [String: String] = [:],
        nowMicroseconds: Int64
    ) {
        self.catalog = catalog
        self.resolver = resolver
        self.identifiers = identifiers
        self.parameters = parameters
        self.nowMicroseconds = nowMicroseconds
    }
}

/// The information that another process needs to bind a statement in the same way.
package final class BindingRecord {
    /// The results of the queries that were run during binding, such as the values of a pivot, in that order.
    package var results: [[String]] = []

    /// Whether the statement is valid only because of a primary key.
    package var usesPrimaryKey = false

    /// Whether the plan contains values from the session or its catalog, and therefore must not be reused.
    package var readsSession = false

    /// The PostgreSQL types that the result's columns have beyond their ``SQLType``s, by position.
    package var marks: [Int: NarrowType] = [:]
    package var textRules: [Int: TextRules] = [:]

    /// Whether the current time has become a constant, or is read inside a lambda, so that no plan shows it.
    package var hidesClock = false

    /// Whether the statement calls `set_config`.
    package var changesSettings = false

    package init() {}
}
