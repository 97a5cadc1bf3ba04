/// The cause of a process's termination, in as much detail as callers need.
package enum ProcessEnd: Hashable, Sendable {
    /// ``ChildProcess/end()`` killed the process because it was no longer needed.
    case unneeded
    /// The node that ran the process on behalf of another node was stopped, so the work should restart elsewhere.
    case stoppedWithNode
    /// Any other cause, as a human-readable phrase such as "was ended by signal 9 (Killed)" or "couldn't be started:
    /// …".
    case other(String)

    /// The phrase that follows the name of the process in messages.
    package var text: String {
        switch self {
        case .unneeded: "was stopped because it was no longer needed"
        case .stoppedWithNode: "was stopped with its node"
        case .other(let text): text
        }
    }

    /// The string that nodes send to each other, which older versions compare, so it must never change.
    package var wireText: String {
        switch self {
        case .unneeded: "was ended, as nobody needed it any more"  // tidy:allow a released protocol string
        case .stoppedWithNode: "was ended with its node"
        case .other(let text): text
        }
    }

    /// Parses the cause that another node reports for a process that it ran.
    package init(text: String) {
        self = [Self.unneeded, .stoppedWithNode].first { $0.wireText == text } ?? .other(text)
    }
}
