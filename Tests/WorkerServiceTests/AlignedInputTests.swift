import CoreTypes
import Engine
import Platform
import Testing

@testable import WorkerService

/// Tests of aligned and unaligned checkpoints of a subtask with several input channels.
@Suite struct AlignedInputTests {
    private static func makeInbox(channelCount: Int = 2) -> StreamInbox {
        StreamInbox(
            producers: (0..<channelCount).map { _ in Wakeup() },
            consumer: Wakeup(),
            countLimit: 4,
            bytesLimit: 1 << 20
        )
    }

    @Test func `an aligned tick follows the same input whichever channel is ahead`() {
        let inbox = Self.makeInbox()
        var input = AlignedInput(inbox, alignsTicks: true)
        inbox.push([.tick(1), .watermark(5)], channel: 0)
        func drained() -> [String] { AnyIterator { input.next() }.map { "\($0)" } }
        #expect(drained() == ["mark"])

        inbox.push([.watermark(9), .tick(1)], channel: 1)
        #expect(drained().suffix(2) == ["clock(1)", "time(5)"])
    }

    @Test func `an unaligned checkpoint captures the elements that precede the barriers`() throws {
        let inbox = Self.makeInbox()
        var input = AlignedInput(inbox)
        inbox.push([.watermark(1), .idle, .barrier(7), .watermark(2)], channel: 0)
        inbox.push([.tick(3), .watermark(4)], channel: 1)
        #expect(input.waiting(before: 7) == nil)

        inbox.push([.barrier(7)], channel: 1)
        let waiting = try #require(input.waiting(before: 7))
        input.release(7)

        let elements = try waiting.chunks.map { try ChannelSnapshot.element($0, channelCount: 2) }
        #expect(elements.map(\.channel) == [0, 0, 1, 1, 1])
        let expected = ["watermark(1)", "watermark(4)", "tick(3)", "watermark(4)", "watermark(4)"]
        #expect(elements.map { "\($0.element)" } == expected)
        #expect(waiting.watermark == 4)
    }

    /// After a restart, the channel of a finished producer may belong to one that has not finished.
    @Test func `no captured channel has a watermark beyond the combined watermark`() throws {
        let inbox = Self.makeInbox()
        var input = AlignedInput(inbox)
        inbox.push([.watermark(WatermarkTracker.end), .end], channel: 0)
        inbox.push([.watermark(5), .watermark(20), .barrier(3)], channel: 1)
        for _ in 0..<3 { _ = input.next() }

        let waiting = try #require(input.waiting(before: 3))
        let elements = try waiting.chunks.map { try ChannelSnapshot.element($0, channelCount: 2) }

        #expect(waiting.watermark == 20)
        #expect(elements.filter { $0.channel == 0 }.map { "\($0.element)" }.allSatisfy { $0 == "watermark(20)" })
        #expect(elements.last.map { "\($0.element)" } == "watermark(20)")
    }

    @Test(arguments: 0..<UInt64(300))
    func `replaying captured elements reaches the same watermark as a run without a restart`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let count = random.next(in: 1..<4)
        let inbox = Self.makeInbox(channelCount: count)
        var input = AlignedInput(inbox)
        for channel in 0..<count {
            var time: Int64 = 0
            var elements: [StreamElement] = []
            for _ in 0..<random.next(in: 0..<6) {
                time += Int64(random.next(in: 1..<9))
                elements.append(random.chance(percent: 25) ? .idle : .watermark(time))
            }
            inbox.push(elements + [.barrier(1)], channel: channel)
        }
        for _ in 0..<random.next(in: 0..<6) { _ = input.next() }

        let waiting = try #require(input.waiting(before: 1))
        let restored = Self.makeInbox(channelCount: count)
        for chunk in waiting.chunks {
            let (channel, element) = try ChannelSnapshot.element(chunk, channelCount: count)
            restored.push([element], channel: channel)
        }
        var again = AlignedInput(restored)
        var times: [Int64] = []
        while let arrival = again.next() { if case .time(let time) = arrival { times.append(time) } }

        #expect((times.last ?? WatermarkTracker.none) == waiting.watermark, "seed \(seed)")
        #expect(times.allSatisfy { $0 <= waiting.watermark }, "seed \(seed)")
        #expect(!again.isIdle, "seed \(seed)")
    }

    @Test func `the barriers of a completed unaligned checkpoint are skipped`() {
        let inbox = Self.makeInbox()
        var input = AlignedInput(inbox)
        inbox.push([.watermark(1), .barrier(7), .watermark(2), .barrier(8)], channel: 0)
        inbox.push([.watermark(0), .watermark(3), .barrier(7), .watermark(5)], channel: 1)
        while input.checkpoint == nil { _ = input.next() }
        // The chunks are the rest of the second channel, and the current and final watermarks of both channels.
        #expect(input.waiting(before: 7)?.chunks.count == 5)

        input.release(7)
        var times: [Int64] = []
        while let arrival = input.next() { if case .time(let time) = arrival { times.append(time) } }

        #expect(times.last == 2)
        #expect(input.checkpoint == 8)
        #expect(!input.isAligned)
    }

    @Test func `an ended channel does not delay a checkpoint`() {
        let inbox = Self.makeInbox(channelCount: 3)
        var input = AlignedInput(inbox)
        inbox.push([.watermark(30), .end], channel: 0)
        while !input.hasEnded, input.next() != nil {}
        inbox.push([.watermark(9), .end], channel: 1)
        inbox.push([.barrier(2), .end], channel: 2)

        // The third channel has no watermark yet.
        #expect(input.waiting(before: 2)?.chunks.isEmpty == true)
        #expect(input.waiting(before: 2)?.watermark == WatermarkTracker.none)
    }

    @Test func `restored elements come first, and a barrier can be pushed into a full channel`() {
        let inbox = Self.makeInbox(channelCount: 1)
        for time in 10..<14 { #expect(inbox.offer(.watermark(Int64(time)), channel: 0)) }
        #expect(!inbox.offer(.barrier(1), channel: 0))
        _ = inbox.take(from: 0)

        inbox.restore([.watermark(1), .watermark(2)], channel: 0)
        inbox.push([.barrier(1)], channel: 0)

        var found: [String] = []
        while let element = inbox.take(from: 0) { found.append("\(element)") }
        #expect(
            found == ["watermark(1)", "watermark(2)", "watermark(11)", "watermark(12)", "watermark(13)", "barrier(1)"]
        )
    }
}
