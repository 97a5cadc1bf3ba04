private import Glibc
internal import Synchronization

/// The warnings of a source, each of which is logged once for all of its readers in a process.
final class SourceWarnings: Sendable {
    private struct State {
        var log: (@Sendable (String) -> Void)?
        var subjects: Set<String> = []
    }

    private let state = Mutex(State())

    func send(to log: @escaping @Sendable (String) -> Void) { self.state.withLock { $0.log = log } }

    func report(_ denial: KafkaFailure, group: String) {
        self.report(unpublished: group, "\(denial.reason); \(denial.kind.advice)")
    }

    func report(unpublished group: String, _ reason: String) {
        self.report("offsets are not published to the consumer group \(group): \(reason)", subject: group)
    }

    /// Logs a warning, unless one with the same subject or text has been logged.
    func report(_ text: String, subject: String? = nil) {
        let (isNew, log) = self.state.withLock { ($0.subjects.insert(subject ?? text).inserted, $0.log) }
        guard isNew else { return }
        if let log { return log(text) }
        // A worker process has no callback, but its standard error reaches the terminal or the log of its node.
        let line = "warning: \(text)\n"
        _ = unsafe write(STDERR_FILENO, line, line.utf8.count)
    }
}
