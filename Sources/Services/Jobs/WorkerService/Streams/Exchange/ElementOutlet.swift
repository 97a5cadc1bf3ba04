internal import Engine
internal import JobsCore
internal import Locks
internal import Platform

/// The route from one producer to a stream subtask in another process.
///
/// To its producer, it behaves like a channel of a ``StreamInbox``.
///
/// The data in flight is limited to the window that the receiver has granted. A larger element is sent alone, and
/// elements that a checkpoint overtakes bypass the window.
///
/// Isolation: one producer. The exchange's thread applies the receiver's flow-control messages.
final class ElementOutlet: ElementTarget, ExchangeRoute {
    private struct State {
        var flow = WindowedChannel()

        /// The elements that were pushed before the connection was open.
        var early: [StreamElement] = []
    }

    let channel: Int

    /// The index of the receiving process.
    let place: Int
    private let producer: Wakeup
    private let state = Mutex(State())

    init(channel: Int, place: Int, producer: Wakeup) {
        self.channel = channel
        self.place = place
        self.producer = producer
    }

    func offer(_ element: StreamElement) -> Bool {
        let byteCount = element.exchangedByteCount
        return self.state.withLock { state in
            guard let sender = state.flow.sender(for: byteCount, producer: self.producer) else { return false }
            sender.send(element, on: self.channel)
            return true
        }
    }

    func push(_ elements: [StreamElement]) {
        self.state.withLock { state in
            guard let sender = state.flow.sender else {
                state.early += elements
                return
            }
            self.send(elements, over: sender, &state)
        }
    }

    private func send(_ elements: [StreamElement], over sender: ExchangeSender, _ state: inout State) {
        for element in elements {
            state.flow.add(byteCount: element.exchangedByteCount)
            sender.send(element, on: self.channel)
        }
    }

    func attach(_ sender: ExchangeSender) {
        self.state.withLock { state in
            state.flow.attach(sender)
            self.send(state.early, over: sender, &state)
            state.early = []
        }
    }

    func promise(_ window: ExchangeWindow) { self.wake { $0.flow.promise(window) } }

    func take(byteCount: Int) -> Bool { self.wake { $0.flow.take(byteCount: byteCount) } }

    /// Does nothing.
    ///
    /// The producer keeps waiting until the stream's manager ends the run.
    func fail(_ failure: JobFailure) {}

    private func wake<Result>(after change: (inout State) -> Result) -> Result {
        let (result, waiting) = self.state.withLock { state in (change(&state), state.flow.takeWaiting()) }
        for wakeup in waiting { wakeup.signal() }
        return result
    }
}

extension StreamElement {
    /// The number of bytes that the element occupies in the flow-control window.
    ///
    /// An element without rows counts only its header size.
    var exchangedByteCount: Int { ExchangeFrame.byteCount + self.byteCount }
}
