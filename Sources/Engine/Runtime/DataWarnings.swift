internal import Synchronization

/// Collects the warnings about the data of one job, and passes each of them on once.
///
/// Isolation: any thread.
package final class DataWarnings: Hashable, Sendable {
    package typealias Receiver = @Sendable (_ subject: String, _ text: String) -> Void

    private struct State {
        var subjects: Set<String> = []
        var receiver: Receiver?
        var comparedFields: [String] = []
    }

    /// A warning that records can cause again and again, and that is therefore checked for without the lock.
    enum Frequent: UInt8 {
        case textExtreme = 1
        case formula = 2
        case repeatedHeader = 4
        case reorderedHeader = 8
        case swallowedLines = 16
    }

    /// Warnings about further subjects are dropped.
    private static let subjectLimit = 32

    /// Separates the parts of a warning in the note of a worker process.
    private static let noteSeparator: Character = "\u{1F}"

    private let state = Mutex(State())  // tidy:allow subtasks share it, and lock it only to warn
    private let reported = Atomic<UInt8>(0)

    package init() {}

    /// Sets what receives the text of each warning; earlier warnings are not repeated.
    package func deliver(to receiver: @escaping @Sendable (String) -> Void) {
        self.state.withLock { $0.receiver = { _, text in receiver(text) } }
    }

    /// Sends each warning as a note that ``accept(note:)`` recognises in another process.
    package func forward(to send: @escaping @Sendable (String) -> Void) {
        self.state.withLock { $0.receiver = { send("\(Self.noteSeparator)\($0)\(Self.noteSeparator)\($1)") } }
    }

    /// Reports the warning in the note of a worker process, or returns false if the note has none.
    package func accept(note: String) -> Bool {
        let parts = note.split(separator: Self.noteSeparator, maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3 else { return false }
        self.report(String(parts[2]), about: String(parts[1]))
        return true
    }

    /// Reports a warning, unless there has been one about the same subject.
    func report(_ text: String, about subject: String) {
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

    /// Names the fields whose values may reach `min` or `max`.
    func setComparedFields(_ names: [String]) { self.state.withLock { $0.comparedFields = names } }

    /// Warns if the result of `min` or `max` is a string that looks like a number.
    ///
    /// `input` is the argument of a stream's aggregate, as the program writes it.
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

    /// A collector is no part of the value of the settings that carry it.
    package static func == (left: DataWarnings, right: DataWarnings) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}

extension Bytes {
    /// Whether this is a number that is not padded with zeros: padded numbers are in numeric order as strings too.
    fileprivate var looksNumeric: Bool {
        // Dates and times are the usual arguments, and this excludes them quickly.
        if self.count > 4, self[4] == UInt8(ascii: "-") && self[3] &- UInt8(ascii: "0") < 10 { return false }
        guard let cell = CellClass(self), cell.isNumeric else { return false }
        return cell.loss != .prefix || self[0] == UInt8(ascii: "+")
    }
}
