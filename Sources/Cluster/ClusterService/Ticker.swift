import Environment
import NIOCore
import Platform

/// A node's periodic timer, which also measures how late each tick fires.
///
/// A late tick means that heartbeats and replies are delayed by the same amount.
///
/// Isolation: the event loop of its node.
final class Ticker {
    private let clock = SystemMonotonicClock()
    private let processorClock = ThreadProcessorClock()
    private let interval: Duration
    private var task: RepeatedTask?
    private var plannedAt: Duration?

    /// The delays of the ticks relative to their schedule.
    private(set) var delays = DurationHistogram()

    /// The most recent ticks, each with its delay and the CPU time that the thread used since the previous tick.
    private var newest: [(delay: Duration, worked: Duration)] = []
    private var oldest = 0
    private var workedBefore = Duration.zero

    /// The number of recent ticks that ``worst`` considers, equivalent to about one second.
    private static let newestCount = 100

    /// Starts calling `tick` on the event loop.
    ///
    /// `tick` must call ``began()`` first and ``ended()`` last.
    init(on loop: any EventLoop, everyMilliseconds interval: Int64, tick: @escaping @Sendable () -> Void) {
        self.interval = .milliseconds(interval)
        self.task = loop.scheduleRepeatedTask(
            initialDelay: .milliseconds(interval),
            delay: .milliseconds(interval)
        ) { _ in tick() }
    }

    func cancel() { self.task?.cancel() }

    func began() {
        let worked = self.processorClock.now
        let tick = (self.plannedAt.map { max(.zero, self.clock.now - $0) } ?? .zero, worked - self.workedBefore)
        self.workedBefore = worked
        self.delays.add(tick.0)
        if self.newest.count < Self.newestCount {
            self.newest.append(tick)
        } else {
            self.newest[self.oldest] = tick
            self.oldest = (self.oldest + 1) % Self.newestCount
        }
    }

    /// Records the end of a tick.
    ///
    /// The next tick is due one interval later.
    func ended() { self.plannedAt = self.clock.now + self.interval }

    /// The largest tick delay in about the last second, and the CPU time that the thread used before that tick.
    ///
    /// If little CPU time was used, the thread was waiting for a processor.
    var worst: (delay: Duration, worked: Duration) { self.newest.max { $0.delay < $1.delay } ?? (.zero, .zero) }
}
