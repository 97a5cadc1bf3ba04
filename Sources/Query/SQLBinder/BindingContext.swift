package import Columns
package import QueryPlan

/// The context that determines the meaning of a statement, such as the catalog and the parameters.
package struct BindingContext {
    package var catalog: Catalog
    package var resolver: any TableResolver

    /// The source of column identifiers, which the statements of one job share.
    package var identifiers: PlanIdentifiers

    /// The values of `$name` parameters, by name without the dollar sign.
    package var parameters: [String: String]

    /// The value of `now()` in microseconds since 1970-01-01 00:00 UTC.
    package var nowMicroseconds: Int64

    /// A function that returns the current time in microseconds.
    ///
    /// `now()` calls it for each row if the statement's input is unbounded.
    package var clock: (@Sendable () -> Int64)?

    /// The plans that a statement can read like tables, by name in lower case.
    package var plans: [String: (plan: SharedPlan, fields: [Field])] = [:]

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
