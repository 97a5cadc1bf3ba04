internal import JobsCore
internal import Locks
internal import Platform

/// A unit of work that a worker thread runs in steps.
protocol Subtask: AnyObject {
    /// Performs a small amount of work, such as one block, a few batches or a few groups.
    func step() -> SubtaskStep

    /// Aborts the subtask and removes everything that it has written.
    func cancel()
}

enum SubtaskStep {
    /// More work may be available immediately.
    case progressed
    /// There is no work until the thread's wakeup is signalled.
    case waiting
    /// The subtask has finished or failed, and has reported its outcome.
    case ended
}

/// A FIFO queue of messages for one subtask.
final class Mailbox<Message: Sendable>: Sendable {
    private let messages = Mutex<[Message]>([])
    private let isStopped = Atomic<Bool>(false)
    private let wakeup: Wakeup

    init(wakeup: Wakeup) {
        self.wakeup = wakeup
    }

    func post(_ message: Message) {
        self.messages.withLock { $0.append(message) }
        self.wakeup.signal()
    }

    /// Makes the subtask abort at its next step.
    func cancel() {
        self.isStopped.store(true, ordering: .releasing)
        self.wakeup.signal()
    }

    var isCancelled: Bool { self.isStopped.load(ordering: .acquiring) }

    func take() -> [Message] {
        self.messages.withLock { messages in
            defer { messages = [] }
            return messages
        }
    }
}
