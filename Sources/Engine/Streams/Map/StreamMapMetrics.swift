/// The cumulative counters of a source subtask.
package struct StreamMapMetrics: Hashable, Sendable {
    package var records = 0
    package var pairs = 0
    package var rejected = 0
    package var shippedRows = 0

    package init() {}
}
