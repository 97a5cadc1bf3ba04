/// The work that subtasks of a batch job have done.
package struct WorkMetrics: Hashable, Sendable {
    /// The number of input bytes read, measured by their size on disk.
    package var inputBytes: Int64 = 0
    package var inputRecords: Int64 = 0

    /// The number of pairs that the map emitted.
    package var mappedPairs: Int64 = 0

    /// The number of rows that went through the shuffle after combining and aggregating.
    ///
    /// `shuffledBytes` is their size.
    package var shuffledRows: Int64 = 0
    package var shuffledBytes: Int64 = 0

    /// The number of keys that were reduced.
    package var reducedKeys: Int64 = 0

    /// The number of output records written.
    package var outputRecords: Int64 = 0

    /// The on-disk size of the sorted runs that were spilled.
    ///
    /// `spilledRuns` is the number of those runs.
    package var spilledBytes: Int64 = 0
    package var spilledRuns: Int64 = 0

    /// The number of records that were rejected under the policies `skip` and `dead-letter`.
    package var rejectedRecords: Int64 = 0

    /// The number of rows and bytes that downstream subtasks received from the shuffle.
    package var receivedRows: Int64 = 0
    package var receivedBytes: Int64 = 0

    /// The busy time of the subtasks before and after the shuffle.
    ///
    /// It is measured only in worker processes.
    package var mapNanoseconds: Int64 = 0
    package var reduceNanoseconds: Int64 = 0

    package init() {}

    package static let fields: [any WritableKeyPath<WorkMetrics, Int64> & Sendable] = [
        \.inputBytes, \.inputRecords, \.mappedPairs, \.shuffledRows, \.shuffledBytes, \.reducedKeys, \.outputRecords,
        \.spilledBytes, \.spilledRuns, \.rejectedRecords, \.receivedRows, \.receivedBytes, \.mapNanoseconds,
        \.reduceNanoseconds,
    ]

    /// Returns the difference from an `earlier` snapshot.
    package func since(_ earlier: WorkMetrics) -> WorkMetrics {
        var rest = self
        for field in Self.fields { rest[keyPath: field] &-= earlier[keyPath: field] }
        return rest
    }

    /// Returns the sum of the metrics of several subtasks.
    package static func sum(of metrics: some Sequence<WorkMetrics>) -> WorkMetrics {
        var sum = WorkMetrics()
        for part in metrics {
            for field in self.fields { sum[keyPath: field] &+= part[keyPath: field] }
        }
        return sum
    }
}
