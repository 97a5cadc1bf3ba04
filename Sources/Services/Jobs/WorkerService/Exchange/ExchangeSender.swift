internal import JobsCore
internal import Locks
internal import WireFormat

// SAFETY: a batch has one owner at a time, as ``RecordBatch`` requires.
/// A wrapper that passes the rows of a frame to the writing thread.
struct SentRows: @unchecked Sendable {
    let batch: RecordBatch
}

/// A sender of batches over one connection, shared by all channels to the same worker.
///
/// Frames that are queued during a write are written together in one system call.
final class ExchangeSender: Sendable {
    private struct Item {
        let frame: ExchangeFrame
        let rows: SentRows?
    }

    private let connection: any ExchangeConnection
    private let region: RegionNumber
    private let place: Int
    private let token: JobToken
    private let items = Mutex<[Item]>([])

    // SAFETY: only the writing thread uses it.
    private nonisolated(unsafe) let compressor = BatchCompressor()

    /// The maximum number of frames in one write.
    private static let writtenCount = 64

    /// The size at which no more frames are added to a write.
    ///
    /// The link is measured between writes, so larger writes would delay the detection of a slow link.
    private static let writtenBytes = 512 << 10

    /// Creates a sender.
    ///
    /// `place` is the index of this worker.
    init(_ connection: any ExchangeConnection, region: RegionNumber, place: Int, token: JobToken) {
        self.connection = connection
        self.region = region
        self.place = place
        self.token = token
    }

    func frame(_ kind: ExchangeFrame.Kind, channel: Int = 0, payloadBytes: Int = 0) -> ExchangeFrame {
        ExchangeFrame(
            kind,
            region: self.region,
            sender: self.place,
            channel: channel,
            payloadBytes: payloadBytes,
            token: self.token
        )
    }

    func sendJoin() { self.send(self.frame(.join)) }

    func sendEnd(of channel: Int) { self.send(self.frame(.end, channel: channel)) }

    func sendWindow(_ window: ExchangeWindow, of channel: Int) {
        self.send(self.frame(.window, channel: channel, payloadBytes: window.byteCount))
    }

    func sendTaken(_ byteCount: Int, of channel: Int) {
        self.send(self.frame(.taken, channel: channel, payloadBytes: byteCount))
    }

    /// Sends the rows of a batch and takes ownership of it.
    func send(_ rows: SentRows, on channel: Int) {
        self.send(self.frame(.batch, channel: channel, payloadBytes: rows.batch.count), rows)
    }

    /// Sends a frame, followed by its rows if it has any.
    func send(_ frame: ExchangeFrame, _ rows: SentRows? = nil) {
        var frame = frame
        if let batch = rows?.batch {
            frame.form = batch.form
            frame.rowCount = batch.rowCount
        }
        let isFirst = self.items.withLock { [frame] items in
            items.append(Item(frame: frame, rows: rows))
            return items.count == 1
        }
        // If other items are queued, a write has already been scheduled.
        if isFirst { self.connection.schedule { self.write() } }
    }

    private func write() {
        let items = self.items.withLock { items in
            defer { items = [] }
            return items
        }
        let headBytes = min(items.count, Self.writtenCount) * ExchangeFrame.byteCount
        unsafe withUnsafeTemporaryAllocation(byteCount: headBytes, alignment: 16) { heads in
            var rest = items[...]
            while !rest.isEmpty {
                let slowLink = self.connection.linkCost.flatMap { $0 > CompressionChoice.fastCost ? $0 : nil }
                // Compressed frames are written one at a time: they share one buffer, and on a slow link the extra
                // calls do not matter.
                let written = slowLink == nil ? Self.nextWrite(of: rest) : rest.prefix(1)
                unsafe self.write(written, heads, slowLink: slowLink)
                rest.removeFirst(written.count)
            }
        }
    }

    private static func nextWrite(of items: ArraySlice<Item>) -> ArraySlice<Item> {
        var byteCount = 0
        return items.prefix(Self.writtenCount).prefix { item in
            defer { byteCount += item.rows?.batch.count ?? 0 }
            return byteCount < Self.writtenBytes
        }
    }

    /// Writes frames in one call.
    ///
    /// `slowLink` is the link's cost in nanoseconds per byte, or nil if the link is too fast for compression.
    private func write(_ items: ArraySlice<Item>, _ heads: UnsafeMutableRawBufferPointer, slowLink: Double?) {
        var parts = unsafe [UnsafeRawBufferPointer]()
        for (place, item) in items.enumerated() {
            let start = place * ExchangeFrame.byteCount
            let head = unsafe UnsafeMutableRawBufferPointer(rebasing: heads[start..<start + ExchangeFrame.byteCount])
            unsafe parts.append(UnsafeRawBufferPointer(head))
            var frame = item.frame
            if let batch = item.rows?.batch {
                let compressed = unsafe slowLink.flatMap { unsafe self.compressor.compress(batch, for: $0) }
                frame.compressedBytes = unsafe compressed?.count ?? 0
                unsafe parts.append(compressed ?? UnsafeRawBufferPointer(start: batch.base, count: batch.count))
            }
            unsafe frame.write(to: head)
        }
        withExtendedLifetime(items) { unsafe self.connection.write(parts) }
    }
}
