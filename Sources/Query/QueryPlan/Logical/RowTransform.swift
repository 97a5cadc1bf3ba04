package import Columns

/// An operator that is implemented outside the query engine, and turns each row into any number of rows.
///
/// The optimiser moves no operator across it, so it receives exactly the rows that the plan describes.
package protocol RowTransform: AnyObject, Sendable {
    /// The description of the operator in plans.
    var label: String { get }
    var outputTypes: [SQLType] { get }

    /// Whether the same input always gives the same rows.
    var isRepeatable: Bool { get }

    /// Creates a per-thread instance of the operator.
    func makeKernel(isCancelled: @escaping @Sendable () -> Bool) throws(QueryError) -> any RowTransformKernel
}

/// A per-thread instance of a ``RowTransform``.
package protocol RowTransformKernel: AnyObject {
    /// Passes the results for a batch of arguments to `output` in order, in batches of any size.
    func transform(_ batch: ColumnBatch, to output: (ColumnBatch) throws(QueryError) -> Void) throws(QueryError)

    /// The total number of rows that were skipped because of an error.
    var rejectedCount: Int64 { get }
}
