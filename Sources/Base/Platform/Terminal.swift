internal import CPlatform
private import Glibc

/// The properties of the device to which standard output or standard error is connected.
package struct Terminal: Hashable, Sendable {
    package let isTerminal: Bool

    /// The width in columns, or 80 if it is unknown or the output is not a terminal.
    package let columnCount: Int

    package static func standardOutput() -> Terminal { Terminal(descriptor: STDOUT_FILENO) }

    package static func standardError() -> Terminal { Terminal(descriptor: STDERR_FILENO) }

    private init(descriptor: Int32) {
        self.isTerminal = isatty(descriptor) == 1
        let width = Int(weir_terminal_width(descriptor))
        self.columnCount = width > 0 ? width : 80
    }
}

/// Signal handling for writes to a closed pipe and writes beyond the file size limit.
package enum FailedWrites {
    /// Ignores SIGPIPE and SIGXFSZ, so that a write fails with EPIPE or EFBIG instead of killing the process before it
    /// can clean up.
    package static func reportAsErrors() {
        signal(SIGPIPE, SIG_IGN)
        signal(SIGXFSZ, SIG_IGN)
    }
}
