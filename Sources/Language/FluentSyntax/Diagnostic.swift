/// An error or warning about a program, with its source location.
package struct Diagnostic: Hashable, Sendable {
    package enum Severity: String, Sendable {
        case error
        case warning
    }

    package let severity: Severity

    /// A stable, kebab-case name for the kind of problem, such as `unknown-name` or `argument-count`.
    package let code: String

    /// The description of the problem, in one sentence without a full stop.
    package let message: String

    /// Advice on fixing the problem, such as a spelling suggestion or the valid options.
    ///
    /// It is empty if there is none.
    package let help: String

    package let range: SourceRange

    package init(_ severity: Severity, _ code: String, _ message: String, help: String = "", at range: SourceRange) {
        self.severity = severity
        self.code = code
        self.message = message
        self.help = help
        self.range = range
    }
}
