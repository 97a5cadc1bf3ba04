internal import Locks
internal import Platform

/// A queue that reports to a subtask the outcomes of the checkpoints for which it has taken a snapshot.
///
/// Isolation: any thread posts, and the subtask consumes. The queue holds only the checkpoints that end between two
/// steps of the subtask.
final class CheckpointOutcomes: Sendable {
    struct CheckpointOutcome: Sendable {
        let checkpoint: Int64
        let isStored: Bool
    }

    private let waiting = Mutex<[CheckpointOutcome]>([])
    private let wakeup: Wakeup

    init(wakeup: Wakeup) {
        self.wakeup = wakeup
    }

    func post(_ outcome: CheckpointOutcome) {
        self.waiting.withLock { $0.append(outcome) }
        self.wakeup.signal()
    }

    func take() -> [CheckpointOutcome] {
        self.waiting.withLock { waiting in
            defer { waiting = [] }
            return waiting
        }
    }
}
