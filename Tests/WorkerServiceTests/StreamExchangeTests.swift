import CoreTypes
import Engine
import JobsCore
import Platform
import Synchronization
import Testing
import WireFormat

@testable import WorkerService

/// Two subtasks of a stream that behave as if they were in separate processes.
///
/// The first sends to the second over a real connection.
private final class LoopbackStream: Sendable {
    static let token = JobToken(high: 3, low: 5)

    let transport = Transport()
    let producer = Wakeup()
    let consumer = Wakeup()
    let target: any ElementTarget
    let inbox: StreamInbox
    let losses = LockedTexts()
    private let sender: StreamExchange
    private let receiver: StreamExchange

    init() throws {
        let senders = StreamChannels(
            inputs: [[0]],
            share: StreamShare(counts: [1, 1], place: 0),
            wakeups: [self.producer]
        )
        let receivers = StreamChannels(
            inputs: [[0]],
            share: StreamShare(counts: [1, 1], place: 1),
            wakeups: [self.consumer]
        )
        self.target = senders.targets(0, from: 0)[1]
        self.inbox = receivers.inbox(0, 1)
        let losses = self.losses
        let receiver = StreamExchange(receivers, token: Self.token) { losses.add($0) }
        self.sender = StreamExchange(senders, token: Self.token) { losses.add($0) }
        self.receiver = receiver
        let context = ExchangeReceiver.Context(
            token: Self.token,
            batchBytesLimit: { 1 << 21 },
            join: { frame, connection throws(ExchangeError) in try receiver.join(frame, connection) },
            note: { losses.add($0) }
        )
        let port = try self.transport.listen(on: "127.0.0.1") { ExchangeReceiver(context) }
        self.sender.connect(self.transport, to: [WorkerAddress(place: 1, host: "127.0.0.1", port: port)])
    }

    func send(_ element: StreamElement) {
        while !self.target.offer(element) { self.producer.wait() }
    }

    func receive() -> StreamElement {
        while true {
            if let element = self.inbox.take(from: 0) { return element }
            self.consumer.wait()
        }
    }

    func closeReceiver() { self.receiver.close() }
}

@Suite struct StreamExchangeTests {
    private static func describe(_ element: StreamElement) -> String {
        switch element {
        case .slice(let start, let batch, _): "slice \(start) \(batch.rowCount) \(batch.content.hashValue)"
        case .timed(let batch): "timed \(batch.rowCount) \(batch.content.hashValue)"
        default: "\(element)"
        }
    }

    @Test(arguments: 0..<UInt64(5))
    func `elements of every kind arrive complete and in order`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let elements: [StreamElement] = (0..<500).map { number in
            let batch = RecordBatch.make(
                key: UInt64(number),
                rowCount: random.next(in: 1..<40),
                payloadBytes: random.next(in: 0..<(random.chance(percent: 5) ? 30_000 : 300))
            )
            switch random.next(in: 0..<6) {
            case 0: return .watermark(Int64(number) - 250)
            case 1: return .idle
            case 2: return .tick(Int64(number))
            case 3: return .barrier(Int64(number))
            case 4: return .timed(batch)
            default: return .slice(Int64(number), batch)
            }
        }
        let expected = elements.map { Self.describe($0) } + ["end"]
        let stream = try LoopbackStream()
        defer { stream.transport.close() }

        let sending = try PinnedThreads(count: 1, name: "producer") { _ in
            for element in elements { stream.send(element) }
            stream.send(.end)
        }
        let received = expected.map { _ in Self.describe(stream.receive()) }
        sending.join()

        #expect(received == expected, "replay with seed \(seed)")
    }

    @Test func `a stalled consumer blocks its producer, but an unaligned barrier still passes`()
        throws
    {
        let stream = try LoopbackStream()
        defer { stream.transport.close() }
        func batch() -> StreamElement { .timed(.make(key: 1, rowCount: 100, payloadBytes: 1_000)) }
        stream.send(batch())

        var count = 1
        while stream.target.offer(batch()) { count += 1 }
        stream.target.push([batch(), .barrier(1)])

        #expect(count == StreamChannels.bytesLimit / batch().exchangedByteCount)
        for _ in 0..<count + 1 { #expect(Self.describe(stream.receive()).hasPrefix("timed 100")) }
        #expect(Self.describe(stream.receive()) == "barrier(1)")
        // Taking the elements has freed capacity.
        stream.send(batch())
        #expect(Self.describe(stream.receive()).hasPrefix("timed 100"))
    }

    @Test func `restored elements come first, and are not credited to the sender`() throws {
        let stream = try LoopbackStream()
        defer { stream.transport.close() }
        stream.send(.watermark(2))
        stream.inbox.restore([.watermark(1)], channel: 0)

        #expect(["\(stream.receive())", "\(stream.receive())"] == ["watermark(1)", "watermark(2)"])
        stream.send(.watermark(3))
        #expect("\(stream.receive())" == "watermark(3)")
    }

    @Test func `a broken connection is reported`() throws {
        let stream = try LoopbackStream()
        defer { stream.transport.close() }
        stream.send(.idle)
        _ = stream.receive()

        stream.closeReceiver()

        #expect(stream.losses.first().contains("between workers"))
    }

    @Test(arguments: [(7, 3), (2, 2), (1, 1), (128, 5)])
    func `every subtask is in exactly one process, and the counts differ by at most one`(
        parallelism: Int,
        processCount: Int
    ) {
        let shares = (0..<processCount).map {
            StreamShare(parallelism: parallelism, processCount: processCount, place: $0)
        }

        #expect(shares.flatMap { Array($0.subtasks) } == Array(0..<parallelism))
        let counts = shares.map(\.subtasks.count)
        #expect((counts.max() ?? 0) - (counts.min() ?? 0) <= 1)
        for subtask in 0..<parallelism { #expect(shares[shares[0].place(of: subtask)].subtasks.contains(subtask)) }
    }
}
