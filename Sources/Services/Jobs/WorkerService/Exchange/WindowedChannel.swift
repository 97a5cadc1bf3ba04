internal import Platform

/// The sender-side flow-control state of a channel to another process.
///
/// The data in flight is limited to the window that the receiver has granted, and a batch larger than the window is
/// sent alone.
///
/// Isolation: its owner's lock.
struct WindowedChannel {
    /// The window, or nil until the receiver has granted one.
    private var window: ExchangeWindow?
    private var sentBytes = 0

    /// The producers that are waiting for space in the window, each listed once.
    private var waiting: [Wakeup] = []

    /// The sender, or nil before the connection is open and after it is lost.
    private(set) var sender: ExchangeSender?

    /// Reserves `byteCount` bytes of the window and returns the sender.
    ///
    /// If there is no space, registers `producer` as waiting and returns nil.
    mutating func sender(for byteCount: Int, producer: Wakeup) -> ExchangeSender? {
        guard let sender, let window, window.hasCapacity(for: byteCount, besides: self.sentBytes) else {
            if !self.waiting.contains(where: { $0 === producer }) { self.waiting.append(producer) }
            return nil
        }
        self.sentBytes += byteCount
        return sender
    }

    /// Accounts for bytes that were sent without a flow-control check.
    mutating func add(byteCount: Int) { self.sentBytes += byteCount }

    mutating func attach(_ sender: ExchangeSender) { self.sender = sender }

    /// Detaches the sender after the connection is lost, so that all further reservations fail.
    mutating func detach() { self.sender = nil }

    mutating func promise(_ window: ExchangeWindow) { self.window = window }

    /// Records that the receiving subtask has consumed `byteCount` bytes.
    ///
    /// Returns false if that is more than was sent.
    mutating func take(byteCount: Int) -> Bool {
        guard byteCount <= self.sentBytes else { return false }
        self.sentBytes -= byteCount
        return true
    }

    /// Removes and returns the producers to wake after a state change.
    mutating func takeWaiting() -> [Wakeup] {
        defer { self.waiting = [] }
        return self.waiting
    }
}
