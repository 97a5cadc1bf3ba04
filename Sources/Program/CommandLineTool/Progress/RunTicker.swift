import Platform
import Synchronization

/// A timer that refreshes the progress display and samples memory use while a program runs.
struct RunTicker: Sendable {
    private static let milliseconds: Int32 = 20
    private static let ticksPerBar = 5
    private static let ticksPerPlainLine = 250
    private static let ticksPerStatus = 50

    /// The number of ticks that each sample the memory; later samples are rarer, so that an idle stream stays cheap.
    private static let sampledTickCount = 500

    let console: Console
    let style: RunStyle
    let reporter: RunReporter
    let memory: PeakMemoryWatch

    /// Whether stream metrics are printed as JSON while the streams run.
    var watches = false

    /// Runs `body`.
    ///
    /// If standard output cannot be written, calls `onOutputFailure` once, from another thread.
    func during<Outcome>(onOutputFailure: @escaping @Sendable () -> Void, body: () -> Outcome) -> Outcome {
        let ticks = TickCount()
        self.memory.sample()
        let outcome = TickingThread.during(every: Self.milliseconds) {
            let count = ticks.next()
            if count < Self.sampledTickCount || count.isMultiple(of: Self.ticksPerBar) { self.memory.sample() }
            if count.isMultiple(of: Self.ticksPerBar) {
                self.drawOrFlush()
                if self.console.outputFailure != nil, ticks.isFirstFailure() { onOutputFailure() }
            }
            if count.isMultiple(of: Self.ticksPerPlainLine), self.style.showsProgress, !self.console.showsBars {
                self.reporter.notePlainLines()
            }
            if self.watches, count.isMultiple(of: Self.ticksPerStatus) { self.reporter.writeStatuses() }
        } body: {
            body()
        }
        self.console.flush()
        self.memory.sample()
        return outcome
    }

    private func drawOrFlush() {
        if self.style.showsProgress, self.console.showsBars {
            self.reporter.drawBars()
        } else {
            self.console.flush()
        }
    }
}

/// The tick counter of the timer thread.
private final class TickCount: Sendable {
    private let count = Atomic<Int>(0)
    private let hasFailed = Atomic<Bool>(false)

    func next() -> Int { self.count.add(1, ordering: .relaxed).newValue }

    func isFirstFailure() -> Bool { !self.hasFailed.exchange(true, ordering: .relaxed) }
}
