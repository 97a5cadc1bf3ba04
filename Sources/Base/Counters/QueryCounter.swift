/// A counter of a streaming query's operators that appears in the job's status, its summary and the node's metrics.
///
/// Add a case at the end, because workers send the counts in this order.
package enum QueryCounter: Int, CaseIterable, Sendable {
    case unknownRetractions
    case expiredKeys

    /// The name in the status, from which the JSON member and the metric are derived, and the metric's description.
    package var row: (name: String, help: String) {
        switch self {
        case .unknownRetractions: ("unknown-retractions", "Retractions of rows that were not stored.")
        case .expiredKeys: ("expired-keys", "Keys whose state was removed by state_ttl.")
        }
    }
}

/// The value of each ``QueryCounter``, of which there can be at most eight.
package struct QueryCounts: Hashable, Sendable {
    private var values = SIMD8<Int>()

    package init() {}

    package subscript(counter: QueryCounter) -> Int {
        get { self.values[counter.rawValue] }
        set { self.values[counter.rawValue] = newValue }
    }

    package mutating func add(_ other: QueryCounts) { self.values &+= other.values }
}
