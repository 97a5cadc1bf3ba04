internal import Locks

/// A collector for the warnings about one table, which reports at most one warning per topic.
///
/// Isolation: any thread.
final class TableWarnings: Sendable {
    /// The maximum number of warnings, after which further ones are dropped.
    private static let subjectLimit = 32

    private let receiver: @Sendable (String) -> Void
    private let subjects = Mutex<Set<String>>([])

    init(_ receiver: @escaping @Sendable (String) -> Void) { self.receiver = receiver }

    func report(_ text: @autoclosure () -> String, about subject: String) {
        let isNew = self.subjects.withLock { $0.count < Self.subjectLimit && $0.insert(subject).inserted }
        if isNew { self.receiver(text()) }
    }
}
