/// A state machine that decides whether a source has partitions that no subtask reads yet.
///
/// Only the process that assigns the splits knows which partitions it has discovered. That is sufficient, because one
/// subtask can hold back the watermark of the whole stream.
struct PartitionGrowth {
    /// The time that is allowed for a discovered partition to reach its subtask.
    private static let assignmentTime = Duration.seconds(3)

    /// The number of partitions of each topic according to the brokers, and according to the discovery of splits.
    private var listed: [String: Int]?
    private var discovered: [String: Int]?
    private var grownAt: ContinuousClock.Instant?
    private(set) var hasUndiscovered = false

    /// The time after which the listing is too old to rule out a new partition, as it is after a pause of the process.
    var expiresAt: ContinuousClock.Instant?

    mutating func noteListed(_ counts: [String: Int], now: ContinuousClock.Instant) {
        if Self.exceeds(counts, self.listed) { self.grownAt = now }
        self.listed = counts
        self.hasUndiscovered = Self.exceeds(counts, self.discovered)
    }

    mutating func noteDiscovered(_ counts: [String: Int], now: ContinuousClock.Instant) {
        if Self.exceeds(counts, self.discovered) { self.grownAt = now }
        self.discovered = counts.merging(self.discovered ?? [:], uniquingKeysWith: max)
        self.hasUndiscovered = Self.exceeds(self.listed ?? [:], self.discovered)
    }

    func holdsWatermark(now: ContinuousClock.Instant) -> Bool {
        self.hasUndiscovered || now > self.expiresAt ?? now
            || self.grownAt.map { now - $0 < Self.assignmentTime } ?? false
    }

    private static func exceeds(_ counts: [String: Int], _ known: [String: Int]?) -> Bool {
        guard let known else { return false }
        return counts.contains { $0.value > known[$0.key, default: 0] }
    }
}
