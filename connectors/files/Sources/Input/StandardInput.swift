public import ConnectorKit
private import Glibc
private import Locks

/// The standard input of the process, which can be read only once.
public enum StandardInput {
    private static let reader = Mutex<String?>(nil)

    /// The name by which messages refer to standard input.
    static let name = "standard input"

    /// Claims standard input for one reader, and throws if it has already been claimed.
    ///
    /// `taker` describes the reader in error messages.
    public static func take(for taker: String) throws(ConnectorError) {
        let holder = self.reader.withLock { reader in
            defer { reader = reader ?? taker }
            return reader
        }
        guard let holder else { return }
        let message =
            "cannot read \(self.name) a second time: \(holder) has already read it; write it to a file first, and read "
            + "that with (distributed-files …)"
        throw ConnectorError(.user, retry: .never, message)
    }

    static func checkIsPiped() throws(ConnectorError) {
        guard isatty(STDIN_FILENO) == 1 else { return }
        let message =
            "cannot read \(self.name): it is a terminal; pipe input into the job, as in `cat in.txt | weir run "
            + "job.fl`, or `weir run job.fl < in.txt`"
        throw ConnectorError(.user, retry: .never, message)
    }

    /// Returns a duplicate descriptor, so that closing it does not close the standard input of the process.
    static func open() throws(ConnectorError) -> Int32 {
        let descriptor = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
        guard descriptor >= 0 else { throw SystemFailure.last.error("read \(self.name)") }
        return descriptor
    }
}
