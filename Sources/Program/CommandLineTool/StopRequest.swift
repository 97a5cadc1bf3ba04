import Locks
import Platform

/// The handler for Ctrl-C and SIGTERM during a run.
///
/// The first signal cancels the run, and the second terminates the process.
final class StopRequest: Sendable {
    private let console: Console
    private let note: @Sendable () -> String
    private let cancel: @Sendable () -> Void
    private let first = Mutex<TerminationSignal?>(nil)

    /// Creates a handler.
    ///
    /// `note` returns a message that describes the effect of stopping.
    init(
        console: Console,
        note: @escaping @Sendable () -> String = { "cancelling" },
        cancel: @escaping @Sendable () -> Void
    ) {
        self.console = console
        self.note = note
        self.cancel = cancel
    }

    /// The signal that cancelled the run, if any.
    var signal: TerminationSignal? { self.first.withLock { $0 } }

    func receive(_ signal: TerminationSignal) {
        let isFirst = self.first.withLock { first in
            defer { first = first ?? signal }
            return first == nil
        }
        guard isFirst else {
            self.console.note("stopped immediately; the next run will remove any partial output")
            // `exit` would destroy state that other threads are still using.
            ProcessOutput.errors.drain()
            ProcessRank.endNow(code: signal.exitCode)
        }
        self.console.note("\(self.note()); press Ctrl-C again to exit immediately")
        self.cancel()
    }
}
