/// A renderer that formats diagnostics as human-readable text.
package struct DiagnosticRenderer {
    /// The maximum length of a source excerpt.
    ///
    /// Longer lines are truncated around the error location.
    private static let lineLengthLimit = 160

    private let source: SourceFile

    package init(source: SourceFile) {
        self.source = source
    }

    /// Renders diagnostics, separated by blank lines.
    ///
    /// Each consists of `file:line:column: error[code]: message`, the source line, carets under the location, and the
    /// advice.
    package func text(_ diagnostics: [Diagnostic]) -> String {
        diagnostics.map(self.text).joined(separator: "\n")
    }

    /// Renders one diagnostic, ending with a newline.
    package func text(_ diagnostic: Diagnostic) -> String {
        let severity = diagnostic.severity.rawValue
        var text = "\(self.source.position(of: diagnostic.range.start)): \(severity)[\(diagnostic.code)]: "
        text += diagnostic.message + "\n"
        text += self.excerpt(diagnostic.range)
        if !diagnostic.help.isEmpty { text += "help: \(diagnostic.help)\n" }
        return text
    }

    /// Returns the source line, followed by a line with carets under the range.
    private func excerpt(_ range: SourceRange) -> String {
        let (start, end) = (self.source.location(of: range.start), self.source.location(of: range.end))
        let (previous, current) = self.source.lines(at: range.start)
        let line = Secret.masking(Array(current.unicodeScalars), after: Array(previous.unicodeScalars))
        let first = min(start.column - 1, line.count)
        let last = start.line == end.line ? min(end.column - 1, line.count) : line.count
        let cut = max(0, first - Self.lineLengthLimit / 2)
        let visible = line[cut..<min(line.count, cut + Self.lineLengthLimit)]
        var shown = cut > 0 ? "…" : ""
        var marks = cut > 0 ? " " : ""
        for (offset, scalar) in visible.enumerated() {
            // Control characters would garble the terminal. A tab is kept in both lines so that they stay aligned.
            let isTab = scalar == "\t"
            let safe = !isTab && scalar.isUnsafeInTerminal ? "\u{FFFD}" : scalar
            shown.unicodeScalars.append(safe)
            guard cut + offset < max(last, first + 1) else { continue }
            let mark: Character = isTab ? "\t" : cut + offset < first ? " " : "^"
            marks += String(repeating: mark, count: isTab ? 1 : safe.columnCount)
        }
        if cut + visible.count < line.count { shown += "…" }
        // Show a caret even at the end of a line or under zero-width characters.
        if !marks.contains("^") { marks += "^" }
        return "  \(shown)\n  \(marks)\n"
    }
}
