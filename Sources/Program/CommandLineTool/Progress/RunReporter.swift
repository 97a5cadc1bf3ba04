import CoreTypes
import JobExecution
import JobPlan
import Locks
import Platform
import ProgramRuntime
import WireFormat

/// An observer that displays the progress of a run's jobs and collects their summaries.
final class RunReporter: RunObserver {
    /// The maximum number of progress bars.
    ///
    /// More would push all other output off the screen.
    private static let barLimit = 8

    private let console: Console
    private let style: RunStyle
    private let memory: PeakMemoryWatch
    private let state = Mutex(State())

    private struct State {
        var running: [RunningJob] = []
        var ended: [JobSummary] = []
        var shownFailures: [String] = []
        var nextNumber = 0
    }

    /// A job that has started and not yet ended.
    private struct RunningJob {
        /// The job's sequence number.
        ///
        /// Jobs are numbered in the order in which they start.
        let number: Int
        let name: String
        let snapshot: @Sendable () -> JobSnapshot
        let processorTimeBefore: Duration
        /// The job's ID, or nil until its first progress snapshot has been taken.
        var id: JobID?
        var rate = RateEstimate()
    }

    init(console: Console, style: RunStyle, memory: PeakMemoryWatch) {
        self.console = console
        self.style = style
        self.memory = memory
    }

    /// The summaries of the jobs that have ended, in the order in which they ended.
    var summaries: [JobSummary] { self.state.withLock { $0.ended } }

    /// Returns whether the given failure message, or a message embedded in it, has already been shown to the user.
    func hasShown(_ failure: String) -> Bool {
        self.state.withLock { state in state.shownFailures.contains { !$0.isEmpty && failure.contains($0) } }
    }

    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {
        // The job may write to standard output itself, so flush earlier output first.
        self.console.flush()
        let processorTime = ProcessUsage.current().processorTime
        self.state.withLock { state in
            state.running.append(
                RunningJob(
                    number: state.nextNumber,
                    name: name,
                    snapshot: snapshot,
                    processorTimeBefore: processorTime
                )
            )
            state.nextNumber += 1
        }
    }

    func jobEnded(_ summary: JobSummary) {
        let usage = ProcessUsage.current()
        let anonymousBytesPeak = self.memory.sample()
        let processorTimeBefore = self.state.withLock { state -> Duration in
            state.ended.append(summary)
            if self.style.showsProgress { state.shownFailures.append(summary.failure) }
            let index =
                state.running.firstIndex { $0.id == summary.id }
                ?? state.running.firstIndex { $0.id == nil && $0.name == summary.name }
            return index.map { state.running.remove(at: $0).processorTimeBefore } ?? .zero
        }
        // If the reader closed the pipe, there is no need to report that the output is incomplete.
        guard self.style.showsProgress, !summary.isReaderGone else { return }
        let report = JobReport(
            summary: summary,
            usage: RunUsage(
                processorTime: usage.processorTime - processorTimeBefore,
                residentBytesPeak: usage.residentBytesPeak,
                anonymousBytesPeak: anonymousBytesPeak
            )
        )
        self.console.note(report.text)
    }

    func printLine(_ line: [UInt8]) {
        if self.style.isJSON {
            self.console.note(line: line)
        } else {
            self.console.write(line: line)
        }
    }

    func log(_ level: LogLevel, _ message: String) {
        guard self.style.showsWarnings || level == .error else { return }
        self.console.note("\(level.rawValue): \(message)")
    }

    func warnOfWrongResults(_ message: String) { self.console.note("warning: \(message)") }

    /// Redraws the progress bars.
    func drawBars() {
        let columnCount = self.console.columnCount
        let lines = self.progress()
        if lines.count == 1, let view = lines[0].view {
            return self.console.draw(view.lines(columnCount: columnCount, usesColor: self.console.usesColor))
        }
        var bars = lines.prefix(Self.barLimit).map { $0.bar(columnCount: columnCount) }
        if lines.count > bars.count {
            bars.append(String("and \(lines.count - bars.count) more jobs".prefix(columnCount - 1)))
        }
        self.console.draw(bars)
    }

    /// Prints one line of progress for each job.
    func notePlainLines() {
        for line in self.progress() { self.console.note(line.plain) }
    }

    /// Prints the metrics of each running stream as one JSON object per line.
    func writeStatuses() {
        let running = self.state.withLock { $0.running }
        for job in running {
            guard let status = job.snapshot().stream?.status else { continue }
            self.console.write(StreamStatusReport(status).json.text)
        }
        self.console.flush()
    }

    /// Returns a message that describes the effect of stopping the running jobs.
    func stopNote(_ streaming: StreamingOptions) -> String {
        let running = self.state.withLock { $0.running }
        guard running.contains(where: { $0.snapshot().stream != nil }) else { return "cancelling" }
        if streaming.drains { return "stopping after firing all windows" }
        return streaming.stateDirectory == nil
            ? "stopping; open windows are lost because no --state directory was given"
            : "stopping after a final checkpoint (savepoint)"
    }

    /// Returns the progress of the running jobs, in the order in which they started.
    func progress() -> [ProgressLine] {
        let running = self.state.withLock { $0.running }
        return running.map { job in
            // Take the snapshot outside the lock: the job may be waiting for the lock to report its end.
            let snapshot = job.snapshot()
            let rate = self.state.withLock { state -> Double in
                guard let index = state.running.firstIndex(where: { $0.number == job.number }) else { return 0 }
                state.running[index].id = snapshot.id
                state.running[index].rate.add(snapshot.inputBytes, at: snapshot.elapsed)
                return state.running[index].rate.perSecond
            }
            return ProgressLine(snapshot, bytesPerSecond: rate)
        }
    }
}
