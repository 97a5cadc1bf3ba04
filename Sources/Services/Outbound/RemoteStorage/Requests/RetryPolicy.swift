/// The limits of the requests to one server.
struct RetryPolicy: Sendable {
    /// The time for which a request is retried without progress, after which it fails.
    var timeoutMilliseconds: Int64 = 15 * 60_000

    /// The time without a byte after which the first attempt of a read is abandoned.
    var stallMilliseconds: Int64 = 10_000
    var concurrency = 64

    /// The timeout for connecting to a server that has never responded, whose address is probably wrong.
    static let firstContactMilliseconds: Int64 = 15_000

    /// The number of retries after a failure that waiting rarely cures, such as an expired token.
    static let briefRetryLimit = 4
    private static let backoffMillisecondsLimit: Int64 = 10_000
    private static let retryAfterMillisecondsLimit: Int64 = 60_000

    /// Returns the range from which the delay after the given number of earlier failures is chosen at random.
    static func backoffMilliseconds(after failureCount: Int, retryAfter: Int64?) -> ClosedRange<Int64> {
        let longest = min(50 << Int64(min(failureCount, 20)), self.backoffMillisecondsLimit)
        let requested = min(retryAfter ?? 0, self.retryAfterMillisecondsLimit)
        return (requested + longest / 2)...(requested + longest)
    }

    /// Returns the stall timeout, which grows so that a server that is merely slow eventually gets enough time.
    func stallMilliseconds(after stallCount: Int, isRead: Bool) -> Int64 {
        (self.stallMilliseconds * (isRead ? 1 : 2)) << Int64(min(stallCount, 4))
    }
}

/// The number of requests that may run concurrently, which halves if the server throttles and then grows again.
struct RequestWindow: Sendable {
    /// The requests of one burst are throttled together, so they halve the window only once.
    private static let burstMilliseconds: Int64 = 200
    private static let successesPerIncrease = 4

    private let maximum: Int
    private(set) var size: Int
    private var successCount = 0
    private var burstEnd = Int64.min

    init(maximum: Int) { (self.maximum, self.size) = (maximum, maximum) }

    mutating func recordSuccess() {
        self.successCount = (self.successCount + 1) % Self.successesPerIncrease
        if self.successCount == 0 { self.size = min(self.size + 1, self.maximum) }
    }

    mutating func recordThrottling(atMilliseconds now: Int64) {
        guard now >= self.burstEnd else { return }
        (self.size, self.burstEnd) = (max(self.size / 2, 1), now + Self.burstMilliseconds)
    }
}
