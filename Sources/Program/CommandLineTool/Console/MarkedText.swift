/// Lines of human-readable text, some of which are marked as reporting a problem.
struct MarkedText: Hashable, Sendable {
    struct Line: Hashable, Sendable {
        let text: String
        var isProblem = false
    }

    private(set) var lines: [Line] = []

    init(_ text: String = "") { self.add(text) }

    /// Splits the given string into lines and appends them.
    mutating func add(_ text: String, isProblem: Bool = false) {
        self.lines += PlainText.lines(text).split(separator: "\n", omittingEmptySubsequences: false)
            .map { Line(text: String($0), isProblem: isProblem) }
        while self.lines.last?.text.isEmpty == true { self.lines.removeLast() }
    }

    mutating func add(_ text: MarkedText) { self.lines += text.lines }

    /// Returns the text without a trailing newline.
    func text(usesColor: Bool = false) -> String {
        self.lines.map { $0.isProblem && usesColor ? "\u{1B}[31m\($0.text)\u{1B}[0m" : $0.text }
            .joined(separator: "\n")
    }
}
