/// The retry limit and delay for restarting a program that has failed or lost its worker.
package struct RestartPolicy: Hashable, Sendable {
    /// The number of restarts after which the job fails, or nil for the default.
    ///
    /// For a stream, only consecutive restarts without progress are counted.
    package var limit: UInt32?

    /// The range of the restart delay in milliseconds, or nil for the default.
    ///
    /// The delay doubles each time, up to the upper bound.
    ///
    /// The lost work of a batch job is recomputed without delay.
    package var delays: ClosedRange<Int64>?

    /// Creates a policy.
    ///
    /// Without `longestDelay`, the delay is constant.
    package init(limit: UInt32? = nil, delay: Int64? = nil, longestDelay: Int64? = nil) {
        self.limit = limit
        self.delays = delay.map { $0...max($0, longestDelay ?? $0) }
    }

    /// Parses the format of ``text``.
    init?(text: String) {
        let parts = text.split(separator: " ", omittingEmptySubsequences: false)
        guard parts.count == 3 else { return nil }
        self.init(limit: UInt32(parts[0]), delay: Int64(parts[1]), longestDelay: Int64(parts[2]))
    }

    var text: String {
        let limit = self.limit.map { "\($0)" } ?? ""
        return self.delays.map { "\(limit) \($0.lowerBound) \($0.upperBound)" } ?? "\(limit)  "
    }
}
