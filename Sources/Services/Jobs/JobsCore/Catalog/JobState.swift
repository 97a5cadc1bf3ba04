/// The lifecycle state of a job.
///
///     created → planned → running → finishing → finished
///                            ↓          ↓
///                    restarting ⇄ running, failing → failed, cancelling → cancelled
package enum JobState: String, Hashable, Sendable {
    /// The job has been submitted, and only its graph is known.
    case created
    /// The splits are known and the sinks are being prepared.
    case planned
    case running
    /// An attempt has failed.
    ///
    /// Once the other attempts in its pipelined region have stopped, all of them restart.
    case restarting
    /// Every subtask has finished; the sinks are being committed.
    case finishing
    case finished
    /// The job has failed permanently.
    ///
    /// Its subtasks are being stopped, and then its sinks are aborted.
    case failing
    case failed
    /// A user has cancelled the job.
    ///
    /// Its subtasks are being stopped, and then its sinks are aborted.
    case cancelling
    case cancelled

    /// Whether the state is final.
    package var isTerminal: Bool {
        switch self {
        case .finished, .failed, .cancelled: true
        case .created, .planned, .running, .restarting, .finishing, .failing, .cancelling: false
        }
    }
}

/// The lifecycle state of one attempt of a subtask.
package enum AttemptState: String, Hashable, Sendable {
    /// A worker has been instructed to start the attempt.
    case scheduled
    case running
    /// The attempt has been instructed to stop, but has not stopped yet.
    case cancelling
    case finished
    case failed
    case cancelled

    /// Whether the attempt has ended.
    ///
    /// Any further reports from it are ignored.
    package var hasEnded: Bool {
        switch self {
        case .finished, .failed, .cancelled: true
        case .scheduled, .running, .cancelling: false
        }
    }
}
