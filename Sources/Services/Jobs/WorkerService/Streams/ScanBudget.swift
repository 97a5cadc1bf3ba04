/// A state machine that limits the periodic scans of a subtask's splits to a fifth of its time, or at most a
/// hundredth while it has no input.
///
/// A scan of tens of thousands of splits can outlast the interval between ticks. Times are in milliseconds.
struct ScanBudget {
    private static let pauseFactors: (busy: Int64, idle: Int64) = (4, 100)

    /// The longest pause, which an ``IdleDetector`` must not mistake for a suspension of the machine.
    private static let pauseLimit = IdleDetector.suspensionLimit / 2

    private var dueAt = (busy: Int64.min, idle: Int64.min)

    /// The number of further scans at the busy rate, which notice that the last input has ended.
    private var busyCount = ScanBudget.busyLimit
    private static let busyLimit = 4

    /// The duration of the previous scan, because a single slow scan may only have been descheduled.
    private var lastDuration: Int64 = 0

    func allowsScan(now: Int64) -> Bool { now >= (self.busyCount > 0 ? self.dueAt.busy : self.dueAt.idle) }

    mutating func noteInput() { self.busyCount = Self.busyLimit }

    mutating func noteScan(from start: Int64, to end: Int64) {
        let duration = min(exchange(&self.lastDuration, with: end - start), end - start)
        self.dueAt.busy = end + min(duration * Self.pauseFactors.busy, Self.pauseLimit)
        // Long scans get a smaller share, because most of their splits are finished files.
        self.dueAt.idle = end + min(duration * duration * Self.pauseFactors.idle, Self.pauseLimit)
        self.busyCount = max(self.busyCount - 1, 0)
    }
}
