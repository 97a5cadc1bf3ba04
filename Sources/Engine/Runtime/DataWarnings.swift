internal import Synchronization

/// A collector for the warnings about one job's data, which delivers each warning once.
///
/// Isolation: any thread.
package final class DataWarnings: Hashable, Sendable {
    package typealias Receiver = @Sendable (_ subject: String, _ text: String) -> Void

    private struct State {
        var subjects: Set<String> = []
        var receiver: Receiver?
        var isForwarding = false
        var keyTypes: Set<JoinKeyType> = []
        var mismatchedKeys: String?
    }

    /// A kind of warning that many records can trigger, and that is therefore deduplicated without taking the lock.
    enum Frequent: UInt16 {
        case unhandledTimer = 128
        case untimedTombstone = 512
    }

    /// The maximum number of distinct subjects for which warnings are reported.
    ///
    /// Warnings about further subjects are dropped.
    private static let subjectLimit = 32

    /// The maximum number of join key types that are recorded; further ones are not checked.
    private static let keyTypeLimit = 4_096
    private static let keyTypeSubject = "join key type"

    /// The field separator in a warning that is forwarded from a worker process.
    private static let noteSeparator: Character = "\u{1F}"

    private let state = Mutex(State())  // tidy:allow subtasks share it, and lock it only to warn
    private let reported = Atomic<UInt16>(0)

    /// The layouts of the job's sinks, which are exchanged between processes in the same way as warnings.
    package let layouts = SinkLayouts()

    /// The profile of the job's functions, which its machines find here.
    package let profile = FunctionProfile()

    package init() {}

    /// Sets the callback that receives the text of each warning.
    ///
    /// Earlier warnings are not replayed.
    package func deliver(to receiver: @escaping @Sendable (String) -> Void) {
        self.state.withLock { $0.receiver = { _, text in receiver(text) } }
    }

    /// Forwards each warning through `send`, encoded so that ``accept(note:)`` can decode it in another process.
    package func forward(to send: @escaping @Sendable (String) -> Void) {
        self.layouts.forward(to: send)
        self.state.withLock { $0.receiver = { send("\(Self.noteSeparator)\($0)\(Self.noteSeparator)\($1)") } }
        // The lookup side of a join may already have been read.
        let types = self.state.withLock { state in
            state.isForwarding = true
            return exchange(&state.keyTypes, with: [])
        }
        for type in types.sorted(by: { $0.text < $1.text }) { self.observe(type) }
    }

    /// Reports a warning that was forwarded from a worker process.
    ///
    /// Returns false if `note` is not an encoded warning.
    package func accept(note: String) -> Bool {
        if self.layouts.accept(note) { return true }
        let parts = note.split(separator: Self.noteSeparator, maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3 else { return false }
        if parts[1] == Self.keyTypeSubject, let type = JoinKeyType.parse(String(parts[2])) {
            if self.observe(type) { self.state.withLock { $0.mismatchedKeys = $0.mismatchedKeys ?? type.problem } }
        } else {
            self.report(String(parts[2]), about: String(parts[1]))
        }
        return true
    }

    /// The error for records of several processes that do not fit together, if any.
    package var conflict: String? { self.layouts.conflict ?? self.state.withLock { $0.mismatchedKeys } }

    /// Returns whether the other side of a join has had keys of the other type.
    ///
    /// A worker also forwards the type, because another process may read the other side.
    @discardableResult
    func observe(_ type: JoinKeyType) -> Bool {
        let (forward, isMismatch) = self.state.withLock { state -> (Receiver?, Bool) in
            let isNew = state.keyTypes.count < Self.keyTypeLimit && state.keyTypes.insert(type).inserted
            return (isNew && state.isForwarding ? state.receiver : nil, state.keyTypes.contains(type.opposite))
        }
        forward?(Self.keyTypeSubject, type.text)
        return isMismatch
    }

    /// Reports a warning, unless one about the same subject has already been reported.
    package func report(_ text: String, about subject: String) {
        let receiver = self.state.withLock { state in
            state.subjects.count < Self.subjectLimit && state.subjects.insert(subject).inserted ? state.receiver : nil
        }
        receiver?(subject, text)
    }

    func report(_ warning: Frequent, _ text: () -> String) {
        guard self.reported.load(ordering: .relaxed) & warning.rawValue == 0 else { return }
        self.reported.bitwiseOr(warning.rawValue, ordering: .relaxed)
        self.report(text(), about: "\(warning)")
    }

    /// Always returns true, so that the warning collector is ignored when settings are compared.
    package static func == (left: DataWarnings, right: DataWarnings) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}
