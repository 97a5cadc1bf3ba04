package import Columns

/// A scalar function that is implemented outside the query engine, such as a lambda.
///
/// It is also called for rows with NULL arguments, and may fail for any row. Two functions are equal only if they are
/// the same object.
package final class ExternalFunction: Hashable, Sendable {
    /// A single-threaded function that takes a batch of arguments and returns one result per row.
    package typealias Kernel = (ColumnBatch) throws(QueryError) -> Column

    package let name: String

    /// Whether the function can give different results for the same arguments.
    let isVolatile: Bool
    let makeKernel: @Sendable () -> Kernel

    package init(_ name: String, isVolatile: Bool, makeKernel: @escaping @Sendable () -> Kernel) {
        self.name = name
        self.isVolatile = isVolatile
        self.makeKernel = makeKernel
    }

    package static func == (left: ExternalFunction, right: ExternalFunction) -> Bool { left === right }

    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}
