internal import Locks
internal import Platform

/// A latch that waits for a number of responses.
final class Countdown: Sendable {
    private let count: Mutex<Int>
    private let wakeup = Wakeup()

    init(_ count: Int) {
        self.count = Mutex(count)
    }

    func countDown() {
        if self.count.withLock({
            $0 -= 1; return $0 == 0
        }) {
            self.wakeup.signal()
        }
    }

    func wait(milliseconds: Int64) {
        if self.count.withLock({ $0 > 0 }) { self.wakeup.wait(milliseconds: milliseconds) }
    }
}
