package import Columns

/// A scalar function that is implemented outside the query engine, such as a lambda.
///
/// It is also called for rows with NULL arguments, and may fail for any row. Two functions are equal only if they are
/// the same object, or if they are the same ``ListLambda`` with equal bodies.
///
/// A built-in function that needs the rules of time zones is also represented by this class, which carries the rules.
/// It is compared by name, and otherwise behaves like any other built-in function.
package final class ExternalFunction: Hashable, Sendable {
    /// A single-threaded function that takes a batch of arguments and returns one result per row.
    package typealias Kernel = (ColumnBatch) throws(QueryError) -> Column

    package let name: String

    /// Whether the function can give different results for the same arguments.
    let isVolatile: Bool
    let makeKernel: @Sendable () -> Kernel

    /// The source of time zone rules, if this is a built-in function.
    let zones: TimeContext?

    /// The body of a ``ListLambda``, whose columns are its parameters followed by the captured values.
    package let body: Expression?

    /// The canonical text of a user-defined function's body.
    package let source: String?

    /// Whether the function is the clock, and the query has asked for the time at which a row arrives.
    let isArrivalTime: Bool

    package init(
        _ name: String,
        isVolatile: Bool,
        body: Expression? = nil,
        source: String? = nil,
        isArrivalTime: Bool = false,
        makeKernel: @escaping @Sendable () -> Kernel
    ) {
        self.name = name
        (self.body, self.source, self.isArrivalTime) = (body, source, isArrivalTime)
        self.isVolatile = isVolatile
        self.makeKernel = makeKernel
        self.zones = nil
    }

    init(_ name: String, zones: TimeContext) {
        self.name = name
        self.isVolatile = false
        self.makeKernel = { preconditionFailure("a built-in function has its kernel in the function table") }
        (self.body, self.source, self.isArrivalTime) = (nil, nil, false)
        self.zones = zones
    }

    package static func == (left: ExternalFunction, right: ExternalFunction) -> Bool {
        guard left !== right else { return true }
        guard left.name == right.name else { return false }
        return left.zones != nil ? right.zones != nil : left.body != nil && left.body == right.body
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.name) }
}
