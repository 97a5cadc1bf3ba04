/// The cause of a process's termination.
package enum ProcessEnd: Hashable, Sendable {
    /// ``ChildProcess/end()`` killed the process because it was no longer needed.
    case unneeded
    /// The process ran on a remote node that was shut down, so its work should be restarted elsewhere.
    case stoppedWithNode
    /// The job shared a process that ended as the phrase says, and was not computing at the time.
    case disturbed(String)
    /// The job shared a process that ended as the phrase says, and may have been the cause.
    case suspected(String)
    /// The job has become too large to share a process.
    case outgrown
    /// Any other cause, as a human-readable phrase such as "was terminated by signal 9 (Killed)".
    case other(String)

    /// The phrase that follows the name of the process in messages.
    package var text: String {
        switch self {
        case .unneeded: "was stopped because it was no longer needed"
        case .stoppedWithNode: "was stopped with its node"
        case .disturbed(let text): "\(text), while it was shared with other views"
        case .suspected(let text): "\(text) while this view was computing"
        case .outgrown: "is shared with other views, and this one has become too large for that"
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
        case .disturbed(let text): Self.marks.disturbed + text
        case .suspected(let text): Self.marks.suspected + text
        case .outgrown: "outgrown:"
        case .other(let text): text
        }
    }

    private static let marks: (disturbed: String, suspected: String) = ("disturbed:", "suspected:")

    /// Parses a termination cause received from another node.
    package init(text: String) {
        let rest = String(text.drop { $0 != ":" }.dropFirst())
        let known: [Self] = [.unneeded, .stoppedWithNode, .outgrown, .disturbed(rest), .suspected(rest)]
        self = known.first { $0.wireText == text } ?? .other(text)
    }
}
