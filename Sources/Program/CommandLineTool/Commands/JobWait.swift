import APIClient
import ControlAPI
import Environment
private import Glibc
import Platform

/// Waits for the end of a job, and shows meanwhile how far it is.
struct JobWait {
    let id: String
    let options: ServerOptions
    let console: Console

    /// While a job is waited for, its node may be away for so long: others go on with the job, or that one does when it is back.
    private static let absenceLimit = Duration.seconds(120)
    private static let pauseMilliseconds: Int64 = 500

    /// Where the way is drawn it is asked for every second, otherwise said so often.
    private static let noteInterval = Duration.seconds(30)

    /// `hasAnswered`: Whether the node is known to be one; it is waited for only then.
    func run(hasAnswered: Bool = false) -> CommandStatus {
        // Without the watch Ctrl-C ends the waiting as well, only without a word.
        let watch = try? TerminationWatch { [console, id] signal in
            console.flush()
            console.note("\(id) runs on: 'weir job \(id) --wait' waits for it again, 'weir cancel \(id)' stops it")
            // Not exit: the thread that waits is still at work on what it would destroy.
            _exit(signal.exitCode)
        }
        defer { withExtendedLifetime(watch) {} }
        let (clock, wakeup) = (SystemMonotonicClock(), Wakeup())
        var answeredAt = hasAnswered ? clock.now : nil
        var isAway = false
        var way = ShownWay(at: clock.now)
        let path = "/v1/jobs/\(self.id)?wait=\(self.console.showsBars ? 1 : 5)s"
        while true {
            do {
                let (job, text) = try self.options.answer(.get, path, seconds: 60, as: JobDocument.self)
                (answeredAt, isAway) = (clock.now, false)
                guard job.hasEnded else {
                    self.show(job, &way, at: clock.now)
                    continue
                }
                self.console.flush()
                if self.options.json { self.console.write(text: text) } else { self.console.write(job.report.text) }
                return job.status
            } catch {
                guard error.isPassing, let answeredAt, clock.now - answeredAt < Self.absenceLimit else {
                    self.console.note("error: \(error.message)")
                    return error.status
                }
                if !isAway { self.console.note("still waiting for \(self.id): \(error.message)") }
                isAway = true
                wakeup.wait(milliseconds: Self.pauseMilliseconds)
            }
        }
    }

    /// What was said of the way.
    private struct ShownWay {
        var restartCount: UInt32 = 0
        var headline = ""
        var at: Duration

        init(at moment: Duration) { self.at = moment }
    }

    private func show(_ job: JobDocument, _ way: inout ShownWay, at now: Duration) {
        let report = job.report
        // Whoever waits learns at once that something goes wrong.
        if let restarts = job.restarts, restarts.count > way.restartCount {
            way.restartCount = restarts.count
            self.console.note("\(self.id) \(report.newestRestart.joined(separator: "\n"))")
        }
        guard !self.console.showsBars else {
            return self.console.draw([String(report.headline.prefix(max(1, self.console.columnCount - 1)))])
        }
        guard now - way.at >= Self.noteInterval, report.headline != way.headline else { return }
        (way.headline, way.at) = (report.headline, now)
        self.console.note(report.headline)
    }
}
