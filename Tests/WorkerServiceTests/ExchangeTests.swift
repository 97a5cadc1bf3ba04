import JobsCore
import CoreTypes
import Credentials
import CredentialsTestKit
import Platform
import SecureChannels
import Testing
import WireFormat

@testable import WorkerService

@Suite struct ExchangeTests {
    @Test(arguments: 0..<UInt64(5))
    func `batches of any size arrive complete and in order`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        // Half of the seeds use TLS, which takes a different code path.
        let security = seed % 2 == 0 ? nil : try NodeTLS(Authority.make().credentials(), clock: FixedClock())
        let exchange = try LoopbackExchange(windowBytes: 1 << 16, security: security)
        defer { exchange.transport.close() }
        let batches = (0..<200).map { number in
            RecordBatch.make(
                key: UInt64(number),
                rowCount: random.next(in: 1..<40),
                payloadBytes: random.next(in: 0..<(random.chance(percent: 5) ? 20_000 : 500))
            )
        }
        let contents = batches.map(\.content)
        exchange.connect()

        let sent = UncheckedBatches(batches)
        let producer = try PinnedThreads(count: 1, name: "producer") { _ in
            for batch in sent.batches { exchange.send(batch) }
            exchange.outlet.close()
        }
        var received: [[UInt8]] = []
        while let batch = exchange.receive() { received.append(batch.content) }
        producer.join()

