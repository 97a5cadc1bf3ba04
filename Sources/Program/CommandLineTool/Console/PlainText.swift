import CoreTypes
import FluentSyntax
import Platform

/// Functions that make untrusted text safe for a terminal by escaping control characters, as in `\u{1b}`.
enum PlainText {
    /// Escapes all control characters, including newlines, so that a name cannot inject an extra line into a list.
    static func line(_ text: String) -> String { text.escapingControls() }

    /// Escapes control characters except newlines and tabs.
    static func lines(_ text: String) -> String { text.escapingControls(keepingLines: true) }

    /// Returns an entry of a node's log, whose further lines are indented so that they cannot pass for other entries.
    static func logEntry(_ text: String) -> String {
        let body = self.lines(text).utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        return Timestamp.text(SystemWallClock().millisecondsSince1970) + "  "
            + body.map { String(decoding: $0, as: UTF8.self) }.joined(separator: "\n    ")
    }
}
