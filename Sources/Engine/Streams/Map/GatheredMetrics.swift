/// Metrics on the data that a source subtask has pre-aggregated but not yet sent to the window stage.
package struct GatheredMetrics: Hashable, Sendable {
    /// The number of keys.
    ///
    /// A key that appears in several time slices is counted once per slice.
    package var keyCount = 0
    package var bytes = 0

    /// The end of the earliest window that contains any of this data.
    package var firstEnd: Int64?

    /// The out-of-orderness bound in milliseconds.
    ///
    /// A record must be this far past the end of a window to close the window.
    package var bound: Int64 = 0

    package init(keyCount: Int = 0, bytes: Int = 0) {
        self.keyCount = keyCount
        self.bytes = bytes
    }

    /// Adds the metrics of another source of the same subtask.
    package mutating func add(_ other: GatheredMetrics) {
        self.keyCount += other.keyCount
        self.bytes += other.bytes
        guard let end = other.firstEnd, end < self.firstEnd ?? .max else { return }
        (self.firstEnd, self.bound) = (end, other.bound)
    }
}
