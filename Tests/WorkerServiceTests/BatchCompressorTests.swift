import JobsCore
import Testing
import WireFormat

@testable import WorkerService

/// Tests of when batches are compressed for sending.
@Suite struct BatchCompressorTests {
    /// Returns a choice that has compressed 64 KiB in 100 µs, which is 1.5 ns per byte.
    private static func choice(rest: Int) -> CompressionChoice {
        var choice = CompressionChoice()
        choice.note(65_536, to: rest, .microseconds(100))
        return choice
    }

    @Test func `batches on a fast link are not compressed`() {
        var choice = CompressionChoice()

        let isCompressed = [0.3, 1, 2].map { choice.compressesNext($0) }

        #expect(isCompressed == [false, false, false])
    }

    @Test func `batches on a slow link are compressed if that saves enough`() {
        // 100 MB/s.
        let link = 10.0
        var (good, bad) = (Self.choice(rest: 20_000), Self.choice(rest: 60_000))

        let goodOnes = (0..<100).count { _ in good.compressesNext(link) }
        let badOnes = (1...100).filter { _ in bad.compressesNext(link) }

        #expect(goodOnes == 100)
        #expect(badOnes == [1, 2, 64], "two batches confirm the measurement, and one is a periodic trial")
    }

    @Test func `isolated slow compressions do not turn compression off`() {
        var choice = CompressionChoice()

        let compressedCount = (0..<100).count { number in
            guard choice.compressesNext(10) else { return false }
            choice.note(65_536, to: 2_000, number % 10 < 2 ? .milliseconds(4) : .microseconds(100))
            return true
        }

        #expect(compressedCount == 100)
    }

    @Test func `the cost that was measured on a congested link is valid for ten seconds`() {
        var link = LinkGauge()

        #expect(link.note(nil, at: .seconds(1)) == nil)
        #expect((0..<3).map { _ in link.note(100_000_000, at: .seconds(2)) } == [nil, nil, 10])
        #expect(link.note(nil, at: .seconds(11)) == 10)
        #expect(link.note(nil, at: .seconds(12)) == nil)
    }

    @Test func `isolated low rates do not make a fast link appear slow`() {
        var link = LinkGauge()
        let megabytes: [Int64] = [20, 1_000, 1_000, 20, 50, 1_000, 20]

        let costs = megabytes.map { link.note($0 * 1_000_000, at: .seconds(1)) }

        #expect(costs == [nil, nil, 1, 1, 1, 1, 1])
    }

    @Test func `the kernel is queried for a link's speed at most 100 times per second`() {
        var link = LinkGauge()
        var askedCount = 0

        for microseconds in stride(from: 0, to: 1_000_000, by: 100) {
            _ = link.cost(at: .microseconds(microseconds)) {
                askedCount += 1
                return nil
            }
        }

        #expect(askedCount == 100)
    }

    /// The second link is slower than compression on any machine, however busy.
    @Test(arguments: [0.0, 1e9])
    func `batches arrive unchanged, whether or not they are compressed`(linkCost: Double) throws {
        let connection = RecordedConnection(linkCost: linkCost)
        let token = LoopbackExchange.token
        let sender = ExchangeSender(connection, region: RegionNumber(rawValue: 1), place: 0, token: token)
        let batches = [40, 1, 700].map { RecordBatch.make(key: 3, rowCount: $0, payloadBytes: 100) }
        let contents = batches.map(\.content)

        for batch in batches { sender.send(SentRows(batch: batch), on: 0) }

        let source = ArraySource(connection.bytes, piece: 1_000)
        var reader = FrameReader(token: token, batchBytesLimit: 1 << 20)
        var received: [[UInt8]] = []
        while let (_, batch) = try reader.next(from: source, check: { _ in }) {
            received += batch.map { [$0.content] } ?? []
        }
        #expect(received == contents)
        let sentBytes = contents.reduce(0) { $0 + $1.count + ExchangeFrame.byteCount }
        #expect(linkCost < 1 ? connection.bytes.count == sentBytes : connection.bytes.count < sentBytes / 4)
    }

    @Test func `queued batches are compressed once the link is found to be slow`() {
        let connection = RecordedConnection(linkCost: 1e9, unmeasuredBytes: 1)
        let token = LoopbackExchange.token
        let sender = ExchangeSender(connection, region: RegionNumber(rawValue: 1), place: 0, token: token)
        let batches = (0..<40).map { _ in RecordBatch.make(key: 3, rowCount: 10, payloadBytes: 10_000) }
        let queuedBytes = batches.reduce(0) { $0 + $1.count }

        connection.delayingWrites { for batch in batches { sender.send(SentRows(batch: batch), on: 0) } }

        #expect((1..<queuedBytes / 2).contains(connection.bytes.count))
    }
}
