/// The result of parsing one file.
package struct ReadResult: Sendable {
    /// The top-level forms, in order.
    ///
    /// After errors, these are the forms that could be recovered. A malformed atom is replaced by a placeholder of the
    /// same kind.
    package let forms: [SyntaxNode]

    /// The diagnostics, sorted by position.
    package let diagnostics: [Diagnostic]

    /// The ranges of the comments in order, each from its `;` up to but excluding the line ending.
    package let comments: [SourceRange]

    /// Whether all brackets match and all strings are terminated.
    ///
    /// If so, the structure is reliable, although atoms may be malformed.
    package let isBalanced: Bool

    package var hasErrors: Bool { self.diagnostics.contains { $0.severity == .error } }
}
