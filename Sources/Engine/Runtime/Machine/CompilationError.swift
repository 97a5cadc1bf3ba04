package import FluentSyntax

/// An error that occurred while compiling a checked program, such as an exceeded bytecode limit, an invalid regex or an
/// unsupported value.
package struct CompilationError: Error, Hashable, Sendable {
    package let diagnostic: Diagnostic

    init(_ code: String, _ message: String, help: String, at range: SourceRange) {
        self.diagnostic = Diagnostic(.error, code, message, help: help, at: range)
    }
}
