import JobsCore
import Platform
import Testing
import WireFormat

@testable import WorkerService

/// Tests of the flow control window of a channel to another process.
@Suite struct WindowedChannelTests {
    private let producer = Wakeup()

    private static func open(windowBytes: Int) -> WindowedChannel {
        var channel = WindowedChannel()
        let connection = RecordedConnection(linkCost: 1)
        let token = JobToken(high: 1, low: 2)
        channel.attach(ExchangeSender(connection, region: RegionNumber(rawValue: 1), place: 0, token: token))
        channel.promise(ExchangeWindow(byteCount: windowBytes))
        return channel
    }

    @Test func `a producer waits until the receiver grants a window, and is woken once`() {
        var channel = WindowedChannel()

        let senders = (0..<2).map { _ in channel.sender(for: 1, producer: self.producer) }
        let waiting = [channel.takeWaiting().count, channel.takeWaiting().count]

        #expect(senders.allSatisfy { $0 == nil })
        #expect(waiting == [1, 0])
    }

    @Test func `a message that is larger than the window is sent alone`() {
        var channel = Self.open(windowBytes: 100)

        let large = channel.sender(for: 500, producer: self.producer)
        let refused = channel.sender(for: 1, producer: self.producer)
        let isRight = channel.take(byteCount: 500)
        let next = channel.sender(for: 1, producer: self.producer)

        #expect(large != nil && refused == nil)
        #expect(isRight && next != nil)
    }

    @Test func `a receiver cannot acknowledge more bytes than were sent`() {
        var channel = Self.open(windowBytes: 100)
        channel.add(byteCount: 40)

        let areRight = [41, 40].map { channel.take(byteCount: $0) }

        #expect(areRight == [false, true])
    }

    @Test func `a broken channel accepts nothing`() {
        var channel = Self.open(windowBytes: 100)

        channel.detach()
        let sender = channel.sender(for: 1, producer: self.producer)

        #expect(sender == nil)
    }
}
