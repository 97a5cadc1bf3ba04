/// The destinations of a process's output.
protocol OutputStreams: Sendable {
    /// Writes all of `bytes`.
    func write(_ bytes: [UInt8], to stream: OutputChannel) throws(OutputFailure)

    /// Reserves standard output for results.
    ///
    /// From then on, anything that jobs write there goes to standard error.
    func reserveResults()
}

extension OutputStreams {
    func reserveResults() {}
}

enum OutputChannel: Hashable, Sendable {
    /// Standard output, which carries only results.
    case results
    /// Standard error, which carries all messages for the user.
    case notes
}

/// An error that occurred while writing output.
struct OutputFailure: Error, Hashable, Sendable {
    /// Whether the reader has closed the pipe, as `head` does.
    let isBrokenPipe: Bool
    let message: String
}

/// The properties of the terminals, if any, that the output streams are connected to.
protocol ConsoleShape: Sendable {
    var isResultsTerminal: Bool { get }
    var isNotesTerminal: Bool { get }

    /// The current width of the terminal on standard error.
    ///
    /// It changes when the window is resized.
    var columnCount: Int { get }

    /// Whether colours are enabled on standard error.
    var usesColor: Bool { get }

    /// Whether colours are enabled on standard output.
    var areResultsColored: Bool { get }
}

extension ConsoleShape {
    var usesColor: Bool { false }
    var areResultsColored: Bool { false }
}
