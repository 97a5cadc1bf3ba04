/// The schedule of a step that runs at most once in each interval.
package struct Recurrence: Sendable {
    private let interval: Duration
    private var last: Duration?

    package init(every interval: Duration) { self.interval = interval }

    /// Returns whether the step must run now, in which case the next interval starts.
    package mutating func isDue(at now: Duration) -> Bool {
        if let last, now - last < self.interval { return false }
        self.last = now
        return true
    }
}
