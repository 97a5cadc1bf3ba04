private import Glibc
internal import Synchronization

/// The warnings of a source, each of which is logged once for all of its readers in a process.
final class SourceWarnings: Sendable {
    private struct State {
        var log: (@Sendable (String) -> Void)?
        var advise: (@Sendable (String) -> Void)?
        var subjects: Set<String> = []
    }

    private let state = Mutex(State())

    /// Sets the receivers of the warnings about lost records, and of all others.
    func send(losses log: @escaping @Sendable (String) -> Void, advice: (@Sendable (String) -> Void)?) {
        self.state.withLock { ($0.log, $0.advise) = (log, advice ?? log) }
    }

    func report(_ denial: KafkaFailure, group: String) {
        self.report(unpublished: group, "\(denial.reason); \(denial.kind.advice)")
    }

    func report(unpublished group: String, _ reason: String) {
        self.report("offsets are not published to the consumer group \(group): \(reason)", subject: group)
    }

    /// Logs a warning, unless one with the same subject or text has been logged.
    func report(_ text: String, subject: String? = nil, isLoss: Bool = false) {
        let (isNew, log) = self.state.withLock {
            ($0.subjects.insert("\(isLoss) \(subject ?? text)").inserted, isLoss ? $0.log : $0.advise)
        }
        guard isNew else { return }
        if let log { return log(text) }
        // A worker process has no callback, but its standard error reaches the terminal or the log of its node.
        let line = "warning: \(text)\n"
        _ = unsafe write(STDERR_FILENO, line, line.utf8.count)
    }
}
