/// A state machine that limits the periodic scans of a subtask's splits to a fifth of its time.
///
/// A scan of tens of thousands of splits can outlast the interval between ticks. Times are in milliseconds.
struct ScanBudget {
    private static let pauseFactor: Int64 = 4

    /// The longest pause, which an ``IdleDetector`` must not mistake for a suspension of the machine.
    private static let pauseLimit = IdleDetector.suspensionLimit / 2

    private var dueAt = Int64.min

    /// The duration of the previous scan, because a single slow scan may only have been descheduled.
    private var lastDuration: Int64 = 0

    func allowsScan(now: Int64) -> Bool { now >= self.dueAt }

    mutating func noteScan(from start: Int64, to end: Int64) {
        let duration = min(exchange(&self.lastDuration, with: end - start), end - start)
        self.dueAt = end + min(duration * Self.pauseFactor, Self.pauseLimit)
    }
}
