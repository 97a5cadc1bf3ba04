import JobsCore
import Locks
import Platform
import SecureChannels
import WireFormat

@testable import WorkerService

/// Two workers in one process.
///
/// The first sends batches to a subtask of the second over a real connection.
final class LoopbackExchange: Sendable {
    static let token = JobToken(high: 17, low: 4)

    let transport: Transport
    let notes = LockedTexts()
    let producer = Wakeup()
    let consumer = Wakeup()
    let inbox: Inbox
    let outlet: Outlet
    let port: Int
    private let sender: Exchange
    private let receiver: Exchange

    /// Creates the workers.
    ///
    /// `sentRun` is the region number that the first worker uses; the second expects 1.
    init(windowBytes: Int, batchBytesLimit: Int = 1 << 20, sentRun: Int = 1, security: NodeTLS? = nil) throws {
        self.transport = Transport(security)
        self.inbox = Inbox(producerCount: 1, countLimit: 2, bytesLimit: 1 << 20, consumer: self.consumer)
        self.outlet = Outlet(channel: 0, producerCount: 1)
        let receiver = Exchange(
            Self.plan(region: 1, place: 1, port: 0),
            token: Self.token,
            outlets: [],
            inboxes: [0: self.inbox],
            windowBytes: windowBytes
        )
        let notes = self.notes
        let context = ExchangeReceiver.Context(
            token: Self.token,
            batchBytesLimit: { batchBytesLimit },
            join: { frame, connection throws(ExchangeError) in try receiver.join(frame, connection) },
            note: { notes.add($0) }
        )
        self.port = try self.transport.listen(on: "127.0.0.1") { ExchangeReceiver(context) }
        self.receiver = receiver
        self.sender = Exchange(
            Self.plan(region: sentRun, place: 0, port: self.port),
            token: Self.token,
            outlets: [self.outlet],
            inboxes: [:],
            windowBytes: windowBytes
        )
    }

    private static func plan(region: Int, place: Int, port: Int) -> ExchangePlan {
        ExchangePlan(
            region: RegionNumber(rawValue: region),
            place: place,
            consumers: [0: 1],
            producers: [0],
            addresses: [0, 1].map { WorkerAddress(place: $0, host: "127.0.0.1", port: port) }
        )
    }

    func connect(through transport: Transport? = nil) { self.sender.connect(transport ?? self.transport) }

    /// Fails the senders that have not connected.
    func expectAll() { self.receiver.expectAll() }

    func closeSender() { self.sender.close() }

    func closeReceiver() { self.receiver.close() }

    /// Offers a batch until it is accepted.
    func send(_ batch: RecordBatch) {
        while !self.outlet.offer(batch, producer: self.producer), self.outlet.failure == nil { self.producer.wait() }
    }

    /// Waits for the next batch.
    ///
    /// Returns nil if there are no more.
    func receive() -> RecordBatch? {
        while true {
            if let batch = self.inbox.take() { return batch }
            if self.inbox.isExhausted || self.inbox.failure != nil { return nil }
            self.consumer.wait()
        }
    }
}

/// A list of strings that any thread can append to, and one thread can wait for.
final class LockedTexts: Sendable {
    private let texts = Mutex<[String]>([])
    private let wakeup = Wakeup()

    func add(_ text: String) {
        self.texts.withLock { $0.append(text) }
        self.wakeup.signal()
    }

    func first() -> String {
        while true {
            if let text = self.texts.withLock({ $0.first }) { return text }
            self.wakeup.wait()
        }
    }
}

extension RecordBatch {
    /// Returns a batch of rows with the given key and payload size.
    static func make(key: UInt64, rowCount: Int, payloadBytes: Int) -> RecordBatch {
        let rowBytes = Self.rowBytes(keyBytes: 0, payloadBytes: payloadBytes)
        let batch = RecordBatch(form: .value, capacity: max(rowBytes * rowCount, Self.headerBytes))
        for row in 0..<rowCount {
            let payload = unsafe batch.append(key, UInt64(row), key: nil, keyBytes: 0, payloadBytes: payloadBytes)
            unsafe payload.initializeMemory(
                as: UInt8.self,
                repeating: UInt8(truncatingIfNeeded: row),
                count: payloadBytes
            )
        }
        return batch
    }

    /// The bytes of the batch, for comparison.
    var content: [UInt8] { unsafe Array(UnsafeRawBufferPointer(start: self.base, count: self.count)) }
}
