package import ConnectorKit
package import FluentSyntax
private import Glibc
internal import Locks
internal import Platform
package import QueryExecution

/// The user interface of `weir sql`, which runs statements and prints their results and errors.
///
/// Isolation: one thread.
package final class SQLShell {
    /// The outcome of the statements, from which the command derives its exit code.
    package enum Status: Hashable, Sendable {
        case finished
        /// A statement failed during execution.
        case failed
        /// A statement is invalid.
        case refused
        /// A signal stopped the statements.
        ///
        /// `code` is the exit code that a shell would report.
        case stopped(code: Int32)
        /// Standard output cannot be written.
        case outputFailed
    }

    /// The default number of result rows shown on a terminal.
    static let rowLimitStandard = 40

    let console: any ShellConsole
    var format: ResultFormat

    /// The number of result rows shown on a terminal, or nil to show all rows and columns.
    var rowLimit: Int? = SQLShell.rowLimitStandard

    /// The router to a node's stored catalog, or nil if all statements run in this process.
    package var router: StatementRouter?

    let session: QuerySession
    private let progress: QueryProgress
    private let watchesSignals: Bool

    /// Creates a shell with an empty catalog.
    ///
    /// Only one shell in a process can handle signals, so all others must set `watchesSignals` to false.
    package init(
        options: QueryOptions,
        connectors: any ConnectorResolver,
        format: ResultFormat,
        console: any ShellConsole,
        watchesSignals: Bool = true
    ) {
        self.console = console
        self.format = format
        self.watchesSignals = watchesSignals
        self.progress = QueryProgress(console)
        self.session = QuerySession(options: options, connectors: connectors, observer: self.progress)
    }

    /// Runs statements in order until one fails, and prints its error.
    package func run(_ source: SourceFile) -> Status {
        let stop = StopSignal(self.console)
        // Without the signal handler, Ctrl-C terminates the process, and the next run removes any partial output.
        let watch = self.watchesSignals ? try? TerminationWatch { stop.receive($0) } : nil
        let runLocally = {
            self.progress.showing { self.session.run(source, output: self.output, cancellation: stop.cancellation) }
        }
        let outcome = self.router?.run(source, in: self, stop.cancellation, locally: runLocally) ?? runLocally()
        withExtendedLifetime(watch) {}
        switch outcome {
        case .finished:
            return stop.signal == .terminate ? .stopped(code: TerminationSignal.terminate.exitCode) : .finished
        case .cancelled: return .stopped(code: (stop.signal ?? .interrupt).exitCode)
        case .readerGone: return .outputFailed
        case .failed(let failure):
            self.console.note(failure.text)
            return failure.isRefusal ? .refused : .failed
        }
    }

    /// Prints the columns of the files that a path or a pattern matches.
    package func describe(path: String, options: [String: String]) -> Status {
        switch self.session.describe(path: path, options: options, output: self.output) {
        case .finished: return .finished
        case .readerGone, .cancelled: return .outputFailed
        case .failed(let failure):
            let parts = [failure.diagnostic?.message, failure.diagnostic?.help].compactMap(\.self).filter {
                !$0.isEmpty
            }
            self.console.note("error: " + parts.joined(separator: "; "))
            return .failed
        }
    }

    var output: ResultOutput {
        var output = ResultOutput(self.format) { [console] in console.writeResults($0) }
        if self.console.showsResults, let rowLimit {
            (output.rowLimit, output.widthLimit) = (rowLimit, self.console.columnCount)
        }
        if self.console.showsResults, self.console.showsBars { output.screen = self.progress }
        return output
    }
}

/// The handler for Ctrl-C and SIGTERM during statement execution.
private final class StopSignal: Sendable {
    /// How long the query is given to stop before a second signal terminates the process.
    ///
    /// This prevents a quick double Ctrl-C from discarding the tables of an interactive session.
    private static let timeout = Duration.seconds(1)

    let cancellation = QueryCancellation()
    private let console: any ShellConsole
    private let first = Mutex<(signal: TerminationSignal, at: ContinuousClock.Instant)?>(nil)

    init(_ console: any ShellConsole) { self.console = console }

    var signal: TerminationSignal? { self.first.withLock { $0?.signal } }

    func receive(_ signal: TerminationSignal) {
        let start = self.first.withLock { first in
            let start = first?.at ?? .current
            first = (first?.signal == .terminate ? .terminate : signal, start)
            return start
        }
        self.cancellation.cancel()
        guard ContinuousClock.Instant.current - start > Self.timeout else { return }
        self.console.note("stopped immediately; the next run will remove any partial output")
        // `exit` would destroy state that other threads are still using.
        _exit(signal.exitCode)
    }
}
