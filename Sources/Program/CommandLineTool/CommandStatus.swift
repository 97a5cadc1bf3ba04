/// The exit status of a command.
enum CommandStatus: Hashable, Sendable {
    case done
    /// A job failed, or a file is not formatted.
    case failed
    /// The command line is invalid, a file cannot be read, or a program has errors.
    case refused
    /// The outcome could not be determined within the time or step limit.
    case undecided
    /// The command was terminated externally, with the exit code that a shell would report.
    case stopped(code: Int32)

    /// The exit status that a shell reports for a process killed by a broken pipe.
    static let brokenPipe = CommandStatus.stopped(code: 141)

    var code: Int32 {
        switch self {
        case .done: 0
        case .failed: 1
        case .refused: 2
        case .undecided: 3
        case .stopped(let code): code
        }
    }
}
