/// A size-limited collection of the diagnostics for one program.
struct DiagnosticList {
    /// The maximum number of diagnostics that are stored.
    ///
    /// Any further diagnostics are only counted.
    static let countLimit = 200

    private(set) var diagnostics: [Diagnostic] = []
    private(set) var hasErrors = false
    private var droppedCount = 0

    /// Whether the limit has been reached, so that further diagnostics are only counted.
    var isFull: Bool { self.diagnostics.count >= Self.countLimit }

    mutating func error(_ code: String, _ message: String, help: String = "", at range: SourceRange) {
        self.add(Diagnostic(.error, code, message, help: help, at: range))
    }

    mutating func warning(_ code: String, _ message: String, help: String = "", at range: SourceRange) {
        self.add(Diagnostic(.warning, code, message, help: help, at: range))
    }

    /// Returns whether an error was reported inside `range`, in which case the code there was replaced by a
    /// placeholder.
    func hasError(in range: SourceRange) -> Bool {
        self.diagnostics.contains {
            $0.severity == .error && $0.range.start >= range.start && $0.range.end <= range.end
        }
    }

    mutating func add(_ diagnostic: Diagnostic) {
        if diagnostic.severity == .error { self.hasErrors = true }
        guard !self.isFull else {
            self.droppedCount += 1
            return
        }
        self.diagnostics.append(diagnostic)
    }

    /// Returns the diagnostics sorted by position, with errors before warnings at the same position.
    ///
    /// If any were dropped, a final diagnostic reports how many.
    func sorted() -> [Diagnostic] {
        let numbered = self.diagnostics.enumerated().sorted { left, right in
            let (first, second) = (left.element, right.element)
            if first.range.start != second.range.start { return first.range.start < second.range.start }
            if first.severity != second.severity { return first.severity == .error }
            return left.offset < right.offset
        }
        var sorted = numbered.map(\.element)
        if self.droppedCount > 0, let last = sorted.last {
            sorted.append(
                Diagnostic(
                    self.hasErrors ? .error : .warning,
                    "too-many-problems",
                    "\(self.droppedCount) more problems are not shown",
                    help: "fix the problems above and check again",
                    at: SourceRange(start: last.range.end, end: last.range.end)
                )
            )
        }
        return sorted
    }
}
