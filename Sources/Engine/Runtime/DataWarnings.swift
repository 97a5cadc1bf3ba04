internal import Synchronization

/// A collector for the warnings about one job's data, which delivers each warning once.
///
/// Isolation: any thread.
package final class DataWarnings: Hashable, Sendable {
    package typealias Receiver = @Sendable (_ subject: String, _ text: String) -> Void

    private struct State {
        var subjects: Set<String> = []
        var receiver: Receiver?
        var comparedFields: [String] = []
        var isForwarding = false
        var keyTypes: Set<JoinKeyType> = []
        var mismatchedKeys: String?
    }

    /// A kind of warning that many records can trigger, and that is therefore deduplicated without taking the lock.
    enum Frequent: UInt16 {
        case textExtreme = 1
        case formula = 2
        case repeatedHeader = 4
        case reorderedHeader = 8
        case swallowedLines = 16
        case movedColumns = 32
        case tombstone = 64
        case unhandledTimer = 128
        case lostOrigin = 256
        case untimedTombstone = 512
        case delimiterLineEndings = 1_024
        case collectionAsCSV = 2_048
        case headerOnlyMessage = 4_096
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
            self.observe(type)
        } else {
            self.report(String(parts[2]), about: String(parts[1]))
        }
        return true
    }

    /// The warning about the first join that has compared text with numbers, if any.
    package var mismatchedKeys: String? { self.state.withLock { $0.mismatchedKeys } }

    /// Warns if the other side of a join has had keys of the other type.
    ///
    /// A worker forwards the type instead, because another process may read the other side.
    func observe(_ type: JoinKeyType) {
        let (forward, isMismatch) = self.state.withLock { state -> (Receiver?, Bool) in
            guard state.keyTypes.count < Self.keyTypeLimit, state.keyTypes.insert(type).inserted else {
                return (nil, false)
            }
            guard !state.isForwarding else { return (state.receiver, false) }
            guard state.keyTypes.contains(type.opposite) else { return (nil, false) }
            state.mismatchedKeys = state.mismatchedKeys ?? type.warning
            return (nil, true)
        }
        forward?(Self.keyTypeSubject, type.text)
        if isMismatch { self.report(type.warning, about: type.join) }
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

    /// Sets the names of the fields whose values may be passed to `min` or `max`.
    func setComparedFields(_ names: [String]) { self.state.withLock { $0.comparedFields = names } }

    /// Warns if the result of `min` or `max` is a string that looks like a number.
    ///
    /// In a stream, `input` is the source code of the aggregate's argument.
    @inline(never)
    func checkExtreme(_ value: Value, isMaximum: Bool, input: String? = nil) {
        guard value.has(.string), self.reported.load(ordering: .relaxed) & Frequent.textExtreme.rawValue == 0 else {
            return
        }
        let text = value.text.trimmed
        guard text.looksNumeric else { return }
        self.report(.textExtreme) {
            let known = self.state.withLock { $0.comparedFields }
            let words = input?.split { " ():\"".contains($0) }.map(String.init) ?? []
            let fields = known.contains(where: words.contains) ? known.filter(words.contains) : known
            let names = fields.map { "'\($0)'" }.joined(separator: " or ")
            let origin = fields.isEmpty ? input.map { " of \($0)" } ?? "" : " of the field \(names)"
            let shown = text.slice(0, min(text.count, CellExample.byteLimit)).string
            return
                "\(isMaximum ? "max" : "min") compares strings\(origin) that look like numbers, such as \"\(shown)\"; "
                + "as strings, \"9\" is greater than \"10\"; convert them with parse-float or parse-int first"
        }
    }

    /// Always returns true, so that the warning collector is ignored when settings are compared.
    package static func == (left: DataWarnings, right: DataWarnings) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}

extension Bytes {
    /// Whether this is a number without zero padding.
    ///
    /// Padded numbers sort correctly even as strings.
    fileprivate var looksNumeric: Bool {
        // Rule out dates and times quickly, since they are the most common arguments.
        if self.count > 4, self[4] == UInt8(ascii: "-") && self[3] &- UInt8(ascii: "0") < 10 { return false }
        guard let cell = CellClass(self), cell.isNumeric else { return false }
        return cell.loss != .prefix || self[0] == UInt8(ascii: "+")
    }
}
