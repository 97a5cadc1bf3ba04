import Environment
private import Glibc
import Platform
import Synchronization

/// The standard output and standard error of this process.
struct StandardStreams: OutputStreams {
    /// The file descriptor to which results are written.
    private static let results = Atomic<Int32>(STDOUT_FILENO)

    func reserveResults() { Self.results.store(ProcessOutput.takeOutput(), ordering: .relaxed) }

    func write(_ bytes: [UInt8], to stream: OutputChannel) throws(OutputFailure) {
        if ProcessOutput.isQueued {
            return (stream == .results ? ProcessOutput.results : ProcessOutput.errors).add(bytes)
        }
        let descriptor = stream == .results ? Self.results.load(ordering: .relaxed) : STDERR_FILENO
        var written = 0
        while written < bytes.count {
            let rest = bytes[written...]
            let count = unsafe rest.withUnsafeBytes { buffer in
                unsafe Glibc.write(descriptor, buffer.baseAddress, buffer.count)
            }
            if count > 0 {
                written += count
            } else {
                try self.wait(for: descriptor, code: errno)
            }
        }
    }

    /// Waits until the write can be retried, or throws if the error is permanent.
    private func wait(for descriptor: Int32, code: Int32) throws(OutputFailure) {
        switch code {
        case EINTR: return
        case EAGAIN:
            // Another program that shares the terminal may have made the descriptor non-blocking.
            var request = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            unsafe poll(&request, 1, -1)
        default:
            let name = descriptor == STDERR_FILENO ? "standard error" : "standard output"
            let error = EnvironmentError.system("write to \(name)", code: code)
            throw OutputFailure(isBrokenPipe: code == EPIPE, message: error.description)
        }
    }
}

/// The properties of the terminals that this process's standard output and standard error are connected to.
struct StandardShape: ConsoleShape {
    let isResultsTerminal = Terminal.standardOutput().isTerminal
    let isNotesTerminal = Terminal.standardError().isTerminal

    /// Whether standard error is a colour terminal and the user has not disabled colours.
    ///
    /// Source: no-color.org.
    var usesColor: Bool { self.isNotesTerminal && Self.wantsColor }

    var areResultsColored: Bool { self.isResultsTerminal && Self.wantsColor }

    private static var wantsColor: Bool {
        (ProcessEnvironment.value("NO_COLOR") ?? "").isEmpty && ProcessEnvironment.value("TERM") != "dumb"
    }

    var columnCount: Int { Terminal.standardError().columnCount }
}
