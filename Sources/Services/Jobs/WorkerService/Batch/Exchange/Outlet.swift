internal import JobsCore
internal import Locks
internal import Platform
internal import WireFormat

/// The sending side of a channel to a subtask in another process.
///
/// To its producers, it behaves like an ``Inbox``.
///
/// The data in flight is limited to the window that the receiver has granted. A batch that is larger than the window is
/// sent alone.
///
/// Isolation: any number of producers. The exchange's thread applies the receiver's flow-control messages.
final class Outlet: BatchTarget, ExchangeRoute {
    private struct State {
        var flow = WindowedChannel()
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

    func offer(_ batch: RecordBatch, producer: Wakeup) -> Bool {
        let rows = SentRows(batch: batch)
        return self.state.withLock { state in
            guard let sender = state.flow.sender(for: rows.batch.count, producer: producer) else { return false }
            // Send under the lock, so that the end-of-channel marker follows all batches.
            sender.send(rows, on: self.channel)
            return true
        }
    }

    func close() {
        self.state.withLock { state in
            state.openProducers -= 1
            if state.openProducers == 0 { state.flow.sender?.sendEnd(of: self.channel) }
        }
    }

    var failure: JobFailure? { self.state.withLock { $0.failure } }

    func attach(_ sender: ExchangeSender) {
        self.state.withLock { state in
            state.flow.attach(sender)
            // Producers that had no batches may have closed already.
            if state.openProducers == 0 { sender.sendEnd(of: self.channel) }
        }
    }

    func promise(_ window: ExchangeWindow) { self.wake { $0.flow.promise(window) } }

    func take(byteCount: Int) -> Bool { self.wake { $0.flow.take(byteCount: byteCount) } }

    func fail(_ failure: JobFailure) {
        self.wake { state in
            if state.failure == nil { state.failure = failure }
            state.flow.detach()
        }
    }

    private func wake<Result>(after change: (inout State) -> Result) -> Result {
        let (result, waiting) = self.state.withLock { state in (change(&state), state.flow.takeWaiting()) }
        for wakeup in waiting { wakeup.signal() }
        return result
    }
}