        #expect(received == contents, "replay with seed \(seed)")
        #expect(exchange.inbox.failure == nil)
    }

    @Test func `a stalled consumer blocks its producer when the window is full`() throws {
        let exchange = try LoopbackExchange(windowBytes: 10_000)
        defer { exchange.transport.close() }
        let batch = RecordBatch.make(key: 1, rowCount: 10, payloadBytes: 276)
        exchange.connect()

        exchange.send(batch)
        var count = 1
        while exchange.outlet.offer(.make(key: 1, rowCount: 10, payloadBytes: 276), producer: exchange.producer) {
            count += 1
        }
        let first = exchange.receive()
        exchange.send(.make(key: 2, rowCount: 10, payloadBytes: 276))

        #expect(batch.count == 3_040)
        #expect(count == 3)
        #expect(first?.rowCount == 10)
    }

    @Test func `a subtask fails if a sending worker never connects`() throws {
        let exchange = try LoopbackExchange(windowBytes: 1_000)
        defer { exchange.transport.close() }

        exchange.expectAll()

        #expect(exchange.receive() == nil)
        #expect(exchange.inbox.failure?.message.hasPrefix("worker 0 did not connect to worker 1 in time") == true)
    }

    @Test func `a batch that is larger than the window is sent alone`() throws {
        let exchange = try LoopbackExchange(windowBytes: 100)
        defer { exchange.transport.close() }
        exchange.connect()

        exchange.send(.make(key: 1, rowCount: 1, payloadBytes: 100_000))
        let isTaken = exchange.outlet.offer(.make(key: 2, rowCount: 1, payloadBytes: 8), producer: exchange.producer)
        let received = exchange.receive()

        #expect(!isTaken)
        #expect(received?.count == 100_024)
    }

    private static func security() throws -> NodeTLS {
        try NodeTLS(Authority.make().credentials(), clock: FixedClock())
    }

    @Test func `an encrypted batch of several megabytes arrives unchanged`() throws {
        let exchange = try LoopbackExchange(windowBytes: 1_000, batchBytesLimit: 8 << 20, security: Self.security())
        defer { exchange.transport.close() }
        let batch = RecordBatch.make(key: 1, rowCount: 251, payloadBytes: 20_000)
        let content = batch.content
        exchange.connect()

        exchange.send(batch)

        #expect(exchange.receive()?.content == content)
    }

    @Test(arguments: [true, false])
    func `a worker without a certificate of the cluster cannot send batches`(usesTLS: Bool) throws {
        let exchange = try LoopbackExchange(windowBytes: 1_000, security: Self.security())
        defer { exchange.transport.close() }
        let outsider = Transport(usesTLS ? try Self.security() : nil)
        defer { outsider.close() }
        exchange.connect(through: outsider)

        exchange.send(.make(key: 1, rowCount: 1, payloadBytes: 100))

        #expect(exchange.outlet.failure?.cause == .transient)
        #expect(exchange.inbox.take() == nil)
    }

    @Test(arguments: [true, false])
    func `a producer detects that the receiver has closed`(usesTLS: Bool) throws {
        let exchange = try LoopbackExchange(windowBytes: 100, security: usesTLS ? Self.security() : nil)
        defer { exchange.transport.close() }
        exchange.connect()
        exchange.send(.make(key: 1, rowCount: 1, payloadBytes: 100))

        exchange.closeReceiver()
        exchange.send(.make(key: 1, rowCount: 1, payloadBytes: 100))

        #expect(exchange.outlet.failure?.cause == .transient)
        #expect(exchange.outlet.failure?.message.hasPrefix("the connection to worker 1 was lost") == true)
    }

    @Test(arguments: [true, false])
    func `a consumer does not mistake a closed connection for the end of the records`(usesTLS: Bool) throws {
        let exchange = try LoopbackExchange(windowBytes: 1_000, security: usesTLS ? Self.security() : nil)
        defer { exchange.transport.close() }
        exchange.connect()
        exchange.send(.make(key: 1, rowCount: 1, payloadBytes: 100))
        _ = exchange.receive()

        exchange.closeSender()
        let next = exchange.receive()

        #expect(next == nil)
        #expect(!exchange.inbox.isExhausted)
        #expect(exchange.inbox.failure?.cause == .transient)
    }

    @Test func `data from an older attempt is rejected`() throws {
        let exchange = try LoopbackExchange(windowBytes: 1_000, sentRun: 9)
        defer { exchange.transport.close() }
        exchange.connect()

        exchange.send(.make(key: 1, rowCount: 1, payloadBytes: 100))

        #expect(exchange.outlet.failure != nil)
        #expect(exchange.notes.first().contains("attempt 9, which is not running here"))
    }

    @Test func `an oversized batch is rejected before memory is allocated for it`() throws {
        let exchange = try LoopbackExchange(windowBytes: 1 << 20, batchBytesLimit: 1_000)
        defer { exchange.transport.close() }
        exchange.connect()

        exchange.send(.make(key: 1, rowCount: 1, payloadBytes: 10_000))
        _ = exchange.receive()

        #expect(exchange.inbox.failure?.message.contains("10024 bytes, but the limit is 1000") == true)
    }

    @Test(arguments: 0..<UInt64(50))
    func `garbage is rejected without a trap`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var bytes: [UInt8] = []
        // Sometimes start with a valid header, so that the rest is parsed too.
        if random.chance(percent: 70) {
            var frame = ExchangeFrame(
                .batch,
                region: RegionNumber(rawValue: 1),
                sender: 0,
                payloadBytes: random.next(in: 0..<200),
                token: LoopbackExchange.token
            )
            frame.rowCount = random.next(in: 0..<4)
            bytes = [UInt8](repeating: 0, count: ExchangeFrame.byteCount)
            unsafe bytes.withUnsafeMutableBytes { unsafe frame.write(to: $0) }
        }
        bytes += (0..<random.next(in: 300..<2_000)).map { _ in UInt8(random.next(in: 0..<256)) }
        let source = ArraySource(bytes, piece: random.next(in: 1..<3_000))

        #expect(throws: ExchangeError.self, "replay with seed \(seed)") {
            var reader = FrameReader(token: LoopbackExchange.token, batchBytesLimit: 10_000)
            while try reader.next(from: source, check: { _ in }) != nil {}
        }
    }
}

// SAFETY: one thread creates the batches, and then another thread sends them.
/// Batches that another thread sends.
private struct UncheckedBatches: @unchecked Sendable {
    let batches: [RecordBatch]

    init(_ batches: [RecordBatch]) {
        self.batches = batches
    }
}
