import FluentSyntax

/// Functions that make untrusted text safe for a terminal by escaping control characters, as in `\u{1b}`.
enum PlainText {
    /// Escapes all control characters, including newlines, so that a name cannot inject an extra line into a list.
    static func line(_ text: String) -> String { text.escapingControls() }

    /// Escapes control characters except newlines and tabs.
    static func lines(_ text: String) -> String { text.escapingControls(keepingLines: true) }
}
