/// The standard output and standard error of a ``SQLShell``.
///
/// Isolation: any thread may call any method.
package protocol ShellConsole: Sendable {
    /// Whether results are written to a terminal.
    var showsResults: Bool { get }

    /// Whether standard error is a terminal, on which a progress bar can be drawn.
    var showsBars: Bool { get }

    /// The current width of the terminal.
    var columnCount: Int { get }

    /// Writes results without buffering, and returns false if standard output has failed.
    func writeResults(_ bytes: [UInt8]) -> Bool

    /// Writes a message and a newline to standard error.
    func note(_ text: String)

    /// Replaces the progress bars on the screen.
    func draw(_ bars: [String])
}
