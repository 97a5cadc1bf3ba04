internal import CoreTypes
private import Glibc
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform
internal import QueryExecution

/// An observer that draws a progress bar for the running query, and prints its warnings.
final class QueryProgress: RunObserver, ResultScreen {
    /// The delay before the progress bar appears, so that quick queries do not make the screen flicker.
    private static let delay = Duration.milliseconds(500)
    private static let intervalMilliseconds: Int64 = 100
    private static let barLength = 30

    private struct Job { var snapshot: (@Sendable () -> JobSnapshot)? }

    /// The live query result that is shown above the progress bar.
    private struct LiveResult { var lines: (@Sendable (ResultScreenSize) -> [String])? }

    private let console: any ShellConsole
    private let job = Mutex(Job())
    private let result = Mutex(LiveResult())

    /// The height that is assumed if the terminal does not report its height.
    private static let lineCountStandard = 24

    init(_ console: any ShellConsole) { self.console = console }

    func show(_ lines: (@Sendable (ResultScreenSize) -> [String])?) {
        self.result.withLock { result in
            result.lines = lines
            self.console.draw([])
        }
    }

    private var screenSize: ResultScreenSize {
        var size = winsize()
        let isKnown = unsafe ioctl(STDERR_FILENO, UInt(TIOCGWINSZ), &size) == 0 && size.ws_row > 0
        // Leave space for the statement and the progress bar.
        let lineCount = (isKnown ? Int(size.ws_row) : Self.lineCountStandard) - 2
        return ResultScreenSize(lineCount: lineCount, columnCount: self.console.columnCount)
    }

    /// Runs `body`, and keeps the bar up to date until it returns.
    func showing<Result>(_ body: () -> Result) -> Result {
        guard self.console.showsBars else { return body() }
        let (isOver, wakeup, start) = (Flag(), Wakeup(), ContinuousClock.Instant.current)
        // The progress bar is optional, so run the query even if the thread cannot be started.
        let thread = try? PinnedThreads(count: 1, name: "weir-bar", isPinned: false) { _ in
            while !isOver.value.load(ordering: .relaxed) {
                if ContinuousClock.Instant.current - start >= Self.delay {
                    self.draw(elapsed: ContinuousClock.Instant.current - start)
                }
                wakeup.wait(milliseconds: Self.intervalMilliseconds)
            }
        }
        let result = body()
        isOver.value.store(true, ordering: .relaxed)
        wakeup.signal()
        if let thread { thread.join() }
        self.console.draw([])
        return result
    }

    private func draw(elapsed: Duration) {
        let time = Quantity.estimate(elapsed)
        let line = self.job.withLock { $0.snapshot }.map { Self.line(of: $0(), time: time) } ?? "preparing  \(time)"
        // Terminals wrap when the last column is written.
        let bar = String(line.prefix(max(1, self.console.columnCount - 1)))
        self.result.withLock { self.console.draw(($0.lines?(self.screenSize) ?? []) + [bar]) }
    }

    private static func line(of snapshot: JobSnapshot, time: String) -> String {
        if let stream = snapshot.stream {
            let parts = ["running", time, "\(Quantity.count(snapshot.inputRecords)) rows read"]
            return (parts + [stream.status.warning ?? "Ctrl-C stops the query"]).joined(separator: "  ")
        }
        let stages = snapshot.progress.stages
        let finishedCount = stages.count { $0.finishedCount == $0.subtaskCount }
        let stageFraction = Double(finishedCount) / Double(max(1, stages.count))
        let inputFraction = min(1, Double(snapshot.inputBytes) / Double(max(1, snapshot.totalBytes)))
        // Scans take most of the time in a typical query, but the progress bar must also advance during later stages.
        let fraction = snapshot.totalBytes > 0 ? 0.8 * inputFraction + 0.2 * stageFraction : stageFraction
        let filled = Int(fraction * Double(Self.barLength))
        let bar = String(repeating: "=", count: filled) + String(repeating: " ", count: Self.barLength - filled)
        var parts = ["[\(bar)] \(Int(fraction * 100)) %", time]
        if stages.count > 1 { parts.append("stage \(min(finishedCount + 1, stages.count)) of \(stages.count)") }
        parts.append("\(Quantity.count(snapshot.inputRecords)) rows read")
        if snapshot.spilledBytes > 0 { parts.append("\(Quantity.bytes(snapshot.spilledBytes)) spilled") }
        return parts.joined(separator: "  ")
    }

    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {
        self.job.withLock { $0.snapshot = snapshot }
    }

    func jobEnded(_ summary: JobSummary) {
        self.job.withLock { $0.snapshot = nil }
        if let status = summary.stream?.status {
            if let problem = status.retractionProblem { self.log(.warning, problem) }
            if let count = status.lateRecords, count > 0 {
                self.log(.warning, "\(Quantity.exact(count)) late row\(count == 1 ? " was" : "s were") dropped")
            }
        }
        if let warning = summary.skippedRecordsWarning { self.log(.warning, warning) }
    }

    func printLine(_ line: [UInt8]) { _ = self.console.writeResults(line + [UInt8(ascii: "\n")]) }

    func log(_ level: LogLevel, _ message: String) { self.console.note("\(level.rawValue): \(message)") }
}

/// A thread-safe boolean flag.
private final class Flag: Sendable {
    let value = Atomic<Bool>(false)
}
