import Locks

/// The console through which a command writes all of its output, in order.
///
/// It prevents results, messages and progress bars from overwriting each other if they share a terminal.
///
/// Isolation: all methods are thread-safe.
final class Console: Sendable {
    /// The maximum number of result bytes to buffer.
    ///
    /// Output to a terminal is written line by line instead.
    private static let pendingLimit = 64 * 1_024

    private let streams: any OutputStreams
    private let shape: any ConsoleShape
    private let state = Mutex(State())

    private struct State {
        var pending: [UInt8] = []
        /// The number of progress bars on the screen.
        ///
        /// The cursor is at the start of the first bar.
        var barCount = 0
        var outputFailure: OutputFailure?
    }

    init(streams: any OutputStreams, shape: any ConsoleShape) {
        self.streams = streams
        self.shape = shape
    }

    /// Whether progress bars can be drawn.
    var showsBars: Bool { self.shape.isNotesTerminal }

    var columnCount: Int { self.shape.columnCount }

    /// Whether messages on standard error may be coloured.
    var usesColor: Bool { self.shape.usesColor }

    /// Reserves standard output for the results that this console writes.
    ///
    /// Any other output is redirected to standard error from then on.
    func reserveResults() { self.streams.reserveResults() }

    /// Whether results are written to a terminal.
    var showsResults: Bool { self.shape.isResultsTerminal }

    /// The first error that occurred while writing to standard output.
    ///
    /// All later results are discarded.
    var outputFailure: OutputFailure? { self.state.withLock { $0.outputFailure } }

    /// Writes a line of results.
    ///
    /// Control characters are escaped if the output is a terminal.
    func write(_ line: String) {
        self.write(line: Array((self.shape.isResultsTerminal ? PlainText.lines(line) : line).utf8))
    }

    /// Writes complete lines like ``write(_:)``.
    ///
    /// Does nothing if the text is empty.
    func write(text: String) {
        guard !text.isEmpty else { return }
        let bytes = Array((self.shape.isResultsTerminal ? PlainText.lines(text) : text).utf8)
        self.write(line: bytes.last == UInt8(ascii: "\n") ? Array(bytes.dropLast()) : bytes)
    }

    /// Writes lines of results.
    ///
    /// Lines that report a problem are red if colours are enabled.
    func write(_ text: MarkedText) {
        guard !text.lines.isEmpty else { return }
        self.write(line: Array(text.text(usesColor: self.shape.areResultsColored).utf8))
    }

    /// Writes lines like ``write(_:)``, but clears the screen first if the output is a terminal.
    func replace(_ text: MarkedText) {
        let start = self.shape.isResultsTerminal ? "\u{1B}[H\u{1B}[2J" : ""
        self.write(line: Array((start + text.text(usesColor: self.shape.areResultsColored)).utf8))
    }

    /// Writes a line of results and appends a newline.
    func write(line: [UInt8]) {
        self.state.withLock { state in
            guard state.outputFailure == nil else { return }
            state.pending += line
            state.pending.append(UInt8(ascii: "\n"))
            if self.shape.isResultsTerminal || state.pending.count >= Self.pendingLimit { self.flush(&state) }
        }
    }

    /// Writes results unchanged and without buffering, and returns false if standard output has failed.
    func writeResults(_ bytes: [UInt8]) -> Bool {
        self.state.withLock { state in
            guard state.outputFailure == nil else { return false }
            state.pending += bytes
            self.flush(&state)
            return state.outputFailure == nil
        }
    }

    /// Writes a message for the user to standard error and appends a newline.
    ///
    /// Control characters are escaped.
    func note(_ text: String) {
        self.note(line: Array(PlainText.lines(text).utf8))
    }

    /// Writes a message like ``note(_:)``, but accepts text that is not valid UTF-8.
    func note(line: [UInt8]) {
        self.state.withLock { state in
            // Flush earlier results first, so that the order is kept if both streams go to the same file.
            self.flush(&state)
            self.erase(&state)
            self.writeNote(line + [UInt8(ascii: "\n")])
        }
    }

    /// Replaces the progress bars on the screen.
    ///
    /// Each bar must be shorter than the terminal's width.
    func draw(_ bars: [String]) {
        self.state.withLock { state in
            self.flush(&state)
            if bars.count != state.barCount { self.erase(&state) }
            guard !bars.isEmpty else { return }
            var text = bars.map { "\($0)\u{1B}[K" }.joined(separator: "\n") + "\r"
            if bars.count > 1 { text += "\u{1B}[\(bars.count - 1)A" }
            self.writeNote(Array(text.utf8))
            state.barCount = bars.count
        }
    }

    /// Writes buffered results and removes the progress bars.
    func flush() {
        self.state.withLock { state in
            self.flush(&state)
            self.erase(&state)
        }
    }

    private func flush(_ state: inout State) {
        guard !state.pending.isEmpty else { return }
        if self.shape.isResultsTerminal { self.erase(&state) }
        do {
            try self.streams.write(state.pending, to: .results)
        } catch {
            state.outputFailure = error
        }
        state.pending.removeAll(keepingCapacity: true)
    }

    private func erase(_ state: inout State) {
        guard state.barCount > 0 else { return }
        self.writeNote(Array("\r\u{1B}[J".utf8))
        state.barCount = 0
    }

    private func writeNote(_ bytes: [UInt8]) {
        // A failure to write to standard error cannot be reported anywhere.
        try? self.streams.write(bytes, to: .notes)
    }
}
