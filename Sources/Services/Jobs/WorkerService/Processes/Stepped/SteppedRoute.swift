internal import JobsCore
internal import Locks
internal import Platform
internal import WireFormat

/// An in-memory route from one simulated worker to a subtask of another.
final class SteppedRoute: BatchTarget {
    private struct State {
        /// The receiver's inbox, or nil before the route is connected and after the receiver is lost.
        var inbox: Inbox?
        var openProducers: Int
        var failure: JobFailure?
    }

    /// The index of the receiving subtask.
    let channel: Int
    private let state: Mutex<State>

    init(channel: Int, producerCount: Int) {
        self.channel = channel
        self.state = Mutex(State(openProducers: producerCount))
    }

    /// Connects the route.
    ///
    /// `inbox` is nil if the other worker has been lost.
    func connect(_ inbox: Inbox?) {
        self.state.withLock { $0.inbox = inbox }
        if inbox == nil { self.fail("it was lost") }
    }

    func offer(_ batch: RecordBatch, producer: Wakeup) -> Bool {
        let inbox = self.state.withLock { $0.inbox }
        return inbox?.offer(batch, producer: producer) ?? false
    }

    func close() {
        let inbox = self.state.withLock { state -> Inbox? in
            state.openProducers -= 1
            return state.openProducers == 0 ? state.inbox : nil
        }
        inbox?.close()
    }

    var failure: JobFailure? { self.state.withLock { $0.failure } }

    /// Fails the route because the receiver has been lost.
    func fail(_ reason: String) {
        self.state.withLock { state in
            state.inbox = nil
            state.failure = state.failure ?? JobFailure(.transient, message: reason)
        }
    }

    /// Fails the receiver if it still expects input, because the sender has been lost.
    func breakOff(_ reason: String) {
        let inbox = self.state.withLock { state -> Inbox? in
            defer { state.inbox = nil }
            return state.openProducers > 0 ? state.inbox : nil
        }
        inbox?.fail(JobFailure(.transient, message: reason))
    }
}
