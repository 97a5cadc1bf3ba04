/// A fixed-window rate limiter that counts requests per key.
///
/// A key's window starts with its first request.
package struct RateLimiter: Sendable {
    private struct Window {
        let end: Int64
        var count: Int64
    }

    /// The rate-limit windows by key, stored in two generations to bound memory.
    ///
    /// When the newer generation is full, it replaces the older one.
    private var (newer, older): ([[UInt8]: Window], [[UInt8]: Window]) = ([:], [:])
    private let generationLimit: Int

    /// The maximum key length.
    ///
    /// A longer key is truncated and its hash is appended.
    private static let keyBytesLimit = 128

    package init(generationLimit: Int = 100_000) { self.generationLimit = generationLimit }

    /// Returns nil if the request is admitted, or otherwise the milliseconds until the key's window ends.
    package mutating func delay(forKey given: [UInt8], limit: Int64, perMilliseconds: Int64, at now: Int64) -> Int64? {
        let key = Self.shortened(given)
        let known = self.newer[key] ?? self.older.removeValue(forKey: key)
        var window = known.flatMap { $0.end > now ? $0 : nil } ?? Window(end: now + perMilliseconds, count: 0)
        let isAdmitted = window.count < limit
        if isAdmitted { window.count += 1 }
        self.newer[key] = window
        if self.newer.count >= self.generationLimit { self.older = exchange(&self.newer, with: [:]) }
        return isAdmitted ? nil : window.end - now
    }

    private static func shortened(_ key: [UInt8]) -> [UInt8] {
        guard key.count > self.keyBytesLimit else { return key }
        // FNV-1a.
        let hash = key.reduce(0xCBF2_9CE4_8422_2325 as UInt64) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
        return key.prefix(self.keyBytesLimit) + (0..<8).map { UInt8(truncatingIfNeeded: hash >> (8 * $0)) }
    }
}
