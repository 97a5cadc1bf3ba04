internal import JobsCore
internal import Synchronization
internal import WireFormat

/// A receiver that passes the batches from one other worker to the local subtasks of a batch job.
///
/// Isolation: the thread that reads the connection. Subtasks report consumed batches from their own threads.
final class BatchReceiver: FrameReceiver {
    private let region: RegionNumber
    private let peer: Int

    /// The channels that have not ended yet.
    private var channels: [Int: InputChannel]

    /// Creates a receiver and grants the sender a flow-control window for each local subtask.
    ///
    /// `inboxes` is keyed by subtask index.
    init(
        _ inboxes: [Int: Inbox],
        _ window: ExchangeWindow,
        of region: RegionNumber,
        from peer: Int,
        _ sender: ExchangeSender
    ) {
        self.region = region
        self.peer = peer
        self.channels = [:]
        for (channel, inbox) in inboxes.sorted(by: { $0.key < $1.key }) {
            self.channels[channel] = InputChannel(inbox, window, WindowReturn(window, of: channel, sender))
            sender.sendWindow(window, of: channel)
        }
    }

    func check(_ frame: ExchangeFrame) throws(ExchangeError) {
        guard frame.region == self.region, frame.sender == self.peer else { throw .unknownRegion(frame.region) }
        guard frame.kind == .batch else { return }
        guard let channel = self.channels[frame.channel] else { throw .unknownChannel(frame.channel) }
        guard channel.hasCapacity(for: frame.payloadBytes) else { throw .windowExceeded(byteCount: frame.payloadBytes) }
    }

    func take(_ frame: ExchangeFrame, _ batch: RecordBatch?) throws(ExchangeError) {
        switch frame.kind {
        case .batch:
            guard let batch, let channel = self.channels[frame.channel] else { throw .unknownChannel(frame.channel) }
            channel.deliver(batch)
        case .end:
            guard let channel = self.channels.removeValue(forKey: frame.channel) else {
                throw .unknownChannel(frame.channel)
            }
            channel.inbox.close()
        case .join, .window, .taken, .slice, .timed, .external, .watermark, .idle, .tick, .notice, .barrier:
            throw .unexpected(frame.kind)
        }
    }

    /// Fails the subtasks that are still waiting for records from the other worker.
    func lose(_ reason: String) {
        let message = "the connection from worker \(self.peer) was lost: \(reason)"
        for channel in self.channels.values { channel.inbox.fail(JobFailure(.transient, message: message)) }
        self.channels = [:]
    }
}

/// The input of one subtask from one other worker.
private final class InputChannel: BatchOrigin {
    let inbox: Inbox
    private let window: ExchangeWindow
    private let taken: WindowReturn

    /// The bytes that have arrived but have not been consumed yet.
    private let waitingBytes = Atomic<Int>(0)

    init(_ inbox: Inbox, _ window: ExchangeWindow, _ taken: WindowReturn) {
        self.inbox = inbox
        self.window = window
        self.taken = taken
    }

    /// Returns whether a batch fits in the flow-control window, using the same calculation as the sender's ``Outlet``.
    func hasCapacity(for byteCount: Int) -> Bool {
        self.window.hasCapacity(for: byteCount, besides: self.waitingBytes.load(ordering: .acquiring))
    }

    func deliver(_ batch: RecordBatch) {
        self.waitingBytes.add(batch.count, ordering: .relaxed)
        self.inbox.deliver(batch, from: self)
    }

    func batchWasTaken(byteCount: Int) {
        self.waitingBytes.subtract(byteCount, ordering: .releasing)
        self.taken.add(byteCount)
    }
}
