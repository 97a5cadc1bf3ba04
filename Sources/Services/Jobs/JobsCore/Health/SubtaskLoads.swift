/// The recent utilisation of each subtask of a job, computed from samples of their busy times.
struct SubtaskLoads {
    private struct Moment {
        var milliseconds: Int64 = 0

        /// The total busy time of each subtask since it started.
        var busyNanoseconds: [Int64] = []
    }

    private var newest = Moment()
    private var before = Moment()

    /// The minimum interval between samples.
    private static let periodMilliseconds: Int64 = 1_000

    /// Records a sample, taken at a monotonic time in milliseconds.
    mutating func take(_ busyNanoseconds: @autoclosure () -> [Int64], at milliseconds: Int64) {
        guard milliseconds - self.newest.milliseconds >= Self.periodMilliseconds else { return }
        self.before = self.newest
        self.newest = Moment(milliseconds: milliseconds, busyNanoseconds: busyNanoseconds())
    }

    /// Returns the percentage of the last sampling period during which the given subtask was busy.
    func percent(of subtask: Int) -> Int64 {
        let time = (self.newest.milliseconds - self.before.milliseconds) * 1_000_000
        guard time > 0, self.newest.busyNanoseconds.indices.contains(subtask) else { return 0 }
        let earlier = self.before.busyNanoseconds.indices.contains(subtask) ? self.before.busyNanoseconds[subtask] : 0
        // Lost work is subtracted from the totals, so the difference over a period can be negative.
        return min(max(100 * (self.newest.busyNanoseconds[subtask] - earlier) / time, 0), 100)
    }
}
