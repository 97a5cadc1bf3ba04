internal import Synchronization

/// The flow-control window of a channel between workers.
///
/// It limits the bytes buffered by the sender, the receiver and the kernel. The receiver returns credit a quarter of
/// the window at a time, to keep the number of messages low. The sender cannot know whether the last quarter has been
/// consumed, so it treats that quarter as free.
struct ExchangeWindow: Hashable, Sendable {
    let byteCount: Int

    /// The minimum amount of flow-control credit that the receiver returns at once.
    var returnedBytes: Int { max(1, self.byteCount / 4) }

    /// Returns whether `byteCount` more bytes may be sent.
    ///
    /// A batch must fit in the window, or be sent alone if it is larger than the window.
    func hasCapacity(for byteCount: Int, besides sentBytes: Int) -> Bool {
        sentBytes < self.returnedBytes || sentBytes + byteCount <= self.byteCount
    }
}

/// An accumulator that counts consumed bytes and returns them to the sender as flow-control credit.
///
/// Isolation: the subtask that consumes the channel.
final class WindowReturn: Sendable {
    private let window: ExchangeWindow
    private let channel: Int
    private let sender: ExchangeSender
    private let owedBytes = Atomic<Int>(0)

    init(_ window: ExchangeWindow, of channel: Int, _ sender: ExchangeSender) {
        self.window = window
        self.channel = channel
        self.sender = sender
    }

    func add(_ byteCount: Int) {
        let owed = self.owedBytes.add(byteCount, ordering: .relaxed).newValue
        guard owed >= self.window.returnedBytes else { return }
        self.owedBytes.subtract(owed, ordering: .relaxed)
        self.sender.sendTaken(owed, of: self.channel)
    }
}
