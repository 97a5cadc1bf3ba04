internal import Engine
internal import WireFormat

/// A receiver that passes the elements from one other process to the local subtasks of a stream.
///
/// Isolation: the thread that reads the connection. Subtasks report consumed elements from their own threads.
final class ElementReceiver: FrameReceiver {
    private let inputs: [Int: (inbox: StreamInbox, number: Int)]
    private let onLoss: @Sendable (String) -> Void

    /// Creates a receiver and grants the sender a flow-control window for each channel.
    init(
        _ inputs: [Int: (inbox: StreamInbox, number: Int)],
        _ window: ExchangeWindow,
        sender: ExchangeSender,
        onLoss: @escaping @Sendable (String) -> Void
    ) {
        self.inputs = inputs
        self.onLoss = onLoss
        for (channel, input) in inputs.sorted(by: { $0.key < $1.key }) {
            let taken = WindowReturn(window, of: channel, sender)
            input.inbox.attach(input.number) { taken.add($0) }
            sender.sendWindow(window, of: channel)
        }
    }

    /// Validates a frame's header before its rows are read.
    func check(_ frame: ExchangeFrame) throws(ExchangeError) {
        guard frame.region == StreamExchange.region else { throw .unknownRegion(frame.region) }
        guard self.inputs[frame.channel] != nil else { throw .unknownChannel(frame.channel) }
    }

    func take(_ frame: ExchangeFrame, _ batch: RecordBatch?) throws(ExchangeError) {
        guard let input = self.inputs[frame.channel] else { throw .unknownChannel(frame.channel) }
        let element: StreamElement
        switch (frame.kind, batch) {
        case (.slice, let batch?): element = .slice(frame.time, batch, merged: frame.mergedCount)
        case (.timed, let batch?): element = .timed(batch)
        case (.external, let batch?):
            guard let rows = EncodedBatch(carrier: batch, rowCount: frame.time) else { throw .garbage }
            element = .external(rows)
        case (.watermark, _): element = .watermark(frame.time)
        case (.idle, _): element = .idle
        case (.tick, _): element = .tick(frame.time)
        case (.notice, _) where frame.mergedCount == 0: element = .notice(.resumed)
        case (.notice, _):
            element = .notice(.frontier(MergePosition(time: frame.time, rank: UInt32(frame.mergedCount - 1))))
        case (.barrier, _): element = .barrier(frame.time)
        case (.end, _): element = .end
        default: throw .unexpected(frame.kind)
        }
        input.inbox.push([element], channel: input.number)
    }

    /// Reports that the connection has ended.
    func lose(_ reason: String) { self.onLoss(reason) }
}
