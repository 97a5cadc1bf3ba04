/// The cause of a process's termination.
package enum ProcessEnd: Hashable, Sendable {
    /// ``ChildProcess/end()`` killed the process because it was no longer needed.
    case unneeded
    /// The process ran on a remote node that was shut down, so its work should be restarted elsewhere.
    case stoppedWithNode
    /// Any other cause, as a human-readable phrase such as "was terminated by signal 9 (Killed)".
    case other(String)

    /// The phrase that follows the name of the process in messages.
    package var text: String {
        switch self {
        case .unneeded: "was stopped because it was no longer needed"
        case .stoppedWithNode: "was stopped with its node"
        case .other(let text): text
        }
    }

    /// The representation of the cause in messages between nodes.
    ///
    /// It must never change, because older versions compare it.
    package var wireText: String {
        switch self {
        case .unneeded: "was ended, as nobody needed it any more"  // tidy:allow a released protocol string
        case .stoppedWithNode: "was ended with its node"
        case .other(let text): text
        }
    }

    /// Parses a termination cause received from another node.
    package init(text: String) {
        self = [Self.unneeded, .stoppedWithNode].first { $0.wireText == text } ?? .other(text)
    }
}
