internal import JobsCore
package import Environment
internal import Platform
package import SecureChannels
internal import WireFormat

/// A benchmark that measures the throughput of one exchange channel between two processes.
///
/// The `exchange` test program runs one end in each process.
///
/// ## Order of calls
/// Call either ``receive(clock:announce:)`` or ``send(byteCount:to:)``, once.
package struct ExchangeTrial {
    /// The measurements of the receiving end.
    package struct Metrics: Hashable, Sendable {
        package var byteCount = 0

        /// The time from the first batch to the last.
        package var duration = Duration.zero
    }

    /// An error that prevented the measurement.
    package struct Problem: Error, CustomStringConvertible {
        package let description: String
    }

    private static let token = JobToken(high: 0, low: 0)
    private static let region = RegionNumber(rawValue: 1)

    /// The approximate size of each batch.
    private static let batchBytes = 64 << 10

    /// The flow-control window size that a job uses if it has sufficient memory.
    private static let windowBytes = 64 * Self.batchBytes

    /// The payload size of each record.
    private static let payloadBytes = 100

    private let transport: Transport

    /// Creates one end of the benchmark, which uses a node's TLS configuration, or plain text if `security` is nil.
    package init(_ security: NodeTLS?) {
        self.transport = Transport(security)
    }

    private static func plan(place: Int, port: Int) -> ExchangePlan {
        ExchangePlan(
            region: Self.region,
            place: place,
            consumers: [0: 1],
            producers: [0],
            addresses: [0, 1].map { WorkerAddress(place: $0, host: "127.0.0.1", port: port) }
        )
    }

    /// Receives batches until the other end has sent all of them.
    ///
    /// `announce` is called with the listening port.
    package func receive(clock: some MonotonicClock, announce: (Int) throws -> Void) throws -> Metrics {
        defer { self.transport.close() }
        let wakeup = Wakeup()
        let inbox = Inbox(producerCount: 1, countLimit: 1, bytesLimit: Self.windowBytes, consumer: wakeup)
        let exchange = Exchange(
            Self.plan(place: 1, port: 0),
            token: Self.token,
            outlets: [],
            inboxes: [0: inbox],
            windowBytes: Self.windowBytes
        )
        let context = ExchangeReceiver.Context(
            token: Self.token,
            batchBytesLimit: { Self.windowBytes },
            join: { frame, connection throws(ExchangeError) in try exchange.join(frame, connection) },
            note: { _ in }
        )
        try announce(try self.transport.listen(on: "127.0.0.1") { ExchangeReceiver(context) })
        var metrics = Metrics()
        var start: Duration?
        while !inbox.isExhausted {
            if let failure = inbox.failure { throw Problem(description: failure.message) }
            guard let batch = inbox.take() else {
                wakeup.wait()
                continue
            }
            let now = clock.now
            metrics.duration = now - (start ?? now)
            start = start ?? now
            metrics.byteCount += batch.count
        }
        return metrics
    }

    /// Sends full batches with a total of at least `byteCount` bytes, and returns when the other end has received them.
    package func send(byteCount: Int, to port: Int) throws {
        defer { self.transport.close() }
        let wakeup = Wakeup()
        let outlet = Outlet(channel: 0, producerCount: 1)
        let exchange = Exchange(
            Self.plan(place: 0, port: port),
            token: Self.token,
            outlets: [outlet],
            inboxes: [:],
            windowBytes: 0
        )
        exchange.connect(self.transport)
        // Reuse one unchanging batch, so that creating batches is not part of the measurement.
        let batch = Self.makeBatch()
        var rest = byteCount
        while rest > 0 {
            rest -= batch.count
            while !outlet.offer(batch, producer: wakeup) {
                if let failure = outlet.failure { throw Problem(description: failure.message) }
                wakeup.wait()
            }
        }
        outlet.close()
        // The other end closes the connection once it has received everything.
        while outlet.failure == nil { wakeup.wait(milliseconds: 10) }
    }

    /// Parses arbitrary bytes as if they arrived over a connection in chunks of `piece` bytes.
    ///
    /// Returns the number of frames, and throws if the bytes are malformed.
    package static func countFrames(in bytes: [UInt8], piece: Int) throws -> Int {
        var frames = FrameReader(token: Self.token, batchBytesLimit: Self.windowBytes)
        let source = ArraySource(bytes, piece: piece)
        var count = 0
        while try frames.next(from: source, check: { _ in }) != nil { count += 1 }
        return count
    }

    private static func makeBatch() -> RecordBatch {
        let batch = RecordBatch(form: .value, capacity: Self.batchBytes)
        let rowBytes = RecordBatch.rowBytes(keyBytes: 0, payloadBytes: Self.payloadBytes)
        for row in 0..<UInt64(Self.batchBytes / rowBytes) {
            let payload = unsafe batch.append(row, row, key: nil, keyBytes: 0, payloadBytes: Self.payloadBytes)
            unsafe payload.initializeMemory(as: UInt8.self, repeating: 7, count: Self.payloadBytes)
        }
        return batch
    }
}

/// A byte source that returns an array in chunks, as a network would.
final class ArraySource: ByteSource {
    private var rest: ArraySlice<UInt8>
    private let piece: Int

    init(_ bytes: [UInt8], piece: Int) {
        self.rest = bytes[...]
        self.piece = max(1, piece)
    }

    func read(into buffer: UnsafeMutableRawBufferPointer, then next: UnsafeMutableRawBufferPointer) -> Int {
        let count = min(self.rest.count, self.piece, buffer.count + next.count)
        let part = self.rest.prefix(count)
        let first = part.prefix(buffer.count)
        unsafe buffer.copyBytes(from: first)
        unsafe next.copyBytes(from: part.dropFirst(first.count))
        self.rest = self.rest.dropFirst(count)
        return count
    }
}
