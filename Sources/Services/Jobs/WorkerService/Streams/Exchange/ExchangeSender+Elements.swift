internal import Engine
internal import WireFormat

extension ExchangeSender {
    /// Sends an element of a stream and takes ownership of it.
    ///
    /// The rows of an external edge must already be encoded, because their size has been counted against the
    /// flow-control window.
    func send(_ element: StreamElement, on channel: Int) {
        var frame = self.frame(element.frameKind, channel: channel, payloadBytes: element.byteCount)
        var rows: SentRows?
        switch element {
        case .slice(let start, let batch, let merged):
            frame.time = start
            frame.mergedCount = merged
            rows = SentRows(batch: batch)
        case .timed(let batch): rows = SentRows(batch: batch)
        case .external(let batch):
            frame.time = Int64(batch.rowCount)
            rows = SentRows(batch: batch.encoded().carrier)
        case .watermark(let time), .tick(let time), .barrier(let time): frame.time = time
        case .notice(.frontier(let position)): (frame.time, frame.mergedCount) = (position.time, Int(position.rank) + 1)
        case .idle, .end, .notice(.resumed): break
        case .tables: preconditionFailure("tables are never sent to another process")
        }
        self.send(frame, rows)
    }
}

extension StreamElement {
    fileprivate var frameKind: ExchangeFrame.Kind {
        switch self {
        case .slice, .tables: .slice
        case .timed: .timed
        case .external: .external
        case .watermark: .watermark
        case .idle: .idle
        case .tick: .tick
        case .notice: .notice
        case .barrier: .barrier
        case .end: .end
        }
    }
}
